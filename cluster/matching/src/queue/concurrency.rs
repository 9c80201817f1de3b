//! How a queue dispatches within the concurrency limits of its task queue.

use std::sync::Arc;

use proto_ids::Timestamp;
use proto_messages::meridian::{matching::v1::AddTaskRequest, taskqueue::v1::SlotHolder};

use super::{Poller, Queue, State};
use crate::{
    matcher::Step,
    slot_count::{Reservation, SlotCount},
    slots::Freed,
    task::{self, Waiting},
};

/// Decides which version of a task queue gets a free slot. The lowest does.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Rank {
    priority: i32,
    /// The turns of two versions cannot be compared, so with fairness the versions alternate.
    last_ticket: Option<u64>,
    scheduled_at: Timestamp,
}

impl Queue {
    /// Counts this queue's attempts in `count` from now on; `None` lifts the limits.
    pub(crate) fn limit_by(self: &Arc<Self>, count: Option<Arc<SlotCount>>) {
        let mut state = self.state.lock();
        if state.closed || state.slots.as_ref().map(Arc::as_ptr) == count.as_ref().map(Arc::as_ptr)
        {
            return;
        }
        state.slots = count;
        state.follow_limits();
        self.pump(&mut state, self.now());
    }

    /// Returns the count, if the task queue has a limit.
    pub(crate) fn slot_count(&self) -> Option<Arc<SlotCount>> {
        self.state.lock().slots.clone()
    }

    /// Lets the tasks of the keys with a freed slot be dispatched again.
    pub(crate) fn wake_keys(&self, freed: &Freed) {
        let mut state = self.state.lock();
        match freed {
            Freed::Keys(keys) => keys.iter().for_each(|key| state.matcher.wake_key(key)),
            Freed::All => state.follow_limits(),
        }
    }

    /// Returns the rank of the task that this queue would start next, if a poll waits for it.
    pub(crate) fn next_rank(&self) -> Option<Rank> {
        let now = self.now();
        let state = &mut *self.state.lock();
        let slots = state.slots.as_ref()?.slots.lock();
        let takes_turns = state.matcher.turns.is_some();
        let is_full = |key: &str| slots.is_key_full(key);
        let task = state.matcher.next_task(now, Waiting::terms, &is_full)?;
        Some(Rank {
            priority: task.priority(),
            last_ticket: takes_turns.then_some(state.last_ticket),
            scheduled_at: task::scheduled_at(&task.request),
        })
    }

    /// Pairs one waiting poll with a task. Returns false if none may start now.
    pub(crate) fn dispatch_one(self: &Arc<Self>) -> bool {
        self.pair_one(&mut self.state.lock(), self.now())
    }

    /// Pairs all waiting polls with the tasks that may start now.
    pub(crate) fn dispatch(self: &Arc<Self>) {
        self.pump(&mut self.state.lock(), self.now());
    }

    /// Keeps the queue loaded, and its slots counted, as a poll would.
    pub(crate) fn note_described(&self) {
        self.state.lock().described_at = self.now();
    }

    /// Whether polls find the obsolete tasks. A limit can keep them from doing so indefinitely.
    pub(crate) fn is_drained_by_polls(&self) -> bool {
        self.has_worker() && self.state.lock().slots.is_none()
    }
}

impl State {
    fn follow_limits(&mut self) {
        let limits = self.slots.as_ref().map(|it| it.slots.lock().limits());
        self.matcher.wake_all_keys();
        // A new session numbers its tickets from the start.
        self.last_ticket = 0;
        self.keep_per_key(limits.and_then(|limits| limits.per_key));
    }

    /// Returns the next pair, with a slot if the task queue has a limit. An expired task gets none.
    pub(super) fn step(&mut self, now: Timestamp) -> (Step<Poller, Waiting>, Option<Reservation>) {
        let Some(count) = &self.slots else {
            return (self.matcher.step(now, Waiting::terms), None);
        };
        // One lock covers the check and the reservation, because other versions use the same slots.
        let mut slots = count.slots.lock();
        self.backlog.make_room_for_full_keys(slots.keys_at_limit());
        if !slots.has_free_slot() {
            return (Step::Idle, None);
        }
        let step = if slots.limits().per_key.is_some() {
            let is_full = |key: &str| slots.is_key_full(key);
            self.matcher
                .step_among_keys(now, Waiting::terms, Some(&is_full))
        } else {
            self.matcher.step(now, Waiting::terms)
        };
        let ticket = match &step {
            Step::Pair(_, task) if !task.is_dead(now) => Some(slots.reserve(holder(&task.request))),
            _ => None,
        };
        self.last_ticket = ticket.map_or(self.last_ticket, |it| it.number);
        (step, ticket.map(|it| Reservation::new(count.clone(), it)))
    }
}

fn holder(task: &AddTaskRequest) -> SlotHolder {
    let execution = task.execution.clone().unwrap_or_default();
    SlotHolder {
        workflow_id: execution.workflow_id,
        run_id: execution.run_id,
        scheduled_event_id: task.scheduled_event_id,
        fairness_key: task::fairness_key(task).to_owned(),
        ..Default::default()
    }
}
