//! Delivers again what a losing branch or run had accepted. Only the active cluster can, since only it may
//! write. It gets the losing events from the cluster that wrote them, like every other cluster, and delivers them to
//! itself; when it wrote them itself, the cluster that gets them hands them back.
//!
//! Reapplied events are marked, by run, event id and version, in the run that lost it and in the one that got
//! it, in the transaction that delivers: a batch that comes twice does no harm, even after the run that got
//! its events has ended and another one follows under its id. The marks travel with the run that got them. A
//! task counts as done only after this.

use std::collections::BTreeMap;

use cluster_core::{
    Durability, EventBatch, MutableState, NonHistoryState, Refusal, Transition,
    component::schedule::is_superseded_deletion, request::Reapply,
};
use cluster_shard::{Shard, Txn};
use proto_ids::{
    ClusterName, EventId, FailoverVersion, RunId, RunKey,
    mutant::{self, Mutant},
};
use proto_messages::{
    Wire,
    temporal::api::{
        common::v1::WorkflowExecution,
        enums::v1::EventType,
        history::v1::{HistoryEvent, history_event::Attributes},
    },
};
use proto_replication::temporal::server::api::adminservice::v1::{
    DescribeMutableStateRequest, ReapplyEventsRequest,
};
use replication_ndc::{Reappliable, Source, target::Relation};
use replication_peer::{remotes::request, wire};
use tonic::{Code, Status};

use super::{
    bystander,
    context::{Applier, ApplyTarget, LocalCluster},
    error::ApplyError,
    fence, finished_actions, pointer, reopen, status,
    transaction::loaded,
};

/// Bytes of events in one call, below what a peer of Temporal Server takes in one message.
const CALL_BYTES_MAX: usize = 2 << 20;

/// How many runs of a chain are searched for the retry of a lost signal or update.
const PREDECESSORS_MAX: usize = 100;

impl Applier {
    /// Delivers events of a run to the current run of the workflow id, here or at their source.
    pub(super) async fn reapply_event(
        &self,
        at: &ApplyTarget,
        key: &RunKey,
        lost: &[HistoryEvent],
    ) -> Result<(), Status> {
        if lost.is_empty() {
            return Ok(());
        }
        let lost = &finished_actions::without_finished_actions(&at.shard, key, lost).await?;
        // The namespace may have failed over since the task was admitted.
        let registry = &self.deps().registry;
        let namespace = registry
            .by_id(&key.namespace_id)
            .unwrap_or_else(|| at.namespace.clone());
        if namespace.is_active_in(&self.deps().clusters.current_name()) {
            return self.deliver_here(&at.shard, key, lost).await;
        }
        if namespace.active_cluster == at.source {
            let mut lost = lost.clone();
            fence::remove_unconfirmed(&namespace, &mut lost);
            return self.hand_back(&at.source, &at.shard, key, &lost).await;
        }
        Ok(())
    }

    /// Delivers events of a run to the current run of its workflow id; this cluster is the active one.
    pub(crate) async fn deliver_here(
        &self,
        shard: &Shard,
        key: &RunKey,
        lost: &[HistoryEvent],
    ) -> Result<(), Status> {
        let here = self.here();
        shard
            .transact(
                &key.namespace_id,
                &key.workflow_id,
                async |txn: &mut Txn| deliver(txn, &key.run_id, lost, &here, None).await,
            )
            .await
            .map_err(|error| status::txn(error, key))
    }

