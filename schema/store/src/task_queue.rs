//! Matching's backlog: tasks that found no waiting poller. A store of its own: nothing is written together with a
//! workflow's state, and a task that is delivered twice is started once.

use std::collections::{BTreeMap, BTreeSet};

use async_trait::async_trait;
use bytes::Bytes;
use proto_ids::{NamespaceId, RangeId, TaskId};

use crate::error::StoreError;

/// Names a task queue.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct TaskQueueKey {
    /// The namespace.
    pub namespace_id: NamespaceId,
    /// The queue's name (with its partition).
    pub name: String,
    /// The public enum's number: workflow 1, activity 2.
    pub kind: i32,
}

/// The new ranges of task queues that were just taken. A range is a generation of ownership.
pub type Acquired = BTreeMap<TaskQueueKey, RangeId>;

/// Where a task is in its backlog. Positions sort in dispatch order.
///
/// Releases before 0.6.0 store only the id. Their tasks have priority 0 and turn 0.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Position {
    /// Lower numbers are dispatched first.
    pub priority: i32,
    /// Orders the tasks of one priority, by their fairness keys or by age.
    pub turn: i64,
    /// Unique in the queue, and rising with each append.
    pub task_id: TaskId,
}

impl Position {
    /// The lowest position of a priority.
    pub fn first_of(priority: i32) -> Self {
        Self {
            priority,
            ..Self::default()
        }
    }

    /// The position of a task in the form of releases before 0.6.0.
    pub fn unordered(task_id: TaskId) -> Self {
        Self {
            task_id,
            ..Self::default()
        }
    }

    /// Whether the position has only an id.
    pub fn is_unordered(self) -> bool {
        self.priority == 0
    }

    /// The lowest position above this one.
    pub fn next(self) -> Self {
        let task_id = TaskId::new(self.task_id.get().saturating_add(1));
        Self { task_id, ..self }
    }
}

/// A task in the backlog.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BacklogTask {
    /// It never changes. To move a task, append a copy and delete the original.
    pub position: Position,
    /// The task.
    pub data: Bytes,
}

/// An append to one of several queues.
#[derive(Clone, Debug)]
pub struct BacklogAppend {
    /// The queue.
    pub key: TaskQueueKey,
    /// The appender's range.
    pub range: RangeId,
    /// The tasks.
    pub tasks: Vec<BacklogTask>,
}

/// Task queues.
#[async_trait]
pub trait TaskQueueStore: Send + Sync + 'static {
    /// Takes the queues, a thousand at most: raises the range of each by one, creating its row at first. Returns the ranges of
    /// all. After an error any of them may have been taken.
    async fn task_queue_acquire(
        &self,
        keys: &BTreeSet<TaskQueueKey>,
    ) -> Result<Acquired, StoreError>;

    /// Appends durably, to each queue all or nothing. `Fenced` names the first queue whose range is old. A task that is there already is replaced, so whatever ended
    /// otherwise than well can be appended again.
    async fn task_queue_append(&self, appends: Vec<BacklogAppend>) -> Result<(), StoreError>;

    /// Returns the first `limit` tasks at or above `from`, in the order of their positions.
    async fn task_queue_read(
        &self,
        key: &TaskQueueKey,
        from: Position,
        limit: usize,
    ) -> Result<Vec<BacklogTask>, StoreError>;

    /// Returns the range of the queue's owner, or `None` if the queue was never acquired.
    async fn task_queue_range(&self, key: &TaskQueueKey) -> Result<Option<RangeId>, StoreError>;

    /// Deletes tasks, a thousand at most, and ignores those that are missing. Fenced by the range.
    async fn task_queue_delete(
        &self,
        key: &TaskQueueKey,
        range: RangeId,
        positions: &BTreeSet<Position>,
    ) -> Result<(), StoreError>;

    /// Removes all queues of a namespace, with their tasks, whoever holds them.
    async fn task_queue_delete_all(&self, namespace_id: &NamespaceId) -> Result<(), StoreError>;
}

/// The error of a writer whose range is old; every backend says the same.
pub fn fenced(key: &TaskQueueKey, range: RangeId) -> StoreError {
    StoreError::Fenced(format!(
        "task queue {} (kind {}) of namespace {} is not owned with range ID {range}",
        key.name, key.kind, key.namespace_id
    ))
}
