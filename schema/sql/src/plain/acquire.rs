//! Acquires task queues in one statement, on databases that have `RETURNING`.

use std::collections::BTreeSet;

use proto_ids::RangeId;
use schema_store::{
    StoreError,
    task_queue::{Acquired, TaskQueueKey},
};
use sqlx::AssertSqlSafe;

use super::{Backend, fail};

impl Backend {
    pub(super) async fn acquire_queues(
        &self,
        keys: &BTreeSet<TaskQueueKey>,
    ) -> Result<Acquired, StoreError> {
        let row = |n| format!("(${}, ${}, ${}, 1, 0)", 3 * n + 1, 3 * n + 2, 3 * n + 3);
        let rows: Vec<_> = (0..keys.len()).map(row).collect();
        // Rows are locked in the order of their keys, as appends lock them.
        let sql = format!(
            "INSERT INTO task_queue (namespace_id, name, kind, range_id, ack) VALUES {}
             ON CONFLICT (namespace_id, name, kind) DO UPDATE SET range_id = task_queue.range_id + 1
             RETURNING namespace_id, name, kind, range_id",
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
        let rows: Vec<(String, String, i64, i64)> =
            query.fetch_all(tx.conn()).await.map_err(fail)?;
        tx.commit().await?;
        let acquired = rows.into_iter().map(|(namespace_id, name, kind, range)| {
            let key = TaskQueueKey {
                namespace_id: namespace_id.into(),
                name,
                kind: i32::try_from(kind).unwrap_or_default(),
            };
            (key, RangeId::new(range))
        });
        Ok(acquired.collect())
    }
}
