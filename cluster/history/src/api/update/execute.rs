//! UpdateWorkflowExecution. The update is held in the memory of its run until the worker accepts it, so this call looks
//! after it: what was lost is asked for again, and what a run did not take before it went on as another one goes there.

use proto_ids::{RunId, RunKey};
use proto_messages::{
    meridian::history::v1::{GatewayAttempt, UpdateWorkflowExecutionRequest},
    temporal::api::{
        common::v1::{Link, link},
        enums::v1::{EventType, UpdateWorkflowExecutionLifecycleStage as Stage},
        update::v1::{Request as UpdateRequest, UpdateRef, outcome::Value},
        workflowservice::v1 as public,
    },
};
use tonic::Status;

use cluster_core::{Refusal, component::update::UpdateStage};
use cluster_rpc::status;
use cluster_shard::{DedupId, Shard};

use super::wait::{Reached, Waited, wait};
use crate::{
    api, engine::Engine, message_waiters::MessageWaiter, poll::execution, repeats::identify_update,
};

/// How often an update is brought to its run before the caller has to come again.
const ATTEMPTS: usize = 10;

/// Text of a run that goes on as another one, which the caller did not ask for.
const CLOSING: &str = "workflow operation can not be applied because workflow is closing";

/// Serves the call.
pub async fn update(
    engine: &Engine,
    request: UpdateWorkflowExecutionRequest,
) -> Result<public::UpdateWorkflowExecutionResponse, Status> {
    let api_request = api::required(request.request)?;
    let key = api::run_key(
        &request.namespace_id,
        api_request.workflow_execution.as_ref(),
    )?;
    let first_run_id = RunId::new(api_request.first_execution_run_id.as_str());
    let policy = api_request.wait_policy.unwrap_or_default();
    let wanted = match policy.lifecycle_stage() {
        _ if request.gateway_attempt.is_some_and(|a| a.is_draining) => Stage::Admitted,
        Stage::Unspecified => Stage::Completed,
        stage => stage,
    };
    let mut update = api::required(api_request.request)?;
    let update_id = &update.meta.clone().unwrap_or_default().update_id;
    let shard = engine.shard_of(&key).await?;
    let expected = &engine.expected_updates;
    let attempt = expected.resume(&key, update_id, request.gateway_attempt);
    identify_update(&mut update, attempt);
    for _ in 0..ATTEMPTS {
        let (run, mut waiter) =
            admit(engine, &shard, &key, &first_run_id, &update, attempt).await?;
        let context = update.propagated_nexus_serialization_context.clone();
        match wait(
            engine,
            &shard,
            &run,
            update_id,
            wanted,
            &mut waiter,
            context,
        )
        .await?
        {
            Waited::Reached(reached) => {
                if reached.stage == Stage::Accepted && !update.completion_callbacks.is_empty() {
                    // If its memory was lost meanwhile, the worker's copy was accepted, which brings no callbacks.
                    admit(engine, &shard, &run, &first_run_id, &update, attempt).await?;
                }
                expected.record(&key, update_id, attempt, reached.stage);
                return Ok(answer(&api_request.namespace, &run, &update, *reached));
            }
            // Its memory was lost, or the run goes on as another one, which is the current one now.
            Waited::Unknown => {}
            Waited::Closed(next) if !next.is_empty() && key.run_id.is_empty() => {}
            Waited::Closed(next) if !next.is_empty() => return Err(status::busy_workflow(CLOSING)),
            Waited::Closed(_) => {
                let text = "workflow update was aborted by closing workflow";
                return Err(status::not_found(text));
            }
        }
    }
    Err(status::unavailable("workflow update was aborted"))
}

/// Brings the update to the run, if that is open; which run it is, and the wait for its answer.
async fn admit(
    engine: &Engine,
    shard: &Shard,
    key: &RunKey,
    first_run_id: &RunId,
    update: &UpdateRequest,
    attempt: Option<GatewayAttempt>,
) -> Result<(RunKey, MessageWaiter), Status> {
    let update_id = update.meta.as_ref().map_or("", |m| &m.update_id);
    let id = DedupId::Update(update);
    let admitted = engine.update_once(shard, key, attempt, id, |ms, ctx| {
        if !first_run_id.is_empty() && *first_run_id != ms.start.first_run_id {
            return Err(Refusal::FirstRunMismatch);
        }
        let waiter = engine.message_waiters.wait(&ms.key, update_id);
        let transition = match ms.update_stage(update_id) {
            // What it came to is known still.
            UpdateStage::Completed { .. } | UpdateStage::Abandoned => api::unchanged(),
            _ => ms.handle(update.clone(), ctx)?,
        };
        Ok((transition, (ms.key.clone(), waiter)))
    });
    Ok(admitted.await?.value)
}

/// The answer to a caller whose update has come so far.
pub fn answer(
    namespace: &str,
    run: &RunKey,
    update: &UpdateRequest,
    reached: Reached,
) -> public::UpdateWorkflowExecutionResponse {
    let value = reached.outcome.as_ref().and_then(|o| o.value.as_ref());
    let failed = matches!(value, Some(Value::Failure(_)));
    let variant = match reached.stage {
        Stage::Completed if failed => Some(link::Variant::Workflow(link::Workflow {
            namespace: namespace.to_owned(),
            workflow_id: run.workflow_id.as_str().to_owned(),
            run_id: run.run_id.as_str().to_owned(),
            reason: "Update rejected".to_owned(),
        })),
        Stage::Accepted | Stage::Completed => Some(accepted_link(namespace, run, update)),
        _ => None,
    };
    public::UpdateWorkflowExecutionResponse {
        update_ref: Some(UpdateRef {
            workflow_execution: Some(execution(run)),
            update_id: update
                .meta
                .as_ref()
                .map_or_else(String::new, |m| m.update_id.clone()),
        }),
        outcome: reached.outcome,
        stage: reached.stage.into(),
        link: variant.map(|v| Link { variant: Some(v) }),
        propagated_nexus_serialization_context: reached.nexus_context,
    }
}

/// A link to the event that accepted the update.
fn accepted_link(namespace: &str, run: &RunKey, update: &UpdateRequest) -> link::Variant {
    let reference = link::workflow_event::RequestIdReference {
        request_id: update.request_id.clone(),
        event_type: EventType::WorkflowExecutionUpdateAccepted.into(),
    };
    link::Variant::WorkflowEvent(link::WorkflowEvent {
        namespace: namespace.to_owned(),
        workflow_id: run.workflow_id.as_str().to_owned(),
        run_id: run.run_id.as_str().to_owned(),
        reference: Some(link::workflow_event::Reference::RequestIdRef(reference)),
    })
}
