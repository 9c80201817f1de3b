//! Explores every interleaving of two clusters and a witness, up to a number of register writes.
//!
//! Any cluster may suspect its peer at any time, so no result depends on a timeout. A step is
//! decided on one read of the witness, and takes effect at any later time, or never. Each cluster
//! can have two steps in flight, as when a frozen frontend has been replaced.

use namespaces_keys::SyncPhase;
use proto_ids::mutant::Mutant;
use replication_witness_rules::{Evidence, Register, Row, State, Step, decide};
use stateright::{Checker, Model, Property};

const NAMES: [&str; 2] = ["west", "east"];
const IDS: [&str; 8] = ["", "1", "2", "3", "4", "5", "6", "7"];
const SAFE: &str = "no acknowledged write is lost";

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
    read: Option<Register>,
    /// An `Arm` step has stored its epoch.
    has_epoch: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Cluster {
    row: Stored,
    session: usize,
    is_missing_a_write: bool,
    pending: Vec<Pending>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct World {
    clusters: [Cluster; 2],
    register: Option<Register>,
    epochs: usize,
    /// Register writes, disturbances and failovers so far.
    cost: u8,
    was_disturbed: bool,
    has_lost_a_write: bool,
}

#[derive(Clone, Debug, PartialEq)]
enum Action {
    Decide { has_peer_failed: bool },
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

fn armed() -> Register {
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

impl World {
    fn is_active(&self, me: usize) -> bool {
        owner(self.clusters[me].row.version) == me
    }

    /// Whether `me` is active, and its peer confirms its writes.
    fn is_confirmed(&self, me: usize) -> bool {
        self.is_active(me) && self.clusters[0].row.version == self.clusters[1].row.version
    }

    fn decide(&mut self, me: usize, has_peer_failed: bool) -> Option<()> {
        let (own, peer) = (&self.clusters[me], &self.clusters[1 - me]);
        let row = Row {
            here: NAMES[me],
            peer: NAMES[1 - me],
            is_active: self.is_active(me),
            version: own.row.version,
            next_version: own.row.version + 1,
            phase: own.row.phase,
            epoch: (own.row.epoch != 0).then_some(IDS[own.row.epoch]),
            policy: "on",
            may_continue_alone: true,
        };
        let evidence = Evidence {
            register: self.register.as_ref(),
            session: Some(IDS[own.session]),
            peer_session: Some(IDS[peer.session]),
            is_healthy: true,
            has_peer_failed,
        };
        let pending = Pending {
            step: decide(&row, &evidence),
            row: own.row,
            read: self.register.clone(),
            has_epoch: false,
        };
        let is_new = own.pending.len() < 2 && !own.pending.contains(&pending);
        let is_step = !matches!(pending.step, Step::Rest | Step::Wait(_));
        (is_new && is_step).then(|| self.clusters[me].pending.push(pending))
    }

    fn execute(&mut self, me: usize, index: usize) -> Option<()> {
        let mut pending = self.clusters[me].pending.get(index)?.clone();
        self.clusters[me].pending.remove(index);
        let is_row_unchanged = self.clusters[me].row == pending.row;
        match &mut pending.step {
            Step::Write(register) if self.register == pending.read => self.write(register),
            Step::Arm(register) if pending.has_epoch => {
                (self.clusters[1 - me].row == pending.row).then_some(())?;
                pending.step = Step::Write(register.clone());
                self.clusters[me].pending.push(pending);
            }
            Step::Arm(register) if is_row_unchanged && self.is_confirmed(me) => {
                self.clusters[1 - me].is_missing_a_write = false;
                (self.epochs, self.cost) = (self.epochs + 1, self.cost + 1);
                register.epoch = IDS[self.epochs].into();
                (pending.row.epoch, pending.has_epoch) = (self.epochs, true);
                self.clusters[me].row = pending.row;
                self.clusters[me].pending.push(pending);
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
        self.register = Some(register.clone());
        self.cost += 1;
    }

    fn set_phase(&mut self, me: usize, phase: SyncPhase) {
        let row = &mut self.clusters[me].row;
        (row.phase, row.epoch) = (phase, 0);
    }

    fn apply(&mut self, me: usize, action: Action) -> Option<()> {
        let (row, theirs) = (self.clusters[me].row, self.clusters[1 - me].row);
        match action {
            Action::Decide { has_peer_failed } => self.decide(me, has_peer_failed)?,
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
                let (register, known) = (self.register.as_ref(), row.version);
                self.register = Some(Register::revoked(register, known, (known, NAMES[me]))?);
                self.set_phase(me, SyncPhase::CatchingUp);
            }
            Action::RollBack if !self.is_active(me) => {
                let cluster = &mut self.clusters[me];
                (cluster.session, cluster.is_missing_a_write) = (2, true);
                cluster.pending.clear();
            }
            // The heartbeats reveal both before the next decision.
            Action::EmptyWitness | Action::RestoreWitness if me == 0 => {
                self.register = (*action == Action::RestoreWitness).then(armed);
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
            register: Some(armed()),
            epochs: 1,
            cost: 0,
            was_disturbed: false,
            has_lost_a_write: false,
        }]
    }

    fn actions(&self, _: &World, actions: &mut Vec<Self::Action>) {
        use Action::*;
        for me in 0..2 {
            let decisions = [false, true].map(|has_peer_failed| Decide { has_peer_failed });
            let normal = [Execute(0), Execute(1), AcknowledgeAlone, Advance, Merge];
            let disturbances = [SwitchOver, TurnOff, RollBack, EmptyWitness, RestoreWitness];
            let all = decisions.into_iter().chain(normal).chain(disturbances);
            actions.extend(all.map(|action| (me, action)));
        }
    }

    fn next_state(&self, world: &World, (me, action): Self::Action) -> Option<World> {
        Mutant::set_for_thread(self.mutant);
        let mut next = world.clone();
        next.apply(me, action).map(|()| next)
    }

    fn within_boundary(&self, world: &World) -> bool {
        world.cost <= self.cost_max
    }

    fn properties(&self) -> Vec<Property<Self>> {
        let safe = Property::always(SAFE, |_, world: &World| !world.has_lost_a_write);
        if self.mutant.is_some() {
            return vec![safe];
        }
        fn is(world: &World, state: State, version: i64) -> bool {
            (world.register.iter()).any(|r| (r.state, r.version) == (state, version))
        }
        vec![
            safe,
            Property::sometimes("west continues alone", |_, world: &World| {
                is(world, State::Alone, 1) && world.clusters[1].is_missing_a_write
            }),
            Property::sometimes("east takes over, and is armed", |_, world: &World| {
                !world.was_disturbed && is(world, State::InSync, 2)
            }),
            Property::sometimes("an emptied witness is armed again", |_, world: &World| {
                (world.register.iter()).any(|register| register.sessions[NAMES[0]] == IDS[2])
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
fn the_model_catches_both_mutants() {
    for mutant in [Mutant::TakeoverOutOfSync, Mutant::AloneWithoutRegister] {
        assert!(check(Some(mutant)).discovery(SAFE).is_some(), "{mutant:?}");
    }
}
