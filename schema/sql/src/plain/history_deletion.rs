//! Deletes a batch of history branches on PostgreSQL and SQLite, with the same few statements however
//! many branches it has.

use schema_store::{StoreError, execution::BranchRecord};
use sqlx::AssertSqlSafe;

use super::{Backend, Connection, DIALECT, fail};
use crate::{
    deletions::{BATCH, SELECT_BRANCHES, shard_of, unused_nodes},
    visibility_sql::Dialect,
};

const TREE: &[&str] = &["shard_id =", "tree_id ="];
const BRANCH: &[&str] = &["shard_id =", "tree_id =", "branch_id ="];
const NODES: &[&str] = &["shard_id =", "tree_id =", "branch_id =", "node_id >="];

pub(super) async fn delete_batch(
    backend: &Backend,
    branches: Vec<BranchRecord>,
) -> Result<(), StoreError> {
    let branches = branches.as_slice();
    let mut tx = backend.db.begin().await?;
    lock_trees(tx.conn(), branches).await?;

    let sql = matching_any("DELETE FROM history_branch", BRANCH, branches.len());
    let mut query = sqlx::query(AssertSqlSafe(sql));
    for branch in padded(branches) {
        query = (query.bind(shard_of(branch)))
            .bind(&branch.tree_id)
            .bind(&branch.branch_id);
    }
    query.execute(tx.conn()).await.map_err(fail)?;

    let sql = matching_any(SELECT_BRANCHES, TREE, branches.len());
    let mut query = sqlx::query_as(AssertSqlSafe(sql));
    for branch in padded(branches) {
        query = query.bind(shard_of(branch)).bind(&branch.tree_id);
    }
    let remaining = query.fetch_all(tx.conn()).await.map_err(fail)?;

    for ranges in unused_nodes(branches, remaining)?.chunks(BATCH) {
        let sql = matching_any("DELETE FROM history_node", NODES, ranges.len());
        let mut query = sqlx::query(AssertSqlSafe(sql));
        for range in padded(ranges) {
            query = (query.bind(range.shard).bind(range.tree_id))
                .bind(&range.branch_id)
                .bind(range.first);
        }
        query.execute(tx.conn()).await.map_err(fail)?;
    }
    tx.commit().await
}

/// Locks in one order, to avoid deadlocks. On SQLite the transaction has the only writer.
async fn lock_trees(conn: &mut Connection, branches: &[BranchRecord]) -> Result<(), StoreError> {
    if DIALECT == Dialect::Sqlite {
        return Ok(());
    }
    let select = matching_any("SELECT 1 FROM history_branch", TREE, branches.len());
    let mut query = sqlx::query(AssertSqlSafe(format!(
        "{select} ORDER BY tree_id, branch_id, shard_id FOR UPDATE"
    )));
    for branch in padded(branches) {
        query = query.bind(shard_of(branch)).bind(&branch.tree_id);
    }
    query.execute(conn).await.map(drop).map_err(fail)
}

/// Returns a statement for the rows that match any of `count` [`padded`] keys.
fn matching_any(statement: &str, comparisons: &[&str], count: usize) -> String {
    let terms = (0..padded_len(count)).map(|key| {
        let numbered = comparisons.iter().zip(key * comparisons.len() + 1..);
        let numbered = numbered.map(|(comparison, n)| format!("{comparison} ${n}"));
        format!("({})", Vec::from_iter(numbered).join(" AND "))
    });
    format!("{statement} WHERE {}", Vec::from_iter(terms).join(" OR "))
}

/// Repeats keys, so that a connection prepares only four sizes of each statement.
fn padded<T>(keys: &[T]) -> impl Iterator<Item = &T> {
    keys.iter().cycle().take(padded_len(keys.len()))
}

fn padded_len(count: usize) -> usize {
    match count {
        ..=1 => 1,
        2..=8 => 8,
        9..=32 => 32,
        _ => BATCH,
    }
}
