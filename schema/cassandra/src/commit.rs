//! A commit: first the history without conditions, then one conditional batch on the shard.

use std::collections::{BTreeMap, btree_map::Entry};

use bytes::Bytes;
use proto_ids::{RunId, RunKey};
use schema_store::{
    Capabilities, CommitError, StoreError,
    execution::{
        CommitBatch, CurrentExpected, CurrentWrite, Expected, Fence, RowWrite, RunUpdate,
        ShardProgress,
    },
};

use crate::{
    Cassandra,
    encoding::{Tuple, int_value},
    history::HistoryWrite,
    mutation::Mutation,
    partition::FailedConditions,
    shard::{self, OUTBOX, QUEUE_STATE, RANGE, SPILL, TIMER, part},
};

/// A lane relies on the record of its last commit for half of this time.
const LANE_TTL_SECONDS: i32 = 24 * 3600;

/// A batch as a mutation of the shard's partition.
struct Plan<'a> {
    mutation: Mutation,
    /// The update that each guard belongs to.
    guards: Vec<(Tuple, &'a RunKey)>,
    /// The run that each current pointer names after the updates so far.
    pointers: BTreeMap<Tuple, Option<&'a RunId>>,
}

impl Cassandra {
    pub(crate) async fn commit_batch(&self, batch: &CommitBatch) -> Result<(), CommitError> {
        batch.check()?;
        Capabilities::WEAKEST.check(batch)?;
        let Some(&fence) = batch.fences.first() else {
            return Err(CommitError::Refused("the batch has no fence".to_owned()));
        };
        let plan = Plan::of(batch, fence)?;
        let history = HistoryWrite::of(batch, fence);
        history.apply(self).await.map_err(commit_error)?;
        let partition = self.shard_partition(fence.shard);
        let error = match partition.compare_and_set(&plan.mutation).await {
            Ok(failed) if failed.is_empty() => return Ok(()),
            Ok(failed) => plan.explain(batch, fence, &failed),
            Err(error) => commit_error(error),
        };
        // An unknown commit may need its history, and during an outage a deletion would only wait.
        let is_rejected = !matches!(error, CommitError::Unknown(_) | CommitError::Unavailable(_));
        if is_rejected && let Err(error) = history.revert(self).await {
            tracing::debug!(%error, "cannot delete the history of a rejected commit");
        }
        Err(error)
    }
}

impl<'a> Plan<'a> {
    fn of(batch: &'a CommitBatch, fence: Fence) -> Result<Self, CommitError> {
        let mut plan = Self {
            mutation: shard::fenced_by(fence.range),
            guards: Vec::new(),
            pointers: BTreeMap::new(),
        };
        let mut conflicts = Vec::new();
        for update in &batch.updates {
            plan.write_run(update);
            plan.write_tasks(update);
            if let Some(current) = &update.current
                && !plan.write_current(&update.key, current)
            {
                conflicts.push(update.key.clone());
            }
        }
        if !conflicts.is_empty() {
            return Err(CommitError::Conflict(conflicts));
        }
        for progress in &batch.progress {
            plan.write_progress(progress);
        }
        let mutation = &mut plan.mutation;
        for (key, data) in &batch.spill.pages {
            let queue = Tuple::of(SPILL).text(&key.queue);
            mutation.put(queue.int(key.position), data.clone());
        }
        for key in &batch.spill.trims {
            let queue = Tuple::of(SPILL).text(&key.queue);
            mutation.delete_range(queue.clone()..queue.int(key.position).successor());
        }
        if let Some(seq) = batch.follows {
            mutation.expect(shard::lane_key(&batch.lane, seq), Some(int_value(seq)));
        }
        for seq in batch.follows.into_iter().chain([batch.seq]) {
            let key = shard::lane_key(&batch.lane, seq);
            mutation.put_expiring(key, int_value(seq), LANE_TTL_SECONDS);
        }
        Ok(plan)
    }

    fn guard(&mut self, run: &'a RunKey, key: Tuple, value: Option<Bytes>) {
        self.guards.push((key.clone(), run));
        self.mutation.expect(key, value);
    }

