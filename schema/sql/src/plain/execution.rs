//! Reads of runs, pointers, outbox and timers.

use async_trait::async_trait;
use bytes::Bytes;
use proto_ids::{NamespaceId, RunId, RunKey, ShardId, TaskId, Timestamp, WorkflowId};
use schema_store::{
    Capabilities, CommitError, StoreError,
    execution::{
        CommitBatch, CurrentRecord, ExecutionStore, ItemRowKey, LANE_COMMITS_KEPT, OutboxRow,
        RunRecord, TimerRow,
    },
    spill::{SpillExtent, SpillPosition},
};

use super::{Backend, DIALECT, fail};
use crate::{text::Text, visibility_sql::Dialect};

/// A row of a run's one query: the run itself (kind null), or an item.
pub(super) type Part = (Option<i64>, String, Option<i64>, Vec<u8>, Option<Vec<u8>>);

#[async_trait]
impl ExecutionStore for Backend {
    fn capabilities(&self) -> Capabilities {
        Capabilities::SQL
    }

    async fn commit(&self, batch: CommitBatch) -> Result<(), CommitError> {
        self.write_batch(batch).await
    }

    async fn run_load(
        &self,
        shard: ShardId,
        key: &RunKey,
    ) -> Result<Option<RunRecord>, StoreError> {
        self.look_up_run(shard, key).await
    }

    async fn current_load(
        &self,
        shard: ShardId,
        namespace_id: &NamespaceId,
        workflow_id: &WorkflowId,
    ) -> Result<Option<CurrentRecord>, StoreError> {
        self.look_up_pointer(shard, namespace_id, workflow_id).await
    }

    /// A lane is unique in the database.
    async fn commit_happened(
        &self,
        _shard: ShardId,
        lane: &str,
        seq: i64,
    ) -> Result<bool, StoreError> {
        let mut conn = self.db.read().await?;
        if DIALECT == Dialect::Postgres {
            let query = sqlx::query_scalar("SELECT has_commit($1, $2)")
                .bind(lane)
                .bind(seq);
            return query.fetch_one(&mut *conn).await.map_err(fail);
        }
        let row = sqlx::query_as("SELECT seq FROM lane_commit WHERE lane = $1 AND slot = $2")
            .bind(lane)
            .bind(seq.rem_euclid(LANE_COMMITS_KEPT))
            .fetch_optional(&mut *conn);
        let row: Option<(i64,)> = row.await.map_err(fail)?;
        Ok(row == Some((seq,)))
    }

    async fn outbox_read(
        &self,
        shard: ShardId,
        after: TaskId,
        limit: usize,
    ) -> Result<Vec<OutboxRow>, StoreError> {
        let mut conn = self.db.read().await?;
        let rows = sqlx::query_as(
            "SELECT first_task_id, last_task_id, data FROM outbox WHERE shard_id = $1 AND last_task_id > $2
             ORDER BY last_task_id LIMIT CAST($3 AS BIGINT)",
        )
        .bind(i64::from(shard.get()))
        .bind(after.get())
        .bind(limit_of(limit))
        .fetch_all(&mut *conn);
        let rows: Vec<(i64, i64, Vec<u8>)> = rows.await.map_err(fail)?;
        let row = |(first, last, data): (i64, i64, Vec<u8>)| OutboxRow {
            first_task_id: TaskId::new(first),
            last_task_id: TaskId::new(last),
            data: data.into(),
        };
        Ok(rows.into_iter().map(row).collect())
    }

