//! The commit batch in memory: all fences, then all guards in order, then all writes. With weaker capabilities
//! history comes first, and trimmed rows are read once more.

use std::{
    collections::BTreeMap,
    ops::Bound::{Excluded, Included, Unbounded},
};

use async_trait::async_trait;
use bytes::Bytes;
use proto_ids::{
    NamespaceId, RunKey, ShardId, TaskId, Timestamp, WorkflowId,
    mutant::{self, Mutant},
};

use super::{CurrentKey, MemoryStore, Run, State};
use crate::{
    Atomicity, Capabilities,
    capability::{ROW_BYTES_MAX, STATE_BYTES_MAX},
    error::{CommitError, StoreError},
    execution::{
        CommitBatch, CurrentExpected, CurrentRecord, ExecutionStore, Expected, Fence,
        LANE_COMMITS_KEPT, OutboxRow, RowWrite, RunRecord, RunUpdate, ShardProgress, TimerRow,
    },
    spill::{SpillExtent, SpillPosition},
};

/// Refuses what some real store would.
fn check_sizes(batch: &CommitBatch) -> Result<(), CommitError> {
    let nodes = batch.updates.iter().flat_map(|update| &update.history);
    let items = batch.updates.iter().flat_map(|update| &update.items);
    let items = items.filter_map(|item| Some(item.value.as_ref()?.len()));
    let mut rows = nodes.map(|node| node.data.len()).chain(items.clone());
    if rows.any(|bytes| ROW_BYTES_MAX < bytes) || STATE_BYTES_MAX < items.sum() {
        return Err(CommitError::Refused("the write is too large".to_owned()));
    }
    Ok(())
}

#[async_trait]
impl ExecutionStore for MemoryStore {
    fn capabilities(&self) -> Capabilities {
        self.capabilities
    }

    async fn commit(&self, batch: CommitBatch) -> Result<(), CommitError> {
        batch.check()?;
        self.capabilities.check(&batch)?;
        if self.capabilities == Capabilities::WEAKEST {
            check_sizes(&batch)?;
        }
        if self.is_full()
            && batch
                .updates
                .iter()
                .any(|update| !update.history.is_empty())
        {
            return Err(CommitError::Full("no space left".to_owned()));
        }
        let mut batch = batch;
        let mut state = self.state();
        state.check_follows(&batch)?;
        if self.capabilities.atomicity == Atomicity::Partition {
            state.write_history(&mut batch);
        }
        state.check_fences(&batch.fences)?;
        state.check_guards(&batch.updates)?;
        state.write_history(&mut batch);
        for update in batch.updates {
            state.write(update);
        }
        for progress in batch.progress {
            if let Some(record) = state.shards.get_mut(&progress.shard) {
                record.state = progress.state.clone();
            }
            state.mark_trimmed(&progress);
        }
        state.spill.extend(batch.spill.pages);
        for last in batch.spill.trims {
            let first = SpillPosition {
                position: i64::MIN,
                ..last.clone()
            };
            state.spill.extract_if(first..=last, |_, _| true).count();
        }
        if self.capabilities.range_delete {
            state.trim();
        }
        let seqs = state.lanes.entry(batch.lane).or_default();
        seqs.insert(batch.seq);
        while seqs.len() as i64 > LANE_COMMITS_KEPT {
            seqs.pop_first();
        }
        Ok(())
    }

    async fn commit_happened(
        &self,
        _shard: ShardId,
        lane: &str,
        seq: i64,
    ) -> Result<bool, StoreError> {
        Ok(self
            .state()
            .lanes
            .get(lane)
            .is_some_and(|seqs| seqs.contains(&seq)))
    }

    async fn run_load(
        &self,
        shard: ShardId,
        key: &RunKey,
    ) -> Result<Option<RunRecord>, StoreError> {
        Ok(self
            .state()
            .runs
            .get(&(shard, key.clone()))
            .map(|run| RunRecord {
                version: run.version,
                hot: run.hot.clone(),
                start: run.start.clone(),
                items: run
                    .items
                    .iter()
                    .map(|(key, value)| (key.clone(), value.clone()))
                    .collect(),
            }))
    }

    async fn current_load(
        &self,
        shard: ShardId,
        namespace_id: &NamespaceId,
        workflow_id: &WorkflowId,
    ) -> Result<Option<CurrentRecord>, StoreError> {
        let key = (shard, namespace_id.clone(), workflow_id.clone());
        Ok(self.state().currents.get(&key).cloned())
    }

    async fn outbox_read(
        &self,
        shard: ShardId,
        after: TaskId,
        limit: usize,
    ) -> Result<Vec<OutboxRow>, StoreError> {
        let mut state = self.state();
        let rows = state
            .outbox
            .range((Excluded((shard, after)), Unbounded))
            .take_while(|((of, _), _)| *of == shard);
        let rows = rows.take(limit).map(|(_, row)| row.clone()).collect();
        state.trim();
        Ok(rows)
    }

