//! A poll while it waits for a task that can be started.

use std::{sync::Arc, time::Duration};

use tokio::time::Instant;
use tonic::{Code, Status};

use crate::{
    engine::Engine,
    matcher::Slot,
    queue::{Assigned, Queue},
};

/// Pause of a poll whose task could not be started for now.
const START_FAILED_PAUSE: Duration = Duration::from_millis(250);

/// Takes a waiting poll out of its queue when the poll ends, however it ends.
struct WaitingPoll<'a> {
    queue: &'a Arc<Queue>,
    slot: Slot,
}

impl Drop for WaitingPoll<'_> {
    fn drop(&mut self) {
        self.queue.leave(self.slot);
    }
}

/// A poller and its deadline.
pub(super) struct Poll<'a> {
    pub(super) engine: &'a Engine,
    pub(super) queue: &'a Arc<Queue>,
    pub(super) poller_id: &'a str,
    pub(super) worker_key: &'a str,
    pub(super) identity: &'a str,
    pub(super) limit: Option<f64>,
    pub(super) until: Instant,
}

impl Poll<'_> {
    /// The next task, or `None` when the time is up, the poll was cancelled, its worker has stopped or the process
    /// stops: a waiting poll has nothing to lose, and must not hold up a stop for a minute.
    pub(super) async fn next(&self) -> Option<Assigned> {
        let has_stopped =
            || !self.worker_key.is_empty() && self.engine.workers.has_stopped(self.worker_key);
        if has_stopped() {
            return None;
        }
        let (slot, task) =
            self.queue
                .poll(self.poller_id, self.worker_key, self.identity, self.limit);
        let waiting = WaitingPoll {
            queue: self.queue,
            slot,
        };
        // It may have stopped since, and then nobody else ends this poll.
        if has_stopped() {
            self.queue.expel(self.worker_key);
            self.queue.forget_poller(self.identity);
        }
        let stopping = self.engine.stopping();
        let assigned = tokio::select! {
            biased;
            assigned = tokio::time::timeout_at(self.until, task) => assigned.ok()?.ok(),
            () = stopping.cancelled() => None,
        };
        drop(waiting);
        assigned
    }

    /// Handles a task whose start was refused: obsolete ones are dropped, others go back.
    pub(super) async fn refused(&self, assigned: Assigned, refusal: &Status) {
        let task_queue = &self.queue.key.name;
        match refusal.code() {
            Code::NotFound | Code::AlreadyExists | Code::InvalidArgument => {
                tracing::debug!(%task_queue, reason = refusal.message(), "task is obsolete");
                assigned.done();
            }
            code => {
                tracing::debug!(%task_queue, ?code, reason = refusal.message(), "task cannot be started now");
                assigned.failed(refusal.message());
                let pause = Instant::now() + START_FAILED_PAUSE;
                tokio::time::sleep_until(pause.min(self.until)).await;
            }
        }
    }
}
