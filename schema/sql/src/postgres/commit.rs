//! A commit batch as one statement, which is a transaction of its own.

use proto_ids::{RunKey, ShardId};
use schema_store::{
    CommitError,
    execution::{CommitBatch, PROBE_LANE_SUFFIX},
};

use super::{
    Backend, code,
    columns::{Columns, Nodes, Runs},
    is_in_doubt, message,
};
use crate::{pointers::Pointers, pool, stats::Stats, trims::Trims};

/// Returns no row, and calls neither function, if the lane's earlier batch is missing. The last five
/// arguments of `commit_batch` are the queue positions and trims of earlier releases.
const COMMIT: &str = "SELECT commit_batch(
    $1, $2, $2,
    $4, $5, $6, $7, $8, $9, $10, $11, $12, $13, $14, $15, $16, $17, $18, $19, $20, $21, $22, $23,
    $24, $25, $26, $27, $28, $29, $30, $31, $32, $33, $34, $35, $36, $37, $38, $39, $40, $41, $42,
    $43, $44, $45, $46, $47, $48, $49, $50, $51, $52, $53, $54, $55, $56, $57, $58, $59, $60, $61,
    $62, $63, $64, $65,
    '{}', '{}', '{}', '{}', '{}'
), write_queues(
    $1,
    $66, $67, $68, $69, $70, $71, $72, $73, $74, $75, $76, $77, $78, $79, $80, $81, $82, $83, $84,
    $85
) WHERE $3::BIGINT IS NULL OR has_commit($1, $3)";

/// Changes nothing, but needs the locks and privileges of a real commit.
const TOUCH_TABLES: &str = "WITH
    shard_progress_rows AS (DELETE FROM shard_progress WHERE FALSE),
    run_rows AS (DELETE FROM run WHERE FALSE),
    run_item_rows AS (DELETE FROM run_item WHERE FALSE),
    current_run_rows AS (DELETE FROM current_run WHERE FALSE),
    history_branch_rows AS (DELETE FROM history_branch WHERE FALSE),
    history_node_rows AS (DELETE FROM history_node WHERE FALSE),
    outbox_rows AS (DELETE FROM outbox WHERE FALSE),
    timer_rows AS (DELETE FROM timer WHERE FALSE),
    task_spill_rows AS (DELETE FROM task_spill WHERE FALSE)
SELECT 1";

/// The error codes that the function raises for broken fences and guards; the message lists them.
const FENCED: &str = "MD001";
const CONFLICT: &str = "MD002";
/// The schema is being restored or replaced.
const MISSING_FUNCTION: &str = "42883";
/// The SQLSTATE of a full disk.
const DISK_FULL: &str = "53100";

type Query<'q> = sqlx::query::Query<'q, sqlx::Postgres, sqlx::postgres::PgArguments>;

impl Backend {
    pub(super) async fn write_batch(&self, batch: CommitBatch) -> Result<(), CommitError> {
        batch.check()?;
        if batch.lane.ends_with(PROBE_LANE_SUFFIX) {
            let conn = self.commits.take().await;
            let conn = conn.map_err(|error| CommitError::Unavailable(pool::reason(error)))?;
            let touched = conn.write(sqlx::query(TOUCH_TABLES)).await;
            touched.map_err(|error| CommitError::Unavailable(message(&error)))?;
        }
        let pointers = Pointers::of(&batch.updates).map_err(CommitError::Conflict)?;
        let columns = Columns::of(&batch, &pointers);
        let trims = self.floors.bound(&batch);
        let lane_trim = self.lane_log.due_trim(&batch);
        let query = sqlx::query(COMMIT)
            .bind(&batch.lane)
            .bind(batch.seq)
            .bind(batch.follows);
        let query = bind_rest(bind_state(query, &columns), &columns)
            .bind(lane_trim.as_ref().map(|trim| *trim.start()))
            .bind(lane_trim.as_ref().map(|trim| *trim.end()));
        let query = bind_trims(bind_queues(query, &batch), &trims);
        // Nothing is sent before there is a connection.
        let conn = self.commits.take().await;
        let conn = conn.map_err(|error| CommitError::Unavailable(pool::reason(error)))?;
        let error = match conn.write(query).await {
            Ok(result) if result.rows_affected() == 0 => return Err(CommitError::RolledBack),
            Ok(_) => {
                self.floors.raise(&batch);
                if let Some(trim) = lane_trim {
                    self.lane_log.record_trim(&batch.lane, trim);
                }
                self.stats.committed(batch.updates.len());
                Stats::add(&self.stats.transactions, 1);
                return Ok(());
            }
            Err(error) => error,
        };
        if is_in_doubt(&error) {
            return Err(CommitError::Unknown(message(&error)));
        }
        let refusal = refusal(&batch, error);
        if matches!(refusal, CommitError::Fenced(_) | CommitError::Conflict(_)) {
            Stats::add(&self.stats.commits_refused, 1);
        }
        Err(refusal)
    }
}

