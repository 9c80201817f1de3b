//! Keeps the order of a backlog through a failover.
//!
//! Backlogs are not replicated. The new active cluster's shards send the waiting tasks again, all at
//! once and in no order. These *inherited* tasks are stored by age, and get fair turns only when no
//! more arrive. Dispatch pauses until then, or pollers would take whichever tasks arrive first.

use std::{sync::Arc, time::Duration};

use proto_messages::meridian::matching::v1::AddTaskRequest;
use tokio::time::Instant;

use super::{Queue, State};
use crate::task;

/// A younger task was on its way to a worker, not in a backlog. It causes no pause.
const AGE_MIN: Duration = Duration::from_secs(1);
/// The backlog counts as complete once no task has arrived for this long.
const QUIET: Duration = Duration::from_millis(100);
/// Workers do not wait for all of a long backlog.
const PAUSE_MAX: Duration = Duration::from_secs(1);

/// The arrival of the tasks that one failover has left.
#[derive(Debug)]
pub(super) struct InheritedBacklog {
    failover_version: i64,
    began_at: Instant,
    /// Tasks that are being stored. Shards send more only as these return.
    storing: usize,
    stored_at: Instant,
    is_paused: bool,
}

/// Exists while an inherited task is being stored.
pub(crate) struct Arrival<'a> {
    queue: &'a Queue,
    /// If set, the caller must repeat [`Queue::resume_if_ordered`] until it succeeds.
    pub(crate) began_pause: bool,
}

impl InheritedBacklog {
    fn pause_left(&self) -> Duration {
        PAUSE_MAX.saturating_sub(self.began_at.elapsed())
    }
}

impl Queue {
    /// Notes the arrival of a task, if it is part of an inherited backlog.
    pub(crate) fn begin_inherited(&self, task: &AddTaskRequest) -> Option<Arrival<'_>> {
        let failover_version = task.inherited_at_version?;
        if self.now().since(task::scheduled_at(task)) < AGE_MIN {
            return None;
        }
        let now = Instant::now();
        let mut state = self.state.lock();
        let inherited = state.inherited.get_or_insert_with(|| {
            Box::new(InheritedBacklog {
                failover_version,
                began_at: now,
                storing: 0,
                stored_at: now,
                is_paused: false,
            })
        });
        if inherited.failover_version < failover_version {
            inherited.failover_version = failover_version;
            inherited.began_at = now;
        }
        inherited.storing += 1;
        let began_pause = !inherited.is_paused && !inherited.pause_left().is_zero();
        inherited.is_paused |= began_pause;
        Some(Arrival {
            queue: self,
            began_pause,
        })
    }

    /// Ends the pause if all tasks have their turns, or its time is up. Returns whether it has ended.
    pub(crate) fn resume_if_ordered(self: &Arc<Self>) -> bool {
        // In this order, because a scan that begins clears `needs_reorder`.
        let is_ordered = !self.needs_reorder() && !self.is_scanning();
        let mut state = self.state.lock();
        let is_ready = is_ordered && !state.is_inheriting();
        if let Some(inherited) = &mut state.inherited {
            if !is_ready && !inherited.pause_left().is_zero() {
                return false;
            }
            inherited.is_paused = false;
        }
        self.pump(&mut state, self.now());
        true
    }
}

impl Drop for Arrival<'_> {
    fn drop(&mut self) {
        if let Some(inherited) = &mut self.queue.state.lock().inherited {
            inherited.storing -= 1;
            inherited.stored_at = Instant::now();
        }
    }
}

impl State {
    /// Whether more inherited tasks are expected.
    pub(super) fn is_inheriting(&self) -> bool {
        let inherited = self.inherited.as_ref();
        inherited
            .is_some_and(|inherited| 0 < inherited.storing || inherited.stored_at.elapsed() < QUIET)
    }

    /// Whether the next task must wait for inherited ones. Queries never do.
    pub(super) fn is_paused(&self) -> bool {
        self.inherited
            .as_ref()
            .is_some_and(|inherited| inherited.is_paused)
            && self
                .matcher
                .waiting()
                .next()
                .is_some_and(|next| !next.is_call())
    }
}
