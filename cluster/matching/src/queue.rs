//! One loaded task queue: waiting pollers, waiting tasks, and the heads of its durable backlog.
//!
//! Invariant: a task leaves the queue only into the hands of an [`Assigned`], which gives it back when the
//! poll that took it goes away before the task was started.

mod advice;
mod assigned;
mod checks;
mod concurrency;
mod deferred;
mod heads;
mod inherited;
mod meter;
mod pollers;
mod precedence;
mod rates;
mod state;
mod stored;
mod traffic;
mod versions;

use std::{
    sync::{Arc, atomic::AtomicBool},
    time::Duration,
};

use cluster_runtime::{Overload, clock::SharedClock, overload::QueueBacklog};
use parking_lot::Mutex;
use proto_ids::{FailoverVersion, RangeId, Timestamp};
use proto_messages::temporal::api::taskqueue::v1::TaskQueueConfig;
use schema_store::task_queue::TaskQueueKey;
use tokio::{sync::oneshot, time::Instant};

use advice::Pace;
pub(crate) use advice::SETTINGS;
pub(crate) use assigned::Assigned;
use checks::Checks;
use heads::Backlog;
#[cfg(test)]
pub(crate) use heads::HEAD_TASKS;
use inherited::InheritedBacklog;
use pollers::Pollers;
pub(crate) use pollers::Worker;
use rates::SYSTEM_LIMIT;
use traffic::Traffic;
pub(crate) use traffic::total;
pub(crate) use versions::ScanScope;
use versions::Versioning;

use crate::{
    matcher::{Matcher, Place, Slot, Step},
    slot_count::SlotCount,
    task::{Fate, Origin, Waiting},
};

/// Tasks held in memory for a caller at most, before they go to the backlog.
const HELD_LIMIT: usize = 1_024;
/// Sticky tasks kept in memory at most; more go to the worker's normal queue, which has a durable part.
const VOLATILE_LIMIT: usize = 2_000;
/// How long a caller's task waits in memory for a poller before it goes to the backlog. The caller's
/// outbox keeps it safe meanwhile, so this saves a write and costs nothing.
pub(crate) const HOLD: Duration = Duration::from_millis(200);
/// A queue whose last poller was longer ago than this holds nothing back for one.
const POLLER_RECENT: Duration = Duration::from_secs(5);

/// Why a task was not started.
const POLL_GONE: &str = "the poll that received the task was canceled";

/// A waiting poll.
#[derive(Debug)]
pub(crate) struct Poller {
    /// Names the poll for cancellation; may be empty.
    pub(crate) poller_id: String,
    /// The worker process; may be empty.
    pub(crate) worker_key: String,
    since: Timestamp,
    is_distant: bool,
    hand: oneshot::Sender<Assigned>,
}

/// Which part of a task queue something is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Part {
    /// The root partition, the only part that stores tasks.
    Root,
    /// Another partition, where no task waits.
    Child,
    /// The queue of one worker.
    Sticky,
}

/// One task queue.
#[derive(Debug)]
pub(crate) struct Queue {
    pub(crate) key: TaskQueueKey,
    pub(crate) part: Part,
    clock: SharedClock,
    behind: Option<QueueBacklog>,
    versioning: Versioning,
    state: Mutex<State>,
    reading: AtomicBool,
    /// Serializes the reads and deletions of stored tasks.
    store_access: tokio::sync::Mutex<()>,
    /// The version under which the current turn was found. New tasks wait here while it is sought.
    pub(crate) turn_found_under: tokio::sync::Mutex<FailoverVersion>,
}

#[derive(Debug)]
struct State {
    matcher: Matcher<Poller, Waiting>,
    held: usize,
    last_poll: Timestamp,
    seen: Pollers,
    backlog: Backlog,
    checks: Checks,
    inherited: Option<Box<InheritedBacklog>>,
    /// Whether `matching.enableFairness` was set when the queue was loaded.
    is_fair: bool,
    traffic: Traffic,
    advised: Pace,
    closed: bool,
    /// The worker of this sticky queue has shut down, and no poll has arrived since.
    worker_stopped: bool,
    /// When the normal queue last had nothing that goes before the tasks of this sticky one.
    was_first: Option<Instant>,
    /// When the next pair is tried, while both sides have to wait.
    pumps_at: Option<Timestamp>,
    /// Tasks per second, as the last worker wants it that said so.
    worker_limit: Option<f64>,
    /// As operators want it.
    config: Option<Box<TaskQueueConfig>>,
    /// Set in a root partition while its task queue has a concurrency limit.
    slots: Option<Arc<SlotCount>>,
    /// The number of the last slot that this version took.
    last_ticket: u64,
    /// When its slots were last described.
    described_at: Timestamp,
}

