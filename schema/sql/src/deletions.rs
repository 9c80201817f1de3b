//! Collects deletions of history branches into batches, which share a transaction.
//!
//! The transaction locks the branches of its trees. Otherwise two hosts that delete the last two
//! branches of a tree would each keep the shared nodes for the other branch.
//!
//! It locks no shard, so commits continue. A fork must be stored before its base branch is deleted,
//! which the shard ensures: it holds the workflow's lock, and waits for the workflow's earlier writes.

use std::collections::BTreeMap;

use schema_store::{StoreError, execution::BranchRecord, history::keep_below};

use crate::{lookups::Lookups, place::ancestors_decode, text::Text};

/// Branches in one transaction.
pub(crate) const BATCH: usize = 128;

/// Reads [`BranchRow`]s.
pub(crate) const SELECT_BRANCHES: &str =
    "SELECT shard_id, tree_id, branch_id, ancestors FROM history_branch";

/// A stored branch: shard, tree, branch and ancestors.
pub(crate) type BranchRow = (i64, Text, Text, Vec<u8>);

/// The deletions that wait for the next transaction.
#[derive(Default)]
pub(crate) struct Deletions {
    waiting: Lookups<BranchRecord, ()>,
    turn: tokio::sync::Mutex<()>,
}

/// The nodes of a branch from an event id on.
pub(crate) struct NodeRange<'a> {
    pub(crate) shard: i64,
    pub(crate) tree_id: &'a str,
    pub(crate) branch_id: String,
    pub(crate) first: i64,
}

impl Deletions {
    /// Deletes `branch` with the next call of `delete_batch`, which any waiting caller may make.
    pub(crate) async fn delete<F: Future<Output = Result<(), StoreError>>>(
        &self,
        branch: &BranchRecord,
        delete_batch: impl Fn(Vec<BranchRecord>) -> F,
    ) -> Result<(), StoreError> {
        let delete_batch = &delete_batch;
        let take_turn = || async { Ok(self.turn.lock().await) };
        let delete_all = |turn, branches: Vec<BranchRecord>| async move {
            for batch in branches.chunks(BATCH) {
                delete_batch(batch.to_vec()).await?;
            }
            drop(turn);
            Ok(vec![(); branches.len()])
        };
        (self.waiting.get(branch.clone(), take_turn, delete_all)).await
    }
}

/// Returns the nodes of `deleted` that none of the `remaining` branches of their trees reads.
pub(crate) fn unused_nodes(
    deleted: &[BranchRecord],
    remaining: Vec<BranchRow>,
) -> Result<Vec<NodeRange<'_>>, StoreError> {
    let mut trees = BTreeMap::<_, Vec<_>>::new();
    for (shard, Text(tree_id), Text(branch_id), ancestors) in remaining {
        let is_of_tree = |b: &&BranchRecord| shard_of(b) == shard && b.tree_id == tree_id;
        if let Some(of_tree) = deleted.iter().find(is_of_tree) {
            let tree = trees.entry((shard, of_tree.tree_id.as_str()));
            tree.or_default().push(BranchRecord {
                shard: of_tree.shard,
                tree_id,
                branch_id,
                ancestors: ancestors_decode(&ancestors)?,
            });
        }
    }
    let ranges = deleted.iter().flat_map(|branch| {
        let (shard, tree_id) = (shard_of(branch), branch.tree_id.as_str());
        let left = trees.get(&(shard, tree_id)).map_or(&[][..], Vec::as_slice);
        let cuts = keep_below(branch, left).into_iter();
        cuts.map(move |(branch_id, first)| NodeRange {
            shard,
            tree_id,
            branch_id,
            first,
        })
    });
    Ok(ranges.collect())
}

pub(crate) fn shard_of(branch: &BranchRecord) -> i64 {
    branch.shard.get().into()
}
