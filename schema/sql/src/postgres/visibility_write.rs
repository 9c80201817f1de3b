//! Visibility writes: one statement for rows and tombstones, and one for deletions.

use std::sync::atomic::Ordering;

use schema_store::{
    StoreError,
    visibility::{Position, VisibilityRecord, VisibilityWrite},
};

use super::{Visibility, fail_write};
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

/// Deletes the expired tombstones and the purged rows.
///
/// The lower bound of the time skips the deleted rows that an open snapshot keeps. Only the primary
/// key has the order by run id, so no statistics make the planner scan a namespace in another index.
const DELETE: &str = "WITH expired AS (
        DELETE FROM visibility WHERE status = 0 AND start_time >= $1 AND start_time < $2)
    DELETE FROM visibility WHERE ctid = ANY (ARRAY(
        SELECT stored.ctid
        FROM unnest($3::TEXT[], $4::TEXT[], $5::BIGINT[]) AS purged (namespace_id, run_id, version),
        LATERAL (SELECT ctid, version, status FROM visibility AS v
            WHERE v.namespace_id = purged.namespace_id AND v.run_id BETWEEN purged.run_id AND purged.run_id
            ORDER BY v.run_id LIMIT 1) AS stored
        WHERE stored.version <= purged.version AND stored.status <> 0))";

/// The columns of the rows that are deleted without a tombstone.
#[derive(Default)]
struct Purged {
    namespace_ids: Vec<String>,
    run_ids: Vec<String>,
    versions: Vec<i64>,
}

impl Visibility {
    pub(super) async fn write(&self, writes: Vec<VisibilityWrite>) -> Result<(), StoreError> {
        let removes = writes
            .iter()
            .any(|write| !matches!(write, VisibilityWrite::Put(_)));
        let mut puts = Vec::with_capacity(writes.len());
        let mut purged = Purged::default();
        for write in writes {
            match write {
                VisibilityWrite::Put(record) => puts.push(*record),
                VisibilityWrite::Delete {
                    namespace_id,
                    run_id,
                    version,
                } => puts.push(removed(&namespace_id, &run_id, version)),
                VisibilityWrite::Purge {
                    namespace_id,
                    run_id,
                    version,
                } => {
                    purged.namespace_ids.push(namespace_id.into());
                    purged.run_ids.push(run_id.into());
                    purged.versions.push(version);
                }
            }
        }
        if !puts.is_empty() {
            self.put(puts).await?;
        }
        if removes {
            self.delete(purged).await?;
        }
        Ok(())
    }

    async fn put(&self, mut puts: Vec<VisibilityRecord>) -> Result<(), StoreError> {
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
        Ok(())
    }

    async fn delete(&self, purged: Purged) -> Result<(), StoreError> {
        let until = forgotten_before();
        let delete = sqlx::query(DELETE)
            .bind(self.forgotten_before.load(Ordering::Relaxed))
            .bind(until)
            .bind(purged.namespace_ids)
            .bind(purged.run_ids)
            .bind(purged.versions);
        let deleted = self.writes.take().await?.write(delete).await;
        deleted.map_err(fail_write)?;
        self.forgotten_before.store(until, Ordering::Relaxed);
        Ok(())
    }
}