impl Queue {
    /// `begins_as` names the queue on which the work begins that waits here: its own name, or the one that a sticky
    /// queue's worker polls beside it; empty when that is not known.
    pub(crate) fn new(
        key: TaskQueueKey,
        part: Part,
        clock: SharedClock,
        overload: &Overload,
        begins_as: &str,
        range: RangeId,
    ) -> Self {
        let owner = key.namespace_id.as_str();
        let behind = (!begins_as.is_empty()).then(|| overload.queue(owner, begins_as));
        Self {
            key,
            part,
            clock,
            behind,
            versioning: Versioning::default(),
            state: Mutex::new(State {
                matcher: Matcher::default(),
                held: 0,
                last_poll: Timestamp::ZERO,
                seen: Pollers::default(),
                backlog: Backlog::new(range),
                checks: Checks::default(),
                inherited: None,
                is_fair: false,
                traffic: Traffic::default(),
                advised: Pace::default(),
                closed: false,
                worker_stopped: false,
                was_first: None,
                pumps_at: None,
                worker_limit: None,
                config: None,
                slots: None,
                last_ticket: 0,
                described_at: Timestamp::ZERO,
            }),
            reading: AtomicBool::new(false),
            store_access: Default::default(),
            turn_found_under: Default::default(),
        }
    }

    fn now(&self) -> Timestamp {
        Timestamp::from_nanos(self.clock.now_nanos())
    }

    /// Lets fairness keys take turns from now on.
    pub(crate) fn take_turns(&self) {
        let mut state = self.state.lock();
        state.is_fair = true;
        state.update_turns();
    }

    /// Whether fairness keys take turns, and tasks are stored.
    pub(crate) fn has_fair_backlog(&self) -> bool {
        let state = self.state.lock();
        state.matcher.turns.is_some() && !state.backlog.is_empty()
    }

