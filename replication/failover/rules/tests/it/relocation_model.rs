//! Explores every interleaving of a move and its reversal, as two operators might run them, with the
//! copying of runs, the passing of time and a forced failover.
//!
//! Each group of clusters is one party. A command gathers its evidence together with its reading, and
//! sends its request any time later. So only the server's checks apply to the state that it changes.

use replication_failover_rules::{Relocation, RelocationStage, RelocationStep, RelocationStep::*};
use stateright::{Checker, Model, Property};

const KEEPS_RUNS: &str = "the active group is a replica, and has every run";

/// The old group is 0, and the new one 1.
type Group = usize;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Replica {
    Absent,
    Partial,
    Complete,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct World {
    active: Group,
    is_listed: [bool; 2],
    copies: [Replica; 2],
    /// The target of the recorded move, and its stage.
    record: Option<(Group, RelocationStage)>,
    /// The step that the command with each target has decided on.
    pending: [Option<RelocationStep>; 2],
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Event {
    Decide(Group),
    Send(Group),
    Fill(Group),
    Expire,
    Force(Group),
}

struct Relocations {
    /// Without it, a server deletes its copy whenever it is asked to.
    guards_drop: bool,
}

impl World {
    fn reading(&self, target: Group) -> Relocation {
        let source = 1 - target;
        Relocation {
            stage: match self.record {
                None => RelocationStage::Unrecorded,
                Some((recorded, stage)) if recorded == target => stage,
                Some(_) => RelocationStage::Outdated,
            },
            is_connected: true,
            lists_targets: self.is_listed[target],
            lists_sources: self.is_listed[source],
            has_arrived: self.active == target,
            needs_standby: false,
            has_copy_to_drop: self.copies[source] != Replica::Absent,
        }
    }

    fn apply(&mut self, step: RelocationStep, target: Group, guards_drop: bool) {
        let source = 1 - target;
        match step {
            Record => {
                self.record = Some((target, RelocationStage::Copying));
                self.is_listed[target] = true;
            }
            SwitchOver if self.is_listed[target] && self.copies[target] == Replica::Complete => {
                self.active = target;
            }
            StartKeeping => self.record = Some((target, RelocationStage::Keeping)),
            // The list of clusters must have the active one.
            RemoveSources if self.active == target => {
                self.record = Some((target, RelocationStage::Freeing));
                self.is_listed[source] = false;
                if self.copies[source] == Replica::Complete {
                    self.copies[source] = Replica::Partial;
                }
            }
            DropCopies if !self.is_listed[source] || !guards_drop => {
                self.copies[source] = Replica::Absent
            }
            End => self.record = None,
            Connect | SwitchOver | ChooseStandby | Keep | RemoveSources | DropCopies => {}
        }
    }

    fn has_finished_in(&self, group: Group) -> bool {
        self.active == group && self.record.is_none() && self.copies[1 - group] == Replica::Absent
    }
}

impl Model for Relocations {
    type State = World;
    type Action = Event;

    fn init_states(&self) -> Vec<World> {
        vec![World {
            active: 0,
            is_listed: [true, false],
            copies: [Replica::Complete, Replica::Absent],
            record: None,
            pending: [None; 2],
        }]
    }

    fn actions(&self, _: &World, events: &mut Vec<Event>) {
        for group in [0, 1] {
            events.extend(
                [Event::Decide, Event::Send, Event::Fill, Event::Force].map(|event| event(group)),
            );
        }
        events.push(Event::Expire);
    }

    fn next_state(&self, before: &World, event: Event) -> Option<World> {
        let mut world = before.clone();
        match event {
            // This also replaces a command that was killed before its request.
            Event::Decide(target) => {
                world.pending[target] = Some(world.reading(target).next_step())
            }
            Event::Send(target) => {
                let step = world.pending[target].take()?;
                world.apply(step, target, self.guards_drop);
            }
            Event::Fill(group) if world.is_listed[group] => world.copies[group] = Replica::Complete,
            Event::Force(group) if world.copies[group] == Replica::Complete => world.active = group,
            Event::Expire => match &mut world.record {
                Some((_, stage @ RelocationStage::Keeping)) => *stage = RelocationStage::Expired,
                _ => return None,
            },
            Event::Fill(_) | Event::Force(_) => return None,
        }
        Some(world)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always(KEEPS_RUNS, |_, world: &World| {
                world.is_listed[world.active] && world.copies[world.active] == Replica::Complete
            }),
            Property::always(
                "either command alone finishes from here",
                |_, world: &World| {
                    [0, 1]
                        .into_iter()
                        .all(|target| finishes(world.clone(), target))
                },
            ),
        ]
    }
}

/// A copy may remain if a stale request has ended the move early.
fn finishes(mut world: World, target: Group) -> bool {
    for _ in 0..8 {
        match world.reading(target).next_step() {
            End => return world.active == target && !world.is_listed[1 - target],
            Keep => world.record = Some((target, RelocationStage::Expired)),
            step => world.apply(step, target, true),
        }
        world.copies[target] = Replica::Complete;
    }
    false
}

#[test]
fn a_move_and_its_reversal_keep_the_runs_and_can_always_finish() {
    let checker = Relocations { guards_drop: true }
        .checker()
        .spawn_bfs()
        .join();
    checker.assert_properties();
}

#[test]
fn an_undisturbed_move_frees_the_old_group() {
    let model = Relocations { guards_drop: true };
    let mut world = model.init_states().remove(0);
    for _ in 0..6 {
        for event in [
            Event::Decide(1),
            Event::Send(1),
            Event::Fill(1),
            Event::Expire,
        ] {
            world = model.next_state(&world, event).unwrap_or(world);
        }
    }
    assert!(world.has_finished_in(1), "{world:?}");
}

#[test]
fn the_model_notices_a_server_that_trusts_a_stale_request() {
    let checker = Relocations { guards_drop: false }
        .checker()
        .spawn_bfs()
        .join();
    checker.assert_any_discovery(KEEPS_RUNS);
}
