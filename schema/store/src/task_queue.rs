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

/// A task queue's row.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TaskQueueRecord {
    /// Ownership generation.
    pub range: RangeId,
    /// Tasks at or below are done.
    pub ack: TaskId,
}

/// The rows of task queues that were just taken.
pub type Acquired = BTreeMap<TaskQueueKey, TaskQueueRecord>;

/// A task in the backlog.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BacklogTask {
    /// Its id, rising.
    pub task_id: TaskId,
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
    /// Takes the queues, a thousand at most: raises the range of each by one, creating its row at first. Answers with the rows of
    /// all. After an error any of them may have been taken.
    async fn task_queue_acquire(
        &self,
        keys: &BTreeSet<TaskQueueKey>,
    ) -> Result<Acquired, StoreError>;

    /// Appends durably, to each queue all or nothing. `Fenced` names the first queue whose range is old. A task that is there already is replaced, so whatever ended
    /// otherwise than well can be appended again.
    async fn task_queue_append(&self, appends: Vec<BacklogAppend>) -> Result<(), StoreError>;

    /// Tasks above `after`, in order.
    async fn task_queue_read(
        &self,
        key: &TaskQueueKey,
        after: TaskId,
        limit: usize,
    ) -> Result<Vec<BacklogTask>, StoreError>;

    /// How many tasks there are above `after`.
    async fn task_queue_count(&self, key: &TaskQueueKey, after: TaskId) -> Result<i64, StoreError>;

    /// Notes that tasks at or below `ack` are done and deletes them. Fenced by the range.
    async fn task_queue_ack(
        &self,
        key: &TaskQueueKey,
        range: RangeId,
        ack: TaskId,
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
