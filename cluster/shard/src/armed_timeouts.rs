//! The timeouts of a shard that wait in the timer queue, so that the close of a run can cancel them.
//!
//! A timeout that fired after the close would have no effect, but it would load the run again, and
//! until then keep the outbox from being trimmed. A run that a conflict reopens gets new tasks.

use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

use cluster_core::TaskKind;
use cluster_shard_state::QueuedTask;
use parking_lot::Mutex;
use proto_ids::{RunId, RunKey, TaskId};

#[derive(Default)]
pub(crate) struct ArmedTimeouts(Mutex<BTreeMap<(RunId, TaskId), Armed>>);

struct Armed {
    task: Arc<QueuedTask>,
    is_cancelled: Arc<AtomicBool>,
}

impl ArmedTimeouts {
    /// Adds a stored task if it is a timeout. Returns the flag that its cancellation sets.
    pub(crate) fn add(&self, task: &Arc<QueuedTask>) -> Option<Arc<AtomicBool>> {
        let key = key_of(task)?;
        let mut all = self.0.lock();
        let armed = all.entry(key).or_insert_with(|| Armed {
            task: task.clone(),
            is_cancelled: Arc::default(),
        });
        Some(armed.is_cancelled.clone())
    }

    /// Removes a task that fires. From now on, only its execution ends it.
    pub(crate) fn remove(&self, task: &QueuedTask) {
        if let Some(key) = key_of(task) {
            self.0.lock().remove(&key);
        }
    }

    /// Cancels the timeouts of a run whose close is durable. The caller marks them as done.
    pub(crate) fn cancel(&self, run: &RunKey) -> Vec<Arc<QueuedTask>> {
        let bound = |id| (run.run_id.clone(), TaskId::new(id));
        let mut all = self.0.lock();
        let cancelled = all.extract_if(bound(i64::MIN)..=bound(i64::MAX), |_, armed| {
            armed.task.run == *run
        });
        Vec::from_iter(cancelled.map(|(_, armed)| {
            armed.is_cancelled.store(true, Ordering::Release);
            armed.task
        }))
    }
}

fn key_of(task: &QueuedTask) -> Option<(RunId, TaskId)> {
    let is_timeout = matches!(
        task.task.kind,
        TaskKind::WorkflowTaskTimeout { .. }
            | TaskKind::ActivityTimeout { .. }
            | TaskKind::RunTimeout
    );
    is_timeout.then(|| (task.run.run_id.clone(), task.task_id))
}
