//! Makes the reapplication of losing events durable.
//!
//! The applier reapplies them right after the commit in which they lose. That attempt can fail, and
//! the retried replication task then finds only duplicates. So the commit also stores a timer task,
//! which repeats the attempt until the active cluster confirms it. The active cluster deduplicates.

use std::{sync::Arc, time::Duration};

use cluster_core::{MutableState, TaskKind, VersionItem};
use cluster_shard::{ExecutionMode, Executor, Outcome, QueuedTask, ReadError, Shard, Txn};
use proto_async_impl::async_impl;
use proto_ids::{EventId, RunId, RunKey};
use proto_messages::temporal::api::history::v1::HistoryEvent;
use replication_ndc::{Reappliable, branch};
use tokio::sync::Semaphore;
use tonic::{Code, Status};

use super::{
    absorb::Absorbed,
    again,
    context::{Applier, ApplyTarget, LocalCluster},
    error::ApplyError,
    rebuild, status, timers,
};

/// The first backoff after a failed attempt.
const BACKOFF: Duration = Duration::from_millis(500);

/// Concurrent attempts of a host. A silent peer must not use up the timer queue's outbound slots.
const CONCURRENT_MAX: usize = 64;

/// Executes [`TaskKind::Reapply`], and passes every other timer task to `timers`.
pub(crate) struct ReapplyExecutor {
    applier: Applier,
    timers: Arc<dyn Executor>,
    running: Semaphore,
}

/// Stages tasks for the events that lost in this transaction.
///
/// A standby that learns of the loss from another standby stages them too: their writer may never
/// reach the active cluster, or the active cluster may have received them before a second failover.
/// A Temporal cluster does not deduplicate them reliably, so the standby then stages only its own.
pub(super) async fn stage_absorbed(
    txn: &mut Txn,
    at: &ApplyTarget,
    run_id: &RunId,
    absorbed: &Absorbed,
    here: &LocalCluster,
) -> Result<(), ApplyError> {
    let active = &txn.namespace().active_cluster;
    let stages_all = [&here.name, &at.source].contains(&active) || here.is_meridian_peer(active);
    let displaced = (absorbed.displaced.iter()).map(|lost| (&lost.run_id, &lost.events));
    let all: Vec<_> = [(run_id, &absorbed.lost)]
        .into_iter()
        .chain(displaced)
        .collect();
    for (run_id, lost) in all {
        let is_due = |event: &&HistoryEvent| stages_all || here.wrote(event.version.into());
        let lost: Vec<_> = lost.iter().filter(is_due).cloned().collect();
        timers::stage_reapplication(txn, run_id, &lost, here).await?;
    }
    Ok(())
}

impl ReapplyExecutor {
    pub(crate) fn new(applier: Applier, timers: Arc<dyn Executor>) -> Self {
        Self {
            applier,
            timers,
            running: Semaphore::new(CONCURRENT_MAX),
        }
    }

    async fn reapply(
        &self,
        shard: &Shard,
        key: &RunKey,
        first: EventId,
        last: VersionItem,
    ) -> Result<(), Status> {
        let find_branch = |run: &MutableState| {
            let mut branches = run.versions.histories.iter();
            let holder = branches.find(|history| branch::contains(&history.items, last))?;
            Some(holder.branch.clone())
        };
        let token = match shard.read(key, find_branch).await {
            Ok(Some(found)) => found,
            // The run was deleted, or a repair reapplied the branch and then dropped it.
            Ok(None) | Err(ReadError::NotFound) => return Ok(()),
            Err(error) => return Err(status::read(error)),
        };
        let batches = rebuild::read_from(shard, key, &token, first, last.event_id.next()).await;
        let batches = batches.map_err(status::shard)?;
        let events = batches.iter().flat_map(|batch| &batch.events);
        let mut lost = Reappliable::pick(&key.run_id, events, |_| false);
        lost.events = again::without_marked(shard, key, lost.events).await;
        let active_cluster = || {
            let namespace = self.applier.deps().registry.by_id(&key.namespace_id);
            let namespace = namespace.filter(|namespace| !namespace.is_deleted())?;
            Some((namespace.active_cluster.clone(), namespace))
        };
        let Some((source, namespace)) = active_cluster() else {
            return Ok(());
        };
        let here = self.applier.here();
        let is_of_others = |event: &HistoryEvent| !here.wrote(event.version.into());
        // Without the run, the active cluster could not mark the events, and might reapply them twice.
        if here.is_meridian_peer(&source)
            && lost.events.iter().any(is_of_others)
            && self.applier.lacks(&source, key).await?
        {
            return Err(Status::unavailable("the active cluster is missing the run"));
        }
        let at = ApplyTarget {
            source,
            namespace,
            shard: shard.clone(),
        };
        self.applier.reapply_event(&at, key, &lost.events).await?;
        match active_cluster() {
            Some((now, _)) if now != at.source => {
                Err(Status::unavailable("the active cluster has changed"))
            }
            _ => Ok(()),
        }
    }
}

#[async_impl]
impl Executor for ReapplyExecutor {
    async fn execute(&self, shard: &Shard, task: &QueuedTask, mode: ExecutionMode) -> Outcome {
        let TaskKind::Reapply {
            first_event_id,
            last_event_id,
        } = task.task.kind
        else {
            return self.timers.execute(shard, task, mode).await;
        };
        let Ok(_permit) = self.running.try_acquire() else {
            return Outcome::Retry(BACKOFF);
        };
        let last = VersionItem {
            event_id: last_event_id,
            version: task.task.version,
        };
        let shard = &shard.unconfirmed();
        let done = match first_event_id == timers::CHECK_MARKER {
            true => Box::pin(self.applier.check_zombie(shard, &task.run, last)).await,
            false => Box::pin(self.reapply(shard, &task.run, first_event_id, last)).await,
        };
        match done {
            Ok(()) => Outcome::Done,
            Err(error) if matches!(error.code(), Code::DataLoss | Code::InvalidArgument) => {
                Outcome::PermanentFailure(error.message().to_owned())
            }
            Err(error) => {
                tracing::debug!(run = %task.run, %error, "cannot reapply losing events; retrying");
                Outcome::Retry(BACKOFF)
            }
        }
    }
}
