//! Which stored tasks of a queue without workers are due to be checked with history.

use std::time::Duration;

use proto_ids::{FailoverVersion, TaskId, Timestamp};
use proto_messages::meridian::matching::v1::AddTaskRequest;
use schema_store::task_queue::Position;
use tokio::time::Instant;

use super::Queue;
use crate::task::Origin;

const CHECK_INTERVAL: Duration = Duration::from_secs(30);

#[derive(Debug)]
pub(super) struct Checks {
    checked_at: Instant,
    last_pass: Option<Box<Pass>>,
}

/// A check of the whole backlog, spread over many intervals.
#[derive(Debug)]
struct Pass {
    /// The newest task when the pass began. A newer one may replace a stored task.
    newest: TaskId,
    /// The version when the pass began. Under a later one, another cluster may have run any task.
    failover_version: FailoverVersion,
    /// The last poll or description when the pass began, if the task queue has a concurrency limit.
    watched_at: Option<Timestamp>,
    /// `None` once the pass is complete.
    next: Option<Position>,
}

impl Default for Checks {
    fn default() -> Self {
        Self {
            checked_at: Instant::now(),
            last_pass: None,
        }
    }
}

impl Queue {
    /// Whether stored tasks wait, and were not checked recently.
    pub(crate) fn is_check_due(&self) -> bool {
        let state = self.state.lock();
        !state.backlog.is_empty() && CHECK_INTERVAL <= state.checks.checked_at.elapsed()
    }

    /// Returns the first stored task of each priority, and postpones the next check.
    pub(crate) fn tasks_to_check(&self) -> Vec<(Position, AddTaskRequest)> {
        let mut state = self.state.lock();
        state.checks.checked_at = Instant::now();
        let stored = state.matcher.heads().filter_map(|task| match task.origin {
            Origin::Backlog(position) if !state.closed => Some((position, task.request.clone())),
            _ => None,
        });
        stored.collect()
    }

    /// Returns where the pass continues. A complete pass is repeated only after a new task, a
    /// failover, or a poll or description of a limited task queue. So an abandoned backlog does not
    /// load its runs forever.
    pub(crate) fn resume_pass(&self, failover_version: FailoverVersion) -> Option<Position> {
        let mut state = self.state.lock();
        let newest = state.backlog.durable;
        let watched_at = (state.slots.is_some()).then(|| state.last_poll.max(state.described_at));
        if let Some(pass) = &state.checks.last_pass
            && pass.failover_version == failover_version
            && (pass.next.is_some() || (pass.newest, pass.watched_at) == (newest, watched_at))
        {
            return pass.next;
        }
        let next = Some(Position::default());
        state.checks.last_pass = Some(Box::new(Pass {
            newest,
            failover_version,
            watched_at,
            next,
        }));
        next
    }

    /// Records the progress of the pass, and postpones the next check.
    pub(crate) fn advance_pass(&self, next: Option<Position>) {
        let checks = &mut self.state.lock().checks;
        checks.checked_at = Instant::now();
        if let Some(pass) = &mut checks.last_pass {
            pass.next = next;
        }
    }
}
