//! Deletes the history trees that failed commits and interrupted deletions leave without a run.
//!
//! A branch's row names its run, and is written before the commit that stores the run. The sweep
//! reads in this order, and relies on no clock:
//!
//! 1. The shard's range id. The outcome of every commit with a lower range id is final.
//! 2. The tree's branches. Each must have a lower range id, and name a run that does not exist.
//! 3. The whole tree. A reset may have forked it before its base run was deleted, so it must have no
//!    new branch. Every row must have a lower range id.
//!
//! No run is then left to fork the tree. A later commit that creates the tree again writes all its
//! rows under other keys, and the sweep deletes only the keys that it has read.

use futures::{StreamExt, stream};
use proto_ids::{RunKey, ShardId};
use schema_store::{StoreError, history::SweptPage, record::RecordStore};

use super::{BRANCH, all_keys, delete, is_branch};
use crate::{
    Cassandra,
    encoding::{Tuple, int_of, int_value},
    shard::{self, RANGE},
};

/// The record with the token of the last tree that was checked.
const COLLECTION: &str = "history-sweep";
const POSITION: &str = "position";
/// No partition has this token.
const START: i64 = i64::MIN;
const CONCURRENT_TREES: usize = 8;

/// A tree whose runs do not exist.
pub(crate) struct Orphan {
    tree: Tuple,
    /// The shard's range id before the runs were read.
    range: i64,
    branches: Vec<Tuple>,
}

impl Cassandra {
    pub(super) async fn sweep_page(&self, limit: usize) -> Result<SweptPage, StoreError> {
        let stored = self.record_get(COLLECTION, POSITION).await?;
        let after = int_of(stored.as_ref())?.unwrap_or(START);
        let trees = self.histories.partitions_after(after, limit).await?;
        let last = trees.last().filter(|_| trees.len() == limit);
        let next = last.map_or(START, |(token, _)| *token);
        // A tree that cannot be checked must not stop the pass, so the position advances first.
        let advance = self.record_set(COLLECTION, POSITION, stored.as_deref(), int_value(next));
        advance.await?;
        let sweeps = stream::iter(trees).map(|(_, tree)| self.sweep_tree(tree));
        let outcomes: Vec<_> = sweeps.buffer_unordered(CONCURRENT_TREES).collect().await;
        Ok(SweptPage {
            deleted: outcomes.into_iter().sum::<Result<_, _>>()?,
            is_last: next == START,
        })
    }

    /// Returns the number of deleted trees, 0 or 1.
    async fn sweep_tree(&self, tree: Tuple) -> Result<usize, StoreError> {
        match self.find_orphan(tree).await? {
            Some(orphan) => self.delete_orphan(orphan).await.map(usize::from),
            None => Ok(0),
        }
    }

    /// Steps 1 and 2.
    pub(crate) async fn find_orphan(&self, tree: Tuple) -> Result<Option<Orphan>, StoreError> {
        let shard = ShardId::new(tree.fields_after(&Tuple::new()).narrow()?);
        let shard = self.shard_partition(shard);
        let Some(range) = int_of(shard.get(&Tuple::of(RANGE)).await?.as_ref())? else {
            return Ok(None);
        };
        let partition = self.histories.partition(tree.clone());
        let branches = partition.keys(Tuple::of(BRANCH).prefix_range(), usize::MAX);
        let branches = branches.await?;
        for key in &branches {
            let (written_in, run) = decode_writer(key)?;
            let Some(run) = run.filter(|_| written_in < range) else {
                return Ok(None);
            };
            if shard.get(&shard::run_index_key(&run)).await?.is_some() {
                return Ok(None);
            }
        }
        Ok((!branches.is_empty()).then_some(Orphan {
            tree,
            range,
            branches,
        }))
    }

    /// Step 3. Returns false if the tree has changed.
    pub(crate) async fn delete_orphan(&self, orphan: Orphan) -> Result<bool, StoreError> {
        let tree = self.histories.partition(orphan.tree);
        let keys = all_keys(&tree).await?;
        for key in &keys {
            let is_new_branch = is_branch(key) && !orphan.branches.contains(key);
            if is_new_branch || orphan.range <= decode_writer(key)?.0 {
                return Ok(false);
            }
        }
        delete(&tree, keys).await?;
        Ok(true)
    }
}

/// Returns the range id of a row's write, and the run if the key has one.
fn decode_writer(key: &Tuple) -> Result<(i64, Option<RunKey>), StoreError> {
    let mut fields = key.fields_after(&Tuple::of(BRANCH));
    let _branch_id = fields.text()?;
    if !is_branch(key) {
        let _node_id = fields.int()?;
    }
    let [range, _seq] = [!fields.int()?, fields.int()?];
    if !is_branch(key) || fields.is_empty() {
        return Ok((range, None));
    }
    let run = RunKey::new(fields.text()?, fields.text()?, fields.text()?);
    Ok((range, Some(run)))
}
