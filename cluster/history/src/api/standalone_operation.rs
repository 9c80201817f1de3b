//! Describes, cancels and terminates standalone Nexus operations. They start and are deleted as runs.

use std::time::Duration;

use cluster_core::{
    DecisionContext, Durability, MutableState, Refusal, Transition,
    component::{cancel::RequestCancel, close::Terminate},
    payload,
};
use cluster_rpc::status;
use proto_ids::EventId;
use proto_messages::{
    meridian::history::v1::{
        DescribeStandaloneOperationRequest, Empty, EndStandaloneOperationRequest,
    },
    temporal::api::{
        enums::v1::NexusOperationWaitStage as Stage,
        history::v1::{HistoryEvent, history_event::Attributes},
        workflowservice::v1::DescribeNexusOperationExecutionResponse,
    },
};
use tonic::Status;

use super::standalone::{long_poll, token};
use crate::{api, engine::Engine, events};

/// Serves describe and poll requests. An expired long poll returns an empty response.
pub async fn describe(
    engine: &Engine,
    request: DescribeStandaloneOperationRequest,
    timeout: Option<Duration>,
) -> Result<DescribeNexusOperationExecutionResponse, Status> {
    let key = api::run_key(&request.namespace_id, request.execution.as_ref())?;
    let stage = request.wait_stage();
    let wanted = api::required(request.request)?;
    let read = |ms: &MutableState| {
        let snapshot = || has_reached(ms, stage).then(|| Box::new(ms.clone()));
        ms.is_standalone_operation().then(snapshot)
    };
    let (seen, limit) = (
        &wanted.long_poll_token,
        &crate::settings::OPERATION_LONG_POLL,
    );
    let Some(ms) = long_poll(engine, &key, seen, timeout, limit, read).await? else {
        return Ok(Default::default());
    };
    let mut response = ms.describe_operation(history(engine, &ms).await?, engine.now());
    response.long_poll_token = token(&ms);
    response.input.take_if(|_| !wanted.include_input);
    response.outcome.take_if(|_| !wanted.include_outcome);
    Ok(response)
}

fn has_reached(ms: &MutableState, stage: Stage) -> bool {
    let is_started = ms
        .nexus_operations
        .values()
        .any(|operation| operation.started_time.is_some());
    match stage {
        Stage::Unspecified => true,
        Stage::Started => is_started || !ms.is_running(),
        Stage::Closed => !ms.is_running(),
    }
}

/// Serves cancel and terminate requests. A retry succeeds even after the operation has closed.
pub async fn end(engine: &Engine, request: EndStandaloneOperationRequest) -> Result<Empty, Status> {
    let key = api::run_key(&request.namespace_id, request.execution.as_ref())?;
    let (reason, identity) = (request.reason.clone(), request.identity.clone());
    let decide = |ms: &mut MutableState, ctx: &DecisionContext<'_>| {
        let transition = if request.terminates {
            // The event has no field for the request id.
            let details = Some(payload::text(&request.request_id));
            ms.handle(
                Terminate {
                    reason,
                    identity,
                    details,
                    ..Default::default()
                },
                ctx,
            )
        } else {
            let request_id = request.request_id.clone();
            ms.handle(
                RequestCancel {
                    reason,
                    identity,
                    request_id,
                    ..Default::default()
                },
                ctx,
            )
        };
        match transition {
            Err(Refusal::Closed(_) | Refusal::CancelAlreadyRequested) => {
                Ok((unchanged(), Some(Box::new(ms.clone()))))
            }
            transition => Ok((transition?, None)),
        }
    };
    let ended = engine.decide_once(&key, request.gateway_attempt, decide, |_| Empty {});
    if let Some((_, Some(ms))) = ended.await?.applied {
        check_retry(&request, &ms, history(engine, &ms).await?.last())?;
    }
    Ok(Empty {})
}

fn unchanged() -> Transition {
    Transition {
        durability: Durability::None,
        ..Transition::default()
    }
}

/// Fails unless the request repeats the one that canceled or terminated the operation.
fn check_retry(
    request: &EndStandaloneOperationRequest,
    ms: &MutableState,
    last: Option<&HistoryEvent>,
) -> Result<(), Status> {
    let cancel_id = ms
        .execution_info
        .cancel_request
        .as_ref()
        .filter(|_| !request.terminates);
    let text = match (cancel_id, last.and_then(|event| event.attributes.as_ref())) {
        // The id of a cancellation is not replicated, so it is empty after a failover.
        (Some(id), _) if id.is_empty() || *id == request.request_id => return Ok(()),
        (Some(id), _) if ms.is_running() => {
            format!("cancellation already requested with request ID {id}")
        }
        (_, Some(Attributes::WorkflowExecutionTerminatedEventAttributes(a)))
            if request.terminates =>
        {
            if a.details == Some(payload::text(&request.request_id)) {
                return Ok(());
            }
            "already terminated with another request ID".to_owned()
        }
        _ => "operation already completed".to_owned(),
    };
    Err(status::failed_precondition(text))
}

async fn history(engine: &Engine, ms: &MutableState) -> Result<Vec<HistoryEvent>, Status> {
    let shard = engine.shard_of(&ms.key).await?;
    let (branch, end) = (
        &ms.versions.current().branch,
        ms.execution_info.next_event_id,
    );
    let batches = events::all(&shard, &ms.key, branch, EventId::new(1), end).await?;
    Ok(batches.into_iter().flatten().collect())
}
