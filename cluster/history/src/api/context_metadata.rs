//! The types and task queues of a run and of one of its activities, under the names that Temporal's trailers give them.

use proto_messages::meridian::history::v1::{ContextMetadata, GetContextMetadataRequest};
use tonic::Status;

use cluster_core::MutableState;

use crate::{api, engine::Engine, error};

/// Serves the call. An activity that is not pending is left out.
pub async fn get(
    engine: &Engine,
    request: GetContextMetadataRequest,
) -> Result<ContextMetadata, Status> {
    let key = api::run_key(&request.namespace_id, request.execution.as_ref())?;
    let shard = engine.shard_of(&key).await?;
    let found = shard.read(&key, |ms| of(ms, &request.activity_id)).await;
    found.map_err(|e| error::status(e.into(), &key))
}

fn of(ms: &MutableState, activity_id: &str) -> ContextMetadata {
    let mut entries = vec![
        (
            "workflow-type".to_owned(),
            ms.start.workflow_type.name.clone(),
        ),
        (
            "workflow-task-queue".to_owned(),
            ms.start.task_queue.clone(),
        ),
    ];
    if let Some(activity) = ms
        .activities
        .values()
        .find(|a| a.activity_id == activity_id)
    {
        let id = activity.scheduled_event_id;
        entries.extend([
            (
                format!("activity-type-{id}"),
                activity.activity_type.name.clone(),
            ),
            (
                format!("activity-task-queue-{id}"),
                activity.task_queue.clone(),
            ),
        ]);
    }
    ContextMetadata {
        entries: entries.into_iter().collect(),
    }
}
