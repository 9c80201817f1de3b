//! The keys of a shard's partition, and shard ownership.
//!
//! Every write to the partition is conditional on the range id, so Paxos orders it with the
//! acquisitions. An acquisition also completes or discards any earlier write that is in flight.

use std::collections::{BTreeMap, BTreeSet};

use async_trait::async_trait;
use proto_ids::{NamespaceId, RangeId, RunKey, ShardId, Timestamp, WorkflowId};
use schema_store::{
    StoreError,
    execution::LANE_COMMITS_KEPT,
    shard::{ShardRecord, ShardStore},
};

use crate::{
    Cassandra,
    encoding::{Fields, Tuple, int_of, int_value, malformed},
    mutation::Mutation,
    partition::Partition,
};

/// The range id. It is the partition's first row.
pub(crate) const RANGE: u8 = 0;
/// The owner and the time of its acquisition.
const OWNER: u8 = 1;
/// The queue positions.
pub(crate) const QUEUE_STATE: u8 = 2;
/// By lane and slot: the sequence number of a recent commit.
const LANE: u8 = 3;
/// By last task id: the first task id and the tasks.
pub(crate) const OUTBOX: u8 = 4;
/// By fire time and task id: the task.
pub(crate) const TIMER: u8 = 5;
/// By namespace and workflow id: the parts of the current pointer.
const CURRENT: u8 = 6;
/// By run key: the parts of the run.
const RUN: u8 = 7;
/// By run key: an empty row, so that listing runs does not read their state.
pub(crate) const RUN_INDEX: u8 = 8;
/// By spill queue and position: a page of tasks.
pub(crate) const SPILL: u8 = 9;

/// The rows of a run or current pointer. A condition compares a whole row, so guards have their own.
pub(crate) mod part {
    /// A run's version, or the run id of a pointer.
    pub(crate) const GUARD: u8 = 0;
    /// A run's frequently changed state, or the other fields of a pointer.
    pub(crate) const BODY: u8 = 1;
    /// A run's start state.
    pub(crate) const START: u8 = 2;
    /// By kind and id: an item of a run.
    pub(crate) const ITEM: u8 = 3;
}

#[async_trait]
impl ShardStore for Cassandra {
    async fn shard_acquire(
        &self,
        shard: ShardId,
        owner: &str,
        now: Timestamp,
    ) -> Result<ShardRecord, StoreError> {
        let partition = self.shard_partition(shard);
        let acquire = || async {
            let (mut mutation, range) = raise_range(&partition, 1).await?;
            mutation.put(Tuple::of(OWNER), Tuple::new().text(owner).int(now.nanos()));
            Ok((mutation, range))
        };
        let range = partition.update(acquire).await?;
        // The previous owner could change the state until the update.
        let state = partition.get(&Tuple::of(QUEUE_STATE)).await?;
        Ok(ShardRecord {
            shard,
            range,
            owner: owner.to_owned(),
            state: state.unwrap_or_default(),
            acquired_at: now,
        })
    }

    async fn shard_get(&self, shard: ShardId) -> Result<Option<ShardRecord>, StoreError> {
        let range = Tuple::of(RANGE)..Tuple::of(QUEUE_STATE).successor();
        let mut rows = self.shard_partition(shard).snapshot(range).await?;
        let Some(range) = int_of(rows.get(&Tuple::of(RANGE)))? else {
            return Ok(None);
        };
        let mut owner = Fields::of(rows.remove(&Tuple::of(OWNER)).ok_or_else(malformed)?);
        Ok(Some(ShardRecord {
            shard,
            range: RangeId::new(range),
            owner: owner.text()?,
            state: rows.remove(&Tuple::of(QUEUE_STATE)).unwrap_or_default(),
            acquired_at: Timestamp::from_nanos(owner.int()?),
        }))
    }

    async fn shard_ranges(
        &self,
        shards: &BTreeSet<ShardId>,
    ) -> Result<BTreeMap<ShardId, RangeId>, StoreError> {
        let reads = shards.iter().map(|shard| self.shard_get(*shard));
        let records = futures::future::try_join_all(reads).await?.into_iter();
        Ok((records.flatten().map(|record| (record.shard, record.range))).collect())
    }
}

impl Cassandra {
    pub(crate) fn shard_partition(&self, shard: ShardId) -> Partition<'_> {
        self.shards.partition(Tuple::new().int(shard.get().into()))
    }
}

/// Plans to add `step` to the range id of a shard or task queue, and returns the new one.
pub(crate) async fn raise_range(
    partition: &Partition<'_>,
    step: i64,
) -> Result<(Mutation, RangeId), StoreError> {
    let stored = partition.get(&Tuple::of(RANGE)).await?;
    let range = int_of(stored.as_ref())?.unwrap_or(0) + step;
    let mut mutation = Mutation::default();
    mutation.expect(Tuple::of(RANGE), stored);
    mutation.put(Tuple::of(RANGE), int_value(range));
    Ok((mutation, RangeId::new(range)))
}

/// Starts a mutation that only the holder of `range` can apply.
pub(crate) fn fenced_by(range: RangeId) -> Mutation {
    let mut mutation = Mutation::default();
    mutation.expect(Tuple::of(RANGE), Some(int_value(range.get())));
    mutation
}

pub(crate) fn lane_key(lane: &str, seq: i64) -> Tuple {
    Tuple::of(LANE).text(lane).int(seq % LANE_COMMITS_KEPT)
}

pub(crate) fn current_prefix(namespace_id: &NamespaceId, workflow_id: &WorkflowId) -> Tuple {
    let prefix = Tuple::of(CURRENT).text(namespace_id.as_str());
    prefix.text(workflow_id.as_str())
}

pub(crate) fn run_prefix(run: &RunKey) -> Tuple {
    with_run(Tuple::of(RUN), run)
}

pub(crate) fn run_index_key(run: &RunKey) -> Tuple {
    with_run(Tuple::of(RUN_INDEX), run)
}

pub(crate) fn with_run(key: Tuple, run: &RunKey) -> Tuple {
    key.text(run.namespace_id.as_str())
        .text(run.workflow_id.as_str())
        .text(run.run_id.as_str())
}
