//! Appends and deletes the tasks of task queues.
//!
//! An append is one statement, which writes all or, when a fence is old, nothing. The share lock on
//! the queue's row makes an acquisition wait for it.

use std::collections::BTreeSet;

use schema_store::{
    StoreError,
    task_queue::{BacklogAppend, Position, TaskQueueKey, TaskQueueStore, fenced},
};

use super::{Backend, fail_write};
use crate::stats::Stats;

const APPEND: &str = "WITH wanted AS (
        SELECT * FROM unnest($1::TEXT[], $2::TEXT[], $3::BIGINT[], $4::BIGINT[])
            AS w (namespace_id, name, kind, range_id)
    ), held AS (
        SELECT q.namespace_id, q.name, q.kind, q.range_id FROM wanted AS w JOIN task_queue AS q
            ON q.namespace_id = w.namespace_id AND q.name = w.name AND q.kind = w.kind AND q.range_id = w.range_id
            ORDER BY 1, 2, 3 FOR SHARE OF q
    ), lost AS (
        SELECT 1 FROM wanted AS w WHERE NOT EXISTS (
            SELECT 1 FROM held AS h WHERE h.namespace_id = w.namespace_id AND h.name = w.name AND h.kind = w.kind
                AND h.range_id = w.range_id)
    )
    INSERT INTO backlog_task (namespace_id, name, kind, task_id, data, priority, turn)
        SELECT t.* FROM unnest($5::TEXT[], $6::TEXT[], $7::BIGINT[], $8::BIGINT[], $9::BYTEA[], $10::BIGINT[], $11::BIGINT[])
            AS t (namespace_id, name, kind, task_id, data, priority, turn)
        WHERE NOT EXISTS (SELECT 1 FROM lost)
        ON CONFLICT (namespace_id, name, kind, task_id) DO UPDATE SET data = excluded.data";

/// Names the whole position, so that either index finds a row without a scan of the queue.
const DELETE: &str = "DELETE FROM backlog_task WHERE ctid = ANY (ARRAY(
    SELECT stored.ctid FROM unnest($4::BIGINT[], $5::BIGINT[], $6::BIGINT[]) AS p (priority, turn, task_id),
    LATERAL (SELECT ctid FROM backlog_task AS t WHERE t.namespace_id = $1 AND t.name = $2 AND t.kind = $3
        AND t.priority = p.priority AND t.turn = p.turn AND t.task_id = p.task_id OFFSET 0) AS stored))";

impl Backend {
    pub(super) async fn delete_tasks(
        &self,
        key: &TaskQueueKey,
        positions: &BTreeSet<Position>,
    ) -> Result<(), StoreError> {
        let column = |field: fn(&Position) -> i64| Vec::from_iter(positions.iter().map(field));
        // A plan that was cached while the table was nearly empty would scan it for each position.
        let delete = sqlx::query(DELETE)
            .persistent(false)
            .bind(key.namespace_id.as_str())
            .bind(&key.name)
            .bind(i64::from(key.kind))
            .bind(column(|p| p.priority.into()))
            .bind(column(|p| p.turn))
            .bind(column(|p| p.task_id.get()));
        let deleted = self.db.take().await?.write(delete).await;
        deleted.map_err(fail_write)?;
        Stats::add(&self.stats.transactions, 1);
        Ok(())
    }

    pub(super) async fn append(&self, appends: Vec<BacklogAppend>) -> Result<(), StoreError> {
        let keys = || appends.iter().map(|append| &append.key);
        let tasks = || {
            appends
                .iter()
                .flat_map(|append| append.tasks.iter().map(|task| (&append.key, task)))
        };
        let positions = || tasks().map(|(_, task)| task.position);
        let count = tasks().count() as u64;
        let append = sqlx::query(APPEND)
            .bind(
                keys()
                    .map(|key| key.namespace_id.as_str())
                    .collect::<Vec<_>>(),
            )
            .bind(keys().map(|key| key.name.as_str()).collect::<Vec<_>>())
            .bind(keys().map(|key| i64::from(key.kind)).collect::<Vec<_>>())
            .bind(
                appends
                    .iter()
                    .map(|append| append.range.get())
                    .collect::<Vec<_>>(),
            )
            .bind(
                tasks()
                    .map(|(key, _)| key.namespace_id.as_str())
                    .collect::<Vec<_>>(),
            )
            .bind(
                tasks()
                    .map(|(key, _)| key.name.as_str())
                    .collect::<Vec<_>>(),
            )
            .bind(
                tasks()
                    .map(|(key, _)| i64::from(key.kind))
                    .collect::<Vec<_>>(),
            )
            .bind(
                tasks()
                    .map(|(_, task)| task.position.task_id.get())
                    .collect::<Vec<_>>(),
            )
            .bind(tasks().map(|(_, task)| &task.data[..]).collect::<Vec<_>>())
            .bind(Vec::from_iter(positions().map(|p| i64::from(p.priority))))
            .bind(Vec::from_iter(positions().map(|p| p.turn)));
        let written = self.db.take().await?.write(append).await;
        let written = written.map_err(fail_write)?;
        if count > 0 && written.rows_affected() == count {
            Stats::add(&self.stats.transactions, 1);
            return Ok(());
        }
        // A range never comes back, so what was lost then is lost now.
        for append in &appends {
            if self.task_queue_range(&append.key).await? != Some(append.range) {
                return Err(fenced(&append.key, append.range));
            }
        }
        if count == 0 {
            return Ok(());
        }
        Err(StoreError::Unavailable(
            "the appended rows were not written".to_owned(),
        ))
    }
}
