//! The event cache of a shard: encoded event batches of live branches, so that a worker without a sticky cache, a
//! long poll or a stream is served without a read. Filled only by commits, without gaps: what is cached of a branch
//! is its end.

use std::collections::{VecDeque, hash_map::Entry};

use bytes::Bytes;
use proto_ids::{EventId, maps::HashMap};
use schema_store::execution::HistoryNode;

/// The cost of a batch beside its data.
const BATCH_BYTES: usize = 120;

/// Events written together.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HistoryBatch {
    /// The first event.
    pub first: EventId,
    /// The event after the last one.
    pub next: EventId,
    /// Encoded `temporal.api.history.v1.History`.
    pub data: Bytes,
}

/// The bytes that the caches of all shards of the process may hold together.
#[derive(Clone, Copy, Debug)]
pub struct Budget {
    /// Bytes that the other shards' caches hold.
    pub others: usize,
    /// Most bytes of all of them.
    pub max: usize,
}

/// The cached events of one shard's branches.
#[derive(Default)]
pub struct EventCache {
    by_id: HashMap<String, Branch>,
    /// Eviction order; second chance.
    clock: VecDeque<String>,
    bytes: usize,
}

#[derive(Default)]
struct Branch {
    batches: VecDeque<HistoryBatch>,
    bytes: usize,
    used: bool,
}

impl From<HistoryNode> for HistoryBatch {
    fn from(node: HistoryNode) -> Self {
        Self {
            first: EventId::new(node.node_id),
            next: EventId::new(node.next_node_id),
            data: node.data,
        }
    }
}

impl EventCache {
    /// Adds committed nodes. A node that does not follow what is cached makes that void; one that would take a
    /// quarter of the budget is not cached, nor is its branch any more.
    pub fn extend(&mut self, nodes: Vec<HistoryNode>, budget: Budget) {
        for mut node in nodes {
            let size = BATCH_BYTES + node.data.len();
            if size > budget.max / 4 {
                self.forget(&node.branch_id);
                continue;
            }
            let branch_id = std::mem::take(&mut node.branch_id);
            let branch = match self.by_id.entry(branch_id) {
                Entry::Occupied(known) => known.into_mut(),
                Entry::Vacant(new) => {
                    self.clock.push_back(new.key().clone());
                    new.insert(Branch::default())
                }
            };
            let batch = HistoryBatch::from(node);
            let last = branch.batches.back();
            if last.is_some_and(|last| last.next != batch.first) {
                self.bytes -= branch.bytes;
                branch.bytes = 0;
                branch.batches.clear();
            }
            branch.batches.push_back(batch);
            branch.bytes += size;
            branch.used = true;
            self.bytes += size;
        }
        self.evict(budget);
    }

    /// Returns the batches that overlap `from..until`, when the cache has all of them up to the branch's end.
    pub fn read(
        &mut self,
        branch_id: &str,
        from: EventId,
        until: EventId,
        limit: usize,
    ) -> Option<Vec<HistoryBatch>> {
        let branch = self.by_id.get_mut(branch_id)?;
        if branch.batches.front()?.first > from {
            return None;
        }
        branch.used = true;
        let begin = branch.batches.partition_point(|b| b.next <= from);
        let wanted = branch
            .batches
            .range(begin..)
            .take_while(|b| b.first < until)
            .take(limit);
        Some(wanted.cloned().collect())
    }

    /// Drops what is cached of a branch.
    pub fn forget(&mut self, branch_id: &str) {
        if let Some(branch) = self.by_id.remove(branch_id) {
            self.bytes -= branch.bytes;
        }
        // Eviction also drops forgotten ids, but it runs only while the cache is full.
        if 2 * self.by_id.len() + 64 < self.clock.len() {
            self.clock.retain(|id| self.by_id.contains_key(id));
        }
    }

    /// Evicts branches while the process holds too many bytes: those that were not used since the last look.
    pub fn evict(&mut self, budget: Budget) {
        let mut looks = 2 * self.clock.len();
        while looks > 0 && budget.others + self.bytes > budget.max {
            looks -= 1;
            let Some(id) = self.clock.pop_front() else {
                return;
            };
            match self.by_id.get_mut(&id) {
                Some(branch) if branch.used => {
                    branch.used = false;
                    self.clock.push_back(id);
                }
                _ => self.forget(&id),
            }
        }
    }

    /// Bytes it holds.
    pub fn bytes(&self) -> usize {
        self.bytes
    }
}
