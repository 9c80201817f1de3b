//! Explores every interleaving of two clusters and a witness, up to a number of register writes.
//!
//! Any cluster may suspect its peer at any time, so no result depends on a timeout. A step is
//! decided on one read of the witness, which may be older than the row, and takes effect at any later
//! time, or never. Each cluster can have two steps in flight, as when a frozen frontend has been
//! replaced.

use std::{
    cell::RefCell,
    collections::HashSet,
    hash::{BuildHasher, BuildHasherDefault, DefaultHasher},
    sync::Arc,
};

use namespaces_keys::SyncPhase;
use proto_ids::mutant::{self, Mutant};
use replication_witness_rules::{
    Evidence, Fitness, Mode, PeerCondition, Register, Row, State, Step, Verdict, decide, verdict,
};
use stateright::{Checker, Model, Property};

use crate::restrictions::assert_only_withheld;

const NAMES: [&str; 2] = ["west", "east"];
const IDS: [&str; 8] = ["", "1", "2", "3", "4", "5", "6", "7"];
const SAFE: &str = "no acknowledged write is lost";
const STAYS_ARMED: &str = "arming never disarms";

/// The cluster, its row, both sessions, the register, and whether it suspects its peer.
type Inputs = (usize, Stored, [usize; 2], Option<Arc<Register>>, bool);

thread_local! {
    /// The decisions that have been repeated under every restriction.
    static RESTRICTED: RefCell<HashSet<Inputs>> = RefCell::default();
}

/// A cluster's copy of the namespace. West has the odd versions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Stored {
    version: i64,
    phase: SyncPhase,
    epoch: usize,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Pending {
    step: Step,
    row: Stored,
    read: Option<Arc<Register>>,
    stage: ArmStage,
}