/// Maps an answer that says that nothing was written to an error.
fn refusal(batch: &CommitBatch, error: sqlx::Error) -> CommitError {
    let text = message(&error);
    let Some(code) = code(&error) else {
        return match error {
            sqlx::Error::Encode(_) => CommitError::Refused(text),
            _ => CommitError::Unavailable(text),
        };
    };
    let listed = || {
        let message = error
            .as_database_error()
            .map(|error| error.message())
            .unwrap_or_default();
        message
            .split(',')
            .filter_map(|number| number.parse::<usize>().ok())
    };
    match code.as_str() {
        FENCED => {
            let shard = |number| Some(ShardId::new(i32::try_from(number).ok()?));
            CommitError::Fenced(listed().filter_map(shard).collect())
        }
        CONFLICT => {
            let key = |index: usize| Some(batch.updates.get(index)?.key.clone());
            CommitError::Conflict(listed().filter_map(key).collect::<Vec<RunKey>>())
        }
        // The server's text names a different file each time, so one cause would look like several.
        DISK_FULL => CommitError::Full("PostgreSQL has no space left on a volume".to_owned()),
        super::MISSING_PRIVILEGE | super::MISSING_TABLE | MISSING_FUNCTION => {
            CommitError::Unavailable(text)
        }
        // Data, constraints, cardinality (a row twice in one statement), limits: the batch itself is bad.
        code if ["21", "22", "23", "42", "54"]
            .iter()
            .any(|class| code.starts_with(class)) =>
        {
            CommitError::Refused(text)
        }
        _ => CommitError::Unavailable(text),
    }
}

fn bind_runs<'q>(query: Query<'q>, runs: &'q Runs<'q>) -> Query<'q> {
    query
        .bind(&runs.shard)
        .bind(&runs.namespace)
        .bind(&runs.workflow)
        .bind(&runs.run)
}

fn bind_nodes<'q>(query: Query<'q>, nodes: &'q Nodes<'q>) -> Query<'q> {
    query
        .bind(&nodes.shard)
        .bind(&nodes.tree)
        .bind(&nodes.branch)
}

/// Fences to pointers.
fn bind_state<'q>(query: Query<'q>, c: &'q Columns<'q>) -> Query<'q> {
    let query = bind_runs(query.bind(&c.fence_shard).bind(&c.fence_range), &c.guards);
    let query = query.bind(&c.guard_version).bind(&c.guard_update);
    let query = bind_runs(query, &c.pointer_guards).bind(&c.pointer_update);
    let query = bind_runs(bind_runs(query, &c.cleared), &c.gone);
    let query = bind_runs(query, &c.puts)
        .bind(&c.put_version)
        .bind(&c.put_hot)
        .bind(&c.put_start);
    let query = bind_runs(query, &c.items)
        .bind(&c.item_kind)
        .bind(&c.item_id)
        .bind(&c.item_value);
    bind_runs(query, &c.pointers)
        .bind(&c.pointer_request)
        .bind(&c.pointer_status)
        .bind(&c.pointer_version)
        .bind(&c.pointer_start)
        .bind(&c.pointer_first)
}

/// History to timers.
fn bind_rest<'q>(query: Query<'q>, c: &'q Columns<'q>) -> Query<'q> {
    let query = bind_nodes(query, &c.branches).bind(&c.branch_ancestors);
    let query = bind_nodes(query, &c.nodes)
        .bind(&c.node_id)
        .bind(&c.node_next)
        .bind(&c.node_data);
    query
        .bind(&c.outbox.shard)
        .bind(&c.outbox.id)
        .bind(&c.outbox_first)
        .bind(&c.outbox.data)
        .bind(&c.timers.shard)
        .bind(&c.timer_at)
        .bind(&c.timers.id)
        .bind(&c.timers.data)
}

/// Queue positions and spill pages.
fn bind_queues<'q>(query: Query<'q>, batch: &'q CommitBatch) -> Query<'q> {
    let pages = &batch.spill.pages;
    query
        .bind(column(&batch.progress, |p| i64::from(p.shard.get())))
        .bind(column(&batch.progress, |p| &p.state[..]))
        .bind(column(pages, |(key, _)| i64::from(key.shard.get())))
        .bind(column(pages, |(key, _)| key.queue.as_str()))
        .bind(column(pages, |(key, _)| key.position))
        .bind(column(pages, |(_, data)| &data[..]))
}

fn bind_trims<'q>(query: Query<'q>, trims: &Trims<'q>) -> Query<'q> {
    query
        .bind(column(&trims.outbox, |t| i64::from(t.shard.get())))
        .bind(column(&trims.outbox, |t| t.first.get()))
        .bind(column(&trims.outbox, |t| t.last.get()))
        .bind(column(&trims.timers, |t| i64::from(t.shard.get())))
        .bind(column(&trims.timers, |t| t.first.0.nanos()))
        .bind(column(&trims.timers, |t| t.first.1.get()))
        .bind(column(&trims.timers, |t| t.last.0.nanos()))
        .bind(column(&trims.timers, |t| t.last.1.get()))
        .bind(column(&trims.spill, |(_, t)| i64::from(t.shard.get())))
        .bind(column(&trims.spill, |(queue, _)| *queue))
        .bind(column(&trims.spill, |(_, t)| t.first))
        .bind(column(&trims.spill, |(_, t)| t.last))
}

fn column<'a, Row, T>(rows: &'a [Row], field: impl Fn(&'a Row) -> T) -> Vec<T> {
    rows.iter().map(field).collect()
}
