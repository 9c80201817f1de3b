//! Matching's backlog, apart from appends.

use std::collections::BTreeSet;

use async_trait::async_trait;
use proto_ids::{NamespaceId, RangeId, TaskId};
use schema_store::{
    StoreError,
    task_queue::{
        Acquired, BacklogAppend, BacklogTask, TaskQueueKey, TaskQueueRecord, TaskQueueStore, fenced,
    },
};
use sqlx::AssertSqlSafe;

use super::{Backend, execution::limit_of, fail};

#[async_trait]
impl TaskQueueStore for Backend {
    async fn task_queue_acquire(
        &self,
        keys: &BTreeSet<TaskQueueKey>,
    ) -> Result<Acquired, StoreError> {
        if keys.is_empty() {
            return Ok(Acquired::new());
        }
        let row = |n| format!("(${}, ${}, ${}, 1, 0)", 3 * n + 1, 3 * n + 2, 3 * n + 3);
        let rows: Vec<_> = (0..keys.len()).map(row).collect();
        // Rows are locked in the order of their keys, as appends lock them.
        let sql = format!(
            "INSERT INTO task_queue (namespace_id, name, kind, range_id, ack) VALUES {}
             ON CONFLICT (namespace_id, name, kind) DO UPDATE SET range_id = task_queue.range_id + 1
             RETURNING namespace_id, name, kind, range_id, ack",
            rows.join(", ")
        );
        let mut query = sqlx::query_as(AssertSqlSafe(sql)).persistent(false);
        for key in keys {
            query = query
                .bind(key.namespace_id.as_str())
                .bind(&key.name)
                .bind(i64::from(key.kind));
        }
        let mut tx = self.db.begin().await?;
        let rows: Vec<(String, String, i64, i64, i64)> =
            query.fetch_all(tx.conn()).await.map_err(fail)?;
        tx.commit().await?;
        let acquired = rows
            .into_iter()
            .map(|(namespace_id, name, kind, range, ack)| {
                let key = TaskQueueKey {
                    namespace_id: namespace_id.into(),
                    name,
                    kind: i32::try_from(kind).unwrap_or_default(),
                };
                let (range, ack) = (RangeId::new(range), TaskId::new(ack));
                (key, TaskQueueRecord { range, ack })
            });
        Ok(acquired.collect())
    }

    async fn task_queue_append(&self, appends: Vec<BacklogAppend>) -> Result<(), StoreError> {
        self.append(appends).await
    }

    async fn task_queue_read(
        &self,
        key: &TaskQueueKey,
        after: TaskId,
        limit: usize,
    ) -> Result<Vec<BacklogTask>, StoreError> {
        let mut conn = self.db.read().await?;
        let rows = sqlx::query_as(
            "SELECT task_id, data FROM backlog_task
             WHERE namespace_id = $1 AND name = $2 AND kind = $3 AND task_id > $4 ORDER BY task_id LIMIT CAST($5 AS BIGINT)",
        )
        .bind(key.namespace_id.as_str())
        .bind(&key.name)
        .bind(i64::from(key.kind))
        .bind(after.get())
        .bind(limit_of(limit))
        .fetch_all(&mut *conn);
        let rows: Vec<(i64, Vec<u8>)> = rows.await.map_err(fail)?;
        let task = |(task_id, data): (i64, Vec<u8>)| BacklogTask {
            task_id: TaskId::new(task_id),
            data: data.into(),
        };
        Ok(rows.into_iter().map(task).collect())
    }

    async fn task_queue_count(&self, key: &TaskQueueKey, after: TaskId) -> Result<i64, StoreError> {
        let mut conn = self.db.read().await?;
        let row = sqlx::query_as(
            "SELECT count(*) FROM backlog_task
             WHERE namespace_id = $1 AND name = $2 AND kind = $3 AND task_id > $4",
        )
        .bind(key.namespace_id.as_str())
        .bind(&key.name)
        .bind(i64::from(key.kind))
        .bind(after.get())
        .fetch_one(&mut *conn);
        let (count,): (i64,) = row.await.map_err(fail)?;
        Ok(count)
    }

    async fn task_queue_ack(
        &self,
        key: &TaskQueueKey,
        range: RangeId,
        ack: TaskId,
    ) -> Result<(), StoreError> {
        let mut tx = self.db.begin().await?;
        let held = sqlx::query(
            "UPDATE task_queue SET ack = CASE WHEN ack < $5 THEN $5 ELSE ack END
             WHERE namespace_id = $1 AND name = $2 AND kind = $3 AND range_id = $4",
        )
        .bind(key.namespace_id.as_str())
        .bind(&key.name)
        .bind(i64::from(key.kind))
        .bind(range.get())
        .bind(ack.get())
        .execute(tx.conn())
        .await
        .map_err(fail)?;
        if held.rows_affected() == 0 {
            return Err(fenced(key, range));
        }
        sqlx::query("DELETE FROM backlog_task WHERE namespace_id = $1 AND name = $2 AND kind = $3 AND task_id <= $4")
            .bind(key.namespace_id.as_str())
            .bind(&key.name)
            .bind(i64::from(key.kind))
            .bind(ack.get())
            .execute(tx.conn())
            .await
            .map_err(fail)?;
        tx.commit().await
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
