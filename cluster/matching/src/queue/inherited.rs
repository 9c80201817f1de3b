//! Keeps the order of a backlog through a failover.
//!
//! Backlogs are not replicated. The new active cluster's shards send the waiting tasks again, all at
//! once and in no order. These *inherited* tasks are stored by age, and get fair turns only when no
//! more arrive. Dispatch pauses briefly, or waiting pollers would take whichever tasks arrive first.

use std::time::Duration;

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
}

/// Exists while an inherited task is being stored.
pub(crate) struct Arrival<'a>(&'a Queue);

impl InheritedBacklog {
    /// The earliest time at which the backlog can count as complete.
    fn complete_at(&self) -> Instant {
        match self.storing {
            0 => self.stored_at + QUIET,
            _ => Instant::now() + QUIET,
        }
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
            })
        });
        if inherited.failover_version < failover_version {
            inherited.failover_version = failover_version;
            inherited.began_at = now;
        }
        inherited.storing += 1;
        Some(Arrival(self))
    }
}

impl Drop for Arrival<'_> {
    fn drop(&mut self) {
        if let Some(inherited) = &mut self.0.state.lock().inherited {
            inherited.storing -= 1;
            inherited.stored_at = Instant::now();
        }
    }
}

impl State {
    /// Whether more inherited tasks are expected.
    pub(super) fn is_inheriting(&self) -> bool {
        let inherited = self.inherited.as_ref();
        inherited.is_some_and(|inherited| Instant::now() < inherited.complete_at())
    }

    /// Returns how long the next task must at least wait for inherited ones. Queries never do.
    pub(super) fn inheritance_pause(&self) -> Option<Duration> {
        let inherited = self.inherited.as_ref()?;
        let next = self.matcher.waiting().next()?;
        let until = inherited.complete_at().min(inherited.began_at + PAUSE_MAX);
        let pause = until.saturating_duration_since(Instant::now());
        (!pause.is_zero() && !next.is_call()).then_some(pause)
    }
}
