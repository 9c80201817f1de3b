//! Matching's backlog, apart from the statements that append and delete tasks.

use std::collections::BTreeSet;

use async_trait::async_trait;
use proto_ids::{NamespaceId, RangeId, TaskId};
use schema_store::{
    StoreError,
    task_queue::{
        Acquired, BacklogAppend, BacklogTask, Position, TaskQueueKey, TaskQueueStore, fenced,
    },
};

use super::{Backend, DIALECT, execution::limit_of, fail};
use crate::visibility_sql::Dialect;

#[async_trait]
impl TaskQueueStore for Backend {
    async fn task_queue_acquire(
        &self,
        keys: &BTreeSet<TaskQueueKey>,
    ) -> Result<Acquired, StoreError> {
        if keys.is_empty() {
            return Ok(Acquired::new());
        }
        self.acquire_queues(keys).await
    }

    async fn task_queue_append(&self, appends: Vec<BacklogAppend>) -> Result<(), StoreError> {
        self.append(appends).await
    }

    async fn task_queue_read(
        &self,
        key: &TaskQueueKey,
        from: Position,
        limit: usize,
    ) -> Result<Vec<BacklogTask>, StoreError> {
        let mut conn = self.db.read().await?;
        let priority = i64::from(from.priority);
        let query = match DIALECT {
            // MySQL does not seek to a row comparison.
            Dialect::MySql => sqlx::query_as(
                "SELECT priority, turn, task_id, data FROM backlog_task FORCE INDEX (backlog_task_by_position)
                 WHERE (priority > ? OR (priority = ? AND turn > ?) OR (priority = ? AND turn = ? AND task_id >= ?))
                     AND namespace_id = ? AND name = ? AND kind = ?
                 ORDER BY priority, turn, task_id LIMIT ?",
            )
            .bind(priority)
            .bind(priority)
            .bind(from.turn),
            Dialect::Postgres => sqlx::query_as(
                "SELECT priority, turn, task_id, data FROM read_backlog($1, $2, $3, $4, $5, $6, $7)
                 ORDER BY priority, turn, task_id",
            ),
            Dialect::Sqlite => sqlx::query_as(
                "SELECT priority, turn, task_id, data FROM backlog_task INDEXED BY backlog_task_by_position
                 WHERE (priority, turn, task_id) >= ($1, $2, $3) AND namespace_id = $4 AND name = $5 AND kind = $6
                 ORDER BY priority, turn, task_id LIMIT $7",
            ),
        };
        let rows = query
            .bind(priority)
            .bind(from.turn)
            .bind(from.task_id.get())
            .bind(key.namespace_id.as_str())
            .bind(&key.name)
            .bind(i64::from(key.kind))
            .bind(limit_of(limit))
            .fetch_all(&mut *conn);
        let rows: Vec<(i64, i64, i64, Vec<u8>)> = rows.await.map_err(fail)?;
        let tasks = rows
            .into_iter()
            .map(|(priority, turn, task_id, data)| BacklogTask {
                position: Position {
                    priority: priority as i32,
                    turn,
                    task_id: TaskId::new(task_id),
                },
                data: data.into(),
            });
        Ok(tasks.collect())
    }

    async fn task_queue_range(&self, key: &TaskQueueKey) -> Result<Option<RangeId>, StoreError> {
        let mut conn = self.db.read().await?;
        let row = sqlx::query_as(
            "SELECT range_id FROM task_queue WHERE namespace_id = $1 AND name = $2 AND kind = $3",
        )
        .bind(key.namespace_id.as_str())
        .bind(&key.name)
        .bind(i64::from(key.kind))
        .fetch_optional(&mut *conn);
        let row: Option<(i64,)> = row.await.map_err(fail)?;
        Ok(row.map(|(range,)| RangeId::new(range)))
    }

    async fn task_queue_delete(
        &self,
        key: &TaskQueueKey,
        range: RangeId,
        positions: &BTreeSet<Position>,
    ) -> Result<(), StoreError> {
        // The check needs no lock. If the queue moves before the deletion, the tasks are still
        // finished, and the new owner's tasks have other ids.
        if self.task_queue_range(key).await? != Some(range) {
            return Err(fenced(key, range));
        }
        self.delete_tasks(key, positions).await
    }

    async fn task_queue_delete_all(&self, namespace_id: &NamespaceId) -> Result<(), StoreError> {
        let mut tx = self.db.begin().await?;
        for delete in [
            "DELETE FROM task_queue WHERE namespace_id = $1",
            "DELETE FROM backlog_task WHERE namespace_id = $1",
        ] {
            sqlx::query(delete)
                .bind(namespace_id.as_str())
                .execute(tx.conn())
                .await
                .map_err(fail)?;
        }
        tx.commit().await
    }
}
