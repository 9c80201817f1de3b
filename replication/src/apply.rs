//! The applying side, on the history host that owns the shard: tasks of other clusters become state, in the
//! same transactions and commit lanes as requests. A task that meets a gap pulls what is missing from its
//! source and goes on.
//!
//! [`Applier`] is built from [`ApplyDeps`]; [`crate::service`] mounts it. An answer is given only when the
//! effect is durable.

use std::sync::Arc;

use cluster_shard::Txn;
use proto_ids::{ClusterName, EventId, RunKey};
use proto_replication::meridian::replication::v1::{ApplyRequest, ApplyResponse, Outcome};
use replication_ndc::{
    Missing,
    deletion::{OnCopy, resends_after_merge},
};
use replication_peer::wire::{ErasedEvents, EventCheck, IncomingHistory, IncomingTask, Kind};
use tonic::Status;
use tracing::Instrument;

mod absorb;
mod activity;
mod activity_state;
mod admission;
mod again;
mod backfill;
mod bare_copy;
mod base;
mod buffer_gap;
mod bystander;
mod check;
mod context;
pub(crate) mod deletion;
mod deposed;
mod error;
mod fence;
mod finished_actions;
mod forgotten;
mod ledger;
mod peer_calls;
pub(crate) mod pointer;
mod reapply_task;
pub(crate) mod rebuild;
mod refill;
mod reopen;
mod repair;
mod resets;
mod schedule;
mod standalone;
mod state;
pub(crate) mod status;
mod timers;
mod transaction;
mod unwritten;
mod vacant;
mod zombie;

pub use context::{Applier, ApplyDeps};
pub(crate) use deposed::DeposedBuffers;
pub(crate) use ledger::{InheritedTaskExecutor, LedgerExecutor};
pub(crate) use reapply_task::ReapplyExecutor;
pub use repair::RepairLimiter;

use absorb::Work;
use admission::{Admission, Claim};
use backfill::Pulled;
use context::{ApplyTarget, LocalCluster, Mismatch, Progress, Resolution};
use error::{ApplyError, gap_to_wire};

/// Transactions one task may need: each pull of a gap, each branch that wins in the middle, and each write
/// of the local side in between costs one.
const ROUNDS_MAX: usize = 64;

/// Mismatches that one task may resolve before the puller has to retry it.
const MISMATCHES_MAX: usize = 4;

impl Progress {
    /// Takes the events of `work`, so that they are compared with both copies of their run.
    fn note_mismatch(&mut self, at: &ApplyTarget, work: &mut Work, event_id: EventId) {
        self.mismatch = Some(Box::new(Mismatch {
            source: at.source.clone(),
            key: work.key.clone(),
            event_id,
            batches: std::mem::take(&mut work.batches),
        }));
    }
}

impl Applier {
    /// Over the shards of this process.
    pub fn new(deps: ApplyDeps) -> Self {
        Self(Arc::new(deps))
    }

    pub(crate) fn deps(&self) -> &ApplyDeps {
        &self.0
    }

    /// Applies one task.
    pub async fn apply(&self, request: ApplyRequest) -> Result<ApplyResponse, Status> {
        let mut progress = Progress::default();
        for _ in 0..MISMATCHES_MAX {
            let result = self.try_apply(&request, &mut progress).await;
            let Some(mismatch) = progress.mismatch.take() else {
                return result;
            };
            match Box::pin(self.resolve_mismatch(&mismatch)).await? {
                Resolution::Retry => {}
                Resolution::RetryWithoutDigests => progress.ignores_digests = true,
                Resolution::Discard => {
                    return Ok(skipped("the events contradict the history that is kept"));
                }
            }
            progress.gap = None;
        }
        Err(Status::unavailable(
            "cannot apply the replication task: its events keep contradicting the local history",
        ))
    }

