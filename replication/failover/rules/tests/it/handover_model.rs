//! Explores every interleaving of two handovers with clients, replication, the expiry of a handover,
//! a change of settings and a forced failover.
//!
//! Each handover acts on the row that it last read. A write can fail, commit without a response, or
//! commit after its caller has given up, and the read after it can fail too.
//!
//! If the handovers replace the synchronous pair, the former standby merges the row at any time, and
//! takes over whenever its own row has the guarantee.

use replication_failover_rules::{HandoverAction::*, *};
use stateright::{Checker, Model, Property};

const LOSSLESS: &str = "a handover loses no acknowledged write";
const TRUE_OUTCOME: &str = "the reported outcome is true";
const ONE_PAIR: &str = "the former standby cannot take over from the new pair";
/// Of both handovers together.
const FAULTS_MAX: u8 = 3;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Stored {
    revision: u8,
    active: Active,
    /// The handover that has paused writes.
    paused_by: Option<usize>,
    /// Always false unless the pair is replaced.
    is_guaranteed: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum FormerStandby {
    Guaranteed,
    Dismissed,
    TakenOver,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Mover {
    results: Vec<StepResult>,
    known: Stored,
    own_pause: Option<usize>,
    /// Of the earlier attempts at the current write.
    earlier: Status,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct World {
    stored: Stored,
    /// Whether the shards know that they must not accept writes.
    are_shards_closed: bool,
    has_unreplicated_write: bool,
    former_standby: FormerStandby,
    activated_by: Option<usize>,
    /// Writes without a response, which can commit until the row changes.
    in_flight: Vec<(usize, Write)>,
    movers: [Mover; 2],
    faults: u8,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Fate {
    Works,
    Fails,
    LosesResponse,
    /// The read after the write fails too, or comes before the commit.
    TimesOut,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Event {
    Step(usize, Fate),
    LateCommit(usize, Write),
    ClientWrite,
    Replicate,
    Expire,
    ChangeSettings,
    ForcedFailover,
    RestoreGuarantee,
    StandbyMerges,
    StandbyTakesOver,
}

struct Handovers {
    /// This action reports success without doing anything.
    skipped: Option<HandoverAction>,
    replaces_pair: bool,
}

impl Stored {
    fn in_standby(self) -> FormerStandby {
        if self.is_guaranteed {
            FormerStandby::Guaranteed
        } else {
            FormerStandby::Dismissed
        }
    }
}

impl Mover {
    fn step(&self) -> Step<HandoverAction> {
        next(&Handover(Mode::Apply), &self.results)
    }

    fn row(&self) -> Row {
        Row {
            active: self.known.active,
            pause: match self.known.paused_by {
                None => Pause::None,
                by if by == self.own_pause => Pause::Own,
                Some(_) => Pause::Other,
            },
            admits_handover: self.known.paused_by.is_none(),
            has_same_protection: true,
        }
    }

    fn record(&mut self, status: Status) {
        self.results.push(StepResult {
            status,
            row: self.row(),
        });
        self.earlier = Status::Failed;
    }
}

impl World {
    fn store(&mut self, active: Active, paused_by: Option<usize>) {
        self.stored = Stored {
            revision: self.stored.revision + 1,
            active,
            paused_by,
            is_guaranteed: self.stored.is_guaranteed && paused_by.is_none(),
        };
        self.in_flight.clear();
        self.are_shards_closed &= self.row_forbids_writes();
    }

    fn row_forbids_writes(&self) -> bool {
        self.stored.active != Active::Unchanged || self.stored.paused_by.is_some()
    }

    fn commit(&mut self, who: usize, write: Write) {
        match write {
            Write::Pause => self.store(self.stored.active, Some(who)),
            Write::Resume => self.store(self.stored.active, None),
            Write::HandOver => {
                self.store(Active::HandedOver, None);
                self.activated_by = Some(who);
            }
            _ => unreachable!(),
        }
    }

    /// One attempt of the executor's loop. Returns `None` if another follows.
    fn attempt(&mut self, who: usize, write: Write, fate: Fate) -> Option<Status> {
        let mover = &self.movers[who];
        if let Some(status) = write.settled(mover.row(), mover.earlier) {
            return Some(status);
        }
        let before = mover.known;
        let is_expected = match write {
            Write::HandOver => self.stored.paused_by == mover.own_pause,
            _ => self.stored.revision == before.revision,
        };
        match fate {
            Fate::Works | Fate::LosesResponse if is_expected => self.commit(who, write),
            Fate::TimesOut if is_expected => self.in_flight.push((who, write)),
            _ => {}
        }
        let mover = &mut self.movers[who];
        if matches!(fate, Fate::LosesResponse | Fate::TimesOut) {
            mover.earlier = Status::Unknown;
        }
        if matches!(fate, Fate::Works | Fate::LosesResponse) {
            mover.known = self.stored;
        }
        let has_succeeded = fate == Fate::Works && is_expected;
        if write == Write::Pause && (has_succeeded || mover.earlier == Status::Unknown) {
            mover.own_pause = mover.known.paused_by;
        }
        if has_succeeded {
            return Some(Status::Succeeded);
        }
        (mover.known == before).then_some(mover.earlier)
    }

    fn perform(&mut self, who: usize, action: HandoverAction, fate: Fate) -> Option<Status> {
        match action {
            PauseWrites => self.attempt(who, Write::Pause, fate),
            Activate => self.attempt(who, Write::HandOver, fate),
            ResumeWrites => self.attempt(who, Write::Resume, fate),
            _ if fate != Fate::Works => Some(Status::Failed),
            Drain if self.has_unreplicated_write => None,
            DismissStandby if self.former_standby != FormerStandby::Dismissed => None,
            Freeze => {
                self.are_shards_closed = self.row_forbids_writes();
                Some(Status::Succeeded)
            }
            Forecast | CatchUp | DismissStandby | Drain | Announce | Unfreeze => {
                Some(Status::Succeeded)
            }
        }
    }

    fn has_true_outcome(&self, who: usize) -> bool {
        match self.movers[who].step() {
            Step::End(Ending::Done | Ending::Unconfirmed) => self.activated_by.is_some(),
            Step::End(Ending::Undecided) | Step::Act(_) => true,
            Step::End(_) => self.activated_by != Some(who),
        }
    }
}

impl Model for Handovers {
    type State = World;
    type Action = Event;

    fn init_states(&self) -> Vec<World> {
        let stored = Stored {
            revision: 0,
            active: Active::Unchanged,
            paused_by: None,
            is_guaranteed: self.replaces_pair,
        };
        let mut mover = Mover {
            results: Vec::new(),
            known: stored,
            own_pause: None,
            earlier: Status::Failed,
        };
        // The earlier actions change nothing.
        while mover.step() != Step::Act(PauseWrites) {
            mover.record(Status::Succeeded);
        }
        vec![World {
            stored,
            are_shards_closed: false,
            has_unreplicated_write: false,
            former_standby: stored.in_standby(),
            activated_by: None,
            in_flight: Vec::new(),
            movers: [mover.clone(), mover],
            // The standby multiplies the states.
            faults: u8::from(self.replaces_pair),
        }]
    }

    fn actions(&self, world: &World, events: &mut Vec<Event>) {
        let may_fail = world.faults < FAULTS_MAX;
        for (who, mover) in world.movers.iter().enumerate() {
            let fates: &[Fate] = match mover.step() {
                Step::End(_) => &[],
                Step::Act(PauseWrites | Activate | ResumeWrites) if may_fail => &[
                    Fate::Works,
                    Fate::Fails,
                    Fate::LosesResponse,
                    Fate::TimesOut,
                ],
                Step::Act(Freeze | Drain | Announce) if may_fail => &[Fate::Works, Fate::Fails],
                Step::Act(DismissStandby) if may_fail && self.replaces_pair => {
                    &[Fate::Works, Fate::Fails]
                }
                Step::Act(_) => &[Fate::Works],
            };
            events.extend(fates.iter().map(|fate| Event::Step(who, *fate)));
        }
        events.extend(
            world
                .in_flight
                .iter()
                .map(|&(who, write)| Event::LateCommit(who, write)),
        );
        if world.has_unreplicated_write {
            events.push(Event::Replicate);
        } else if !world.are_shards_closed {
            events.push(Event::ClientWrite);
        }
        if world.stored.paused_by.is_some() {
            events.push(Event::Expire);
        }
        if may_fail && world.stored.active == Active::Unchanged {
            events.extend([Event::ChangeSettings, Event::ForcedFailover]);
        }
        if self.replaces_pair && !world.stored.is_guaranteed && !world.row_forbids_writes() {
            events.push(Event::RestoreGuarantee);
        }
        if world.former_standby != FormerStandby::TakenOver {
            events.push(Event::StandbyMerges);
        }
        if world.former_standby == FormerStandby::Guaranteed {
            events.push(Event::StandbyTakesOver);
        }
    }

    fn next_state(&self, before: &World, event: Event) -> Option<World> {
        let mut world = before.clone();
        let Stored {
            active, paused_by, ..
        } = world.stored;
        match event {
            Event::Step(who, fate) => {
                let Step::Act(action) = world.movers[who].step() else {
                    unreachable!()
                };
                world.faults += u8::from(fate != Fate::Works);
                if self.skipped == Some(action) {
                    world.movers[who].record(Status::Succeeded);
                } else if let Some(status) = world.perform(who, action, fate) {
                    world.movers[who].record(status);
                }
            }
            Event::LateCommit(who, write) => world.commit(who, write),
            Event::ClientWrite => world.has_unreplicated_write = true,
            Event::Replicate => world.has_unreplicated_write = false,
            Event::Expire => world.store(active, None),
            Event::ChangeSettings => {
                world.faults += 1;
                world.store(active, paused_by);
            }
            Event::ForcedFailover => {
                world.faults += 1;
                world.store(Active::Forced, None);
            }
            Event::RestoreGuarantee => {
                world.store(active, None);
                world.stored.is_guaranteed = true;
            }
            Event::StandbyMerges => world.former_standby = world.stored.in_standby(),
            Event::StandbyTakesOver => world.former_standby = FormerStandby::TakenOver,
        }
        Some(world)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always(LOSSLESS, |_, world: &World| {
                world.activated_by.is_none() || !world.has_unreplicated_write
            }),
            Property::always(ONE_PAIR, |_, world: &World| {
                world.activated_by.is_none() || world.former_standby == FormerStandby::Dismissed
            }),
            Property::always(TRUE_OUTCOME, |_, world: &World| {
                world.has_true_outcome(0) && world.has_true_outcome(1)
            }),
            Property::sometimes("a late commit is reported as done", |_, world: &World| {
                let mover = &world.movers[0];
                mover.step() == Step::End(Ending::Done)
                    && mover
                        .results
                        .iter()
                        .any(|result| result.status == Status::Unknown)
            }),
        ]
    }
}

#[test]
fn handovers_lose_nothing_and_report_what_happened() {
    for replaces_pair in [false, true] {
        let model = Handovers {
            skipped: None,
            replaces_pair,
        };
        model.checker().spawn_dfs().join().assert_properties();
    }
}

#[test]
fn the_model_notices_a_skipped_step() {
    for (action, property) in [
        (Freeze, LOSSLESS),
        (Drain, LOSSLESS),
        (DismissStandby, ONE_PAIR),
        (ResumeWrites, TRUE_OUTCOME),
    ] {
        let checker = Handovers {
            skipped: Some(action),
            replaces_pair: action == DismissStandby,
        }
        .checker();
        let checker = checker.finish_when(stateright::HasDiscoveries::AnyFailures);
        checker.spawn_bfs().join().assert_any_discovery(property);
    }
}
