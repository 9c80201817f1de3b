//! Records in the ledger what became of events that arrive after a forced failover.
//!
//! The commit that stores such events also stores a timer task, so no crash loses an entry. Events
//! of the current failover version cost one comparison. A later conflict stores another task, which
//! revises the entries of its workflow id.

use std::{sync::Arc, time::Duration};

use cluster_core::{EventBatch, MutableState, Task, TaskKind, VersionItem};
use cluster_rpc::ReplicationClient;
use cluster_shard::{ExecutionMode, Executor, Outcome, QueuedTask, Shard, Txn};
use namespaces::Namespace;
use proto_async_impl::async_impl;
use proto_failover::meridian::failover::v1::{Disposition, LedgerEntry};
use proto_ids::{RunId, RunKey, Timestamp};
use replication_ndc::{
    branch,
    ledger::{Place, ended_activity, is_write},
};
use replication_peer::{dlq::unavailable, ledger::copy_to_writer};
use tonic::{Code, Status};

use super::{
    absorb::Work,
    context::{Applier, ApplyTarget, LocalCluster},
    error::ApplyError,
};

mod attempts;
mod backlog;
mod deleted_runs;
mod evidence;
mod inherited;
mod lateness;
mod parents;
mod revision;
mod runs;

pub(super) use attempts::stage_repeated_attempt;
use evidence::{EventRange, Evidence};
pub(crate) use inherited::InheritedTaskExecutor;
use lateness::{DELAY, is_late};
pub(super) use revision::{Placement, may_have_discarded, stage_revision};

/// The first backoff after an attempt that left work.
const BACKOFF: Duration = Duration::from_millis(500);
/// How long a task waits for a reapplied event's id, which is unknown while the event is buffered
/// or not replicated.
const EVENT_ID_WITHIN: Duration = Duration::from_secs(60);
/// How long a task retries a pending entry, or the copy to an unreachable cluster.
const RETRY_FOR: Duration = Duration::from_secs(86_400);

/// The batches of a replication task that an earlier failover version wrote, and that are new here.
pub(super) struct LateBatches {
    /// Their positions in the task.
    indexes: Vec<usize>,
    /// The scheduled events of the activities that this cluster has started.
    started_here: Vec<i64>,
}

/// Executes [`TaskKind::Ledger`], and passes every other timer task to `timers`.
pub(crate) struct LedgerExecutor {
    applier: Applier,
    timers: Arc<dyn Executor>,
    /// Reads the parents of late children.
    shards: ReplicationClient,
}

impl LateBatches {
    /// Call this before the batches are applied.
    pub(super) async fn find(
        txn: &mut Txn,
        work: &Work,
        here: &LocalCluster,
    ) -> Result<Option<Self>, ApplyError> {
        let own = txn.peek(&work.key.run_id).await?;
        let own = own.and_then(|run| lateness::last_own_version(run, here));
        let is_late = |version| {
            is_late(txn.namespace(), version, here) || lateness::is_overtaken(version, own, here)
        };
        let mut indexes: Vec<_> = (0..work.batches.len())
            .filter(|&index| is_late(work.batches[index].version()))
            .collect();
        if indexes.is_empty() {
            return Ok(None);
        }
        let mut started_here = Vec::new();
        if let Some(run) = txn.peek(&work.key.run_id).await? {
            indexes.retain(|&index| !holds(run, last_item(&work.batches[index])));
            let started = run
                .activities
                .values()
                .filter(|a| a.started_time != Timestamp::ZERO);
            let own = started.filter(|activity| here.wrote(activity.version));
            started_here.extend(own.map(|activity| activity.scheduled_event_id.get()));
        }
        Ok(Some(Self {
            indexes,
            started_here,
        }))
    }

    /// Stages a task for each version among the first `applied` batches, and for a run that they start.
    pub(super) async fn stage(
        self,
        txn: &mut Txn,
        work: &Work,
        applied: usize,
        here: &LocalCluster,
    ) -> Result<(), ApplyError> {
        let indexes = self.indexes.iter().filter(|&&index| index < applied);
        let batches: Vec<_> = indexes.map(|&index| &work.batches[index]).collect();
        for batches in batches.chunk_by(|a, b| a.version() == b.version()) {
            self.stage_task(txn, &work.key.run_id, batches, here)
                .await?;
        }
        if let Some(next) = &work.new_run
            && applied == work.batches.len()
            && self.indexes.last() == applied.checked_sub(1).as_ref()
        {
            self.stage_task(txn, &next.run_id, &[&next.batch], here)
                .await?;
        }
        Ok(())
    }

    async fn stage_task(
        &self,
        txn: &mut Txn,
        run_id: &RunId,
        batches: &[&EventBatch],
        here: &LocalCluster,
    ) -> Result<(), ApplyError> {
        let (Some(first), Some(last)) = (batches.first(), batches.last().map(|b| last_item(b)))
        else {
            return Ok(());
        };
        let is_active = txn.namespace().is_active_in(&here.name);
        let Some(run) = txn.peek(run_id).await? else {
            return Ok(());
        };
        // A standby also receives old versions in a backfill, where nothing loses.
        if !is_active && !run.is_displaced() && runs::place_of(run, last) == Place::Surviving {
            return Ok(());
        }
        let mut ended = batches
            .iter()
            .flat_map(|b| &b.events)
            .filter_map(ended_activity);
        let task = Task {
            version: last.version,
            fire_at: Some(txn.decision_context().borrowed().now.plus(DELAY)),
            kind: TaskKind::Ledger {
                first_event_id: first.first_event_id(),
                last_event_id: last.event_id,
                ends_local_activity: ended.any(|id| self.started_here.contains(&id)),
            },
        };
        Ok(txn.add_tasks(run_id, vec![task])?)
    }
}

