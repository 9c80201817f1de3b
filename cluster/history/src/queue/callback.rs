//! Completion callbacks: tells the target that the run, or an update, has ended, as the end of a Nexus operation, and tells the run how that
//! went. The task is done when the run knows, so a callback is repeated after a crash, and never forgotten.

mod completion;
pub mod owed;

use std::time::Duration;

use cluster_core::{
    BranchToken, MutableState, TaskKind,
    component::{callback::Invoked, update::UpdateStage},
};
use cluster_nexus::{
    SYSTEM_CALLBACK, refusal,
    token::{self, CallbackToken},
};
use cluster_rpc::callback_address;
use cluster_shard::{Outcome, Shard};
use proto_ids::{EventId, RunKey, Timestamp};
use proto_messages::{
    meridian::{
        history::v1 as internal,
        nexus::v1::{CompleteNexusOperationRequest, Completion},
    },
    temporal::api::{
        activity::v1::ActivityExecutionOutcome,
        common::v1::callback::{Nexus, Variant},
        failure::v1::Failure,
    },
};

use super::{
    ExecutorDeps,
    displaced::{self, CallbackAction},
    outbound::timed,
    outcome::{LATER, after_call, after_read, after_update},
    transfer::namespace_name,
};
use crate::{
    change, events, poll,
    settings::{CALLBACK_RETRY_FIRST, CALLBACK_RETRY_MAX, CALLBACK_TIMEOUT},
};

/// Characters of a failure's text that are kept.
const TEXT_MAX: usize = 1_000;

/// The failure that is recorded for a callback that another run serves.
const LEFT_TO_WINNER: &str =
    "not invoked: this run lost a conflict, and the winning run reports to the same caller";

/// A callback that is due, and what it tells of its run.
struct Call {
    nexus: Nexus,
    /// Set when it came with a start that attached itself.
    request_id: String,
    started: Timestamp,
    branch: BranchToken,
    /// How far its update has come, if it belongs to one.
    update: Option<UpdateStage>,
    /// The event that tells the end, or the start of the workflow task that refused the update.
    closed_by: EventId,
    closed_by_batch: EventId,
    may_have_lost: bool,
    /// The outcome of a standalone activity, which the close event of its run does not have.
    activity_outcome: Option<Box<ActivityExecutionOutcome>>,
}

/// Executes the task.
pub async fn invoke(
    deps: &ExecutorDeps,
    shard: &Shard,
    run: &RunKey,
    id: &str,
    attempt: i32,
) -> Outcome {
    let task = TaskKind::Callback {
        id: id.to_owned(),
        attempt,
    };
    let look = |ms: &MutableState| {
        let is_suspended = ms.execution_info.zombie && ms.is_running();
        (ms.is_pending(&task) && !is_suspended).then(|| call(ms, id))
    };
    let call = match shard.read(run, look).await {
        Ok(Some(Some(call))) => call,
        Ok(Some(None)) => {
            return Outcome::PermanentFailure("unsupported callback type".into());
        }
        Ok(None) => return Outcome::Done,
        Err(error) => return after_read(error),
    };
    if call.may_have_lost
        && let Some(outcome) = Box::pin(leave_to_winner(shard, run, id, attempt)).await
    {
        return outcome;
    }
    let namespace = match namespace_name(deps, run, run.namespace_id.as_str()).await {
        Ok(Some(namespace)) => namespace,
        Ok(None) => return Outcome::Done,
        Err(outcome) => return outcome,
    };
    let closed = events::one(
        shard,
        run,
        &call.branch,
        call.closed_by_batch,
        call.closed_by,
    )
    .await;
    let closed = match closed {
        Ok(event) => event,
        Err(status) => return after_call(&status, run),
    };
    let Some(completion) = completion::of(run, &namespace, &call, closed) else {
        return Outcome::PermanentFailure("the run's last event is not a close event".into());
    };
    let outbound = &deps.outbound;
    let turn = match outbound.targets.enter(&namespace, &call.nexus.url) {
        Ok(turn) => turn,
        Err(wait) => return Outcome::Retry(wait.max(LATER)),
    };
    let within = outbound
        .settings
        .get_for_namespace(&CALLBACK_TIMEOUT, &namespace);
    let is_inside = call.nexus.url == SYSTEM_CALLBACK;
    // The callback may come from a peer's history, or the list may have changed since it was attached.
    let allowed = callback_address::check(&call.nexus.url, &outbound.settings, &namespace);
    let refused = match &allowed {
        // Retried, so that an operator who allows the address loses no callback.
        Err(reason) => Some(refusal::call_error(reason.clone())),
        Ok(()) if is_inside => tell_workflow(deps, &call.nexus, completion, within).await,
        Ok(()) => tell_outside(deps, &call.nexus, completion, within).await,
    };
    // One workflow that cannot be told says nothing of the others.
    turn.end(is_inside || allowed.is_err() || !refused.as_ref().is_some_and(refusal::is_retryable));
    let ended = refused.map_or(Invoked::Taken, |refused| {
        let (text, is_final) = (refusal::text(&refused), !refusal::is_retryable(&refused));
        tracing::info!(%run, callback = id, attempt, text, is_final, "completion callback failed");
        Invoked::Failed {
            text: text.chars().take(TEXT_MAX).collect(),
            again: (!is_final)
                .then(|| outbound.pause((&CALLBACK_RETRY_FIRST, &CALLBACK_RETRY_MAX), attempt)),
        }
    });
    record_attempt(shard, run, id, attempt, ended).await
}