    async fn timer_read(
        &self,
        shard: ShardId,
        after: (Timestamp, TaskId),
        until: Timestamp,
        limit: usize,
    ) -> Result<Vec<TimerRow>, StoreError> {
        let (low, high) = (
            (shard, after.0, after.1),
            (shard, until, TaskId::new(i64::MAX)),
        );
        if low >= high {
            return Ok(Vec::new());
        }
        let mut state = self.state();
        let rows = state
            .timers
            .range((Excluded(low), Included(high)))
            .take(limit);
        let rows = rows
            .map(|((_, fire_at, task_id), data)| TimerRow {
                fire_at: *fire_at,
                task_id: *task_id,
                data: data.clone(),
            })
            .collect();
        state.trim();
        Ok(rows)
    }

    async fn spill_list(&self, shard: ShardId) -> Result<Vec<SpillExtent>, StoreError> {
        let state = self.state();
        let keys = Vec::from_iter(state.spill.keys().filter(|key| key.shard == shard));
        let extents = keys.chunk_by(|a, b| a.queue == b.queue);
        Ok(Vec::from_iter(extents.map(|keys| SpillExtent {
            queue: keys[0].queue.clone(),
            first: keys[0].position,
            last: keys[keys.len() - 1].position,
        })))
    }

    async fn spill_read(
        &self,
        after: &SpillPosition,
        until: i64,
        limit: usize,
    ) -> Result<Vec<(i64, Bytes)>, StoreError> {
        let last = SpillPosition {
            position: until,
            ..after.clone()
        };
        let state = self.state();
        let pages = state.spill.range((Excluded(after), Unbounded));
        let pages = pages.take_while(|(key, _)| **key <= last).take(limit);
        Ok(Vec::from_iter(
            pages.map(|(key, data)| (key.position, data.clone())),
        ))
    }

    async fn run_list(
        &self,
        shard: ShardId,
        after: Option<RunKey>,
        limit: usize,
    ) -> Result<Vec<RunKey>, StoreError> {
        let state = self.state();
        if self.capabilities == Capabilities::WEAKEST {
            return Ok(state.run_list_backwards(shard, after, limit));
        }
        let low = match after {
            Some(key) => Excluded((shard, key)),
            None => Included((shard, RunKey::default())),
        };
        let runs = state
            .runs
            .range((low, Unbounded))
            .take_while(|((of, _), _)| *of == shard);
        Ok(runs.take(limit).map(|((_, key), _)| key.clone()).collect())
    }

    async fn run_list_in_namespace(
        &self,
        shard: ShardId,
        namespace_id: &NamespaceId,
        after: Option<RunKey>,
        limit: usize,
    ) -> Result<Vec<RunKey>, StoreError> {
        let first = RunKey::new(namespace_id.as_str(), "", "");
        let low = after.map_or(Included((shard, first)), |key| Excluded((shard, key)));
        let state = self.state();
        let runs = state.runs.range((low, Unbounded)).map(|(key, _)| key);
        let runs = runs.take_while(|(of, key)| *of == shard && key.namespace_id == *namespace_id);
        Ok(runs.take(limit).map(|(_, key)| key.clone()).collect())
    }
}

impl State {
    /// The order of a list of runs is the store's own.
    fn run_list_backwards(
        &self,
        shard: ShardId,
        after: Option<RunKey>,
        limit: usize,
    ) -> Vec<RunKey> {
        let high = match after {
            Some(key) => (shard, key),
            None => (ShardId::new(shard.get() + 1), RunKey::default()),
        };
        let runs = self.runs.range((shard, RunKey::default())..high).rev();
        runs.take(limit).map(|((_, key), _)| key.clone()).collect()
    }

    fn check_fences(&self, fences: &[Fence]) -> Result<(), CommitError> {
        let lost = |fence: &&Fence| {
            self.shards.get(&fence.shard).map(|shard| shard.range) != Some(fence.range)
        };
        let fenced: Vec<ShardId> = fences
            .iter()
            .filter(lost)
            .map(|fence| fence.shard)
            .collect();
        if fenced.is_empty() || mutant::is(Mutant::FenceNotCompared) {
            Ok(())
        } else {
            Err(CommitError::Fenced(fenced))
        }
    }