    async fn timer_read(
        &self,
        shard: ShardId,
        after: (Timestamp, TaskId),
        until: Timestamp,
        limit: usize,
    ) -> Result<Vec<TimerRow>, StoreError> {
        let mut conn = self.db.read().await?;
        let query = match DIALECT {
            // MySQL does not seek to a row comparison.
            Dialect::MySql => sqlx::query_as(
                "SELECT fire_at, task_id, data FROM timer
                 WHERE fire_at >= ? AND shard_id = ? AND (fire_at, task_id) > (?, ?) AND fire_at <= ?
                 ORDER BY fire_at, task_id LIMIT ?",
            )
            .bind(after.0.nanos()),
            _ => sqlx::query_as(
                "SELECT fire_at, task_id, data FROM timer
                 WHERE shard_id = $1 AND (fire_at, task_id) > ($2, $3) AND fire_at <= $4
                 ORDER BY fire_at, task_id LIMIT CAST($5 AS BIGINT)",
            ),
        };
        let rows = query
            .bind(i64::from(shard.get()))
            .bind(after.0.nanos())
            .bind(after.1.get())
            .bind(until.nanos())
            .bind(limit_of(limit))
            .fetch_all(&mut *conn);
        let rows: Vec<(i64, i64, Vec<u8>)> = rows.await.map_err(fail)?;
        let row = |(fire_at, task_id, data): (i64, i64, Vec<u8>)| TimerRow {
            fire_at: Timestamp::from_nanos(fire_at),
            task_id: TaskId::new(task_id),
            data: data.into(),
        };
        Ok(rows.into_iter().map(row).collect())
    }

    async fn spill_list(&self, shard: ShardId) -> Result<Vec<SpillExtent>, StoreError> {
        let mut conn = self.db.read().await?;
        let rows = sqlx::query_as(
            "SELECT queue_name, min(last_position), max(last_position) FROM task_spill
             WHERE shard_id = $1 GROUP BY queue_name",
        )
        .bind(i64::from(shard.get()))
        .fetch_all(&mut *conn);
        let rows: Vec<(Text, i64, i64)> = rows.await.map_err(fail)?;
        let extent = |(Text(queue), first, last)| SpillExtent { queue, first, last };
        Ok(rows.into_iter().map(extent).collect())
    }

    async fn spill_read(
        &self,
        after: &SpillPosition,
        until: i64,
        limit: usize,
    ) -> Result<Vec<(i64, Bytes)>, StoreError> {
        let mut conn = self.db.read().await?;
        let rows = sqlx::query_as(
            "SELECT last_position, data FROM task_spill
             WHERE shard_id = $1 AND queue_name = $2 AND last_position > $3 AND last_position <= $4
             ORDER BY last_position LIMIT CAST($5 AS BIGINT)",
        )
        .bind(i64::from(after.shard.get()))
        .bind(after.queue.as_str())
        .bind(after.position)
        .bind(until)
        .bind(limit_of(limit))
        .fetch_all(&mut *conn);
        let rows: Vec<(i64, Vec<u8>)> = rows.await.map_err(fail)?;
        let page = |(position, data): (i64, Vec<u8>)| (position, data.into());
        Ok(rows.into_iter().map(page).collect())
    }

    async fn run_list(
        &self,
        shard: ShardId,
        after: Option<RunKey>,
        limit: usize,
    ) -> Result<Vec<RunKey>, StoreError> {
        let after = after.unwrap_or_default();
        let mut conn = self.db.read().await?;
        let query = match DIALECT {
            // MySQL does not seek to a row comparison.
            Dialect::MySql => sqlx::query_as(
                "SELECT namespace_id, workflow_id, run_id FROM run
                 WHERE run_id >= ? AND shard_id = ? AND (run_id, namespace_id, workflow_id) > (?, ?, ?)
                 ORDER BY run_id, namespace_id, workflow_id LIMIT ?",
            )
            .bind(after.run_id.as_str()),
            _ => sqlx::query_as(
                "SELECT namespace_id, workflow_id, run_id FROM run
                 WHERE shard_id = $1 AND (run_id, namespace_id, workflow_id) > ($2, $3, $4)
                 ORDER BY run_id, namespace_id, workflow_id LIMIT CAST($5 AS BIGINT)",
            ),
        };
        let rows = query
            .bind(i64::from(shard.get()))
            .bind(after.run_id.as_str())
            .bind(after.namespace_id.as_str())
            .bind(after.workflow_id.as_str())
            .bind(limit_of(limit))
            .fetch_all(&mut *conn);
        let rows: Vec<(Text, Text, Text)> = rows.await.map_err(fail)?;
        Ok(rows
            .into_iter()
            .map(|(namespace, workflow, run)| RunKey::new(namespace.0, workflow.0, run.0))
            .collect())
    }

