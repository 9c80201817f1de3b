//! Visibility writes: one statement.

use std::sync::atomic::Ordering;

use schema_store::{
    StoreError,
    visibility::{Position, VisibilityRecord, VisibilityWrite},
};

use super::{Visibility, fail, fail_write};
use crate::{
    search_attributes::to_column,
    stats::Stats,
    visibility_sql::{forgotten_before, removed},
};

const WRITE: &str = "INSERT INTO visibility AS v (namespace_id, run_id, version, workflow_id, workflow_type, task_queue, status,
            start_time, execution_time, close_key, history_length, history_size, state_transition_count,
            parent_workflow_id, parent_run_id, root_workflow_id, root_run_id, memo, search_attributes)
        SELECT * FROM unnest($1::TEXT[], $2::TEXT[], $3::BIGINT[], $4::TEXT[], $5::TEXT[], $6::TEXT[],
            $7::BIGINT[], $8::BIGINT[], $9::BIGINT[], $10::BIGINT[], $11::BIGINT[], $12::BIGINT[], $13::BIGINT[],
            $14::TEXT[], $15::TEXT[], $16::TEXT[], $17::TEXT[], $18::BYTEA[], $19::JSONB[])
        ON CONFLICT (namespace_id, run_id) DO UPDATE SET version = excluded.version,
            workflow_id = excluded.workflow_id, workflow_type = excluded.workflow_type,
            task_queue = excluded.task_queue, status = excluded.status, start_time = excluded.start_time,
            execution_time = excluded.execution_time, close_key = excluded.close_key,
            history_length = excluded.history_length, history_size = excluded.history_size,
            state_transition_count = excluded.state_transition_count,
            parent_workflow_id = excluded.parent_workflow_id, parent_run_id = excluded.parent_run_id,
            root_workflow_id = excluded.root_workflow_id, root_run_id = excluded.root_run_id,
            memo = excluded.memo, search_attributes = excluded.search_attributes
        WHERE excluded.version > v.version OR (excluded.version = v.version AND excluded.status = 0)";

/// The lower bound skips the deleted rows that an open snapshot keeps.
const FORGET: &str =
    "DELETE FROM visibility WHERE status = 0 AND start_time >= $1 AND start_time < $2";

impl Visibility {
    pub(super) async fn write(&self, writes: Vec<VisibilityWrite>) -> Result<(), StoreError> {
        let mut removes = false;
        let mut puts: Vec<VisibilityRecord> = Vec::with_capacity(writes.len());
        for write in writes {
            match write {
                VisibilityWrite::Put(record) => puts.push(*record),
                VisibilityWrite::Delete {
                    namespace_id,
                    run_id,
                    version,
                } => {
                    removes = true;
                    puts.push(removed(&namespace_id, &run_id, version));
                }
            }
        }
        // Transactions that write the same rows in one order do not deadlock.
        puts.sort_by(|a, b| (&a.namespace_id, &a.run_id).cmp(&(&b.namespace_id, &b.run_id)));
        let texts = |of: fn(&VisibilityRecord) -> &str| puts.iter().map(&of).collect::<Vec<_>>();
        let numbers = |of: fn(&VisibilityRecord) -> i64| puts.iter().map(&of).collect::<Vec<_>>();
        let memos: Vec<&[u8]> = puts.iter().map(|record| &*record.memo).collect();
        let attributes = puts
            .iter()
            .map(|record| to_column(&record.search_attributes));
        let write = sqlx::query(WRITE)
            .bind(texts(|r| r.namespace_id.as_str()))
            .bind(texts(|r| r.run_id.as_str()))
            .bind(numbers(|r| r.version))
            .bind(texts(|r| r.workflow_id.as_str()))
            .bind(texts(|r| &r.workflow_type))
            .bind(texts(|r| &r.task_queue))
            .bind(numbers(|r| i64::from(r.status)))
            .bind(numbers(|r| r.start_time.nanos()))
            .bind(numbers(|r| r.execution_time.nanos()))
            .bind(numbers(|r| Position::of(r, &[]).close))
            .bind(numbers(|r| r.history_length))
            .bind(numbers(|r| r.history_size))
            .bind(numbers(|r| r.state_transition_count))
            .bind(texts(|r| &r.parent_workflow_id))
            .bind(texts(|r| &r.parent_run_id))
            .bind(texts(|r| &r.root_workflow_id))
            .bind(texts(|r| &r.root_run_id))
            .bind(memos)
            .bind(attributes.collect::<Vec<_>>());
        let written = self.writes.take().await?.write(write).await;
        written.map_err(fail_write)?;
        Stats::add(&self.db.stats().transactions, 1);
        if removes {
            let from = self.forgotten_before.load(Ordering::Relaxed);
            let until = forgotten_before();
            let forget = sqlx::query(FORGET).bind(from).bind(until);
            let conn = self.writes.take().await?;
            conn.write(forget).await.map_err(fail)?;
            self.forgotten_before.store(until, Ordering::Relaxed);
        }
        Ok(())
    }
}