    async fn try_apply(
        &self,
        request: &ApplyRequest,
        progress: &mut Progress,
    ) -> Result<ApplyResponse, Status> {
        let source = ClusterName::new(&request.source_cluster);
        let Some(task) = &request.task else {
            return Err(unsupported(0));
        };
        let mut incoming =
            IncomingTask::read(task).map_err(|e| Status::invalid_argument(e.to_string()))?;
        let erased = ErasedEvents::of(task);
        match incoming.kind {
            Kind::Nothing if erased.is_none() => return Ok(skipped("nothing to do")),
            Kind::Unknown(number) => return Err(unsupported(number)),
            // Before the claim is looked at: what is fetched may be of a later version than the task.
            Kind::Standalone(None) => {
                match Box::pin(self.fetch_standalone(&source, &incoming.key)).await? {
                    None => {
                        return Ok(skipped(
                            "the activity no longer exists in the source cluster",
                        ));
                    }
                    told => incoming.kind = Kind::Standalone(told),
                }
            }
            _ => {}
        }
        let claim = Claim::of(task, &incoming)?;
        let namespace_id = &incoming.key.namespace_id;
        let namespace = match self.admit(&source, namespace_id, &claim).await? {
            Admission::Admit(namespace) => namespace,
            Admission::Skip(why) => {
                tracing::debug!(remote_cluster = %source, run = %incoming.key, why, "task skipped");
                return Ok(skipped(why));
            }
        };
        let key = &incoming.key;
        let shard = self
            .0
            .shards
            .for_workflow(&key.namespace_id, &key.workflow_id)
            .await;
        let at = ApplyTarget {
            source,
            namespace,
            shard: shard.map_err(status::shard)?,
        };
        if request.replay && self.is_gone(&at, key).await {
            return Ok(skipped(
                "the run was deleted after its task was moved to the DLQ",
            ));
        }
        if let Some(erased) = erased {
            Box::pin(self.record_erased(&at, key, erased)).await?;
        }
        if let Some(why) = self.refuse_unconfirmed(&at, &incoming).await? {
            return Ok(skipped(why));
        }
        if Box::pin(self.is_unconfirmed_for_standby(&at, &incoming)).await? {
            return Ok(skipped("the write was not confirmed before the takeover"));
        }
        if !matches!(incoming.kind, Kind::Delete)
            && let Some(deletion) = self.covering_deletion(&at, key, claim.highest).await?
        {
            match &incoming.kind {
                Kind::History(history) => {
                    Box::pin(self.refuse_copy(&at, key, deletion, &history.batches)).await?;
                }
                Kind::State(_) | Kind::Standalone(_) => {
                    Box::pin(self.refuse_copy(&at, key, deletion, &[])).await?;
                }
                Kind::Delete | Kind::Activity(_) | Kind::Nothing | Kind::Unknown(_) => {}
            }
            return Ok(skipped("the run was deleted after a failover"));
        }
        self.0.dropped_fields.report_task(key, task).await?;
        let span = tracing::debug_span!("apply", remote_cluster = %at.source, shard = %at.shard.id(),
            namespace = %at.namespace.name, workflow_id = %incoming.key.workflow_id,
            run_id = %incoming.key.run_id);
        self.dispatch(&at, incoming, &claim, progress)
            .instrument(span)
            .await
    }

    async fn dispatch(
        &self,
        at: &ApplyTarget,
        incoming: IncomingTask,
        claim: &Claim,
        progress: &mut Progress,
    ) -> Result<ApplyResponse, Status> {
        let key = incoming.key;
        let outcome = match incoming.kind {
            Kind::History(history) => self.history(at, &key, *history, progress).await?,
            Kind::Activity(attributes) => self.activity(at, &key, &attributes, progress).await?,
            Kind::State(state) => Box::pin(self.state(at, &key, *state, progress)).await?,
            Kind::Delete => Box::pin(self.delete(at, &key, claim.highest)).await?,
            Kind::Standalone(Some(told)) => {
                Box::pin(self.standalone(at, &key, &told, progress)).await?
            }
            Kind::Standalone(None) | Kind::Nothing | Kind::Unknown(_) => Outcome::Skipped,
        };
        Ok(ApplyResponse {
            outcome: outcome as i32,
            events_applied: i32::try_from(progress.events).unwrap_or(i32::MAX),
            ..ApplyResponse::default()
        })
    }