    /// Gives losing events to the active cluster that wrote them.
    async fn hand_back(
        &self,
        active: &ClusterName,
        shard: &Shard,
        key: &RunKey,
        lost: &[HistoryEvent],
    ) -> Result<(), Status> {
        // A Temporal Server gets what was written here from the stream, and forgets what it was given when its run continues as new.
        // It passes over events of its own versions, but takes those without one, from before the namespace was global, for lost.
        let here = self.here();
        let is_temporal = self
            .deps()
            .remotes
            .is_temporal(active, &key.namespace_id)
            .await;
        let is_own = |event: &HistoryEvent| here.wrote(event.version.into());
        let lost = lost
            .iter()
            .filter(|event| !(is_temporal && (event.version == 0 || is_own(event))));
        let picked = without_marked(shard, key, lost.cloned().collect()).await;
        let mut picked = Reappliable::pick(&key.run_id, &picked, |_| false);
        // The stream brings them to a Meridian that has yet to get the run, too. It could not mark them in that, and would take
        // them a second time if its current run is another one by then.
        if picked.events.iter().any(is_own) && self.lacks(active, key).await? {
            picked.events.retain(|event| !is_own(event));
        }
        if picked.is_empty() {
            return Ok(());
        }
        let mut admin = self.deps().remotes.admin(active)?;
        let mut rest = &picked.events[..];
        while !rest.is_empty() {
            let (chunk, later) = rest.split_at(fitting(rest));
            rest = later;
            let wanted = ReapplyEventsRequest {
                workflow_execution: Some(WorkflowExecution {
                    workflow_id: key.workflow_id.to_string(),
                    run_id: key.run_id.to_string(),
                }),
                events: Some(wire::events_to_blob(chunk)),
                namespace_id: key.namespace_id.to_string(),
            };
            match admin.reapply_events(request(wanted)).await {
                Ok(_) => {}
                // The workflow is gone there.
                Err(status) if status.code() == Code::NotFound => return Ok(()),
                Err(status) => return Err(status),
            }
        }
        tracing::info!(
            remote_cluster = %active,
            run = %key,
            events = picked.events.len(),
            "forwarded events of a losing branch to the active cluster for reapplication"
        );
        Ok(())
    }

    /// Whether that cluster says that it does not have the run.
    pub(super) async fn lacks(&self, cluster: &ClusterName, key: &RunKey) -> Result<bool, Status> {
        let Some(namespace) = self.deps().registry.by_id(&key.namespace_id) else {
            return Ok(false);
        };
        let question = request(DescribeMutableStateRequest {
            namespace: namespace.name.to_string(),
            execution: Some(WorkflowExecution {
                workflow_id: key.workflow_id.to_string(),
                run_id: key.run_id.to_string(),
            }),
            skip_force_reload: true,
            ..Default::default()
        });
        let answer = self
            .deps()
            .remotes
            .admin(cluster)?
            .describe_mutable_state(question)
            .await;
        Ok(answer.is_err_and(|status| status.code() == Code::NotFound))
    }
}

/// Removes the events of a run that are marked as reapplied in it. Keeps all if it cannot be read.
pub(super) async fn without_marked(
    shard: &Shard,
    key: &RunKey,
    mut events: Vec<HistoryEvent>,
) -> Vec<HistoryEvent> {
    let marks = |run: &MutableState| {
        Vec::from_iter(
            events
                .iter()
                .map(|event| run.has_reapplied(&key.run_id, event)),
        )
    };
    let mut marks = shard.read(key, marks).await.unwrap_or_default().into_iter();
    events.retain(|_| marks.next() != Some(true) || mutant::is(Mutant::ReappliedTwice));
    events
}

/// Delivers those of the events that are lost, and were not delivered before. `staged` is the
/// history of `source` if this transaction replaces it, so that the store does not have it yet.
pub(super) async fn deliver(
    txn: &mut Txn,
    source: &RunId,
    events: &[HistoryEvent],
    here: &LocalCluster,
    staged: Option<&[EventBatch]>,
) -> Result<(), ApplyError> {
    if mutant::is(Mutant::NeverReapplied) {
        return Ok(());
    }
    let Some(current) = &txn.current_run().await? else {
        return Ok(());
    };
    let Some(picked) = pick(txn, current, source, events, here).await? else {
        return Ok(());
    };
    let staged = staged.filter(|_| source == current);
    if give(txn, current, &picked, staged).await? && source != current {
        mark(txn, picked.keys()).await?;
    }
    Ok(())
}