    /// Adds a waiting poll. The receiver gets a task, or an error when the poll is cancelled or the queue unloads.
    pub(crate) fn poll<'a>(
        self: &Arc<Self>,
        poller_id: &str,
        worker_key: &str,
        worker: impl Into<Worker<'a>>,
        limit: Option<f64>,
    ) -> (Slot, oneshot::Receiver<Assigned>) {
        let worker = worker.into();
        let (hand, task) = oneshot::channel();
        let now = self.now();
        let mut state = self.state.lock();
        if state.closed {
            return (0, task);
        }
        state.last_poll = now;
        state.worker_stopped = false;
        if !worker.identity.is_empty() {
            let per_second = limit.unwrap_or(SYSTEM_LIMIT);
            state.seen.note(worker, now, per_second);
        }
        if state.worker_limit != limit {
            state.worker_limit = limit;
            state.limit();
        }
        let poller = Poller {
            poller_id: poller_id.to_owned(),
            worker_key: worker_key.to_owned(),
            since: now,
            is_distant: worker.is_distant,
            hand,
        };
        let slot = state.matcher.add_poller_by(poller, |it| it.is_distant);
        self.pump(&mut state, now);
        (slot, task)
    }

    /// Ends a waiting poll whose caller left or whose time is up.
    pub(crate) fn leave(&self, slot: Slot) {
        let now = self.now();
        let mut state = self.state.lock();
        // One that was cancelled is no sign that its worker lives.
        if state.matcher.remove_poller(slot).is_some() {
            state.last_poll = now;
        }
    }

    /// Offers a task that its caller holds. The task comes back when no poller is likely to reach it soon, or
    /// too many are held already: then it belongs in the backlog.
    pub(crate) fn offer(self: &Arc<Self>, task: Waiting) -> Result<Place, Box<Waiting>> {
        let now = self.now();
        let mut state = self.state.lock();
        let likely = state.matcher.pollers() > 0
            || (self.part == Part::Root && now.since(state.last_poll) < POLLER_RECENT);
        // A held task would overtake the unread tasks of its priority.
        let is_behind = state.backlog.has_unread(task.priority())
            || state.backlog.defers_key_of(&task.request)
            || state.outlasts(HOLD, now);
        if state.closed || !likely || state.held >= HELD_LIMIT || is_behind {
            return Err(Box::new(task));
        }
        state.traffic.added(task.priority(), now);
        state.held += 1;
        let key = state.line_up(task);
        self.pump(&mut state, now);
        Ok(key)
    }

    /// Takes an offered task back if no poller has it yet.
    pub(crate) fn withdraw(&self, key: Place) -> Option<Waiting> {
        let now = self.now();
        let mut state = self.state.lock();
        let task = state.matcher.remove_task(key)?;
        state.traffic.withdrawn(task.priority(), now);
        if matches!(task.origin, Origin::Held(_)) {
            state.held -= 1;
        }
        Some(task)
    }

    /// Whether no more sticky tasks fit.
    pub(crate) fn is_full(&self) -> bool {
        self.state.lock().matcher.tasks() >= VOLATILE_LIMIT
    }

    /// Offers a sticky task. Returns whether it still waits for a poller.
    pub(crate) fn offer_volatile(self: &Arc<Self>, task: Waiting) -> bool {
        let now = self.now();
        let mut state = self.state.lock();
        state.traffic.added(task.priority(), now);
        let key = state.line_up(task);
        self.pump(&mut state, now);
        state.matcher.has_task(key)
    }

    /// Offers a query or a Nexus task.
    pub(crate) fn offer_call(self: &Arc<Self>, task: Waiting) -> Place {
        let now = self.now();
        let mut state = self.state.lock();
        let key = state.line_up(task);
        self.pump(&mut state, now);
        key
    }

    /// Pairs whatever can be paired, and tells whether that leaves too much.
    fn pump(self: &Arc<Self>, state: &mut State, now: Timestamp) {
        while self.pair_one(state, now) {}
        self.report(state, now);
    }

    /// Returns false if no pair can be made now.
    fn pair_one(self: &Arc<Self>, state: &mut State, now: Timestamp) -> bool {
        if state.is_paused() {
            return false;
        }
        let (step, slot) = state.step(now);
        let (poller, task) = match step {
            Step::Pair(poller, task) => (poller, task),
            Step::Idle => return false,
            Step::Wait(until) => {
                // One timer does for all who wait.
                let is_due = state.pumps_at.is_some_and(|at| at <= until);
                if !state.matcher.is_stopped() && !is_due {
                    state.pumps_at = Some(until);
                    self.pump_at(until, now);
                }
                return false;
            }
        };
        if matches!(task.origin, Origin::Held(_)) {
            state.held -= 1;
        }
        if task.is_dead(now) {
            state.matcher.refund(task.terms());
            // The poller stays first in line for the next one.
            state.complete(task, Fate::Done);
            state.matcher.add_poller_by(poller, |it| it.is_distant);
            return true;
        }
        if !task.is_call() {
            state.traffic.dispatched(task.priority(), now);
        }
        let assigned = Assigned {
            task: Some(Box::new(task)),
            waited: now.since(poller.since),
            queue: Arc::downgrade(self),
            slot: slot.map(Box::new),
        };
        if let Err(mut back) = poller.hand.send(assigned)
            && let Some(task) = back.task.take()
        {
            state.give_back(*task, POLL_GONE);
        }
        true
    }

    /// Whether it was not used for `idle` and holds nothing.
    pub(crate) fn is_idle(&self, idle: Duration) -> bool {
        let state = self.state.lock();
        state.matcher.pollers() == 0
            && state.matcher.tasks() == 0
            && state.backlog.is_empty()
            && state.backlog.finished.is_empty()
            && self.now().since(state.last_poll.max(state.described_at)) > idle
            && self.now().since(state.traffic.added_at) > idle
    }

    /// Unloads: waiting polls end empty, held tasks go back to their callers.
    pub(crate) fn close(&self) {
        let mut state = self.state.lock();
        state.closed = true;
        state.matcher.remove_pollers(|_| true);
        state.held = 0;
        state.slots = None;
        for task in state.matcher.take_tasks() {
            if let Origin::Held(caller) = task.origin {
                // A caller that left does not need to know.
                let _ = caller.send(Fate::Again("the task queue moved".into()));
            }
        }
    }
}

#[cfg(test)]
mod tests;
