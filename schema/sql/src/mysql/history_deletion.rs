//! Deletes a batch of history branches in two round trips.

use std::collections::BTreeSet;

use schema_store::{StoreError, execution::BranchRecord};
use sqlx::Row as _;

use super::{
    Backend,
    database::decode,
    error::fail_write,
    script::{Lock, Script},
};
use crate::{
    deletions::{SELECT_BRANCHES, unused_nodes},
    literal::literals,
};

const TREE: &str = "shard_id = ? AND tree_id = ?";
const BRANCH: &str = "shard_id = ? AND tree_id = ? AND branch_id = ?";
const NODES: &str = "shard_id = ? AND tree_id = ? AND branch_id = ? AND node_id >= ?";

pub(super) async fn delete_batch(
    backend: &Backend,
    branches: Vec<BranchRecord>,
) -> Result<(), StoreError> {
    let trees = BTreeSet::from_iter(branches.iter().map(|b| (b.shard, &b.tree_id)));
    let delete_branches = |script: &mut Script| {
        let keys = trees.iter().map(|(shard, tree)| literals![*shard, *tree]);
        script.lock(Lock::Exclusive, "SELECT 1 FROM history_branch", TREE, keys);
        let keys = (branches.iter()).map(|b| literals![b.shard, &b.tree_id, &b.branch_id]);
        script.delete("history_branch", BRANCH, keys);
        let keys = branches.iter().map(|b| literals![b.shard, &b.tree_id]);
        script.select(SELECT_BRANCHES, TREE, keys);
    };
    let (tx, rows) = (backend.db.begin_with("delete branches", delete_branches)).await?;
    // The rows of the lock have one column.
    let remaining = rows.iter().filter(|row| 1 < row.len()).map(decode);
    let nodes = unused_nodes(&branches, remaining.collect::<Result<_, _>>()?)?;
    let mut script = Script::new("delete nodes");
    let keys = (nodes.iter()).map(|n| literals![n.shard, n.tree_id, &n.branch_id, n.first]);
    script.delete("history_node", NODES, keys);
    tx.commit_with(script).await.map_err(fail_write)
}