/// What an `Arm` step does next.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum ArmStage {
    Claim,
    StoreEpoch,
    AwaitMerge,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Cluster {
    row: Stored,
    session: usize,
    is_missing_a_write: bool,
    pending: Vec<Arc<Pending>>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct World {
    clusters: [Cluster; 2],
    register: Option<Arc<Register>>,
    /// What a stale reading returns: the register before its last write.
    previous: Option<Arc<Register>>,
    epochs: usize,
    /// Register writes so far.
    cost: u8,
    was_disturbed: bool,
    has_lost_a_write: bool,
    has_disarmed: bool,
}

#[derive(Clone, Debug, PartialEq)]
enum Action {
    Decide {
        has_peer_failed: bool,
        is_stale: bool,
    },
    Execute(usize),
    AcknowledgeAlone,
    Advance,
    Merge,
    SwitchOver,
    TurnOff,
    RollBack,
    EmptyWitness,
    RestoreWitness,
}

struct Pair {
    mutant: Option<Mutant>,
    cost_max: u8,
}

fn owner(version: i64) -> usize {
    usize::from(version % 2 == 0)
}

pub fn armed() -> Register {
    Register {
        serial: 0,
        version: 1,
        active: NAMES[0].into(),
        state: State::InSync,
        epoch: IDS[1].into(),
        policy: "on".into(),
        sessions: NAMES.map(|name| (name.into(), IDS[1].into())).into(),
    }
}

impl Cluster {
    /// Keeps the steps in a fixed order, so that states that differ only in that order are one.
    fn add(&mut self, step: Pending) {
        self.pending.push(step.into());
        let hasher = BuildHasherDefault::<DefaultHasher>::default();
        self.pending.sort_by_key(|step| hasher.hash_one(step));
    }
}

impl World {
    fn is_active(&self, me: usize) -> bool {
        owner(self.clusters[me].row.version) == me
    }

    /// Whether `me` is active, and its peer confirms its writes.
    fn is_confirmed(&self, me: usize) -> bool {
        self.is_active(me) && self.clusters[0].row.version == self.clusters[1].row.version
    }

    fn row(&self, me: usize) -> Row<'static> {
        let stored = self.clusters[me].row;
        Row {
            here: NAMES[me],
            peer: NAMES[1 - me],
            is_active: self.is_active(me),
            version: stored.version,
            next_version: stored.version + 1,
            phase: stored.phase,
            epoch: (stored.epoch != 0).then_some(IDS[stored.epoch]),
            policy: "on",
            mode: Mode::Acting,
            may_continue_alone: true,
            is_cooling_down: false,
            is_paused: false,
        }
    }

    fn evidence<'a>(&self, me: usize, register: Option<&'a Register>) -> Evidence<'a> {
        Evidence {
            register,
            session: Some(IDS[self.clusters[me].session]),
            peer_session: Some(IDS[self.clusters[1 - me].session]),
            fitness: Fitness::Healthy,
            peer: PeerCondition::Up,
        }
    }

    fn would_take_over(&self, standby: usize) -> bool {
        let evidence = self.evidence(standby, self.register.as_deref());
        verdict(&self.row(standby), &evidence) == Verdict::TakesOver
    }

    fn decide(
        &mut self,
        me: usize,
        read: Option<Arc<Register>>,
        has_peer_failed: bool,
    ) -> Option<()> {
        let own = &self.clusters[me];
        (own.pending.len() < 2).then_some(())?;
        let mut evidence = self.evidence(me, read.as_deref());
        if has_peer_failed {
            evidence.peer = PeerCondition::Down;
        }
        let sessions = self.clusters.each_ref().map(|cluster| cluster.session);
        let inputs = (me, own.row, sessions, read.clone(), has_peer_failed);
        if RESTRICTED.with_borrow_mut(|known| known.insert(inputs)) {
            assert_only_withheld(self.row(me), evidence);
        }
        let pending = Pending {
            step: decide(&self.row(me), &evidence),
            row: own.row,
            read,
            stage: ArmStage::Claim,
        };
        let is_new = own.pending.iter().all(|other| **other != pending);
        let can_have_effect = match pending.step {
            Step::Rest | Step::Wait(_) | Step::Observe => false,
            Step::Arm { .. } if mutant::is(Mutant::ArmedOnStaleReading) => true,
            // These begin with a compare-and-set, which fails after a stale reading.
            Step::Arm { .. } | Step::Write(_) => pending.read == self.register,
            Step::StoreAlone | Step::StoreTakeover => true,
        };
        (is_new && can_have_effect).then(|| self.clusters[me].add(pending))
    }

    fn execute(&mut self, me: usize, index: usize) -> Option<()> {
        let mut pending = Pending::clone(self.clusters[me].pending.get(index)?);
        self.clusters[me].pending.remove(index);
        let is_row_unchanged = self.clusters[me].row == pending.row;
        match &mut pending.step {
            Step::Write(register) if self.register == pending.read => self.write(register),
            Step::Arm { claim, armed } => {
                match pending.stage {
                    ArmStage::Claim if mutant::is(Mutant::ArmedOnStaleReading) => {
                        self.cost += 1;
                        pending.stage = ArmStage::StoreEpoch;
                    }
                    ArmStage::Claim if self.register == pending.read => {
                        self.write(claim);
                        pending.read = self.register.clone();
                        pending.stage = ArmStage::StoreEpoch;
                    }
                    ArmStage::StoreEpoch if is_row_unchanged && self.is_confirmed(me) => {
                        self.has_disarmed |= self.would_take_over(1 - me);
                        self.clusters[1 - me].is_missing_a_write = false;
                        self.epochs += 1;
                        armed.epoch = IDS[self.epochs].into();
                        pending.row.epoch = self.epochs;
                        self.clusters[me].row = pending.row;
                        pending.stage = ArmStage::AwaitMerge;
                    }
                    ArmStage::AwaitMerge => {
                        (self.clusters[1 - me].row == pending.row).then_some(())?;
                        pending.step = Step::Write(armed.clone());
                    }
                    ArmStage::Claim | ArmStage::StoreEpoch => return Some(()),
                }
                self.clusters[me].add(pending);
            }
            Step::StoreAlone if is_row_unchanged => self.set_phase(me, SyncPhase::CatchingUp),
            Step::StoreTakeover if is_row_unchanged => {
                self.has_lost_a_write |= self.clusters[me].is_missing_a_write;
                self.clusters[me].row.version += 1;
                self.set_phase(me, SyncPhase::CatchingUp);
            }
            _ => {}
        }
        Some(())
    }

    fn write(&mut self, register: &Register) {
        self.previous = self.register.replace(register.clone().into());
        self.cost += 1;
    }

    fn set_phase(&mut self, me: usize, phase: SyncPhase) {
        let row = &mut self.clusters[me].row;
        (row.phase, row.epoch) = (phase, 0);
    }

    fn apply(&mut self, me: usize, action: Action) -> Option<()> {
        let (row, theirs) = (self.clusters[me].row, self.clusters[1 - me].row);
        match action {
            Action::Decide {
                has_peer_failed,
                is_stale,
            } => {
                let read = if is_stale {
                    &self.previous
                } else {
                    &self.register
                };
                self.decide(me, read.clone(), has_peer_failed)?;
            }
            Action::Execute(index) => self.execute(me, index)?,
            Action::AcknowledgeAlone
                if self.is_active(me) && row.phase == SyncPhase::CatchingUp =>
            {
                self.has_lost_a_write |= row.version < theirs.version;
                self.clusters[1 - me].is_missing_a_write = true;
            }
            Action::Advance if self.is_confirmed(me) && row.phase == SyncPhase::CatchingUp => {
                self.set_phase(me, SyncPhase::Enforced);
            }
            Action::Advance if self.is_confirmed(me) && row.phase == SyncPhase::Enforced => {
                self.clusters[1 - me].is_missing_a_write = false;
                self.set_phase(me, SyncPhase::Guaranteed);
            }
            Action::Merge if row.version < theirs.version || self.is_confirmed(1 - me) => {
                self.clusters[me].row = theirs;
            }
            _ if self.was_disturbed => return None,
            disturbance => self.disturb(me, &disturbance)?,
        }
        Some(())
    }

    fn disturb(&mut self, me: usize, action: &Action) -> Option<()> {
        let row = self.clusters[me].row;
        match action {
            Action::SwitchOver if self.is_confirmed(me) && row == self.clusters[1 - me].row => {
                self.clusters[1 - me].is_missing_a_write = false;
                self.clusters[me].row.version += 1;
            }
            Action::TurnOff if self.is_active(me) => {
                let (register, known) = (self.register.as_deref(), row.version);
                let revoked = Register::revoked(register, known, (known, NAMES[me]))?;
                self.previous = self.register.replace(revoked.into());
                self.set_phase(me, SyncPhase::CatchingUp);
            }
            Action::RollBack if !self.is_active(me) => {
                let cluster = &mut self.clusters[me];
                (cluster.session, cluster.is_missing_a_write) = (2, true);
                cluster.pending.clear();
            }
            // The heartbeats reveal both before the next decision.
            Action::EmptyWitness | Action::RestoreWitness if me == 0 => {
                self.register = (*action == Action::RestoreWitness).then(|| armed().into());
                self.previous.clone_from(&self.register);
                (self.clusters[0].session, self.clusters[1].session) = (2, 2);
            }
            _ => return None,
        }
        self.was_disturbed = true;
        Some(())
    }
}

