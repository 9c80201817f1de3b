//! Histories: one partition for each tree, written without conditions before the commit.
//!
//! A key contains the number of its write: the range id, then the batch's sequence number. No write
//! or deletion therefore replaces the row of another write, and clocks do not matter.
//!
//! A failed commit can leave nodes behind. A reader follows the chain of valid nodes: at each event
//! id it takes the node with the highest write number, and continues at that node's end. To start
//! in the middle of a branch it needs an event id on that chain. A write always begins at the end
//! of the committed history, so each node records where its write began: its anchor.

mod sweep;

use std::{collections::BTreeMap, ops::Range};

use async_trait::async_trait;
use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use proto_ids::ShardId;
use schema_store::{
    StoreError,
    execution::{BranchRecord, CommitBatch, Fence, HistoryNode},
    history::{Direction, HistoryRange, HistoryStore, SweptPage, keep_below, segments},
};

use crate::{
    Cassandra,
    encoding::{Fields, Tuple},
    mutation::Mutation,
    partition::{Partition, Row},
    shard::with_run,
};

/// By branch, write number and the run that created the branch: the ancestors. The keys that 0.4.0
/// writes end before the run.
const BRANCH: u8 = 0;
/// By branch, first event id, write number (highest first) and anchor: the end and the events.
const NODE: u8 = 1;

const FIRST_EVENT_ID: i64 = 1;
const BATCH_ROWS_MAX: usize = 1_000;
const BATCH_BYTES_MAX: usize = 4 << 20;
/// The trees of one commit that are written concurrently.
const CONCURRENT_TREES: usize = 32;
/// A read requests at least this many nodes, because it may have to skip some.
const READ_AHEAD: usize = 16;

/// The history rows of one commit, by tree.
pub(crate) struct HistoryWrite(BTreeMap<Tuple, Vec<Row>>);

/// The nodes that a read selects from one branch.
struct Selection<'a> {
    tree: &'a Partition<'a>,
    tree_id: &'a str,
    branch_id: &'a str,
    /// No node starts below this event id.
    begin: i64,
    events: Range<i64>,
}

#[async_trait]
impl HistoryStore for Cassandra {
    async fn history_read(&self, range: HistoryRange) -> Result<Vec<HistoryNode>, StoreError> {
        let tree_id = &range.branch.tree_id;
        let tree = self.histories.partition(tree_key(range.shard, tree_id));
        let mut segments = segments(&range.branch);
        segments.retain(|segment| range.from < segment.end && segment.begin < range.until);
        if range.direction == Direction::Reverse {
            segments.reverse();
        }
        let mut found = Vec::new();
        for segment in segments {
            let selection = Selection {
                tree: &tree,
                tree_id,
                branch_id: segment.branch_id,
                begin: segment.begin,
                events: range.from..range.until.min(segment.end),
            };
            found.extend(match (range.limit - found.len(), range.direction) {
                (0, _) => break,
                (limit, Direction::Forward) => selection.first(limit).await?,
                (limit, Direction::Reverse) => selection.last(limit).await?,
            });
        }
        Ok(found)
    }

    async fn history_branches(
        &self,
        shard: ShardId,
        tree_id: &str,
    ) -> Result<Vec<BranchRecord>, StoreError> {
        let tree = self.histories.partition(tree_key(shard, tree_id));
        let rows = tree.rows(Tuple::of(BRANCH).prefix_range(), usize::MAX);
        let mut branches = Vec::new();
        for row in rows.await? {
            branches.push(decode_branch(shard, tree_id, &row)?);
        }
        branches.dedup_by(|a, b| a.branch_id == b.branch_id);
        Ok(branches)
    }

    async fn history_delete(&self, branch: &BranchRecord) -> Result<(), StoreError> {
        let (shard, tree_id) = (branch.shard, &branch.tree_id);
        let tree = self.histories.partition(tree_key(shard, tree_id));
        // Concurrent deletions would each keep the nodes that the other's branch reads.
        let _turn = tree.lock().await?;
        let own = Tuple::of(BRANCH).text(&branch.branch_id).prefix_range();
        let mut keys = all_keys(&tree).await?;
        // Most trees have one branch, and need only one read and one batch of writes.
        let mut others = Vec::new();
        if keys.iter().any(|key| is_branch(key) && !own.contains(key)) {
            others = self.history_branches(shard, tree_id).await?;
            others.retain(|other| other.branch_id != branch.branch_id);
        }
        let mut unused = vec![own];
        for (branch_id, first) in keep_below(branch, &others) {
            let nodes = Tuple::of(NODE).text(&branch_id);
            unused.push(nodes.clone().int(first)..nodes.prefix_end());
        }
        keys.retain(|key| unused.iter().any(|range| range.contains(key)));
        delete(&tree, keys).await
    }