    async fn history(
        &self,
        at: &ApplyTarget,
        key: &RunKey,
        history: IncomingHistory,
        progress: &mut Progress,
    ) -> Result<Outcome, Status> {
        let IncomingHistory {
            items,
            batches,
            new_run,
            non_history,
            check,
        } = history;
        let mut work = Work {
            key: key.clone(),
            items,
            batches,
            new_run,
            non_history,
            check,
            is_pulled: false,
        };
        Box::pin(self.refill_lost_tail(at, &work, progress)).await?;
        Box::pin(self.prefetch_schedule(at, &work, progress)).await?;
        for _ in 0..ROUNDS_MAX {
            match self.round(at, &mut work, progress).await? {
                Round::Done => {
                    return Ok(if progress.events > 0 {
                        Outcome::Applied
                    } else {
                        Outcome::Duplicate
                    });
                }
                Round::More => {}
                Round::BufferGap => {
                    let pulled = Box::pin(self.fill_buffer_gap(at, &mut work, progress));
                    if pulled.await? == Pulled::Gone {
                        return Ok(Outcome::Skipped);
                    }
                }
                Round::Gap(missing) => {
                    let base = work.non_history.base.as_ref();
                    if base::share(at, key, base, &work.items, &self.here()).await? {
                        continue;
                    }
                    match Box::pin(self.fill_gap(at, &mut work, missing, progress)).await {
                        Ok(Pulled::All) => {}
                        Ok(Pulled::Gone) => return Ok(Outcome::Skipped),
                        Err(error) => {
                            if at.source_lost_branch(&error) {
                                progress.note_mismatch(at, &mut work, missing.before.event_id);
                            }
                            return Err(error);
                        }
                    }
                }
            }
        }
        Err(Status::unavailable(
            "cannot apply the replication task: the run keeps changing concurrently",
        ))
    }

    fn here(&self) -> LocalCluster {
        let own = self.0.clusters.current();
        LocalCluster {
            name: own.name.clone(),
            initial_version: own.initial_failover_version,
            increment: own.failover_version_increment.max(1),
            format_level: self.0.clusters.format_level(),
            clusters: self.0.clusters.clone(),
        }
    }

    /// One transaction; what is settled leaves the work.
    async fn round(
        &self,
        at: &ApplyTarget,
        work: &mut Work,
        progress: &mut Progress,
    ) -> Result<Round, Status> {
        let here = self.here();
        if let EventCheck::Compare(checkpoints) = &mut work.check
            && progress.ignores_digests
        {
            checkpoints.clear();
        }
        if at.namespace.suspect_versions.includes(&here.name) && at.source != here.name {
            self.refill_current_run(at, &work.key).await?;
        }
        let done = at
            .shard
            .replicate(
                &work.key.namespace_id,
                &work.key.workflow_id,
                async |txn: &mut Txn| {
                    fence::check_unchanged(txn, at)?;
                    let sent = work.extent();
                    match self.decide_copy(txn, at, &work.key, sent).await? {
                        OnCopy::Accept => {}
                        OnCopy::AcceptAndResend => progress.resends_run = true,
                        OnCopy::Refuse(deletion) => return Err(ApplyError::Deleted(deletion)),
                    }
                    if let Some(run) = txn.peek(&work.key.run_id).await? {
                        let mut events = unwritten::passed_over(run, &work.items, &work.batches);
                        events.retain(|event| !progress.forwarded.contains(&event.event_id));
                        if !events.is_empty() {
                            return Err(ApplyError::PassedOver(events));
                        }
                    } else {
                        progress.creates_run = true;
                        progress.has_discarded |= ledger::may_have_discarded(at, work).await?;
                    }
                    let extent = txn.peek(&work.key.run_id).await?.map(deletion::extent);
                    let late = ledger::LateBatches::find(txn, work, &here).await?;
                    let before = ledger::Placement::read(txn, &work.key.run_id).await?;
                    let absorbed = absorb::absorb(txn, work, &here).await?;
                    before.stage_revision(txn, &work.key.run_id, &here).await?;
                    if progress.has_discarded {
                        ledger::stage_revision(txn, &work.key.run_id, &here).await?;
                    }
                    if let Some(late) = late {
                        late.stage(txn, work, absorbed.batches, &here).await?;
                    }
                    if absorbed.events > 0 {
                        reapply_task::stage_absorbed(txn, at, &work.key.run_id, &absorbed, &here)
                            .await?;
                    }
                    let after = txn.peek(&work.key.run_id).await?.map(deletion::extent);
                    let has_merged_kept_run = (extent.zip(after))
                        .is_some_and(|(before, after)| resends_after_merge(before, after, sent));
                    if progress.resends_run || has_merged_kept_run {
                        deletion::resend(txn, &work.key.run_id).await?;
                    }
                    Ok(absorbed)
                },
            )
            .await;
        let absorbed = match done {
            Ok(absorbed) => absorbed,
            Err(cluster_shard::TxnError::Decided(ApplyError::Deleted(deletion))) => {
                Box::pin(self.refuse_copy(at, &work.key, deletion, &work.batches)).await?;
                return Ok(Round::Done);
            }
            Err(cluster_shard::TxnError::Decided(ApplyError::Gap(missing))) => {
                return Ok(Round::Gap(missing));
            }
            Err(cluster_shard::TxnError::Decided(ApplyError::PassedOver(events))) => {
                Box::pin(self.reapply_event(at, &work.key, &events)).await?;
                progress.forwarded.extend(events.iter().map(|e| e.event_id));
                return Ok(Round::More);
            }
            Err(error) => {
                if let cluster_shard::TxnError::Decided(ApplyError::Mismatch(event_id)) = &error {
                    progress.note_mismatch(at, work, *event_id);
                }
                return Err(status::txn(error, &work.key));
            }
        };
        if absorbed.is_displaced {
            Box::pin(self.resolve_forgotten_run(at, work)).await?;
        }
        self.reapply_event(at, &work.key, &absorbed.lost).await?;
        for lost in absorbed.displaced {
            let key = RunKey {
                run_id: lost.run_id,
                ..work.key.clone()
            };
            Box::pin(self.reapply_event(at, &key, &lost.events)).await?;
        }
        progress.events += absorbed.events;
        if absorbed.has_buffer_gap {
            // The next round needs a batch to store the buffered events with.
            work.batches.drain(..absorbed.batches - 1);
            return Ok(Round::BufferGap);
        }
        work.batches.drain(..absorbed.batches);
        Ok(if work.batches.is_empty() {
            Round::Done
        } else {
            Round::More
        })
    }