/// Ends or postpones a callback that the winner of a conflict serves. Returns `None` if this run has
/// to invoke it.
async fn leave_to_winner(shard: &Shard, run: &RunKey, id: &str, attempt: i32) -> Option<Outcome> {
    match displaced::callback_action(shard, run, id).await {
        Ok(CallbackAction::Invoke) => None,
        Ok(CallbackAction::AwaitReapplication) => Some(Outcome::Retry(LATER)),
        Ok(CallbackAction::LeaveToWinner) => {
            let ended = Invoked::Failed {
                text: LEFT_TO_WINNER.to_owned(),
                again: None,
            };
            Some(record_attempt(shard, run, id, attempt, ended).await)
        }
        Err(outcome) => Some(outcome),
    }
}

async fn record_attempt(
    shard: &Shard,
    run: &RunKey,
    id: &str,
    attempt: i32,
    ended: Invoked,
) -> Outcome {
    let update = change::update(shard, run, |ms, ctx| {
        let transition = ms.callback_invoked(id, attempt, ended, ctx);
        Ok((transition.unwrap_or_default(), ()))
    });
    match update.await {
        Ok(_) => Outcome::Done,
        Err(error) => after_update(error),
    }
}

/// Tells a web server; returns why it did not take it.
async fn tell_outside(
    deps: &ExecutorDeps,
    callback: &Nexus,
    completion: Completion,
    within: Duration,
) -> Option<Failure> {
    let request = cluster_nexus::completion::write(&callback.url, &callback.header, completion);
    match deps.outbound.call_outside(request, within).await {
        Ok(response) => (!response.status().is_success()).then(|| refusal::read(&response)),
        Err(refused) => Some(*refused),
    }
}

/// Tells the workflow that the callback's token names; returns why it did not take it.
async fn tell_workflow(
    deps: &ExecutorDeps,
    callback: &Nexus,
    mut completion: Completion,
    within: Duration,
) -> Option<Failure> {
    let header = |name: &str| callback.header.get(name).cloned().unwrap_or_default();
    let callback_token = header(token::HEADER);
    let Some(token) = CallbackToken::read(&callback_token) else {
        return Some(refusal::handler_error(
            "BAD_REQUEST",
            "invalid callback token",
        ));
    };
    let run = &token.run;
    let Ok(Some(namespace)) = deps.registry.resolve_id(&run.namespace_id).await else {
        // Not for good: the handler's namespace may come back to a cluster that knows the caller's.
        let text = format!(
            "the caller's namespace {} is not known in this cluster",
            run.namespace_id
        );
        return Some(refusal::handler_error("UNAVAILABLE", text));
    };
    completion.operation_token = header("nexus-operation-token");
    let here = || async {
        let (clusters, settings) = (&deps.outbound.clusters, &deps.outbound.settings);
        clusters.verify_callback(&namespace, settings, &token)?;
        let request = internal::CompleteNexusOperationRequest {
            namespace_id: run.namespace_id.to_string(),
            execution: Some(poll::execution(run)),
            request_id: token.request_id.clone(),
            scheduled_event_id: token.scheduled_event_id.get(),
            scheduled_version: token.version.get(),
            completion: Some(completion.clone()),
        };
        deps.history
            .complete_nexus_operation(timed(request, within))
            .await
            .map(|_| Default::default())
    };
    let there = || CompleteNexusOperationRequest {
        namespace: namespace.name.to_string(),
        callback_token: callback_token.clone(),
        completion: Some(completion.clone()),
    };
    deps.outbound
        .call_namespace(namespace.clone(), within, here, there)
        .await
        .refusal
}

/// `None` for a callback that is no call over HTTP; none is accepted.
fn call(ms: &MutableState, id: &str) -> Option<Call> {
    let callback = ms.callbacks.get(id)?;
    let Some(Variant::Nexus(nexus)) = &callback.callback.variant else {
        return None;
    };
    let update = (!callback.update_id.is_empty()).then(|| ms.update_stage(&callback.update_id));
    let info = &ms.execution_info;
    let last = info.last_completed_started_event_id;
    let (closed_by, closed_by_batch) = match update {
        Some(UpdateStage::Completed {
            event_id,
            batch_first_event_id,
        }) => (event_id, batch_first_event_id),
        _ if ms.is_running() => (last, last),
        _ => (info.close_event_id, info.close_batch_first_event_id),
    };
    Some(Call {
        nexus: nexus.clone(),
        request_id: callback.request_id.clone(),
        started: ms.start.start_time,
        branch: ms.versions.current().branch.clone(),
        update,
        closed_by,
        closed_by_batch,
        may_have_lost: displaced::may_have_lost(ms),
        activity_outcome: (ms.standalone.as_ref())
            .and_then(|own| own.outcome.clone().map(Box::new)),
    })
}
