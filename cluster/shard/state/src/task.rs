//! Tasks as the queues hold them: with a position, a place where they are stored, and an outcome.

use std::{sync::Arc, time::Duration};

use cluster_core::Task;
use proto_ids::{RunKey, TaskId, Timestamp};

/// A task of a run, with its position.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QueuedTask {
    /// Its position in the shard; 0 for a task that lives in memory only so far.
    pub task_id: TaskId,
    /// The run.
    pub run: RunKey,
    /// The task.
    pub task: Task,
    /// When it was made.
    pub at: Timestamp,
}

impl QueuedTask {
    /// An estimate of its row in the outbox, which names the run and holds the few tasks of one commit, but no payloads.
    pub(crate) fn row_bytes(&self) -> usize {
        const BESIDE_THE_ID: usize = 256;
        BESIDE_THE_ID + self.run.workflow_id.as_str().len()
    }
}

/// How a task is executed: by what this cluster is to the task's namespace at that time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ExecutionMode {
    /// The namespace is active here: the task is done.
    Active,
    /// The namespace is active elsewhere: it is verified that the task has been done there.
    Standby,
}

/// The outcome of an execution.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// Done, or no longer needed.
    Done,
    /// Try again after at least this long; pauses grow.
    Retry(Duration),
    /// Wait until the run changes, the namespace fails over, or some time has passed.
    Wait,
    /// Wait until the namespace fails over. A change of the run can only make the task unnecessary.
    Park,
    /// It can never be done: it goes to the dead-letter queue.
    PermanentFailure(String),
}

/// Where a task is stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Placement {
    /// In an outbox row.
    Outbox,
    /// In a timer row with this time.
    TimerRow(Timestamp),
}

/// A task that is rescheduled: it moves to a timer row because it has blocked trimming for too long.
#[derive(Clone, Debug)]
pub struct Rescheduled {
    /// The task.
    pub task: Arc<QueuedTask>,
    /// The time of its new row.
    pub fire_at: Timestamp,
}
