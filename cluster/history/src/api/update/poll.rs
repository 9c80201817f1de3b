//! PollWorkflowExecutionUpdate.

use proto_messages::{
    meridian::history::v1::PollWorkflowExecutionUpdateRequest,
    temporal::api::{
        update::v1::UpdateRef, workflowservice::v1::PollWorkflowExecutionUpdateResponse,
    },
};
use tonic::Status;

use cluster_rpc::status;

use super::wait::{Waited, wait};
use crate::{api, engine::Engine, error, poll::execution};

/// Serves the call.
pub async fn poll(
    engine: &Engine,
    request: PollWorkflowExecutionUpdateRequest,
) -> Result<PollWorkflowExecutionUpdateResponse, Status> {
    let api_request = api::required(request.request)?;
    let update_ref = api_request.update_ref.unwrap_or_default();
    let key = api::run_key(
        &request.namespace_id,
        update_ref.workflow_execution.as_ref(),
    )?;
    let shard = engine.shard_of(&key).await?;
    // The run is fixed at the first look: the update of a run is not one of the next.
    let found = shard.read(&key, |ms| ms.key.clone()).await;
    let key = found.map_err(|e| error::status(e.into(), &key))?;
    let update_id = update_ref.update_id;
    let wanted = api_request
        .wait_policy
        .unwrap_or_default()
        .lifecycle_stage();
    let mut waiter = engine.message_waiters.wait(&key, &update_id);
    match wait(engine, &shard, &key, &update_id, wanted, &mut waiter, None).await? {
        Waited::Reached(reached) => Ok(PollWorkflowExecutionUpdateResponse {
            outcome: reached.outcome,
            stage: reached.stage.into(),
            update_ref: Some(UpdateRef {
                workflow_execution: Some(execution(&key)),
                update_id,
            }),
            propagated_nexus_serialization_context: reached.nexus_context,
        }),
        Waited::Unknown | Waited::Closed(_) => Err(status::not_found(format!(
            "update \"{update_id}\" not found"
        ))),
    }
}