    /// Pulls a gap; one that stays after it was pulled is a fault of the data.
    async fn close(
        &self,
        at: &ApplyTarget,
        key: &RunKey,
        missing: Missing,
        progress: &mut Progress,
    ) -> Result<Pulled, Status> {
        if progress.gap.replace(missing) == Some(missing) {
            return Err(Status::data_loss(format!(
                "cluster {} does not have the missing events of {key} before event {}",
                at.source, missing.before.event_id
            )));
        }
        let pulled = Box::pin(self.backfill(at, key, &missing, progress)).await?;
        if pulled == Pulled::Gone {
            tracing::warn!(
                remote_cluster = %at.source,
                run = %key,
                "skipping replication task: the run no longer exists in the source cluster"
            );
        }
        Ok(pulled)
    }

    /// Applies a page of pulled events.
    async fn absorb_pulled(
        &self,
        at: &ApplyTarget,
        mut work: Work,
        progress: &mut Progress,
    ) -> Result<(), Status> {
        for _ in 0..ROUNDS_MAX {
            match self.round(at, &mut work, progress).await? {
                Round::Done => return Ok(()),
                Round::More => {}
                Round::BufferGap => {
                    return Err(Status::data_loss("the fetched state omits buffered events"));
                }
                Round::Gap(missing) => {
                    let wire = gap_to_wire(&work.key, &missing);
                    let text = "events are missing before the fetched events";
                    return Err(cluster_rpc::status::retry_replication(text, &wire));
                }
            }
        }
        Err(Status::unavailable(
            "cannot fetch the missing events: the run keeps changing concurrently",
        ))
    }
}

/// How a transaction ended.
enum Round {
    Done,
    More,
    Gap(Missing),
    /// The batches are stored, but not the buffered events after them.
    BufferGap,
}

fn unsupported(task_type: i32) -> Status {
    Status::unimplemented(format!(
        "replication task type {task_type} is not supported by this server"
    ))
}

fn skipped(why: &str) -> ApplyResponse {
    ApplyResponse {
        outcome: Outcome::Skipped as i32,
        detail: why.to_owned(),
        ..ApplyResponse::default()
    }
}