    async fn history_sweep(&self, limit: usize) -> Result<SweptPage, StoreError> {
        self.sweep_page(limit).await
    }
}

impl HistoryWrite {
    pub(crate) fn of(batch: &CommitBatch, fence: Fence) -> Self {
        // The complement sorts the newest write first.
        let numbered = |key: Tuple| key.int(!fence.range.get()).int(!batch.seq);
        let mut trees: BTreeMap<Tuple, Vec<Row>> = BTreeMap::new();
        let mut add = |tree_id: &str, key, value: Tuple| {
            let (rows, value) = (trees.entry(tree_key(fence.shard, tree_id)), value.into());
            rows.or_default().push(Row { key, value });
        };
        for update in &batch.updates {
            for branch in &update.branches {
                let mut ancestors = Tuple::new();
                for (branch_id, begin, end) in &branch.ancestors {
                    ancestors = ancestors.text(branch_id).int(*begin).int(*end);
                }
                let key = numbered(Tuple::of(BRANCH).text(&branch.branch_id));
                add(&branch.tree_id, with_run(key, &update.key), ancestors);
            }
        }
        let mut anchors = BTreeMap::new();
        for node in batch.updates.iter().flat_map(|update| &update.history) {
            let anchor = anchors.entry((&node.tree_id, &node.branch_id));
            let anchor = *anchor.or_insert(node.node_id);
            let key = numbered(node_key(&node.branch_id, node.node_id));
            let value = Tuple::new().int(node.next_node_id).tail(&node.data);
            add(&node.tree_id, key.int(anchor.min(node.node_id)), value);
        }
        Self(trees)
    }

    pub(crate) async fn apply(&self, store: &Cassandra) -> Result<(), StoreError> {
        let writes = self.0.iter().map(|(tree, rows)| put(store, tree, rows));
        let writes = stream::iter(Vec::from_iter(writes));
        writes
            .buffer_unordered(CONCURRENT_TREES)
            .try_collect()
            .await
    }

    /// Deletes the rows of a commit that is known to have failed.
    pub(crate) async fn revert(&self, store: &Cassandra) -> Result<(), StoreError> {
        let deletions = self.0.iter().map(|(tree, rows)| async {
            let keys: Vec<Tuple> = rows.iter().map(|row| row.key.clone()).collect();
            delete(&store.histories.partition(tree.clone()), keys).await
        });
        let deletions = stream::iter(Vec::from_iter(deletions));
        (deletions.buffer_unordered(CONCURRENT_TREES).try_collect()).await
    }
}

