//! Reads runs, current pointers and tasks from a shard's partition.

use async_trait::async_trait;
use bytes::Bytes;
use proto_ids::{NamespaceId, RunKey, ShardId, TaskId, Timestamp, WorkflowId};
use schema_store::{
    Capabilities, CommitError, StoreError,
    execution::{
        CommitBatch, CurrentRecord, ExecutionStore, ItemRowKey, OutboxRow, RunRecord, TimerRow,
    },
    spill::{SpillExtent, SpillPosition},
};

use crate::{
    Cassandra,
    encoding::{Fields, Tuple, int_of, malformed},
    partition::Row,
    shard::{self, OUTBOX, RUN_INDEX, SPILL, TIMER, part},
};

#[async_trait]
impl ExecutionStore for Cassandra {
    fn capabilities(&self) -> Capabilities {
        Capabilities::WEAKEST
    }

    async fn commit(&self, batch: CommitBatch) -> Result<(), CommitError> {
        self.commit_batch(&batch).await
    }

    async fn commit_happened(
        &self,
        shard: ShardId,
        lane: &str,
        seq: i64,
    ) -> Result<bool, StoreError> {
        let key = shard::lane_key(lane, seq);
        let stored = self.shard_partition(shard).get(&key).await?;
        Ok(int_of(stored.as_ref())? == Some(seq))
    }

    async fn run_load(
        &self,
        shard: ShardId,
        key: &RunKey,
    ) -> Result<Option<RunRecord>, StoreError> {
        let (partition, prefix) = (self.shard_partition(shard), shard::run_prefix(key));
        let mut rows = partition.snapshot(prefix.clone().prefix_range()).await?;
        let mut take = |part| rows.remove(&prefix.clone().kind(part));
        let Some(version) = int_of(take(part::GUARD).as_ref())? else {
            return Ok(None);
        };
        let hot = take(part::BODY).ok_or_else(malformed)?;
        let start = take(part::START).unwrap_or_default();
        let item_prefix = prefix.kind(part::ITEM);
        let items = rows.into_iter().map(|(key, value)| {
            let mut key = key.fields_after(&item_prefix);
            let (kind, id) = (key.narrow()?, key.text()?);
            Ok((ItemRowKey { kind, id }, value))
        });
        Ok(Some(RunRecord {
            version,
            hot,
            start,
            items: items.collect::<Result<_, StoreError>>()?,
        }))
    }

    async fn current_load(
        &self,
        shard: ShardId,
        namespace_id: &NamespaceId,
        workflow_id: &WorkflowId,
    ) -> Result<Option<CurrentRecord>, StoreError> {
        let partition = self.shard_partition(shard);
        let prefix = shard::current_prefix(namespace_id, workflow_id);
        let mut rows = partition.snapshot(prefix.clone().prefix_range()).await?;
        let mut take = |part| rows.remove(&prefix.clone().kind(part)).map(Fields::of);
        let Some(mut guard) = take(part::GUARD) else {
            return Ok(None);
        };
        let mut body = take(part::BODY).ok_or_else(malformed)?;
        Ok(Some(CurrentRecord {
            run_id: guard.text()?.into(),
            request_id: body.text()?,
            status: body.narrow()?,
            last_write_version: body.int()?,
            start_time: Timestamp::from_nanos(body.int()?),
            first_run_id: body.text()?.into(),
        }))
    }

    async fn outbox_read(
        &self,
        shard: ShardId,
        after: TaskId,
        limit: usize,
    ) -> Result<Vec<OutboxRow>, StoreError> {
        let prefix = Tuple::of(OUTBOX);
        let range = prefix.clone().int(after.get()).successor()..prefix.clone().prefix_end();
        let rows = self.shard_partition(shard).rows(range, limit).await?;
        let decode = |row: Row| {
            let mut value = Fields::of(row.value);
            Ok(OutboxRow {
                first_task_id: TaskId::new(value.int()?),
                last_task_id: TaskId::new(row.key.fields_after(&prefix).int()?),
                data: value.tail(),
            })
        };
        rows.into_iter().map(decode).collect()
    }

    async fn timer_read(
        &self,
        shard: ShardId,
        (after_time, after_id): (Timestamp, TaskId),
        until: Timestamp,
        limit: usize,
    ) -> Result<Vec<TimerRow>, StoreError> {
        let due_at = |time: Timestamp| Tuple::of(TIMER).int(time.nanos());
        let range = due_at(after_time).int(after_id.get()).successor()..due_at(until).prefix_end();
        let rows = self.shard_partition(shard).rows(range, limit).await?;
        let decode = |row: Row| {
            let mut key = row.key.fields_after(&Tuple::of(TIMER));
            Ok(TimerRow {
                fire_at: Timestamp::from_nanos(key.int()?),
                task_id: TaskId::new(key.int()?),
                data: row.value,
            })
        };
        rows.into_iter().map(decode).collect()
    }

    async fn spill_list(&self, shard: ShardId) -> Result<Vec<SpillExtent>, StoreError> {
        let (partition, prefix) = (self.shard_partition(shard), Tuple::of(SPILL));
        let (mut range, mut extents) = (prefix.clone().prefix_range(), Vec::new());
        while let Some(key) = partition.keys(range.clone(), 1).await?.pop() {
            let mut fields = key.fields_after(&prefix);
            let (queue, first) = (fields.text()?, fields.int()?);
            let pages = prefix.clone().text(&queue);
            let last = partition.last_keys(pages.clone().prefix_range(), 1).await?;
            let last = last.last().unwrap_or(&key).fields_after(&pages).int()?;
            extents.push(SpillExtent { queue, first, last });
            range.start = pages.prefix_end();
        }
        Ok(extents)
    }

    async fn spill_read(
        &self,
        after: &SpillPosition,
        until: i64,
        limit: usize,
    ) -> Result<Vec<(i64, Bytes)>, StoreError> {
        let prefix = Tuple::of(SPILL).text(&after.queue);
        let beyond = |position| prefix.clone().int(position).successor();
        let partition = self.shard_partition(after.shard);
        let rows = partition.rows(beyond(after.position)..beyond(until), limit);
        let decode = |row: Row| Ok((row.key.fields_after(&prefix).int()?, row.value));
        rows.await?.into_iter().map(decode).collect()
    }

    async fn run_list(
        &self,
        shard: ShardId,
        after: Option<RunKey>,
        limit: usize,
    ) -> Result<Vec<RunKey>, StoreError> {
        (self.list_runs(shard, Tuple::of(RUN_INDEX), after, limit)).await
    }

    async fn run_list_in_namespace(
        &self,
        shard: ShardId,
        namespace_id: &NamespaceId,
        after: Option<RunKey>,
        limit: usize,
    ) -> Result<Vec<RunKey>, StoreError> {
        let prefix = Tuple::of(RUN_INDEX).text(namespace_id.as_str());
        self.list_runs(shard, prefix, after, limit).await
    }
}

impl Cassandra {
    /// Lists the runs whose index keys start with `prefix`.
    async fn list_runs(
        &self,
        shard: ShardId,
        prefix: Tuple,
        after: Option<RunKey>,
        limit: usize,
    ) -> Result<Vec<RunKey>, StoreError> {
        let mut range = prefix.prefix_range();
        if let Some(after) = &after {
            range.start = shard::run_index_key(after).successor();
        }
        let keys = self.shard_partition(shard).keys(range, limit).await?;
        let decode = |key: &Tuple| {
            let mut key = key.fields_after(&Tuple::of(RUN_INDEX));
            Ok(RunKey::new(key.text()?, key.text()?, key.text()?))
        };
        keys.iter().map(decode).collect()
    }
}
