//! CheckTask: matching asks whether a stored task is still needed, without starting it.

use cluster_core::MutableState;
use cluster_rpc::status;
use proto_ids::EventId;
use proto_messages::meridian::history::v1::{CheckTaskRequest, Empty};
use tonic::Status;

use crate::{api, engine::Engine, error};

/// Returns NOT_FOUND if the task's run, workflow task or activity has ended. A start would return
/// the same. A task that is only started or paused counts as needed.
pub async fn check_task(engine: &Engine, request: CheckTaskRequest) -> Result<Empty, Status> {
    let key = api::run_key(&request.namespace_id, request.execution.as_ref())?;
    let shard = engine.shard_since(&key, request.range_id).await?;
    let scheduled = EventId::new(request.scheduled_event_id);
    let is_needed = |ms: &MutableState| {
        let workflow_task = ms.execution_info.workflow_task.as_ref();
        let is_pending = ms.activities.contains_key(&scheduled)
            || workflow_task.is_some_and(|task| task.scheduled_event_id == scheduled);
        ms.is_running() && is_pending
    };
    match shard.read(&key, is_needed).await {
        Ok(true) => Ok(Empty {}),
        Ok(false) => Err(status::not_found("the task is obsolete")),
        Err(failure) => Err(error::status(failure.into(), &key)),
    }
}
