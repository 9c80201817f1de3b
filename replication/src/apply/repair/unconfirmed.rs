//! The deposed cluster's side of a [fence](namespaces::Fences): it discards its unconfirmed writes.
//!
//! It replaces the run with the active cluster's copy, or removes the run if that cluster has none.
//! The order of the steps makes that safe to interrupt and to repeat:
//!
//! 1. Read the local copy, then fetch the other.
//! 2. Keep the local copy among the replaced copies.
//! 3. List its unconfirmed events in the ledgers of both clusters.
//! 4. Commit, and delete the old branches.
//! 5. Request the state that the active cluster has changed since step 1.
//!
//! The active cluster repeats its request until all steps have succeeded.

use cluster_audit::{Action, Actor};
use cluster_core::{BranchToken, EventBatch, MutableState, component::close::successor_of};
use cluster_shard::{ShardError, Txn, TxnError};
use proto_failover::meridian::failover::v1::{Disposition, LedgerEntry};
use proto_ids::{ClusterName, FailoverVersion, RunId, RunKey};
use proto_messages::temporal::api::{enums::v1::EventType, history::v1::HistoryEvent};
use proto_replication::meridian::replication::v1::{
    DiscardUnconfirmedRequest, DiscardUnconfirmedResponse,
};
use replication_ndc::{
    branch,
    ledger::{LateEvent, Place, WinningRun},
};
use replication_peer::{dlq::unavailable, ledger::copy_to};
use tonic::Status;

use super::{commit, local_copy::LocalCopy, remote_copy::RemoteCopy, replace::missing_events};
use crate::apply::{
    context::{Applier, ApplyTarget, LocalCluster},
    error::ApplyError,
    pointer, rebuild, status, timers,
    transaction::keep_tasks,
};

const REASON: &str = "its last writes were not confirmed before a takeover";

/// A task can be confirmed before it is acknowledged, and a deleted run no longer shows whether it was.
const RUN_IS_MISSING: &str =
    "the active cluster never received it, or has deleted the run since it took over";

/// The most runs that one request discards. Each unconfirmed write adds at most one to a run.
const RUNS_MAX: usize = 100;

/// Both clusters' copies of one run.
struct Copies {
    local: LocalCopy,
    /// `None` if the active cluster does not have the run.
    active: Option<RemoteCopy>,
    /// The events of fenced versions that only the local copy has.
    unconfirmed: Vec<HistoryEvent>,
}

impl Applier {
    /// Serves `DiscardShardUnconfirmed`.
    pub(crate) async fn discard_unconfirmed(
        &self,
        key: &RunKey,
        request: &DiscardUnconfirmedRequest,
    ) -> Result<DiscardUnconfirmedResponse, Status> {
        let at = self.standby_of_caller(key, request).await?;
        if !at.namespace.is_fenced(request.fenced_version.into()) {
            return Ok(DiscardUnconfirmedResponse {
                may_be_acknowledged: true,
            });
        }
        // The ledger lists events by their ids, which buffered events do not have yet.
        self.flush_deposed(&at.shard, key).await?;
        let runs = self.read_copies(&at, key, request.first_event_id).await?;
        if runs.is_empty() {
            return Ok(DiscardUnconfirmedResponse::default());
        }
        let count: usize = runs.iter().map(|run| run.unconfirmed.len()).sum();
        let action = Action {
            what: "DiscardUnconfirmedWrites".to_owned(),
            namespace: at.namespace.name.to_string(),
            target: format!("{}/{}", key.workflow_id, key.run_id),
            before: format!("{count} unconfirmed events"),
        };
        let (audit, actor) = (&self.deps().audit, Actor::server(REASON));
        let begun = audit.begin(&actor, action).await.map_err(|error| {
            Status::unavailable(format!("cannot write to the audit log: {error}"))
        })?;
        let current = RunId::new(&request.current_run_id);
        let discarded = Box::pin(self.discard_runs(&at, &runs, &current)).await;
        let failure = discarded.as_ref().err().map(Status::message);
        audit.end(begun, failure, String::new()).await;
        discarded.map(|()| DiscardUnconfirmedResponse::default())
    }

    /// Fails unless this cluster has the caller's failover version, under which the caller is active.
    async fn standby_of_caller(
        &self,
        key: &RunKey,
        request: &DiscardUnconfirmedRequest,
    ) -> Result<ApplyTarget, Status> {
        let (deps, caller) = (self.deps(), ClusterName::new(&request.cluster_name));
        let version = FailoverVersion::new(request.failover_version);
        let known = deps.registry.by_id(&key.namespace_id);
        if known.is_some_and(|namespace| namespace.failover_version < version) {
            deps.refresher.refresh(&caller, &key.namespace_id).await?;
            deps.registry.catch_up().await.map_err(unavailable)?;
        }
        let mut at = self.repair_target(caller, key).await?;
        at.shard = at.shard.unconfirmed();
        let is_standby = at.namespace.active_cluster == at.source && at.source != self.here().name;
        if !is_standby || at.namespace.failover_version != version {
            return Err(failed_over());
        }
        Ok(at)
    }