impl Applier {
    /// Reapplies the range's losing requests if this cluster is active, and stores its entries.
    /// Returns the entries to copy to their writer.
    async fn record_range(
        &self,
        at: &ApplyTarget,
        key: &RunKey,
        range: EventRange,
        shards: &ReplicationClient,
    ) -> Result<Vec<LedgerEntry>, Status> {
        let Some(mut evidence) = Evidence::read(&at.shard, key, range).await? else {
            return Ok(Vec::new());
        };
        evidence.check_parents(self, shards).await?;
        evidence.reapply(self, at).await?;
        evidence.trace(self, &at.shard, &[]).await?;
        let entries = evidence.entries();
        let mut entries = self.store_entries(&at.namespace, key, entries).await?;
        // The writer is usually down, and a retry for each inherited task would delay completeness.
        entries.retain(|entry| !range.is_repeated_task() || is_write(entry.event_type()));
        Ok(entries)
    }

    /// Completes the entries, and stores them in this cluster.
    pub(super) async fn store_entries(
        &self,
        namespace: &Namespace,
        key: &RunKey,
        mut entries: Vec<LedgerEntry>,
    ) -> Result<Vec<LedgerEntry>, Status> {
        for entry in &mut entries {
            entry.workflow_id = key.workflow_id.to_string();
            entry.recorder = self.deps().clusters.current_name().to_string();
            entry.recorder_version = namespace.failover_version.get();
        }
        let merged = self.deps().ledger.merge(&namespace.id, &entries).await;
        merged.map_err(unavailable).map(|()| entries)
    }
}

impl LedgerExecutor {
    pub(crate) fn new(
        applier: Applier,
        timers: Arc<dyn Executor>,
        shards: ReplicationClient,
    ) -> Self {
        Self {
            applier,
            timers,
            shards,
        }
    }

    /// Returns whether the task is done.
    async fn record(&self, shard: &Shard, task: &QueuedTask) -> Result<bool, Status> {
        let deps = self.applier.deps();
        let namespace = deps.registry.by_id(&task.run.namespace_id);
        let Some(namespace) = namespace.filter(|namespace| !namespace.is_deleted()) else {
            return Ok(true);
        };
        let at = ApplyTarget {
            source: namespace.active_cluster.clone(),
            namespace,
            shard: shard.clone(),
        };
        let (applier, key) = (&self.applier, &task.run);
        let before = Placement::load(shard, key).await?;
        let mut entries = match EventRange::of(&task.task) {
            Some(range) => applier.record_range(&at, key, range, &self.shards).await?,
            None => applier.revise_entries(&at, key).await?,
        };
        // The task of a concurrent conflict may have run before these entries were stored. The
        // end of a zombie changes its earlier entries, and completeness waits only for this task.
        if before.has_finished_zombie() || Placement::load(shard, key).await? != before {
            entries.extend(applier.revise_entries(&at, key).await?);
        }
        let mut is_copied = true;
        for entries in entries.chunk_by(|a, b| a.version == b.version) {
            let copied = copy_to_writer(&deps.remotes, &at.namespace, entries).await;
            is_copied &= copied.is_ok();
        }
        let now = Timestamp::from_nanos(deps.clock.now_nanos());
        let age = now.since(task.task.fire_at.unwrap_or(now));
        let needs_retry = |entry: &LedgerEntry| match entry.disposition() {
            Disposition::Pending => true,
            Disposition::Reapplied => entry.reapplied_event_id == 0 && age < EVENT_ID_WITHIN,
            _ => false,
        };
        let is_done = is_copied && !entries.iter().any(needs_retry);
        Ok(is_done || RETRY_FOR <= age)
    }
}

#[async_impl]
impl Executor for LedgerExecutor {
    async fn execute(&self, shard: &Shard, task: &QueuedTask, mode: ExecutionMode) -> Outcome {
        if !matches!(task.task.kind, TaskKind::Ledger { .. }) {
            return self.timers.execute(shard, task, mode).await;
        }
        match Box::pin(self.record(&shard.unconfirmed(), task)).await {
            Ok(true) => Outcome::Done,
            Ok(false) => Outcome::Retry(BACKOFF),
            Err(error) if matches!(error.code(), Code::DataLoss | Code::InvalidArgument) => {
                Outcome::PermanentFailure(error.message().to_owned())
            }
            Err(error) => {
                tracing::debug!(run = %task.run, %error, "cannot record late events; retrying");
                Outcome::Retry(BACKOFF)
            }
        }
    }
}

fn holds(run: &MutableState, item: VersionItem) -> bool {
    let mut branches = run.versions.histories.iter();
    branches.any(|history| branch::contains(&history.items, item))
}

fn last_item(batch: &EventBatch) -> VersionItem {
    VersionItem {
        event_id: (batch.next_event_id().get() - 1).into(),
        version: batch.version(),
    }
}
