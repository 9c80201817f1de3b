//! Deletes history branches in batches. A transaction locks the shards against commits, so concurrent
//! deletions share one, and it has the same few statements however many branches it deletes.

use std::collections::{BTreeMap, BTreeSet};

use schema_store::{StoreError, execution::BranchRecord, history::keep_below};
use sqlx::AssertSqlSafe;

use super::{Backend, Connection, DIALECT, fail};
use crate::{lookups::Lookups, place::ancestors_decode, text::Text, visibility_sql::Dialect};

/// Branches in one transaction.
const BATCH: usize = 64;

const TREE: &[&str] = &["shard_id =", "tree_id ="];
const BRANCH: &[&str] = &["shard_id =", "tree_id =", "branch_id ="];
const NODES: &[&str] = &["shard_id =", "tree_id =", "branch_id =", "node_id >="];

/// The deletions that wait for the next transaction.
#[derive(Default)]
pub(super) struct Deletions {
    waiting: Lookups<BranchRecord, ()>,
    turn: tokio::sync::Mutex<()>,
}

impl Deletions {
    pub(super) async fn delete(
        &self,
        backend: &Backend,
        branch: &BranchRecord,
    ) -> Result<(), StoreError> {
        let take_turn = || async { Ok(self.turn.lock().await) };
        let delete_all = |turn, branches: Vec<BranchRecord>| async move {
            for batch in branches.chunks(BATCH) {
                delete_batch(backend, batch).await?;
            }
            drop(turn);
            Ok(vec![(); branches.len()])
        };
        (self.waiting.get(branch.clone(), take_turn, delete_all)).await
    }
}

async fn delete_batch(backend: &Backend, branches: &[BranchRecord]) -> Result<(), StoreError> {
    let mut tx = backend.db.begin().await?;
    lock_shards(tx.conn(), branches).await?;

    let sql = matching_any("DELETE FROM history_branch", BRANCH, branches.len());
    let mut query = sqlx::query(AssertSqlSafe(sql));
    for branch in padded(branches) {
        query = (query.bind(shard_of(branch)))
            .bind(&branch.tree_id)
            .bind(&branch.branch_id);
    }
    query.execute(tx.conn()).await.map_err(fail)?;

    let left = remaining(tx.conn(), branches).await?;
    let cuts = Vec::from_iter(branches.iter().flat_map(|branch| {
        let left = left.get(&(shard_of(branch), branch.tree_id.as_str()));
        let cuts = keep_below(branch, left.map_or(&[][..], Vec::as_slice));
        cuts.into_iter().map(move |cut| (branch, cut))
    }));
    for cuts in cuts.chunks(BATCH) {
        let sql = matching_any("DELETE FROM history_node", NODES, cuts.len());
        let mut query = sqlx::query(AssertSqlSafe(sql));
        for (branch, (branch_id, below)) in padded(cuts) {
            query = (query.bind(shard_of(branch)).bind(&branch.tree_id))
                .bind(branch_id)
                .bind(below);
        }
        query.execute(tx.conn()).await.map_err(fail)?;
    }
    tx.commit().await
}

/// A concurrent commit may fork a tree. After this, its branch is either seen or stored later.
/// Commits lock shards in the same order, and on SQLite the transaction has the only writer.
async fn lock_shards(conn: &mut Connection, branches: &[BranchRecord]) -> Result<(), StoreError> {
    let lock = match DIALECT {
        Dialect::Postgres => "FOR NO KEY UPDATE",
        Dialect::MySql => "FOR UPDATE",
        Dialect::Sqlite => return Ok(()),
    };
    let shards = Vec::from_iter(BTreeSet::from_iter(branches.iter().map(shard_of)));
    let select = matching_any("SELECT shard_id FROM shard", &["shard_id ="], shards.len());
    let mut query = sqlx::query(AssertSqlSafe(format!("{select} ORDER BY shard_id {lock}")));
    for shard in padded(&shards) {
        query = query.bind(shard);
    }
    query.execute(conn).await.map(drop).map_err(fail)
}

/// Returns the stored branches of the trees of `deleted`, by shard and tree.
async fn remaining<'a>(
    conn: &mut Connection,
    deleted: &'a [BranchRecord],
) -> Result<BTreeMap<(i64, &'a str), Vec<BranchRecord>>, StoreError> {
    let select = "SELECT shard_id, tree_id, branch_id, ancestors FROM history_branch";
    let mut query = sqlx::query_as(AssertSqlSafe(matching_any(select, TREE, deleted.len())));
    for branch in padded(deleted) {
        query = query.bind(shard_of(branch)).bind(&branch.tree_id);
    }
    let rows: Vec<(i64, Text, Text, Vec<u8>)> = query.fetch_all(conn).await.map_err(fail)?;
    let mut trees = BTreeMap::<_, Vec<_>>::new();
    for (shard, Text(tree_id), Text(branch_id), ancestors) in rows {
        let is_of_tree = |b: &&BranchRecord| shard_of(b) == shard && b.tree_id == tree_id;
        if let Some(of_tree) = deleted.iter().find(is_of_tree) {
            let tree = trees.entry((shard_of(of_tree), of_tree.tree_id.as_str()));
            tree.or_default().push(BranchRecord {
                shard: of_tree.shard,
                tree_id,
                branch_id,
                ancestors: ancestors_decode(&ancestors)?,
            });
        }
    }
    Ok(trees)
}

fn shard_of(branch: &BranchRecord) -> i64 {
    branch.shard.get().into()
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

/// Repeats keys, so that a connection prepares only three sizes of each statement.
fn padded<T>(keys: &[T]) -> impl Iterator<Item = &T> {
    keys.iter().cycle().take(padded_len(keys.len()))
}

fn padded_len(count: usize) -> usize {
    match count {
        ..=1 => 1,
        2..=8 => 8,
        _ => BATCH,
    }
}