    fn write_run(&mut self, update: &'a RunUpdate) {
        let run = &update.key;
        let prefix = shard::run_prefix(run);
        let key = |part| prefix.clone().kind(part);
        match update.expected {
            Expected::Absent => self.guard(run, key(part::GUARD), None),
            Expected::Version(version) => {
                self.guard(run, key(part::GUARD), Some(int_value(version)));
            }
            Expected::Any => {}
        }
        let mutation = &mut self.mutation;
        match &update.row {
            RowWrite::Put {
                version,
                hot,
                start,
            } => {
                mutation.put(key(part::GUARD), int_value(*version));
                mutation.put(key(part::BODY), hot.clone());
                if let Some(start) = start {
                    mutation.put(key(part::START), start.clone());
                }
                if !matches!(update.expected, Expected::Version(_)) {
                    mutation.put(shard::run_index_key(run), Bytes::new());
                }
            }
            RowWrite::Delete => {
                mutation.delete_range(prefix.clone().prefix_range());
                mutation.delete(key(part::GUARD));
                mutation.delete(shard::run_index_key(run));
            }
            RowWrite::Keep => {}
        }
        if update.items_replaced && update.expected != Expected::Absent {
            mutation.delete_range(key(part::ITEM).prefix_range());
        }
        for item in &update.items {
            let key = key(part::ITEM).int(item.key.kind.into()).text(&item.key.id);
            match &item.value {
                Some(value) => mutation.put(key, value.clone()),
                None => mutation.delete(key),
            }
        }
    }

    fn write_tasks(&mut self, update: &RunUpdate) {
        for row in &update.outbox {
            let value = Tuple::new().int(row.first_task_id.get()).tail(&row.data);
            let key = Tuple::of(OUTBOX).int(row.last_task_id.get());
            self.mutation.put(key, value);
        }
        for row in &update.timers {
            let key = Tuple::of(TIMER).int(row.fire_at.nanos());
            (self.mutation).put(key.int(row.task_id.get()), row.data.clone());
        }
    }

    /// Cassandra checks the first guard of a pointer. A later guard is checked here, against the
    /// write before it. Returns false if that check fails.
    fn write_current(&mut self, run: &'a RunKey, current: &'a CurrentWrite) -> bool {
        let prefix = shard::current_prefix(&run.namespace_id, &run.workflow_id);
        let (guard, body) = (prefix.clone().kind(part::GUARD), prefix.kind(part::BODY));
        let encode = |run_id: &RunId| Bytes::from(Tuple::new().text(run_id.as_str()));
        let expected = match &current.expected {
            CurrentExpected::Absent => Some(None),
            CurrentExpected::Run(run_id) => Some(Some(run_id)),
            CurrentExpected::Any => None,
        };
        let next = current.record.as_ref().map(|record| &record.run_id);
        match self.pointers.entry(guard.clone()) {
            Entry::Occupied(written) if expected.is_some_and(|id| id != *written.get()) => {
                return false;
            }
            Entry::Occupied(mut written) => *written.get_mut() = next,
            Entry::Vacant(first) => {
                first.insert(next);
                if let Some(expected) = expected {
                    self.guard(run, guard.clone(), expected.map(encode));
                }
            }
        }
        if let Some(record) = &current.record {
            let value = Tuple::new()
                .text(&record.request_id)
                .int(record.status.into())
                .int(record.last_write_version)
                .int(record.start_time.nanos())
                .text(record.first_run_id.as_str());
            self.mutation.put(guard, encode(&record.run_id));
            self.mutation.put(body, value);
        } else {
            self.mutation.delete(guard);
            self.mutation.delete(body);
        }
        true
    }

    fn write_progress(&mut self, progress: &ShardProgress) {
        let mutation = &mut self.mutation;
        mutation.put(Tuple::of(QUEUE_STATE), progress.state.clone());
        if let Some(task_id) = progress.trim_outbox {
            let last = Tuple::of(OUTBOX).int(task_id.get());
            mutation.delete_range(Tuple::of(OUTBOX)..last.successor());
        }
        if let Some((fire_at, task_id)) = progress.trim_timers {
            let last = Tuple::of(TIMER).int(fire_at.nanos()).int(task_id.get());
            mutation.delete_range(Tuple::of(TIMER)..last.successor());
        }
    }

    fn explain(&self, batch: &CommitBatch, fence: Fence, failed: &FailedConditions) -> CommitError {
        let followed = batch.follows.map(|seq| shard::lane_key(&batch.lane, seq));
        if followed.is_some_and(|key| failed.contains(&key)) {
            return CommitError::RolledBack;
        }
        if failed.contains(&Tuple::of(RANGE)) {
            return CommitError::Fenced(vec![fence.shard]);
        }
        let guards = self.guards.iter().filter(|(key, _)| failed.contains(key));
        let mut runs: Vec<RunKey> = guards.map(|(_, run)| (*run).clone()).collect();
        runs.dedup();
        CommitError::Conflict(runs)
    }
}

fn commit_error(error: StoreError) -> CommitError {
    match error {
        StoreError::Unavailable(text) => CommitError::Unavailable(text),
        StoreError::Invalid(text) => CommitError::Refused(text),
        StoreError::Unknown(text) => CommitError::Unknown(text),
        other => CommitError::Unknown(other.to_string()),
    }
}