    async fn run_list_in_namespace(
        &self,
        shard: ShardId,
        namespace_id: &NamespaceId,
        after: Option<RunKey>,
        limit: usize,
    ) -> Result<Vec<RunKey>, StoreError> {
        let after = after.unwrap_or_default();
        let mut conn = self.db.read().await?;
        // The primary key has the same order, so each statement must exclude it from the plan.
        let query = match DIALECT {
            Dialect::MySql => sqlx::query_as(
                "SELECT workflow_id, run_id FROM run FORCE INDEX (run_by_namespace)
                 WHERE run_id >= ? AND namespace_id = ? AND shard_id = ? AND (run_id, workflow_id) > (?, ?)
                 ORDER BY run_id, workflow_id LIMIT ?",
            )
            .bind(after.run_id.as_str()),
            // With `ANY`, the namespace is not a constant, so only the index provides this order.
            Dialect::Postgres => sqlx::query_as(
                "SELECT workflow_id, run_id FROM run
                 WHERE namespace_id = ANY (ARRAY[$1]) AND shard_id = $2 AND (run_id, workflow_id) > ($3, $4)
                 ORDER BY namespace_id, run_id, workflow_id LIMIT $5",
            ),
            Dialect::Sqlite => sqlx::query_as(
                "SELECT workflow_id, run_id FROM run INDEXED BY run_by_namespace
                 WHERE namespace_id = $1 AND shard_id = $2 AND (run_id, workflow_id) > ($3, $4)
                 ORDER BY run_id, workflow_id LIMIT $5",
            ),
        };
        let rows = query
            .bind(namespace_id.as_str())
            .bind(i64::from(shard.get()))
            .bind(after.run_id.as_str())
            .bind(after.workflow_id.as_str())
            .bind(limit_of(limit))
            .fetch_all(&mut *conn);
        let rows: Vec<(Text, Text)> = rows.await.map_err(fail)?;
        let key = |(Text(workflow), Text(run))| RunKey::new(namespace_id.as_str(), workflow, run);
        Ok(rows.into_iter().map(key).collect())
    }
}

/// The run that rows hold.
pub(super) fn run_of(key: &RunKey, rows: Vec<Part>) -> Result<Option<RunRecord>, StoreError> {
    let mut run = None;
    let mut items = Vec::with_capacity(rows.len());
    for (kind, id, version, value, start) in rows {
        match (kind, version) {
            (Some(kind), _) => {
                let kind = i16::try_from(kind).map_err(|_| {
                    StoreError::Corrupt(format!("run {key} has an item of kind {kind}"))
                })?;
                items.push((ItemRowKey { kind, id }, value.into()));
            }
            (None, Some(version)) => run = Some((version, value, start.unwrap_or_default())),
            (None, None) => {}
        }
    }
    items.sort_by(|(a, _), (b, _)| a.cmp(b));
    Ok(run.map(|(version, hot, start)| RunRecord {
        version,
        hot: hot.into(),
        start: start.into(),
        items,
    }))
}

/// A stored pointer without its key.
pub(super) type PointerRow = (String, String, i64, i64, i64, String);

/// The pointer that a row holds.
pub(super) fn pointer_of(row: PointerRow) -> Result<CurrentRecord, StoreError> {
    let (run_id, request_id, status, last_write_version, start_time, first_run_id) = row;
    Ok(CurrentRecord {
        run_id: RunId::from(run_id),
        request_id,
        status: i32::try_from(status).map_err(|_| {
            StoreError::Corrupt(format!("invalid status {status} in a current-run row"))
        })?,
        last_write_version,
        start_time: Timestamp::from_nanos(start_time),
        first_run_id: RunId::from(first_run_id),
    })
}

/// A limit as the databases take it. Statements on hot paths cast it: SQLite plans one with a bare limit anew for each call.
pub(super) fn limit_of(limit: usize) -> i64 {
    i64::try_from(limit).unwrap_or(i64::MAX)
}
