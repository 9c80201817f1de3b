//! Task queue backlogs: one partition for each queue, fenced by a range id like a shard.

use std::{collections::BTreeSet, ops::Range};

use async_trait::async_trait;
use futures::{StreamExt, TryStreamExt, stream};
use proto_ids::{NamespaceId, RangeId, TaskId};
use schema_store::{
    StoreError,
    task_queue::{
        Acquired, BacklogAppend, BacklogTask, TaskQueueKey, TaskQueueRecord, TaskQueueStore, fenced,
    },
};

use crate::{
    Cassandra,
    encoding::{Tuple, int_of, int_value},
    mutation::Mutation,
    partition::{Partition, Row},
    shard::{RANGE, fenced_by, raise_range},
};

/// The highest acknowledged task id.
const ACK: u8 = 1;
/// By task id: the task.
const TASK: u8 = 2;

/// The queues of one call that are written concurrently.
const CONCURRENT_QUEUES: usize = 32;
/// Counting reads every key, so a larger backlog is reported as this many tasks.
const COUNT_MAX: usize = 100_000;

#[async_trait]
impl TaskQueueStore for Cassandra {
    async fn task_queue_acquire(
        &self,
        keys: &BTreeSet<TaskQueueKey>,
    ) -> Result<Acquired, StoreError> {
        let acquisitions = Vec::from_iter(keys.iter().map(|key| self.acquire_queue(key)));
        let acquired = stream::iter(acquisitions).buffer_unordered(CONCURRENT_QUEUES);
        acquired.try_collect().await
    }

    async fn task_queue_append(&self, appends: Vec<BacklogAppend>) -> Result<(), StoreError> {
        let writes = Vec::from_iter(appends.iter().map(|append| self.append_tasks(append)));
        // All writes finish first, because a cancelled write would still be in flight.
        let outcomes: Vec<_> = (stream::iter(writes).buffered(CONCURRENT_QUEUES).collect()).await;
        outcomes.into_iter().collect()
    }

    async fn task_queue_read(
        &self,
        key: &TaskQueueKey,
        after: TaskId,
        limit: usize,
    ) -> Result<Vec<BacklogTask>, StoreError> {
        let rows = self.backlog(key).rows(tasks_after(after), limit).await?;
        let decode = |row: Row| {
            Ok(BacklogTask {
                task_id: TaskId::new(row.key.fields_after(&Tuple::of(TASK)).int()?),
                data: row.value,
            })
        };
        rows.into_iter().map(decode).collect()
    }

    async fn task_queue_count(&self, key: &TaskQueueKey, after: TaskId) -> Result<i64, StoreError> {
        let keys = (self.backlog(key).keys(tasks_after(after), COUNT_MAX)).await?;
        Ok(keys.len() as i64)
    }

    async fn task_queue_ack(
        &self,
        key: &TaskQueueKey,
        range: RangeId,
        ack: TaskId,
    ) -> Result<(), StoreError> {
        let backlog = self.backlog(key);
        let acknowledge = || async {
            let stored = backlog.snapshot(Tuple::of(RANGE)..Tuple::of(TASK)).await?;
            if int_of(stored.get(&Tuple::of(RANGE)))? != Some(range.get()) {
                return Err(fenced(key, range));
            }
            let previous = stored.get(&Tuple::of(ACK));
            let level = int_of(previous)?.unwrap_or(0).max(ack.get());
            let mut mutation = fenced_by(range);
            mutation.expect(Tuple::of(ACK), previous.cloned());
            mutation.put(Tuple::of(ACK), int_value(level));
            mutation.delete_range(Tuple::of(TASK)..tasks_after(ack).start);
            Ok((mutation, ()))
        };
        backlog.update(acknowledge).await
    }

    async fn task_queue_delete_all(&self, namespace_id: &NamespaceId) -> Result<(), StoreError> {
        let of_namespace = Tuple::new().text(namespace_id.as_str()).prefix_range();
        let mut queues = self.task_queues.first_rows().await?;
        queues.retain(|(id, _)| of_namespace.contains(id));
        let deletions = Vec::from_iter(queues.into_iter().map(|(id, _)| self.delete_queue(id)));
        let deleted = stream::iter(deletions).buffer_unordered(CONCURRENT_QUEUES);
        deleted.try_collect().await
    }
}

impl Cassandra {
    fn backlog(&self, key: &TaskQueueKey) -> Partition<'_> {
        let id = Tuple::new().text(key.namespace_id.as_str()).text(&key.name);
        self.task_queues.partition(id.int(key.kind.into()))
    }

    async fn acquire_queue(
        &self,
        key: &TaskQueueKey,
    ) -> Result<(TaskQueueKey, TaskQueueRecord), StoreError> {
        let backlog = self.backlog(key);
        let range = backlog.update(|| raise_range(&backlog, 1)).await?;
        let ack = int_of(backlog.get(&Tuple::of(ACK)).await?.as_ref())?;
        let ack = TaskId::new(ack.unwrap_or(0));
        Ok((key.clone(), TaskQueueRecord { range, ack }))
    }

    async fn append_tasks(&self, append: &BacklogAppend) -> Result<(), StoreError> {
        let mut mutation = fenced_by(append.range);
        for task in &append.tasks {
            mutation.put(Tuple::of(TASK).int(task.task_id.get()), task.data.clone());
        }
        let failed = self.backlog(&append.key).compare_and_set(&mutation).await?;
        match failed.is_empty() {
            true => Ok(()),
            false => Err(fenced(&append.key, append.range)),
        }
    }

    async fn delete_queue(&self, id: Tuple) -> Result<(), StoreError> {
        let backlog = self.task_queues.partition(id);
        let delete = || async {
            let mut mutation = Mutation::default();
            mutation.expect(Tuple::of(RANGE), backlog.get(&Tuple::of(RANGE)).await?);
            mutation.delete(Tuple::of(RANGE));
            mutation.delete_range(Tuple::of(ACK)..Tuple::of(TASK).prefix_end());
            Ok((mutation, ()))
        };
        backlog.update(delete).await
    }
}

fn tasks_after(task_id: TaskId) -> Range<Tuple> {
    Tuple::of(TASK).int(task_id.get()).successor()..Tuple::of(TASK).prefix_end()
}