    /// Reads the run, and the runs whose change has no replication task of its own: the successors
    /// that an unconfirmed event has started, and the base of an unconfirmed reset.
    async fn read_copies(
        &self,
        at: &ApplyTarget,
        key: &RunKey,
        first_refused: i64,
    ) -> Result<Vec<Copies>, Status> {
        let mut runs: Vec<Copies> = Vec::new();
        let mut unread = vec![(key.run_id.clone(), first_refused)];
        while let Some((run_id, first_refused)) = unread.pop()
            && runs.len() < RUNS_MAX
        {
            if runs.iter().any(|run| run.local.key.run_id == run_id) {
                continue;
            }
            let key = RunKey {
                run_id,
                ..key.clone()
            };
            let local = LocalCopy::read(&at.shard, &key).await;
            let local = local.map_err(status::shard)?;
            if local.state.is_none() && !local.is_damaged {
                continue;
            }
            let active = self.remote_run(&at.source, &key).fetch().await?;
            if active.is_none() {
                // The active cluster has deleted any other run, and sends that deletion itself.
                let is_fenced = |run: &&MutableState| at.namespace.is_fenced(run.last_version());
                let Some(state) = local.own_state().filter(is_fenced) else {
                    continue;
                };
                unread.extend(state.start.base.iter().map(|base| (base.run_id.clone(), 0)));
            }
            let unconfirmed = unconfirmed_events(at, &local, active.as_ref(), first_refused);
            let successors = unconfirmed.iter().filter_map(successor_of);
            unread.extend(successors.map(|run_id| (RunId::new(run_id), 0)));
            runs.push(Copies {
                local,
                active,
                unconfirmed,
            });
        }
        Ok(runs)
    }

    /// Steps 2 to 5. `current` is the active cluster's current run.
    async fn discard_runs(
        &self,
        at: &ApplyTarget,
        runs: &[Copies],
        current: &RunId,
    ) -> Result<(), Status> {
        for run in runs {
            self.preserve(at, run).await?;
        }
        let (here, key) = (self.here(), &runs[0].local.key);
        let removal = at.shard.begin_removal();
        let commit = async |txn: &mut Txn| Box::pin(stage(txn, at, runs, current, &here)).await;
        let committed = at
            .shard
            .replicate(&key.namespace_id, &key.workflow_id, commit);
        let old_branches = match committed.await {
            Ok(branches) => branches,
            // The outcome is unknown, so the removal stays unfinished.
            Err(error @ TxnError::Shard(_)) => return Err(status::txn(error, key)),
            Err(error) => {
                removal.finish_without_loss();
                return Err(status::txn(error, key));
            }
        };
        for branch in &old_branches {
            if let Err(error) = at.shard.delete_branch(branch).await {
                tracing::warn!(run = %key, %error, "cannot delete the history of a replaced run");
            }
        }
        for run in runs.iter().filter(|run| run.active.is_some()) {
            let resent = self.request_resend(at, &at.source, &run.local.key).await;
            if let Err(error) = resent {
                // The active cluster's stored result may count the dropped state as verified.
                removal.finish_with_loss();
                return Err(error);
            }
        }
        removal.finish_without_loss();
        tracing::info!(run = %key, active_cluster = %at.source, "discarded unconfirmed writes");
        Ok(())
    }

    /// Steps 2 and 3. Also forwards the requests of losing branches from earlier conflicts, because
    /// those branches are deleted with the copy.
    async fn preserve(&self, at: &ApplyTarget, run: &Copies) -> Result<(), Status> {
        let key = &run.local.key;
        if let Some(active) = &run.active {
            let missing = missing_events(at, &run.local, &[], active);
            self.remote_run(&at.source, key).reapply(&missing).await?;
        }
        if run.unconfirmed.is_empty() {
            return Ok(());
        }
        let copy_id = self.keep(at, &run.local, REASON).await?;
        let entries = ledger_entries(run, &copy_id.unwrap_or_default());
        let entries = self.store_entries(&at.namespace, key, entries).await?;
        copy_to(&self.deps().remotes, &at.source, &at.namespace, &entries).await
    }
}

/// If the active cluster does not have the run, it may have had the events before `first_refused`,
/// and have deleted the run since.
fn unconfirmed_events(
    at: &ApplyTarget,
    local: &LocalCopy,
    active: Option<&RemoteCopy>,
    first_refused: i64,
) -> Vec<HistoryEvent> {
    let is_missing = |event: &HistoryEvent| match active {
        Some(active) => !branch::contains(&active.items, timers::item(event)),
        None => first_refused <= event.event_id,
    };
    let events = local.branches.iter().flat_map(|branch| &branch.events);
    let fenced = events.filter(|event| at.namespace.is_fenced(event.version.into()));
    fenced.filter(|event| is_missing(event)).cloned().collect()
}

