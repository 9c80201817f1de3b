//! Task queue backlogs: one partition for each queue, fenced by a range id like a shard.

use std::collections::BTreeSet;

use async_trait::async_trait;
use futures::{StreamExt, TryStreamExt, stream};
use proto_ids::{NamespaceId, RangeId, TaskId};
use schema_store::{
    StoreError,
    task_queue::{
        Acquired, BacklogAppend, BacklogTask, Position, TaskQueueKey, TaskQueueStore, fenced,
    },
};

use crate::{
    Cassandra,
    encoding::{Tuple, int_of, int_value},
    mutation::Mutation,
    partition::{Partition, Row},
    shard::{RANGE, fenced_by, raise_range},
};

/// Has the row [`last_append`]. Earlier releases store their acknowledged task id under the bare kind.
const STATE: u8 = 1;
/// By task id: a task with an unordered position. Releases before 0.6.0 read only these.
const UNORDERED_TASK: u8 = 2;
/// By priority, turn and task id: a task.
const TASK: u8 = 3;

/// The queues of one call that are written concurrently.
const CONCURRENT_QUEUES: usize = 32;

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
        from: Position,
        limit: usize,
    ) -> Result<Vec<BacklogTask>, StoreError> {
        let keys = key_of(from)..Tuple::of(TASK).prefix_end();
        let rows = self.backlog(key).rows(keys, limit).await?;
        let decode = |row: Row| {
            Ok(BacklogTask {
                position: position_of(&row.key)?,
                data: row.value,
            })
        };
        rows.into_iter().map(decode).collect()
    }

    async fn task_queue_range(&self, key: &TaskQueueKey) -> Result<Option<RangeId>, StoreError> {
        let stored = self.backlog(key).get(&Tuple::of(RANGE)).await?;
        Ok(int_of(stored.as_ref())?.map(RangeId::new))
    }

    async fn task_queue_delete(
        &self,
        key: &TaskQueueKey,
        range: RangeId,
        positions: &BTreeSet<Position>,
    ) -> Result<(), StoreError> {
        let backlog = self.backlog(key);
        let positions = Vec::from_iter(positions.iter().copied());
        let priorities = Vec::from_iter(positions.chunk_by(|a, b| a.priority == b.priority));
        let delete = || async {
            let stored = backlog
                .snapshot(Tuple::of(RANGE)..Tuple::of(UNORDERED_TASK))
                .await?;
            if int_of(stored.get(&Tuple::of(RANGE)))? != Some(range.get()) {
                return Err(fenced(key, range));
            }
            let mut mutation = fenced_by(range);
            // A mutation that timed out can still be applied later. Its ranges must not delete a
            // task that was appended meanwhile.
            mutation.expect(last_append(), stored.get(&last_append()).cloned());
            for of_priority in &priorities {
                plan_deletion(&backlog, of_priority, &mut mutation).await?;
            }
            Ok((mutation, ()))
        };
        backlog.update(delete).await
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
    ) -> Result<(TaskQueueKey, RangeId), StoreError> {
        let backlog = self.backlog(key);
        let range = backlog.update(|| raise_range(&backlog, 1)).await?;
        Ok((key.clone(), range))
    }

    async fn append_tasks(&self, append: &BacklogAppend) -> Result<(), StoreError> {
        let mut mutation = fenced_by(append.range);
        for task in &append.tasks {
            mutation.put(key_of(task.position), task.data.clone());
            mutation.put(last_append(), int_value(task.position.task_id.get()));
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
            mutation.delete_range(Tuple::of(STATE)..Tuple::of(TASK).prefix_end());
            Ok((mutation, ()))
        };
        backlog.update(delete).await
    }
}

/// Adds the deletion of sorted positions of one priority.
///
/// One range covers everything before the first task that remains, including the markers of earlier
/// deletions. Otherwise a new owner would read a marker for every task of the last days.
async fn plan_deletion(
    backlog: &Partition<'_>,
    positions: &[Position],
    mutation: &mut Mutation,
) -> Result<(), StoreError> {
    let all = prefix_of(positions[0]).prefix_range();
    let mut deleted = BTreeSet::from_iter(positions.iter().copied().map(key_of));
    // Many markers can follow a first task that stays, so read past it only if it is deleted.
    let mut stored = backlog.keys(all.clone(), 1).await?;
    if stored.iter().any(|first| deleted.contains(first)) {
        stored = backlog.keys(all.clone(), deleted.len() + 1).await?;
    }
    let first_kept = stored.into_iter().find(|key| !deleted.contains(key));
    let end = first_kept.unwrap_or(all.end);
    for key in deleted.split_off(&end) {
        mutation.delete(key);
    }
    mutation.delete_range(all.start..end);
    Ok(())
}

/// The row with the id of the task that was appended last.
fn last_append() -> Tuple {
    Tuple::of(STATE).kind(1)
}

/// The prefix of all keys of the position's priority.
fn prefix_of(position: Position) -> Tuple {
    if position.is_unordered() {
        return Tuple::of(UNORDERED_TASK);
    }
    Tuple::of(TASK).int(position.priority.into())
}

fn key_of(position: Position) -> Tuple {
    let mut key = prefix_of(position);
    if !position.is_unordered() {
        key = key.int(position.turn);
    }
    key.int(position.task_id.get())
}

fn position_of(key: &Tuple) -> Result<Position, StoreError> {
    if *key < Tuple::of(TASK) {
        let task_id = key.fields_after(&Tuple::of(UNORDERED_TASK)).int()?;
        return Ok(Position::unordered(TaskId::new(task_id)));
    }
    let mut fields = key.fields_after(&Tuple::of(TASK));
    Ok(Position {
        priority: fields.narrow()?,
        turn: fields.int()?,
        task_id: TaskId::new(fields.int()?),
    })
}
