//! Visibility writes: one call.

use schema_store::{
    StoreError,
    visibility::{Position, VisibilityRecord, VisibilityWrite},
};

use super::{Visibility, fail, rows::Rows};
use crate::{
    search_attributes::to_column,
    stats::Stats,
    visibility_sql::{forgotten_before, removed},
};

const WRITE: &str = "BEGIN IMMEDIATE;
    DELETE FROM visibility WHERE status = 0 AND start_time < $3;
    DELETE FROM visibility WHERE (namespace_id, run_id) IN (
        SELECT v.namespace_id, v.run_id FROM jsonb_each($4) AS purged CROSS JOIN visibility AS v
        WHERE v.namespace_id = purged.value->>0 AND v.run_id = purged.value->>1
            AND v.version <= purged.value->>2 AND v.status <> 0);
    INSERT INTO visibility (namespace_id, run_id, version, workflow_id, workflow_type, task_queue, status,
            start_time, execution_time, close_key, history_length, history_size, state_transition_count,
            parent_workflow_id, parent_run_id, root_workflow_id, root_run_id, memo, search_attributes)
        SELECT value->>0, value->>1, value->>2, value->>3, value->>4, value->>5, value->>6, value->>7, value->>8,
            value->>9, value->>10, value->>11, value->>12, value->>13, value->>14, value->>15, value->>16,
            substr($2, value->>17, value->>18), value->>19
            FROM jsonb_each($1) WHERE true
        ON CONFLICT DO UPDATE SET version = excluded.version, workflow_id = excluded.workflow_id,
            workflow_type = excluded.workflow_type, task_queue = excluded.task_queue, status = excluded.status,
            start_time = excluded.start_time, execution_time = excluded.execution_time,
            close_key = excluded.close_key, history_length = excluded.history_length,
            history_size = excluded.history_size, state_transition_count = excluded.state_transition_count,
            parent_workflow_id = excluded.parent_workflow_id, parent_run_id = excluded.parent_run_id,
            root_workflow_id = excluded.root_workflow_id, root_run_id = excluded.root_run_id,
            memo = excluded.memo, search_attributes = excluded.search_attributes
        WHERE excluded.version > visibility.version
            OR (excluded.version = visibility.version AND excluded.status = 0);
    COMMIT;";

impl Visibility {
    pub(super) async fn write(&self, writes: Vec<VisibilityWrite>) -> Result<(), StoreError> {
        let mut rows = Rows::new();
        let mut purged = Rows::new();
        for write in &writes {
            match write {
                VisibilityWrite::Put(record) => put(&mut rows, record),
                VisibilityWrite::Delete {
                    namespace_id,
                    run_id,
                    version,
                } => put(&mut rows, &removed(namespace_id, run_id, *version)),
                VisibilityWrite::Purge {
                    namespace_id,
                    run_id,
                    version,
                } => {
                    purged
                        .row()
                        .text(namespace_id.as_str())
                        .text(run_id.as_str())
                        .int(*version);
                }
            }
        }
        if rows.has_zero || purged.has_zero {
            return Err(StoreError::Invalid(
                "a visibility record contains a NUL byte".to_owned(),
            ));
        }
        let (json, bytes) = rows.finish();
        let query = sqlx::query(WRITE)
            .bind(json)
            .bind(bytes)
            .bind(forgotten_before())
            .bind(purged.finish().0);
        let mut writer = self.db.writer().await;
        writer.in_doubt = true;
        if let Err(error) = query.execute(&mut writer.conn).await {
            writer.roll_back().await;
            return Err(fail(error));
        }
        writer.in_doubt = false;
        Stats::add(&self.db.stats().transactions, 1);
        Stats::add(&self.db.stats().wal_syncs, 1);
        Ok(())
    }
}

fn put(rows: &mut Rows, record: &VisibilityRecord) {
    rows.row()
        .text(record.namespace_id.as_str())
        .text(record.run_id.as_str())
        .int(record.version)
        .text(record.workflow_id.as_str())
        .text(&record.workflow_type)
        .text(&record.task_queue)
        .int(i64::from(record.status))
        .int(record.start_time.nanos())
        .int(record.execution_time.nanos())
        .int(Position::of(record, &[]).close)
        .int(record.history_length)
        .int(record.history_size)
        .int(record.state_transition_count)
        .text(&record.parent_workflow_id)
        .text(&record.parent_run_id)
        .text(&record.root_workflow_id)
        .text(&record.root_run_id)
        .blob(&record.memo);
    match to_column(&record.search_attributes) {
        Some(json) => rows.text(&json),
        None => rows.null(),
    };
}