fn ledger_entries(run: &Copies, copy_id: &str) -> Vec<LedgerEntry> {
    let run_id = &run.local.key.run_id;
    let winners = Vec::from_iter(run.active.iter().map(|active| WinningRun {
        run_id: run_id.clone(),
        events: active.branch.events.clone(),
        ..WinningRun::default()
    }));
    // A buffered event was confirmed without an id. It keeps its time when a cluster writes it.
    let is_buffered_there = |event: &&HistoryEvent| {
        let buffer = run
            .active
            .as_ref()
            .and_then(|a| a.non_history.buffered.as_ref());
        let mut buffered = buffer.into_iter().flat_map(|buffer| &buffer.events);
        buffered.any(|e| (e.event_type, e.event_time) == (event.event_type, event.event_time))
    };
    let entry = |event: &HistoryEvent| {
        let mut entry =
            LateEvent::without_run(event, run_id, Place::Unconfirmed).entry(&winners)?;
        if event.event_type() == EventType::WorkflowExecutionStarted
            && let Some(state) = run.local.own_state()
        {
            entry.request_id.clone_from(&state.start.request_id);
        }
        if entry.disposition() == Disposition::Unconfirmed {
            copy_id.clone_into(&mut entry.copy_id);
            if run.active.is_none() {
                RUN_IS_MISSING.clone_into(&mut entry.detail);
            }
        }
        Some(entry)
    };
    let listed = run.unconfirmed.iter().filter(|e| !is_buffered_there(e));
    listed.filter_map(entry).collect()
}

/// Stages the replacements and removals. Returns the branches that no run refers to afterwards.
async fn stage(
    txn: &mut Txn,
    at: &ApplyTarget,
    runs: &[Copies],
    active_current: &RunId,
    here: &LocalCluster,
) -> Result<Vec<BranchToken>, ApplyError> {
    if txn.namespace().failover_version != at.namespace.failover_version {
        return Err(ApplyError::Blocked(failed_over().message().to_owned()));
    }
    let mut current = txn.current_run().await?;
    let (mut old_branches, mut replaced, mut removed) = (Vec::new(), Vec::new(), Vec::new());
    for run in runs {
        let run_id = &run.local.key.run_id;
        // The stream from the active cluster may have extended, forked or deleted the run since.
        let latest = match txn.peek(run_id).await {
            Ok(None) => continue,
            Ok(latest) => latest.filter(|_| !run.local.is_foreign).cloned(),
            Err(ShardError::Corrupt(_)) => None,
            Err(error) => return Err(error.into()),
        };
        let histories = latest.iter().flat_map(|run| &run.versions.histories);
        old_branches.extend(histories.map(|history| history.branch.clone()));
        if let Some(active) = &run.active {
            replace(txn, &run.local.key, latest.as_ref(), active).await?;
            replaced.push(run_id);
        } else {
            txn.delete(run_id)?;
            removed.push(run_id);
        }
    }
    // An unconfirmed run has taken the workflow id from the run that has it in the active cluster.
    if current
        .take_if(|run_id| removed.contains(&&*run_id))
        .is_some()
        && !active_current.is_empty()
        && !removed.contains(&active_current)
        && txn.peek(active_current).await?.is_some()
    {
        txn.set_current(active_current)?;
        current = Some(active_current.clone());
        replaced.push(active_current);
    }
    for run_id in replaced {
        let is_open = txn
            .peek(run_id)
            .await?
            .is_some_and(MutableState::is_running);
        if (is_open || current.is_some())
            && let Some(lost) = pointer::update_current_run(txn, run_id, here).await?
        {
            timers::stage_reapplication(txn, &lost.run_id, &lost.events, here).await?;
        }
    }
    Ok(old_branches)
}

async fn replace(
    txn: &mut Txn,
    key: &RunKey,
    latest: Option<&MutableState>,
    active: &RemoteCopy,
) -> Result<(), ApplyError> {
    let mut batches = active.batches.clone();
    if let Some(latest) = latest {
        batches.extend(received_since(txn, latest, active).await?);
    }
    let context = txn.decision_context();
    let ctx = context.borrowed();
    let mut run = commit::replay(&ctx, key, batches.clone(), active)?;
    if let Some(previous) = latest.and_then(|latest| latest.start.predecessor()) {
        run.follow(previous);
    }
    let mut tasks = run.pending_tasks(ctx.limits);
    tasks.extend(run.ask_children());
    keep_tasks(&run, &mut tasks);
    Ok(txn.overwrite(run, batches, tasks).await?)
}

/// Returns the events that the active cluster has written and sent since its copy was fetched. This
/// cluster has acknowledged them, and a busy run would never stand still for a retry.
async fn received_since(
    txn: &Txn,
    latest: &MutableState,
    active: &RemoteCopy,
) -> Result<Vec<EventBatch>, ApplyError> {
    let history = latest.versions.current();
    let fetched = active.items.last().copied().unwrap_or_default();
    if txn.namespace().is_fenced(latest.last_version())
        || !branch::contains(&history.items, fetched)
    {
        return Ok(Vec::new());
    }
    let (first, until) = (fetched.event_id.next(), latest.execution_info.next_event_id);
    rebuild::read(txn, &latest.key, &history.branch, first, until).await
}

fn failed_over() -> Status {
    Status::unavailable("the namespace has failed over since the request was sent")
}
