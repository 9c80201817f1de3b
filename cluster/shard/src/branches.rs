//! History branches apart from their runs, for the repair of a run whose state cannot be read.

use cluster_core::{BranchToken, version::BranchAncestor};

use crate::{error::ShardError, record, shard::Shard};

impl Shard {
    /// Returns every stored branch of a history tree. They may belong to several runs, because a
    /// reset forks the tree of its base run.
    pub async fn branches_of_tree(&self, tree_id: &str) -> Result<Vec<BranchToken>, ShardError> {
        self.check()?;
        let store = &self.0.host.deps.store.history;
        let records = store.history_branches(self.id(), tree_id).await?;
        let ancestor = |(branch_id, begin, end): (String, i64, i64)| BranchAncestor {
            branch_id,
            begin: begin.into(),
            end: end.into(),
        };
        let tokens = records.into_iter().map(|record| BranchToken {
            tree_id: record.tree_id,
            branch_id: record.branch_id,
            ancestors: record.ancestors.into_iter().map(ancestor).collect(),
        });
        Ok(tokens.collect())
    }

    /// Deletes a branch that no stored run refers to any more. Events that other branches share
    /// are kept.
    pub async fn delete_branch(&self, branch: &BranchToken) -> Result<(), ShardError> {
        self.check()?;
        self.0.event_cache.forget(&self.0.host, &branch.branch_id);
        let record = record::branch_record(self.id(), branch);
        let store = &self.0.host.deps.store.history;
        Ok(store.history_delete(&record).await?)
    }
}
