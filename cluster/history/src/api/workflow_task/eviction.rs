//! Passes tasks for workers with a possibly stale cache to matching, which makes them drop the run
//! first. See docs/internals/worker-caches.md.

use proto_ids::RunKey;
use proto_messages::{
    meridian::{
        history::v1::Eviction,
        matching::v1::{HoldWorkflowTaskRequest, ReleaseWorkflowTaskRequest},
    },
    temporal::api::workflowservice::v1::{
        PollWorkflowTaskQueueRequest, PollWorkflowTaskQueueResponse,
    },
};
use tonic::Status;

use cluster_core::CacheEpoch;

use crate::engine::Engine;

/// Returns what the poller gets now: an eviction task, or `task` if it has already dropped the run.
pub(super) async fn hold(
    engine: &Engine,
    key: &RunKey,
    cache_epoch: CacheEpoch,
    poll: PollWorkflowTaskQueueRequest,
    task: PollWorkflowTaskQueueResponse,
) -> Result<PollWorkflowTaskQueueResponse, Status> {
    let request = HoldWorkflowTaskRequest {
        namespace_id: key.namespace_id.to_string(),
        cache_epoch: cache_epoch.get(),
        poll: Some(poll),
        task: Some(task),
    };
    engine.deps.matching.hold_workflow_task(request).await
}

/// Reports that the worker has responded to its eviction task.
pub(super) async fn release(
    engine: &Engine,
    key: &RunKey,
    eviction: Eviction,
) -> Result<(), Status> {
    let request = ReleaseWorkflowTaskRequest {
        namespace_id: key.namespace_id.to_string(),
        eviction: Some(eviction),
    };
    engine.deps.matching.release_workflow_task(request).await?;
    Ok(())
}
