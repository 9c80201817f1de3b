//! Reads by key: of pointers, runs and short stretches of history. A call to a connection's thread costs more than its
//! statement, and each one finds the connection's cache emptied by the last commit; so all that wait are one call.

use proto_ids::{NamespaceId, RunKey, ShardId, WorkflowId};
use schema_store::{
    StoreError,
    execution::{CurrentRecord, RunRecord},
    history::Direction,
};
use sqlx::{FromRow, Row, SqliteConnection, sqlite::SqliteRow};
use tokio::sync::MutexGuard;

use super::{
    Backend,
    execution::{self, Part, PointerRow},
    fail,
    history::{NodeRow, Stretch},
    rows::Rows,
};
use crate::lookups::{self, by_position};

const POINTERS: &str = "SELECT c.run_id, c.request_id, c.status, c.last_write_version, c.start_time, c.first_run_id, w.key
    FROM jsonb_each($1) AS w CROSS JOIN current_run AS c
    WHERE c.shard_id = w.value->>0 AND c.namespace_id = w.value->>1 AND c.workflow_id = w.value->>2";

const RUNS: &str = "SELECT NULL, '', r.version, r.hot, r.start, w.key FROM jsonb_each($1) AS w CROSS JOIN run AS r
        WHERE r.shard_id = w.value->>0 AND r.namespace_id = w.value->>1 AND r.workflow_id = w.value->>2
            AND r.run_id = w.value->>3
    UNION ALL
    SELECT i.kind, i.id, NULL, i.value, NULL, w.key FROM jsonb_each($1) AS w CROSS JOIN run_item AS i
        WHERE i.shard_id = w.value->>0 AND i.namespace_id = w.value->>1 AND i.workflow_id = w.value->>2
            AND i.run_id = w.value->>3";

/// From the node that holds the first event, which is found by its key: a long branch is not walked.
const NODES: &str = "SELECT n.node_id, n.next_node_id, n.data, w.key FROM jsonb_each($1) AS w CROSS JOIN history_node AS n
    WHERE n.shard_id = w.value->>0 AND n.tree_id = w.value->>1 AND n.branch_id = w.value->>2
        AND n.node_id >= max(w.value->>3, coalesce((SELECT max(b.node_id) FROM history_node AS b
            WHERE b.shard_id = w.value->>0 AND b.tree_id = w.value->>1 AND b.branch_id = w.value->>2
                AND b.node_id <= w.value->>5), w.value->>3))
        AND n.node_id < w.value->>4 AND n.next_node_id > w.value->>5";

/// The lookups that wait, each as its row of JSON.
#[derive(Default)]
pub(super) struct Lookups {
    pointers: lookups::Lookups<String, Vec<PointerRow>>,
    runs: lookups::Lookups<String, Vec<Part>>,
    nodes: lookups::Lookups<String, Vec<NodeRow>>,
}

impl Backend {
    pub(super) async fn look_up_pointer(
        &self,
        shard: ShardId,
        namespace_id: &NamespaceId,
        workflow_id: &WorkflowId,
    ) -> Result<Option<CurrentRecord>, StoreError> {
        let mut key = of_shard(shard);
        key.text(namespace_id.as_str()).text(workflow_id.as_str());
        let mut rows = self.look_up(&self.lookups.pointers, POINTERS, key).await?;
        rows.pop().map(execution::pointer_of).transpose()
    }

    pub(super) async fn look_up_run(
        &self,
        shard: ShardId,
        run: &RunKey,
    ) -> Result<Option<RunRecord>, StoreError> {
        let mut key = of_shard(shard);
        key.text(run.namespace_id.as_str())
            .text(run.workflow_id.as_str())
            .text(run.run_id.as_str());
        execution::run_of(run, self.look_up(&self.lookups.runs, RUNS, key).await?)
    }

    /// Nodes of a stretch, in its order. A shared statement has no limit for each, so only a stretch that needs none joins one.
    pub(super) async fn read_stretch(
        &self,
        stretch: Stretch<'_>,
    ) -> Result<Vec<NodeRow>, StoreError> {
        let events = stretch.end().saturating_sub(stretch.range.from);
        if events > execution::limit_of(stretch.limit) {
            return stretch.read(&mut *self.db.read().await?).await;
        }
        let mut key = of_shard(stretch.range.shard);
        key.text(&stretch.range.branch.tree_id)
            .text(stretch.segment.branch_id)
            .int(stretch.segment.begin)
            .int(stretch.end())
            .int(stretch.range.from);
        let mut nodes = self.look_up(&self.lookups.nodes, NODES, key).await?;
        nodes.sort_unstable_by_key(|(node_id, ..)| *node_id);
        if stretch.range.direction == Direction::Reverse {
            nodes.reverse();
        }
        Ok(nodes)
    }

    async fn look_up<R: for<'r> FromRow<'r, SqliteRow>>(
        &self,
        waiting: &lookups::Lookups<String, Vec<R>>,
        statement: &'static str,
        key: Rows,
    ) -> Result<Vec<R>, StoreError> {
        // No such id is ever stored.
        if key.has_zero {
            return Ok(Vec::new());
        }
        let ask = |conn, keys| ask(conn, statement, keys);
        waiting.get(key.only_row(), || self.db.read(), ask).await
    }
}

fn of_shard(shard: ShardId) -> Rows {
    let mut key = Rows::new();
    key.row().int(i64::from(shard.get()));
    key
}

/// The last column of a statement is the position of the key that its row answers.
async fn ask<R: for<'r> FromRow<'r, SqliteRow>>(
    mut conn: MutexGuard<'_, SqliteConnection>,
    statement: &'static str,
    keys: Vec<String>,
) -> Result<Vec<Vec<R>>, StoreError> {
    if keys.is_empty() {
        return Ok(Vec::new());
    }
    let query = sqlx::query(statement).bind(format!("[{}]", keys.join(",")));
    let rows = query.fetch_all(&mut *conn).await.map_err(fail)?;
    drop(conn);
    let read = |row: &SqliteRow| Ok((row.try_get(row.len() - 1)?, R::from_row(row)?));
    let rows: Result<Vec<(i64, R)>, sqlx::Error> = rows.iter().map(read).collect();
    Ok(by_position(keys.len(), rows.map_err(fail)?.into_iter()))
}

#[cfg(test)]
mod tests {
    use sqlx::Connection;

    use super::*;
    use crate::migrate::SQLITE;

    #[tokio::test]
    async fn every_lookup_goes_by_the_whole_key() {
        let mut conn = SqliteConnection::connect("sqlite::memory:")
            .await
            .expect("open");
        for step in SQLITE {
            sqlx::raw_sql(step.sql)
                .execute(&mut conn)
                .await
                .expect("migrate");
        }
        for (statement, last) in [
            (POINTERS, "workflow_id=?"),
            (RUNS, "workflow_id=?"),
            (NODES, "node_id<?"),
        ] {
            let explain = sqlx::AssertSqlSafe(format!("EXPLAIN QUERY PLAN {statement}"));
            let plan = sqlx::query_as(explain).fetch_all(&mut conn);
            let plan: Vec<(i64, i64, i64, String)> = plan.await.expect(statement);
            let mut reads = plan.into_iter().map(|(.., step)| step).collect::<Vec<_>>();
            reads.retain(|step| step.starts_with('S') && !step.contains("VIRTUAL TABLE"));
            assert!(
                !reads.is_empty() && reads.iter().all(|step| step.contains(last)),
                "{reads:?}"
            );
        }
    }
}
