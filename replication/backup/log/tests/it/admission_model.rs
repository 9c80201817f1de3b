//! Explores every interleaving of a pair's appends with crashes, moves, and one database that is
//! copied or restored.
//!
//! Databases 0 and 1 are production's west and east, and 2 is a copy that reaches only the storage.
//! West is active first, and has appended manifest 1.

use proto_ids::mutant::Mutant;
use replication_backup_log::admission::*;
use stateright::{Checker, Model, Property};

const HAS_HEAD: &str = "a database continues a chain only if it has the head's writes";
const KEEPS_PRODUCTION: &str = "no copy replaces a running writer without a declaration";
const ONE_DECLARATION: &str = "a declaration admits one database once";
const NO_OPERATOR: &str = "crashes and agreed moves need no operator";
const COPY: usize = 2;
const MANIFESTS_MAX: usize = 4;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Manifest {
    head: Head,
    cluster: usize,
    writer: usize,
}

/// What a copy of a database has too.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Stored {
    cluster: usize,
    /// Odd if west is active.
    version: i64,
    /// The last version that was forced.
    forced: i64,
    position: Position,
    declared_after: Option<u64>,
    /// The tokens of the manifests whose writes it has. The rule cannot see this.
    content: Vec<Token>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Host {
    Stopped,
    /// Whether it has appended since it started.
    Reading(bool),
    Intending(Manifest, Ground),
    Created(Manifest),
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct World {
    databases: Vec<(Stored, Host)>,
    log: Vec<Manifest>,
    dump: Option<Stored>,
    faults: Vec<Event>,
    violation: Option<&'static str>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
enum Event {
    /// Takes the next step of an append.
    Step(usize),
    Start(usize),
    Learn(usize),
    Stop(usize),
    Dump(usize),
    StartCopy,
    Restore,
    Switchover,
    /// The copy is part of a copied pair, which moves the namespace by agreement.
    MoveCopy,
    Force(usize),
    Declare(usize),
}

struct Writers {
    faults: fn(Event) -> bool,
    faults_max: usize,
    /// Whether a running writer always appends before another database has waited for it.
    is_timely: bool,
    mutant: Option<Mutant>,
}

impl Stored {
    fn is_active(&self) -> bool {
        (self.version % 2 == 1) == (self.cluster == 0)
    }

    fn adopt(&mut self, version: i64, forced: i64) {
        (self.version, self.forced) = (version, self.forced.max(forced));
        self.position.first_seen = None;
    }
}

impl World {
    fn head(&self) -> &Manifest {
        self.log.last().unwrap()
    }

    fn latest(&self) -> &Stored {
        let production = self.databases[..COPY].iter().map(|(stored, _)| stored);
        production.max_by_key(|stored| stored.version).unwrap()
    }

    fn is_writer_running(&self) -> bool {
        let (stored, host) = &self.databases[self.head().writer];
        let has_appended = !matches!(host, Host::Stopped | Host::Reading(false));
        has_appended && stored.is_active() && self.head().head.version.get() == stored.version
    }
}

impl Writers {
    fn admission(&self, world: &World, index: usize, version: i64) -> Admission {
        let ((stored, host), head) = (&world.databases[index], world.head());
        let candidate = Candidate {
            version: version.into(),
            relation: if head.cluster == stored.cluster {
                Relation::SameCluster
            } else if stored.forced <= head.head.version.get() {
                Relation::AutomaticFailover
            } else {
                Relation::OtherCluster
            },
            declared_after: stored.declared_after.filter(|_| stored.is_active()),
            is_uninterrupted: *host == Host::Reading(true),
            is_head_overdue: !self.is_timely || !world.is_writer_running(),
        };
        admit(Some(head.head), &stored.position, candidate)
    }

    /// An active database asks to write, and a deposed one to release the log.
    fn intend(&self, world: &mut World, index: usize) -> Option<()> {
        let (head, stored) = (world.head().clone(), &world.databases[index].0);
        let releases = !stored.is_active()
            && head.head.version.get() < stored.version
            && head.head.released_to != Some(stored.version.into())
            && stored.position.tokens.contains(&head.head.token);
        let version = match (stored.is_active(), releases) {
            (true, _) => stored.version,
            (false, true) => head.head.version.get(),
            (false, false) => return None,
        };
        let admission = self.admission(world, index, version);
        let faults = world.faults.len() as u64;
        let (stored, host) = &mut world.databases[index];
        let Admission::Admit(ground) = admission else {
            let is_handing_over = index != COPY
                && head.cluster != stored.cluster
                && stored.forced <= head.head.version.get();
            if !is_handing_over {
                stored.position.first_seen.get_or_insert(head.head.token);
            }
            return Some(());
        };
        let number = head.head.number + 1;
        let token = Token(100 * number + 10 * faults + index as u64);
        let head = Head {
            number,
            token,
            version: version.into(),
            released_to: releases.then(|| stored.version.into()),
            has_lost_witness: false,
            last_succession: match ground {
                Ground::Succeed => number,
                _ => head.head.last_succession,
            },
            is_older_release: false,
        };
        stored.position.tokens.push(token);
        stored.content.push(token);
        let manifest = Manifest {
            head,
            cluster: stored.cluster,
            writer: index,
        };
        *host = Host::Intending(manifest, ground);
        Some(())
    }

    fn create(&self, world: &mut World, index: usize, manifest: Manifest, ground: Ground) {
        let head = world.head().clone();
        if manifest.head.number <= head.head.number {
            world.databases[index].1 = Host::Reading(false);
            return;
        }
        let has_head = world.databases[index].0.content.contains(&head.head.token);
        let is_same_writer = head.cluster == manifest.cluster && ground != Ground::Succeed;
        let declarations = world.faults.iter();
        let declarations = declarations.filter(|it| matches!(it, Event::Declare(_)));
        let successions = (world.log.iter()).filter(|it| it.head.last_succession == it.head.number);
        if is_same_writer && !has_head {
            world.violation = Some(HAS_HEAD);
        } else if ground == Ground::Succeed && declarations.count() <= successions.count() {
            world.violation = Some(ONE_DECLARATION);
        }
        world.log.push(manifest.clone());
        world.databases[index].1 = Host::Created(manifest);
    }

    fn step(&self, world: &mut World, index: usize) -> Option<()> {
        match world.databases[index].1.clone() {
            Host::Stopped => return None,
            Host::Reading(_) if MANIFESTS_MAX <= world.log.len() => return None,
            Host::Reading(_) => {
                let was_running = world.head().writer != COPY && world.is_writer_running();
                self.intend(world, index)?;
                let is_admitted = matches!(world.databases[index].1,
                    Host::Intending(_, ground) if ground != Ground::Succeed);
                if index == COPY && is_admitted && was_running && self.is_timely {
                    world.violation = Some(KEEPS_PRODUCTION);
                }
            }
            Host::Intending(manifest, ground) => self.create(world, index, manifest, ground),
            Host::Created(Manifest { head, .. }) => {
                let (stored, host) = &mut world.databases[index];
                stored.position = Position {
                    appended: Some(Appended {
                        number: head.number,
                        version: head.version,
                    }),
                    tokens: vec![head.token],
                    first_seen: None,
                };
                stored.declared_after = None;
                *host = Host::Reading(true);
            }
        }
        Some(())
    }

    fn needs_no_operator(&self, world: &World) -> bool {
        let is_harmless = |event: &Event| matches!(event, Event::Stop(_) | Event::Switchover);
        let latest = world.latest();
        let is_refused = |index: usize| {
            let (stored, host) = &world.databases[index];
            stored.is_active()
                && stored.version == latest.version
                && matches!(host, Host::Reading(_))
                && matches!(
                    self.admission(world, index, stored.version),
                    Admission::Refuse(_)
                )
        };
        !world.faults.iter().all(is_harmless) || !(0..COPY).any(is_refused)
    }
}

impl Model for Writers {
    type State = World;
    type Action = Event;

    fn init_states(&self) -> Vec<World> {
        let head = Head {
            number: 1,
            token: Token(1),
            version: 1.into(),
            released_to: None,
            has_lost_witness: false,
            last_succession: 0,
            is_older_release: false,
        };
        let east = Stored {
            cluster: 1,
            version: 1,
            forced: 0,
            position: Position::default(),
            declared_after: None,
            content: Vec::new(),
        };
        let west = Stored {
            cluster: 0,
            position: Position {
                appended: Some(Appended {
                    number: 1,
                    version: head.version,
                }),
                tokens: vec![head.token],
                first_seen: None,
            },
            content: vec![head.token],
            ..east.clone()
        };
        vec![World {
            databases: vec![(west, Host::Reading(true)), (east, Host::Reading(false))],
            log: vec![Manifest {
                head,
                cluster: 0,
                writer: 0,
            }],
            dump: None,
            faults: Vec::new(),
            violation: None,
        }]
    }

    fn actions(&self, world: &World, events: &mut Vec<Event>) {
        let all = 0..world.databases.len();
        events.extend(
            all.clone()
                .flat_map(|it| [Event::Step(it), Event::Start(it)]),
        );
        events.extend((0..COPY).map(Event::Learn));
        if world.faults.len() < self.faults_max {
            let of_one = [Event::Stop, Event::Dump, Event::Force, Event::Declare];
            let faults = all.flat_map(|index| of_one.map(|event| event(index)));
            let faults = faults.chain([
                Event::StartCopy,
                Event::MoveCopy,
                Event::Restore,
                Event::Switchover,
            ]);
            events.extend(faults.filter(|event| (self.faults)(*event)));
        }
    }

    fn next_state(&self, world: &World, event: Event) -> Option<World> {
        Mutant::set_for_thread(self.mutant);
        let mut world = world.clone();
        let (version, forced) = (world.latest().version, world.latest().forced);
        match event {
            Event::Step(index) => self.step(&mut world, index)?,
            Event::Start(index) if world.databases[index].1 == Host::Stopped => {
                world.databases[index].1 = Host::Reading(false);
            }
            Event::Learn(index) if world.databases[index].0.version < version => {
                world.databases[index].0.adopt(version, forced);
            }
            Event::Stop(index) => world.databases[index].1 = Host::Stopped,
            Event::Dump(index) if world.dump.is_none() => {
                world.dump = Some(world.databases[index].0.clone());
            }
            Event::StartCopy if world.databases.len() == COPY => {
                (world.databases).push((world.dump.take()?, Host::Reading(false)));
            }
            Event::Restore => {
                let stored = world.dump.take()?;
                let index = stored.cluster;
                world.databases[index] = (stored, Host::Reading(false));
            }
            Event::Switchover if world.databases[0].0.version == world.databases[1].0.version => {
                let source = usize::from(version % 2 == 0);
                world.databases[source].0.adopt(version + 1, forced);
            }
            Event::MoveCopy => {
                let stored = &mut world.databases.get_mut(COPY)?.0;
                stored.adopt(stored.version + 1, 0);
            }
            Event::Force(index) => {
                let stored = &mut world.databases[index].0;
                let next = stored.version + if stored.is_active() { 2 } else { 1 };
                stored.adopt(next, next);
            }
            Event::Declare(index) if world.databases[index].0.is_active() => {
                world.databases[index].0.declared_after = Some(world.head().head.number);
            }
            _ => return None,
        }
        if !matches!(event, Event::Step(_) | Event::Start(_) | Event::Learn(_)) {
            world.faults.push(event);
            world.faults.sort();
        }
        Some(world)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always(HAS_HEAD, |_, it: &World| it.violation != Some(HAS_HEAD)),
            Property::always(KEEPS_PRODUCTION, |_, it: &World| {
                it.violation != Some(KEEPS_PRODUCTION)
            }),
            Property::always(ONE_DECLARATION, |_, it: &World| {
                it.violation != Some(ONE_DECLARATION)
            }),
            Property::always(NO_OPERATOR, Self::needs_no_operator),
        ]
    }
}

const ALL_FAULTS: Writers = Writers {
    faults: |_| true,
    faults_max: 3,
    is_timely: true,
    mutant: None,
};

fn assert_passes(model: Writers) {
    model.checker().spawn_bfs().join().assert_properties();
}

#[test]
fn copied_restored_and_deposed_databases_leave_the_backup_to_its_writer() {
    assert_passes(ALL_FAULTS);
}

#[test]
fn no_chain_mixes_two_databases_even_if_a_writer_is_too_slow() {
    assert_passes(Writers {
        is_timely: false,
        ..ALL_FAULTS
    });
}

#[test]
fn a_pair_needs_no_operator_for_crashes_and_switchovers() {
    assert_passes(Writers {
        faults: |event| matches!(event, Event::Stop(_) | Event::Switchover),
        faults_max: 5,
        ..ALL_FAULTS
    });
}

#[test]
fn an_admitted_copy_is_found() {
    let model = Writers {
        mutant: Some(Mutant::BackupAdmitsCopy),
        ..ALL_FAULTS
    };
    let found = stateright::HasDiscoveries::AllOf([HAS_HEAD, KEEPS_PRODUCTION].into());
    let checker = model.checker().finish_when(found).spawn_bfs().join();
    assert!(checker.discovery(HAS_HEAD).is_some() && checker.discovery(KEEPS_PRODUCTION).is_some());
}