impl Selection<'_> {
    async fn first(&self, limit: usize) -> Result<Vec<HistoryNode>, StoreError> {
        let from = self.events.start;
        let start = match self.begin.max(FIRST_EVENT_ID) < from {
            true => self.anchor_below(from.saturating_add(1), 1).await?,
            false => None,
        };
        let nodes = start.unwrap_or(self.begin)..self.events.end;
        self.follow_chain(nodes, limit).await
    }

    /// Returns the last nodes, highest first.
    async fn last(&self, limit: usize) -> Result<Vec<HistoryNode>, StoreError> {
        let (mut found, mut end) = (Vec::new(), self.events.end);
        while found.len() < limit && self.events.start < end {
            let Some(start) = self.anchor_below(end, limit - found.len()).await? else {
                break;
            };
            let nodes = self.follow_chain(start..end, usize::MAX).await?;
            found.extend(nodes.into_iter().rev());
            end = start;
        }
        found.truncate(limit);
        Ok(found)
    }

    /// Goes back up to `count` rows from the event id `end`, and returns the anchor of that row.
    async fn anchor_below(&self, end: i64, count: usize) -> Result<Option<i64>, StoreError> {
        let keys = self.tree.last_keys(self.keys(self.begin..end), count);
        let Some(key) = keys.await?.pop() else {
            return Ok(None);
        };
        let mut key = key.fields_after(&Tuple::of(NODE).text(self.branch_id));
        let [_node_id, _range, _seq, anchor] = [key.int()?, key.int()?, key.int()?, key.int()?];
        Ok(Some(anchor.max(self.begin)))
    }

    /// Returns the selected nodes that start in `ids`, whose lower bound must be on the chain.
    async fn follow_chain(
        &self,
        mut ids: Range<i64>,
        limit: usize,
    ) -> Result<Vec<HistoryNode>, StoreError> {
        let mut found = Vec::new();
        while found.len() < limit {
            let wanted = (limit - found.len()).max(READ_AHEAD);
            let rows = self.tree.rows(self.keys(ids.clone()), wanted).await?;
            let is_last_page = rows.len() < wanted;
            for row in rows {
                let node = self.decode(&row.key, row.value)?;
                if ids.start <= node.node_id {
                    ids.start = node.next_node_id.max(node.node_id + 1);
                    found.extend((self.events.start < node.next_node_id).then_some(node));
                }
            }
            if is_last_page {
                break;
            }
        }
        found.truncate(limit);
        Ok(found)
    }

    fn keys(&self, ids: Range<i64>) -> Range<Tuple> {
        node_key(self.branch_id, ids.start)..node_key(self.branch_id, ids.end)
    }

    fn decode(&self, key: &Tuple, value: Bytes) -> Result<HistoryNode, StoreError> {
        let mut key = key.fields_after(&Tuple::of(NODE).text(self.branch_id));
        let mut value = Fields::of(value);
        Ok(HistoryNode {
            tree_id: self.tree_id.to_owned(),
            branch_id: self.branch_id.to_owned(),
            node_id: key.int()?,
            next_node_id: value.int()?,
            data: value.tail(),
        })
    }
}

pub(crate) fn tree_key(shard: ShardId, tree_id: &str) -> Tuple {
    Tuple::new().int(shard.get().into()).text(tree_id)
}

fn node_key(branch_id: &str, node_id: i64) -> Tuple {
    Tuple::of(NODE).text(branch_id).int(node_id)
}

fn decode_branch(shard: ShardId, tree_id: &str, row: &Row) -> Result<BranchRecord, StoreError> {
    let (mut value, mut ancestors) = (Fields::of(row.value.clone()), Vec::new());
    while !value.is_empty() {
        ancestors.push((value.text()?, value.int()?, value.int()?));
    }
    Ok(BranchRecord {
        shard,
        tree_id: tree_id.to_owned(),
        branch_id: row.key.fields_after(&Tuple::of(BRANCH)).text()?,
        ancestors,
    })
}

async fn put(store: &Cassandra, tree: &Tuple, rows: &[Row]) -> Result<(), StoreError> {
    let tree = store.histories.partition(tree.clone());
    for rows in rows.chunks(BATCH_ROWS_MAX) {
        let (mut mutation, mut bytes) = (Mutation::default(), 0);
        for row in rows {
            if 0 < bytes && BATCH_BYTES_MAX < bytes + row.value.len() {
                tree.write(&std::mem::take(&mut mutation)).await?;
                bytes = 0;
            }
            bytes += row.value.len();
            mutation.put(row.key.clone(), row.value.clone());
        }
        tree.write(&mutation).await?;
    }
    Ok(())
}

fn is_branch(key: &Tuple) -> bool {
    key.as_bytes().first() == Some(&BRANCH)
}

async fn all_keys(tree: &Partition<'_>) -> Result<Vec<Tuple>, StoreError> {
    (tree.keys(Tuple::of(BRANCH)..Tuple::of(NODE).prefix_end(), usize::MAX)).await
}

/// Deletes the rows of branches last, so that an interrupted deletion can still be found.
async fn delete(tree: &Partition<'_>, mut keys: Vec<Tuple>) -> Result<(), StoreError> {
    keys.sort_by_key(is_branch);
    for keys in keys.chunks(BATCH_ROWS_MAX) {
        let mut mutation = Mutation::default();
        keys.iter().for_each(|key| mutation.delete(key.clone()));
        tree.write(&mutation).await?;
    }
    Ok(())
}
