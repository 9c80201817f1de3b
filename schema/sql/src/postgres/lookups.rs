//! Looking up current pointers and runs: one round trip for all that wait.

use proto_ids::{NamespaceId, RunKey, ShardId, WorkflowId};
use schema_store::{
    StoreError,
    execution::{CurrentRecord, RunRecord},
};

use super::{
    Connection,
    database::Database,
    execution::{self, Part, PointerRow},
    fail,
};
use crate::lookups::{self, by_position};

/// Lookups that share round trips.
pub(super) struct Lookups {
    db: Database,
    pointers: lookups::Lookups<Wanted, Vec<PointerRow>>,
    runs: lookups::Lookups<(ShardId, RunKey), Vec<Part>>,
}

type Wanted = (ShardId, NamespaceId, WorkflowId);

type Row = (i64, String, String, i64, i64, i64, String);

/// A [`Part`], after the position of its key.
type RunRow = (
    i64,
    Option<i64>,
    String,
    Option<i64>,
    Vec<u8>,
    Option<Vec<u8>>,
);

/// The subqueries hide the number of keys, so that the server keeps one plan. `OFFSET 0` makes that
/// plan look up each key instead of joining the tables.
const RUNS: &str = "SELECT w.position - 1, part.*
    FROM unnest((SELECT $1::BIGINT[]), (SELECT $2::TEXT[]), (SELECT $3::TEXT[]), (SELECT $4::TEXT[]))
        WITH ORDINALITY AS w (shard, namespace, workflow, run, position),
    LATERAL (
        SELECT CAST(NULL AS BIGINT) AS kind, '' AS id, version, hot, start FROM run
        WHERE shard_id = w.shard AND namespace_id = w.namespace AND workflow_id = w.workflow AND run_id = w.run
        UNION ALL
        SELECT kind, id, NULL, value, NULL FROM run_item
        WHERE shard_id = w.shard AND namespace_id = w.namespace AND workflow_id = w.workflow AND run_id = w.run
        OFFSET 0
    ) AS part";

impl Lookups {
    pub(super) fn new(db: Database) -> Self {
        Self {
            db,
            pointers: lookups::Lookups::default(),
            runs: lookups::Lookups::default(),
        }
    }

    /// The current pointer of a workflow id, as it is stored at some moment of this call.
    pub(super) async fn current(
        &self,
        shard: ShardId,
        namespace_id: &NamespaceId,
        workflow_id: &WorkflowId,
    ) -> Result<Option<CurrentRecord>, StoreError> {
        let wanted = (shard, namespace_id.clone(), workflow_id.clone());
        let connect = || take_after_ready_tasks(&self.db);
        let mut rows = self.pointers.get(wanted, connect, ask).await?;
        rows.pop().map(execution::pointer_of).transpose()
    }

    /// Reads a run through the `general` connections, so that a large run delays no start.
    pub(super) async fn run(
        &self,
        general: &Database,
        shard: ShardId,
        key: &RunKey,
    ) -> Result<Option<RunRecord>, StoreError> {
        let connect = || take_after_ready_tasks(general);
        let parts = self.runs.get((shard, key.clone()), connect, read_runs);
        execution::run_of(key, parts.await?)
    }
}

/// A connection is usually free, so this first lets the tasks that are ready add their keys.
async fn take_after_ready_tasks(db: &Database) -> Result<Connection, StoreError> {
    tokio::task::yield_now().await;
    db.take().await
}

async fn ask(
    mut conn: Connection,
    wanted: Vec<Wanted>,
) -> Result<Vec<Vec<PointerRow>>, StoreError> {
    let mut rows: Vec<Row> = Vec::new();
    if !wanted.is_empty() {
        let shards: Vec<_> = wanted.iter().map(|w| i64::from(w.0.get())).collect();
        let namespaces: Vec<_> = wanted.iter().map(|w| w.1.as_str()).collect();
        let workflows: Vec<_> = wanted.iter().map(|w| w.2.as_str()).collect();
        let asked = sqlx::query_as(
            "SELECT w.position - 1, c.run_id, c.request_id, c.status, c.last_write_version, c.start_time, c.first_run_id
             FROM unnest($1::BIGINT[], $2::TEXT[], $3::TEXT[]) WITH ORDINALITY
                 AS w (shard_id, namespace_id, workflow_id, position),
             LATERAL (SELECT * FROM current_run WHERE shard_id = w.shard_id AND namespace_id = w.namespace_id
                 AND workflow_id = w.workflow_id OFFSET 0) AS c",
        )
        .bind(shards)
        .bind(namespaces)
        .bind(workflows)
        .fetch_all(&mut conn);
        rows = asked.await.map_err(fail)?;
    }
    drop(conn);
    let rows = rows.into_iter();
    let rows = rows.map(|r| (r.0, (r.1, r.2, r.3, r.4, r.5, r.6)));
    Ok(by_position(wanted.len(), rows))
}

async fn read_runs(
    mut conn: Connection,
    keys: Vec<(ShardId, RunKey)>,
) -> Result<Vec<Vec<Part>>, StoreError> {
    if keys.is_empty() {
        return Ok(Vec::new());
    }
    let shards = Vec::from_iter(keys.iter().map(|(shard, _)| i64::from(shard.get())));
    let column =
        |field: fn(&RunKey) -> &str| Vec::from_iter(keys.iter().map(|(_, key)| field(key)));
    let query = sqlx::query_as(RUNS)
        .bind(shards)
        .bind(column(|key| key.namespace_id.as_str()))
        .bind(column(|key| key.workflow_id.as_str()))
        .bind(column(|key| key.run_id.as_str()));
    let rows: Vec<RunRow> = query.fetch_all(&mut conn).await.map_err(fail)?;
    let rows = rows.into_iter().map(|r| (r.0, (r.1, r.2, r.3, r.4, r.5)));
    Ok(by_position(keys.len(), rows))
}
