//! The runs that a worker keeps between workflow tasks.

use std::sync::Arc;

use parking_lot::Mutex;
use proto_ids::maps::HashMap;
use tokio::sync::OwnedMutexGuard;

use crate::script::Progress;

/// More runs than this are not cached; the rest get full histories when their turn comes.
const RUNS_MAX: usize = 50_000;

/// When a worker drops a cached run. It always does after a failed task or a refused response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Caching {
    /// Also when a task has the full history, as the Go and Java SDKs do.
    UntilFullHistory,
    /// Never otherwise, as SDKs built on Temporal Core do: the worker skips the event ids that it
    /// has processed, and handles the tasks of one run in turn.
    LikeCore,
}

/// Cached runs by run id.
pub(super) struct Cache {
    caching: Caching,
    runs: Mutex<HashMap<String, Cached>>,
    turns: Mutex<HashMap<String, Arc<tokio::sync::Mutex<()>>>>,
}

struct Cached {
    progress: Progress,
    answered_started_event: i64,
}

impl Cache {
    pub(super) fn new(caching: Caching) -> Self {
        Self {
            caching,
            runs: Mutex::default(),
            turns: Mutex::default(),
        }
    }

    /// Waits until no other task of the run is in progress, if the worker handles them in turn.
    pub(super) async fn turn(&self, run_id: &str) -> Option<OwnedMutexGuard<()>> {
        if self.caching != Caching::LikeCore {
            return None;
        }
        let turn = {
            let mut turns = self.turns.lock();
            turns.retain(|_, turn| Arc::strong_count(turn) > 1);
            turns.entry(run_id.to_owned()).or_default().clone()
        };
        Some(turn.lock_owned().await)
    }

    /// Removes the run, and returns it if a task whose history begins at `first_event` continues it.
    pub(super) fn take(
        &self,
        run_id: &str,
        first_event: i64,
        previous_started_event: i64,
    ) -> Option<Progress> {
        let cached = self.runs.lock().remove(run_id)?;
        let continues = match self.caching {
            Caching::UntilFullHistory => {
                first_event != 1 && cached.answered_started_event == previous_started_event
            }
            Caching::LikeCore => first_event <= cached.progress.last_event() + 1,
        };
        continues.then_some(cached.progress)
    }

    pub(super) fn insert(&self, run_id: &str, progress: Progress, answered_started_event: i64) {
        let mut runs = self.runs.lock();
        if runs.len() < RUNS_MAX {
            runs.insert(
                run_id.to_owned(),
                Cached {
                    progress,
                    answered_started_event,
                },
            );
        }
    }

    pub(super) fn remove(&self, run_id: &str) {
        self.runs.lock().remove(run_id);
    }

    /// The server has discarded the last task's events, and reuses their ids.
    pub(super) fn discard_last_task(&self, run_id: &str) {
        // The other kind notices by the previous started event of the next task.
        if self.caching == Caching::LikeCore {
            self.remove(run_id);
        }
    }
}
