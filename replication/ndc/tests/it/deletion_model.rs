//! Explores every interleaving of one run's deletion with writes, two failovers, a restore, and tasks
//! that are late, repeated or interrupted.
//!
//! The failover versions are 1, 2 and 3. Cluster 0 is active first, and has started the run.

use proto_ids::{FailoverVersion, mutant::Mutant};
use replication_ndc::deletion::*;
use stateright::{Checker, Model, Property};

const KEEPS_WRITES: &str = "no deletion removes the last copy of a later write";
const CONVERGES: &str = "the clusters converge";
const STAYS_DELETED: &str = "a deleted run stays deleted unless a later version has continued it";
const LAST_VERSION: u8 = 3;
/// Far more than the clusters need to settle, unless they send messages for ever.
const STEPS_MAX: usize = 200;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Run {
    last_write: u8,
    kept: u8,
    is_open: bool,
}

const FIRST: Run = Run {
    last_write: 1,
    kept: 0,
    is_open: true,
};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Task {
    Copy(Run),
    Delete(u8),
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Cluster {
    known_version: u8,
    run: Option<Run>,
    /// A removal has erased the run's events, and was interrupted.
    is_half_removed: bool,
    tombstone: Option<u8>,
    /// The version of a deletion that this cluster has yet to carry out.
    pending: Option<u8>,
    /// By receiver.
    streams: [Vec<Task>; 3],
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct World {
    clusters: Vec<Cluster>,
    version: u8,
    /// The version under which the client asked for the deletion.
    requested: Option<u8>,
    fault: Option<Fault>,
    has_lost_write: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Fault {
    Interrupted,
    Repeated,
    Restored,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Event {
    FailOver,
    Learn(usize),
    Write {
        cluster: usize,
        closes: bool,
    },
    RequestDeletion(usize),
    CarryOut(usize, Option<Fault>),
    Deliver(usize, usize, Option<Fault>),
    /// The sender finds that the events of its waiting tasks are erased.
    Erased(usize, usize),
    Restore(usize),
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Defect {
    /// A tombstone has the version of the removal, as in format levels up to 6.
    Restamped,
    Mutant(Mutant),
}

struct Deletions {
    /// The active cluster of each version.
    actives: [usize; 3],
    clusters: usize,
    faults: &'static [Fault],
    peers: Peers,
    defect: Option<Defect>,
}

fn failover_version(version: u8) -> FailoverVersion {
    i64::from(version).into()
}

impl Run {
    fn version(self) -> u8 {
        self.last_write.max(self.kept)
    }

    fn extent(self) -> Extent {
        let event_id = if self.is_open { 1 } else { 2 };
        Extent {
            last: (failover_version(self.last_write), event_id.into()),
            kept: failover_version(self.kept),
        }
    }

    /// The branch with the later version wins, and a run ends only once within a version.
    fn merge(self, other: Self) -> Self {
        let rank = |run: &Self| (run.last_write, !run.is_open);
        Self {
            kept: self.kept.max(other.kept),
            ..std::cmp::max_by_key(self, other, rank)
        }
    }
}

impl Cluster {
    fn with_first_copy(known_version: u8) -> Self {
        Self {
            known_version,
            run: Some(FIRST),
            is_half_removed: false,
            tombstone: None,
            pending: None,
            streams: Default::default(),
        }
    }
}

impl World {
    fn send(&mut self, from: usize, task: Task) {
        for to in (0..self.clusters.len()).filter(|to| *to != from) {
            let stream = &mut self.clusters[from].streams[to];
            if stream.last() != Some(&task) {
                stream.push(task);
            }
        }
    }

    fn send_run(&mut self, from: usize) {
        self.send(from, Task::Copy(self.clusters[from].run.unwrap()));
    }

    fn pairs(&self) -> impl Iterator<Item = (usize, usize)> + use<> {
        let count = self.clusters.len();
        let all = (0..count).flat_map(move |from| (0..count).map(move |to| (from, to)));
        all.filter(|(from, to)| from != to)
    }
}

impl Deletions {
    fn active(&self, version: u8) -> usize {
        self.actives[usize::from(version) - 1]
    }

    fn is_active(&self, world: &World, cluster: usize) -> bool {
        self.active(world.clusters[cluster].known_version) == cluster
    }

    fn view(&self, world: &World, source: usize, here: usize) -> View {
        let version = world.clusters[here].known_version;
        View {
            version: failover_version(version),
            active: match self.active(version) {
                active if active == here => Active::Here,
                active if active == source => Active::Source,
                _ => Active::Third,
            },
            peers: self.peers,
        }
    }

    fn store_tombstone(&self, cluster: &mut Cluster, deletion: u8) {
        let version = match self.defect {
            Some(Defect::Restamped) => cluster.known_version,
            _ => deletion,
        };
        cluster.tombstone = cluster.tombstone.max(Some(version));
    }

    /// The shard's removal, which checks the version again under the run's lock.
    fn remove(&self, world: &mut World, here: usize, deletion: u8, fault: Option<Fault>) {
        let cluster = &mut world.clusters[here];
        let run = cluster.run.unwrap();
        let is_later = deletion < run.version();
        let is_own_write = self.active(run.version()) == here;
        if is_later && (!cluster.is_half_removed || is_own_write) {
            return;
        }
        self.store_tombstone(cluster, deletion);
        let was_whole = !std::mem::replace(&mut cluster.is_half_removed, true);
        if fault != Some(Fault::Interrupted) {
            (cluster.run, cluster.is_half_removed) = (None, false);
            if is_later {
                world.send(here, Task::Delete(deletion));
            }
        }
        let has_write = |other: &Cluster| {
            let is_as_late = |other: Run| run.last_write <= other.last_write;
            !other.is_half_removed && other.run.is_some_and(is_as_late)
        };
        world.has_lost_write |= was_whole
            && world.requested < Some(run.last_write)
            && !world.clusters.iter().any(has_write);
    }

    fn can_carry_out(cluster: &Cluster) -> bool {
        let awaits_end = |run: Run| run.is_open && Some(run.version()) <= cluster.pending;
        cluster.pending.is_some() && !cluster.run.is_some_and(awaits_end)
    }

    fn carry_out(&self, world: &mut World, here: usize, fault: Option<Fault>) {
        let cluster = &mut world.clusters[here];
        let deletion = cluster.pending.unwrap();
        if fault.is_none() {
            cluster.pending = None;
        }
        let Some(run) = cluster.run else { return };
        if run.version() <= deletion {
            world.send(here, Task::Delete(deletion));
        }
        self.remove(world, here, deletion, fault);
    }

    fn deliver(&self, world: &mut World, from: usize, to: usize, fault: Option<Fault>) {
        let task = world.clusters[from].streams[to][0];
        if fault.is_none() {
            world.clusters[from].streams[to].remove(0);
        }
        let version = match task {
            Task::Copy(run) => run.version(),
            Task::Delete(version) => version,
        };
        // A receiver fetches the namespace if a task has a later version.
        let known = &mut world.clusters[to].known_version;
        *known = version.max(*known);
        match task {
            Task::Copy(run) => self.receive_copy(world, from, to, run),
            Task::Delete(deletion) => self.receive_deletion(world, from, to, deletion, fault),
        }
    }

    fn receive_copy(&self, world: &mut World, from: usize, here: usize, sent: Run) {
        let view = self.view(world, from, here);
        let cluster = &mut world.clusters[here];
        let version = failover_version(sent.version());
        if let Some(run) = cluster.run {
            let merged = *cluster.run.insert(run.merge(sent));
            if resends_after_merge(run.extent(), merged.extent(), sent.extent()) {
                world.send_run(here);
            }
            return;
        }
        let decision = on_copy(sent.extent(), cluster.tombstone.map(failover_version), view);
        assert!(decision == OnCopy::Accept || !is_always_accepted(version, view));
        match decision {
            OnCopy::Accept => cluster.run = Some(sent),
            OnCopy::AcceptAndResend => {
                cluster.run = Some(sent);
                world.send_run(here);
            }
            OnCopy::Refuse(deletion) => {
                world.send(here, Task::Delete(deletion.get().try_into().unwrap()));
            }
        }
    }

    fn receive_deletion(
        &self,
        world: &mut World,
        from: usize,
        here: usize,
        deletion: u8,
        fault: Option<Fault>,
    ) {
        let view = self.view(world, from, here);
        let cluster = &mut world.clusters[here];
        let copy = cluster.run.map(|run| LocalCopy {
            version: failover_version(run.version()),
            is_executing: run.is_open,
            is_half_removed: cluster.is_half_removed,
        });
        match on_deletion(failover_version(deletion), copy, view) {
            OnDeletion::Skip => {}
            OnDeletion::Remember => self.store_tombstone(cluster, deletion),
            OnDeletion::Remove { .. } => self.remove(world, here, deletion, fault),
            OnDeletion::TakeOver => {
                self.store_tombstone(cluster, deletion);
                cluster.pending = cluster.pending.max(Some(deletion));
            }
            OnDeletion::Resend => world.send_run(here),
            OnDeletion::KeepAndResend => {
                cluster.run.as_mut().unwrap().kept = cluster.known_version;
                world.send_run(here);
            }
        }
    }

    fn write(world: &mut World, here: usize, closes: bool) {
        let cluster = &mut world.clusters[here];
        let run = cluster.run.as_mut().unwrap();
        (run.last_write, run.is_open) = (cluster.known_version, !closes);
        world.send_run(here);
    }

    /// Delivers and carries out everything. Returns false if that does not end.
    fn drain(&self, world: &mut World) -> bool {
        (0..STEPS_MAX).any(|_| {
            let has_task = |(from, to): &(usize, usize)| {
                let stream = &world.clusters[*from].streams[*to];
                !stream.is_empty()
            };
            if let Some(here) = world.clusters.iter().position(Self::can_carry_out) {
                self.carry_out(world, here, None);
            } else if let Some((from, to)) = world.pairs().find(has_task) {
                self.deliver(world, from, to, None);
            } else {
                return true;
            }
            false
        })
    }

    /// Returns the state in which the clusters come to rest, or `None` if they never do.
    ///
    /// The streams must suffice. Only after a restore, an interrupted removal or with an older
    /// peer may the clusters need verification, which resends the copies that differ.
    fn settle(&self, world: &World) -> Option<World> {
        let mut world = world.clone();
        for cluster in &mut world.clusters {
            cluster.known_version = world.version;
        }
        let verifies = self.peers == Peers::Older
            || matches!(world.fault, Some(Fault::Restored | Fault::Interrupted));
        self.drain(&mut world).then_some(())?;
        for from in (0..self.clusters).filter(|_| verifies) {
            if world.clusters[from].run.is_some() {
                world.send_run(from);
            }
            self.drain(&mut world).then_some(())?;
        }
        Some(world)
    }

    fn set_mutant(&self) {
        Mutant::set_for_thread(match self.defect {
            Some(Defect::Mutant(mutant)) => Some(mutant),
            _ => None,
        });
    }

    fn converges(&self, world: &World) -> bool {
        self.set_mutant();
        self.settle(world).is_some_and(|world| {
            let events = |cluster: &Cluster| cluster.run.map(|run| (run.last_write, run.is_open));
            let first = events(&world.clusters[0]);
            world.clusters.iter().all(|other| events(other) == first)
        })
    }

    /// Holds once no task is left. An active cluster may keep a run that is still open there.
    fn stays_deleted(&self, world: &World) -> bool {
        let is_at_rest = |cluster: &Cluster| {
            cluster.known_version == world.version && cluster.streams.iter().all(Vec::is_empty)
        };
        if !world.clusters.iter().all(is_at_rest) {
            return true;
        }
        self.set_mutant();
        let Some(world) = self.settle(world) else {
            return true;
        };
        let deletion = world.clusters.iter().filter_map(|it| it.tombstone).max();
        let mut copies = world.clusters.iter().filter_map(|cluster| cluster.run);
        copies
            .all(|run| deletion < Some(run.version()) || run.is_open || self.peers == Peers::Older)
    }
}

impl Model for Deletions {
    type State = World;
    type Action = Event;

    fn init_states(&self) -> Vec<World> {
        let replicated = World {
            clusters: vec![Cluster::with_first_copy(1); self.clusters],
            version: 1,
            requested: None,
            fault: None,
            has_lost_write: false,
        };
        let (mut in_flight, last) = (replicated.clone(), self.clusters - 1);
        in_flight.clusters[last].run = None;
        in_flight.clusters[0].streams[last].push(Task::Copy(FIRST));
        vec![replicated, in_flight]
    }

    fn actions(&self, world: &World, events: &mut Vec<Event>) {
        let may = |fault: Fault| world.fault.is_none() && self.faults.contains(&fault);
        if world.version < LAST_VERSION {
            events.push(Event::FailOver);
        }
        for (here, cluster) in world.clusters.iter().enumerate() {
            if cluster.known_version < world.version {
                events.push(Event::Learn(here));
            }
            if Self::can_carry_out(cluster) {
                events.push(Event::CarryOut(here, None));
                if may(Fault::Interrupted) {
                    events.push(Event::CarryOut(here, Some(Fault::Interrupted)));
                }
            }
            if !self.is_active(world, here) {
                events.extend(may(Fault::Restored).then_some(Event::Restore(here)));
            } else if let Some(run) = cluster.run.filter(|_| !cluster.is_half_removed) {
                let cluster = here;
                let is_new = run.last_write < world.clusters[here].known_version;
                for closes in [false, true] {
                    if run.is_open && (closes || is_new) {
                        events.push(Event::Write { cluster, closes });
                    }
                }
                if world.requested.is_none() {
                    events.push(Event::RequestDeletion(here));
                }
            }
        }
        for (from, to) in world.pairs() {
            let Some(task) = world.clusters[from].streams[to].first() else {
                continue;
            };
            events.push(Event::Deliver(from, to, None));
            let source = &world.clusters[from];
            match task {
                Task::Copy(_) if source.run.is_none() => events.push(Event::Erased(from, to)),
                Task::Copy(_) => {}
                Task::Delete(_) => {
                    let faults = [Fault::Interrupted, Fault::Repeated].into_iter();
                    let faults = faults.filter(|fault| may(*fault));
                    events.extend(faults.map(|fault| Event::Deliver(from, to, Some(fault))));
                }
            }
        }
    }

    fn next_state(&self, world: &World, event: Event) -> Option<World> {
        self.set_mutant();
        let mut world = world.clone();
        match event {
            Event::FailOver => {
                world.version += 1;
                world.clusters[self.active(world.version)].known_version = world.version;
            }
            Event::Learn(here) => world.clusters[here].known_version = world.version,
            Event::Write { cluster, closes } => Self::write(&mut world, cluster, closes),
            Event::RequestDeletion(here) => {
                if world.clusters[here].run?.is_open {
                    Self::write(&mut world, here, true);
                }
                world.requested = Some(world.clusters[here].known_version);
                world.clusters[here].pending = world.requested;
            }
            Event::CarryOut(here, fault) => {
                world.fault = world.fault.or(fault);
                self.carry_out(&mut world, here, fault);
            }
            Event::Deliver(from, to, fault) => {
                world.fault = world.fault.or(fault);
                self.deliver(&mut world, from, to, fault);
            }
            Event::Erased(from, to) => {
                let is_active = self.is_active(&world, from);
                let source = &mut world.clusters[from];
                let deletion = source.tombstone.filter(|_| is_active).map(Task::Delete);
                let stream = &mut source.streams[to];
                let sent = stream.iter().filter_map(|task| match task {
                    Task::Copy(_) => deletion,
                    Task::Delete(_) => Some(*task),
                });
                *stream = sent.collect();
                stream.dedup();
            }
            Event::Restore(here) => {
                world.fault = Some(Fault::Restored);
                world.clusters[here] = Cluster::with_first_copy(world.clusters[here].known_version);
            }
        }
        Some(world)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always(KEEPS_WRITES, |_, world: &World| !world.has_lost_write),
            Property::always(CONVERGES, Self::converges),
            Property::always(STAYS_DELETED, Self::stays_deleted),
        ]
    }

    /// Clusters whose views of the namespace differ can send a run and its deletion back and forth
    /// until they agree.
    fn within_boundary(&self, world: &World) -> bool {
        let streams = world.clusters.iter().flat_map(|cluster| &cluster.streams);
        streams.map(Vec::len).sum::<usize>() <= 2 * self.clusters
    }
}

const ALL_FAULTS: &[Fault] = &[Fault::Interrupted, Fault::Repeated, Fault::Restored];

const PAIR: Deletions = Deletions {
    actives: [0, 1, 0],
    clusters: 2,
    faults: ALL_FAULTS,
    peers: Peers::Current,
    defect: None,
};

const THREE: Deletions = Deletions {
    actives: [0, 1, 2],
    clusters: 3,
    faults: &[],
    ..PAIR
};

fn assert_passes(model: Deletions) {
    model.checker().spawn_bfs().join().assert_properties();
}

fn assert_violates(property: &'static str, defect: Defect, model: Deletions) {
    let model = Deletions {
        defect: Some(defect),
        ..model
    };
    let found = stateright::HasDiscoveries::AnyOf([property].into());
    let checker = model.checker().finish_when(found).spawn_bfs().join();
    assert!(checker.discovery(property).is_some(), "{defect:?}");
}

#[test]
fn a_pair_agrees_and_loses_no_later_write() {
    assert_passes(PAIR);
}

#[test]
fn a_pair_does_so_without_a_record_of_kept_runs() {
    assert_passes(Deletions {
        peers: Peers::Older,
        ..PAIR
    });
}

#[test]
fn three_clusters_agree_and_lose_no_later_write() {
    assert_passes(THREE);
}

#[test]
fn a_tombstone_with_the_version_of_the_removal_loses_a_later_write() {
    assert_violates(KEEPS_WRITES, Defect::Restamped, PAIR);
}

#[test]
fn a_kept_run_that_is_not_resent_is_found() {
    assert_violates(CONVERGES, Defect::Mutant(Mutant::KeptRunNotResent), PAIR);
}

#[test]
fn a_forgotten_early_deletion_is_found() {
    let defect = Defect::Mutant(Mutant::EarlyDeletionForgotten);
    assert_violates(CONVERGES, defect, THREE);
}