    /// Guards hold in the order of the updates: a pointer written by an earlier update of the batch is what
    /// a later one is compared with.
    fn check_guards(&self, updates: &[RunUpdate]) -> Result<(), CommitError> {
        let mut written: BTreeMap<CurrentKey, Option<&CurrentRecord>> = BTreeMap::new();
        let mut failed = Vec::new();
        for update in updates {
            let stored = self
                .runs
                .get(&(update.shard, update.key.clone()))
                .map(|run| run.version);
            let mut holds = match update.expected {
                Expected::Absent => stored.is_none(),
                Expected::Version(version) => stored == Some(version),
                Expected::Any => true,
            };
            if let Some(current) = &update.current {
                let key = current_key(update);
                let now = written
                    .get(&key)
                    .copied()
                    .unwrap_or_else(|| self.currents.get(&key));
                holds &= match &current.expected {
                    CurrentExpected::Absent => now.is_none(),
                    CurrentExpected::Run(run) => now.is_some_and(|now| now.run_id == *run),
                    CurrentExpected::Any => true,
                };
                if holds {
                    written.insert(key, current.record.as_ref());
                }
            }
            if !holds {
                failed.push(update.key.clone());
            }
        }
        if failed.is_empty() {
            Ok(())
        } else {
            Err(CommitError::Conflict(failed))
        }
    }

    fn write(&mut self, update: RunUpdate) {
        let shard = update.shard;
        if let Some(current) = &update.current {
            let key = current_key(&update);
            match current.record.clone() {
                Some(record) => self.currents.insert(key, record),
                None => self.currents.remove(&key),
            };
        }
        for row in update.outbox {
            self.outbox.insert((shard, row.last_task_id), row);
        }
        for timer in update.timers {
            self.timers
                .insert((shard, timer.fire_at, timer.task_id), timer.data);
        }
        let key = (shard, update.key);
        match update.row {
            RowWrite::Delete => {
                self.runs.remove(&key);
                return;
            }
            RowWrite::Put {
                version,
                hot,
                start,
            } => {
                let run = self.runs.entry(key.clone()).or_insert_with(Run::empty);
                run.version = version;
                run.hot = hot;
                if let Some(start) = start {
                    run.start = start;
                }
            }
            RowWrite::Keep => {}
        }
        let Some(run) = self.runs.get_mut(&key) else {
            return;
        };
        if update.items_replaced {
            run.items.clear();
        }
        for item in update.items {
            match item.value {
                Some(value) => run.items.insert(item.key, value),
                None => run.items.remove(&item.key),
            };
        }
    }

    /// Writes the batch's history, each node under the number of its write.
    fn write_history(&mut self, batch: &mut CommitBatch) {
        for update in &mut batch.updates {
            let shard = update.shard;
            let fence = batch.fences.iter().find(|fence| fence.shard == shard);
            let range = fence.map_or(0, |fence| fence.range.get());
            let written = (range, batch.seq);
            for branch in update.branches.drain(..) {
                let tree = (shard, branch.tree_id.clone());
                let tree = self.branches.entry(tree).or_default();
                tree.insert(branch.branch_id.clone(), branch);
            }
            for node in update.history.drain(..) {
                let tree = (shard, node.tree_id.clone());
                let tree = self.nodes.entry(tree).or_default();
                let key = (node.branch_id.clone(), node.node_id);
                if tree.get(&key).is_none_or(|(before, _)| *before <= written) {
                    tree.insert(key, (written, node));
                }
            }
        }
    }

    /// Notes the rows that a commit trims. Those that come later stay, also below its bounds.
    fn mark_trimmed(&mut self, progress: &ShardProgress) {
        let shard = progress.shard;
        if let Some(until) = progress.trim_outbox {
            let first = (shard, TaskId::new(i64::MIN));
            let rows = range(&self.outbox, first, (shard, until));
            self.trimmed_outbox.extend(rows);
        }
        if let Some((at, id)) = progress.trim_timers {
            let first = (Timestamp::from_nanos(i64::MIN), TaskId::new(i64::MIN));
            let rows = range(&self.timers, (shard, first.0, first.1), (shard, at, id));
            self.trimmed_timers.extend(rows);
        }
    }

    /// Deletes what commits have trimmed.
    pub(super) fn trim(&mut self) {
        for key in std::mem::take(&mut self.trimmed_outbox) {
            self.outbox.remove(&key);
        }
        for key in std::mem::take(&mut self.trimmed_timers) {
            self.timers.remove(&key);
        }
    }
}

/// The keys from `first` to `last`, both inclusive.
fn range<K: Ord + Clone, V>(map: &BTreeMap<K, V>, first: K, last: K) -> Vec<K> {
    if first > last {
        return Vec::new();
    }
    let found = map.range(first..=last);
    found.map(|(key, _)| key.clone()).collect()
}

impl Run {
    fn empty() -> Self {
        Self {
            version: 0,
            hot: Default::default(),
            start: Default::default(),
            items: BTreeMap::new(),
        }
    }
}

fn current_key(update: &RunUpdate) -> CurrentKey {
    (
        update.shard,
        update.key.namespace_id.clone(),
        update.key.workflow_id.clone(),
    )
}