/// What the current run has to be given.
pub(super) async fn pick(
    txn: &mut Txn,
    current: &RunId,
    source: &RunId,
    events: &[HistoryEvent],
    here: &LocalCluster,
) -> Result<Option<Reappliable>, ApplyError> {
    let namespace = txn.namespace().clone();
    let Some(target) = txn.peek(current).await? else {
        return Ok(None);
    };
    let (workflow_id, chain) = (
        target.key.workflow_id.clone(),
        target.start.first_run_id.clone(),
    );
    let follows_source = [
        &target.start.continued_run_id,
        &target.start.original_run_id,
    ]
    .contains(&source);
    let facts = pointer::facts(target);
    let is_new = |event: &&HistoryEvent| {
        !target.has_reapplied(source, event) || mutant::is(Mutant::ReappliedTwice)
    };
    let has_effect = |event: &&HistoryEvent| !bystander::is_unconfirmed(event, &namespace, here);
    let events = Vec::from_iter(events.iter().filter(is_new).filter(has_effect));
    let mut followed_under = began_under(target);
    let replaced_by = txn
        .peek(source)
        .await?
        .map(|run| run.execution_info.reset_run_id.clone());
    if let Some(replaced_by) = replaced_by.filter(|run_id| !run_id.is_empty())
        && let Some(next) = txn.peek(&replaced_by).await?
    {
        followed_under = followed_under.min(began_under(next));
    }
    let source_chain = match txn.peek(source).await? {
        Some(run) => &run.start.first_run_id,
        None if follows_source => &chain,
        None => source,
    };
    let relation = Relation::of(workflow_id.as_str(), source_chain.as_str(), chain.as_str());
    let mut picked = match txn.peek(source).await? {
        Some(run) => {
            let is_displaced =
                run.is_displaced() && !bystander::has_only_arrived_late(run, &namespace, here);
            let from = Source {
                facts: pointer::facts(run),
                versions: &run.versions,
                is_displaced,
                followed_under,
            };
            // An open run deduplicates by itself. Its successors do not know its requests.
            let has_ended = !run.is_running() && !is_displaced;
            let lost = events.into_iter().filter(|event| from.lost(event, &facts));
            let lost = lost.filter(|event| !(has_ended && has_retry(run, event)));
            Reappliable::pick(source, lost, |key| {
                source != current && run.execution_info.reapplied.contains(key)
            })
        }
        // A run that this cluster wrote and deleted since had them in its history.
        None => {
            let lost = events
                .into_iter()
                .filter(|event| !here.wrote(event.version.into()));
            Reappliable::pick(source, lost, |_| false)
        }
    };
    picked.events.retain(|event| {
        let is_admitted = relation.admits(event);
        if !is_admitted {
            tracing::info!(%workflow_id, from_run = %source, current_run = %current, event = event.event_id,
                "an event of a losing branch is not reapplied: the current run belongs to another chain");
        }
        is_admitted
    });
    if let Some(target) = txn.peek(current).await? {
        leave_out_early_callbacks(&mut picked.events, target);
        picked
            .events
            .retain(|event| !is_superseded_deletion(target, event));
    }
    Ok((!picked.is_empty()).then_some(picked))
}

/// Callbacks of an update that has not been delivered yet would be dropped, and count as delivered. Left out, they come again with it.
fn leave_out_early_callbacks(events: &mut Vec<HistoryEvent>, target: &MutableState) {
    let mut coming = Vec::new();
    events.retain(|event| {
        let request = match &event.attributes {
            Some(Attributes::WorkflowExecutionUpdateAdmittedEventAttributes(a)) => &a.request,
            Some(Attributes::WorkflowExecutionUpdateAcceptedEventAttributes(a)) => {
                &a.accepted_request
            }
            Some(Attributes::WorkflowExecutionOptionsUpdatedEventAttributes(a)) => {
                let mut ids = a.workflow_update_options.iter().map(|to| &to.update_id);
                return ids.all(|id| target.updates.contains_key(id) || coming.contains(id));
            }
            _ => return true,
        };
        let meta = request.as_ref().and_then(|request| request.meta.as_ref());
        coming.extend(meta.map(|meta| meta.update_id.clone()));
        true
    });
}

/// The version of the first event that a run shares with no other; of its last one where that is not known.
pub(super) fn began_under(run: &MutableState) -> FailoverVersion {
    let first = match &run.start.base {
        Some(base) => Some(base.last_shared.event_id.next()),
        None => (run.start.original_run_id == run.key.run_id).then(|| EventId::new(1)),
    };
    let version = first.and_then(|first| run.versions.current().version_of(first));
    version.unwrap_or_else(|| run.last_version())
}

/// Gives events to the current run. Returns whether nothing more has to be done about them.
async fn give(
    txn: &mut Txn,
    target: &RunId,
    picked: &Reappliable,
    staged: Option<&[EventBatch]>,
) -> Result<bool, ApplyError> {
    let picked = &without_retried(txn, target, picked).await?;
    if picked.is_empty() {
        return Ok(true);
    }
    let ids: Vec<i64> = picked.events.iter().map(|event| event.event_id).collect();
    let request = Reapply {
        run_id: picked.run_id.clone(),
        events: picked.events.clone(),
    };
    let context = txn.decision_context();
    let run = loaded(txn, target).await?;
    let key = run.key.clone();
    match run.handle(request, &context.borrowed()) {
        Ok(transition) => {
            txn.put(target, transition)?;
            tracing::info!(run = %key, from_run = %picked.run_id, events = ?ids,
                "reapplied events of a losing branch");
            Ok(true)
        }
        // The winner has ended without them.
        Err(Refusal::Closed(_)) => match reopen::reopen(txn, target, picked, staged).await? {
            Some(new_run) => {
                tracing::info!(run = %key, from_run = %picked.run_id, events = ?ids, %new_run,
                    "reset the closed current run to reapply events of a losing branch");
                Ok(true)
            }
            // They stay readable on the losing branch.
            None => {
                tracing::warn!(run = %key, from_run = %picked.run_id, events = ?ids,
                    "cannot reapply events of a losing branch: the current run is closed; the events remain on \
                     the losing branch");
                Ok(false)
            }
        },
        Err(refusal) => {
            if matches!(refusal, Refusal::Corrupt(_)) {
                txn.invalidate();
            }
            Err(ApplyError::Blocked(format!(
                "cannot reapply events of a losing branch: {refusal:?}"
            )))
        }
    }
}

