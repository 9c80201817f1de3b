//! Acquires task queues, and appends and deletes their tasks. Queues are locked in key order.

use std::collections::BTreeSet;

use proto_ids::RangeId;
use schema_store::{
    StoreError,
    task_queue::{Acquired, BacklogAppend, Position, TaskQueueKey, fenced},
};
use sqlx::mysql::MySqlRow;

use super::{
    Backend,
    database::decode,
    error::fail_write,
    script::{Lock, Script},
};
use crate::{literal::literals, text::Text};

impl Backend {
    pub(super) async fn delete_tasks(
        &self,
        key: &TaskQueueKey,
        positions: &BTreeSet<Position>,
    ) -> Result<(), StoreError> {
        let ids = positions.iter().map(|position| position.task_id);
        let mut script = Script::new("delete tasks");
        script.delete(
            "backlog_task",
            "namespace_id = ? AND name = ? AND kind = ? AND task_id = ?",
            ids.map(|id| literals![&key.namespace_id, &key.name, key.kind, id]),
        );
        let tx = self.db.begin().await?;
        tx.commit_with(script).await.map_err(fail_write)
    }

    pub(super) async fn acquire_queues(
        &self,
        keys: &BTreeSet<TaskQueueKey>,
    ) -> Result<Acquired, StoreError> {
        let acquire = |script: &mut Script| {
            script.insert(
                "task_queue",
                "namespace_id, name, kind, range_id, ack",
                "ON DUPLICATE KEY UPDATE range_id = range_id + 1",
                keys.iter()
                    .map(|key| literals![&key.namespace_id, &key.name, key.kind, 1, 0]),
            );
            lock_queues(script, keys);
        };
        let (tx, rows) = self.db.begin_with("acquire queues", acquire).await?;
        tx.commit().await?;
        rows.iter().map(queue_of).collect()
    }

    pub(super) async fn append(&self, appends: Vec<BacklogAppend>) -> Result<(), StoreError> {
        let keys: BTreeSet<_> = appends.iter().map(|append| &append.key).collect();
        let lock = |script: &mut Script| lock_queues(script, keys);
        let (tx, rows) = self.db.begin_with("lock queues", lock).await?;
        let stored: Acquired = rows.iter().map(queue_of).collect::<Result<_, _>>()?;
        let mut rows = Vec::new();
        for BacklogAppend { key, range, tasks } in &appends {
            if stored.get(key) != Some(range) {
                return Err(fenced(key, *range));
            }
            rows.extend(tasks.iter().map(|task| {
                literals![
                    &key.namespace_id,
                    &key.name,
                    key.kind,
                    task.position.task_id,
                    task.position.priority,
                    task.position.turn,
                    &task.data
                ]
            }));
        }
        let mut script = Script::new("append tasks");
        script.upsert(
            "backlog_task",
            "namespace_id, name, kind, task_id",
            "priority, turn, data",
            rows,
        );
        tx.commit_with(script).await.map_err(fail_write)
    }
}

/// Appends share the lock, so they can share a sync. An acquisition waits for them.
fn lock_queues<'a>(script: &mut Script, keys: impl IntoIterator<Item = &'a TaskQueueKey>) {
    script.lock(
        Lock::Shared,
        "SELECT namespace_id, name, kind, range_id FROM task_queue",
        "namespace_id = ? AND name = ? AND kind = ?",
        keys.into_iter()
            .map(|key| literals![&key.namespace_id, &key.name, key.kind]),
    );
}

fn queue_of(row: &MySqlRow) -> Result<(TaskQueueKey, RangeId), StoreError> {
    let (Text(namespace_id), Text(name), kind, range) = decode(row)?;
    let key = TaskQueueKey {
        namespace_id: namespace_id.into(),
        name,
        kind,
    };
    Ok((key, RangeId::new(range)))
}
