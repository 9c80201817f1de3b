//! Appends and deletes the tasks of task queues.
//!
//! An append is one call, fenced like a commit batch.

use std::collections::BTreeSet;

use schema_store::{
    StoreError,
    task_queue::{BacklogAppend, Position, TaskQueueKey, fenced},
};

use super::{Backend, code, fail, rows::Rows};
use crate::stats::Stats;

const APPEND: &str = "BEGIN IMMEDIATE;
    INSERT INTO broken SELECT 'fence' FROM jsonb_each($1) AS f LEFT JOIN task_queue AS q
        ON q.namespace_id = f.value->>0 AND q.name = f.value->>1 AND q.kind = f.value->>2
        WHERE q.range_id IS NOT f.value->>3 LIMIT 1;
    INSERT INTO backlog_task (namespace_id, name, kind, task_id, data, priority, turn)
        SELECT value->>0, value->>1, value->>2, value->>3, substr($3, value->>4, value->>5), value->>6, value->>7
            FROM jsonb_each($2) WHERE true
        ON CONFLICT DO UPDATE SET data = excluded.data;
    COMMIT;";

const LOST: &str = "SELECT f.value->>4 FROM jsonb_each($1) AS f LEFT JOIN task_queue AS q
    ON q.namespace_id = f.value->>0 AND q.name = f.value->>1 AND q.kind = f.value->>2
    WHERE q.range_id IS NOT f.value->>3 ORDER BY 1 LIMIT 1";

const DELETE: &str = "DELETE FROM backlog_task WHERE namespace_id = $1 AND name = $2 AND kind = $3
    AND task_id IN (SELECT value->>0 FROM jsonb_each($4))";

impl Backend {
    pub(super) async fn delete_tasks(
        &self,
        key: &TaskQueueKey,
        positions: &BTreeSet<Position>,
    ) -> Result<(), StoreError> {
        let mut ids = Rows::new();
        for position in positions {
            ids.row().int(position.task_id.get());
        }
        let (ids, _) = ids.finish();
        let mut tx = self.db.begin().await?;
        sqlx::query(DELETE)
            .bind(key.namespace_id.as_str())
            .bind(&key.name)
            .bind(i64::from(key.kind))
            .bind(ids)
            .execute(tx.conn())
            .await
            .map_err(fail)?;
        tx.commit().await
    }

    pub(super) async fn append(&self, appends: Vec<BacklogAppend>) -> Result<(), StoreError> {
        let mut fences = Rows::new();
        let mut tasks = Rows::new();
        for (index, append) in appends.iter().enumerate() {
            let (namespace, name, kind) = (
                append.key.namespace_id.as_str(),
                &append.key.name,
                append.key.kind,
            );
            let row = fences.row().text(namespace).text(name).int(i64::from(kind));
            row.int(append.range.get()).int(index as i64);
            for task in &append.tasks {
                let row = tasks.row().text(namespace).text(name).int(i64::from(kind));
                row.int(task.position.task_id.get()).blob(&task.data);
                row.int(task.position.priority.into())
                    .int(task.position.turn);
            }
        }
        if fences.has_zero {
            return Err(StoreError::Invalid(
                "a task queue name contains a NUL byte".to_owned(),
            ));
        }
        let (fences, _) = fences.finish();
        let (tasks, data) = tasks.finish();
        let mut writer = self.db.writer().await;
        writer.in_doubt = true;
        let outcome = sqlx::query(APPEND)
            .bind(&fences)
            .bind(tasks)
            .bind(data)
            .execute(&mut writer.conn)
            .await;
        let Err(error) = outcome else {
            writer.in_doubt = false;
            Stats::add(&self.stats.transactions, 1);
            Stats::add(&self.stats.wal_syncs, 1);
            return Ok(());
        };
        writer.roll_back().await;
        if code(&error) == Some(super::SQLITE_IOERR) {
            return Err(StoreError::Unknown(error.to_string()));
        }
        let lost = sqlx::query_as(LOST)
            .bind(fences)
            .fetch_optional(&mut writer.conn);
        let lost: Option<(i64,)> = lost.await.map_err(fail)?;
        let lost = lost.and_then(|(index,)| appends.get(usize::try_from(index).ok()?));
        Err(lost.map_or_else(|| fail(error), |append| fenced(&append.key, append.range)))
    }
}