impl Model for Pair {
    type State = World;
    type Action = (usize, Action);

    fn init_states(&self) -> Vec<World> {
        let cluster = Cluster {
            row: Stored {
                version: 1,
                phase: SyncPhase::Guaranteed,
                epoch: 1,
            },
            session: 1,
            is_missing_a_write: false,
            pending: Vec::new(),
        };
        vec![World {
            clusters: [cluster.clone(), cluster],
            register: Some(armed().into()),
            previous: Some(armed().into()),
            epochs: 1,
            cost: 0,
            was_disturbed: false,
            has_lost_a_write: false,
            has_disarmed: false,
        }]
    }

    fn actions(&self, _: &World, actions: &mut Vec<Self::Action>) {
        use Action::*;
        for me in 0..2 {
            let decisions = [(false, false), (false, true), (true, false), (true, true)].map(
                |(has_peer_failed, is_stale)| Decide {
                    has_peer_failed,
                    is_stale,
                },
            );
            let normal = [Execute(0), Execute(1), AcknowledgeAlone, Advance, Merge];
            let disturbances = [SwitchOver, TurnOff, RollBack, EmptyWitness, RestoreWitness];
            let all = decisions.into_iter().chain(normal).chain(disturbances);
            actions.extend(all.map(|action| (me, action)));
        }
    }

    fn next_state(&self, world: &World, (me, action): Self::Action) -> Option<World> {
        Mutant::set_for_thread(self.mutant);
        let mut next = world.clone();
        next.apply(me, action)?;
        (next != *world).then_some(next)
    }

    fn within_boundary(&self, world: &World) -> bool {
        world.cost <= self.cost_max
    }

    fn properties(&self) -> Vec<Property<Self>> {
        let safe = Property::always(SAFE, |_, world: &World| !world.has_lost_a_write);
        let stays_armed = Property::always(STAYS_ARMED, |_, world: &World| !world.has_disarmed);
        match self.mutant {
            Some(Mutant::ArmedOnStaleReading) => return vec![stays_armed],
            Some(_) => return vec![safe],
            None => {}
        }
        fn is(world: &World, state: State, version: i64) -> bool {
            (world.register.iter()).any(|r| (r.state, r.version) == (state, version))
        }
        vec![
            safe,
            stays_armed,
            Property::sometimes("west continues alone", |_, world: &World| {
                is(world, State::Alone, 1) && world.clusters[1].is_missing_a_write
            }),
            Property::sometimes("east takes over, and is armed", |_, world: &World| {
                !world.was_disturbed && is(world, State::InSync, 2)
            }),
            Property::sometimes("an emptied witness is armed again", |_, world: &World| {
                (world.register.iter()).any(|register| {
                    register
                        .sessions
                        .get(NAMES[0])
                        .is_some_and(|id| id == IDS[2])
                })
            }),
        ]
    }
}

fn check(mutant: Option<Mutant>) -> impl Checker<Pair> {
    let cost_max = 4;
    Pair { mutant, cost_max }.checker().spawn_bfs().join()
}

#[test]
fn no_interleaving_loses_an_acknowledged_write() {
    let checked = check(None);
    println!("{} states", checked.unique_state_count());
    checked.assert_properties();
}

#[test]
fn arming_without_a_claim_disarms() {
    let checked = check(Some(Mutant::ArmedOnStaleReading));
    assert!(checked.discovery(STAYS_ARMED).is_some());
}

#[test]
fn the_model_catches_both_mutants() {
    for mutant in [Mutant::TakeoverOutOfSync, Mutant::AloneWithoutRegister] {
        assert!(check(Some(mutant)).discovery(SAFE).is_some(), "{mutant:?}");
    }
}