/// Whether a closed run has taken the same request as `event`, which is from a losing branch.
fn has_retry(run: &MutableState, event: &HistoryEvent) -> bool {
    let Some(Attributes::WorkflowExecutionUpdateAcceptedEventAttributes(a)) = &event.attributes
    else {
        return run.has_request(event);
    };
    // A reset passes the update on to the new run, which deduplicates it and adds its callbacks.
    if !run.execution_info.reset_run_id.is_empty() {
        return false;
    }
    // An update that the run has only admitted never reached the workflow's handler.
    let update = run.updates.get(&a.protocol_instance_id);
    update.is_some_and(|update| update.accepted_event_id != EventId::default())
}

/// Marks the signals and updates whose retries have reached a closed `target`, or a run that it
/// continues, and returns the other events. An open run deduplicates by itself.
async fn without_retried(
    txn: &mut Txn,
    target: &RunId,
    picked: &Reappliable,
) -> Result<Reappliable, ApplyError> {
    let (mut retried, mut others) = (picked.clone(), picked.clone());
    retried.events.clear();
    let has_id = |event: &HistoryEvent| {
        matches!(
            event.event_type(),
            EventType::WorkflowExecutionSignaled
                | EventType::WorkflowExecutionUpdateAdmitted
                | EventType::WorkflowExecutionUpdateAccepted
        )
    };
    let mut run_id = target.clone();
    for _ in 0..PREDECESSORS_MAX {
        let requests = others.events.iter().filter(|event| has_id(event));
        let Some(lost_under) = requests.map(|event| event.version).min() else {
            break;
        };
        let Some(run) = txn.peek(&run_id).await? else {
            break;
        };
        let is_retried =
            |event: &mut HistoryEvent| !run.is_running() && has_id(event) && has_retry(run, event);
        (retried.events).extend(others.events.extract_if(.., is_retried));
        // A retry is newer than the failover. The source's own requests were checked by `pick`.
        run_id = run.start.continued_run_id.clone();
        if run_id.is_empty() || run_id == picked.run_id || began_under(run).get() <= lost_under {
            break;
        }
    }
    if !retried.is_empty() {
        let marks = NonHistoryState {
            reapplied: retried.keys().collect(),
            ..NonHistoryState::default()
        };
        store_marks(txn, target, marks).await?;
    }
    Ok(others)
}

/// Marks events as delivered in the runs that lost them, as far as those are here.
pub(super) async fn mark(
    txn: &mut Txn,
    keys: impl IntoIterator<Item = (RunId, i64, i64)>,
) -> Result<(), ApplyError> {
    let mut by_run: BTreeMap<RunId, NonHistoryState> = BTreeMap::new();
    for key in keys {
        let non_history = by_run.entry(key.0.clone()).or_default();
        non_history.reapplied.insert(key);
    }
    for (run_id, non_history) in by_run {
        store_marks(txn, &run_id, non_history).await?;
    }
    Ok(())
}

async fn store_marks(
    txn: &mut Txn,
    run_id: &RunId,
    marks: NonHistoryState,
) -> Result<(), ApplyError> {
    let run = txn.run(run_id).await?;
    if let Some(delta) = run.and_then(|run| run.sync_non_history(marks)) {
        let transition = Transition {
            delta,
            durability: Durability::Durable,
            ..Transition::default()
        };
        txn.put(run_id, transition)?;
    }
    Ok(())
}

/// How many events fit into one call; at least one.
fn fitting(events: &[HistoryEvent]) -> usize {
    let mut bytes = 0;
    let fit = events.iter().take_while(|event| {
        bytes += event.wire_len();
        bytes <= CALL_BYTES_MAX
    });
    fit.count().max(1)
}
