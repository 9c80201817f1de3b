//! Reads the pollers and backlogs of a version's task queues from matching.

use cluster_deployments::{Deployments, Version, VersionView};
use futures::future::try_join_all;
use proto_messages::{
    meridian::matching::v1 as matching,
    temporal::api::{
        enums::v1::TaskQueueType,
        taskqueue::v1::TaskQueue,
        workflowservice::v1::{DescribeTaskQueueRequest, DescribeTaskQueueResponse},
    },
};
use tonic::Status;

use crate::{edge::Call, frontend::Host};

/// Describes the version's part of each task queue, in the given order.
pub(super) async fn describe(
    host: &Host,
    call: &Call,
    version: &Version,
    task_queues: Vec<(&str, TaskQueueType)>,
) -> Result<Vec<DescribeTaskQueueResponse>, Status> {
    let mut calls = Vec::new();
    for (name, kind) in task_queues {
        let request = matching::DescribeTaskQueueRequest {
            unversioned_only: false,
            namespace_id: call.namespace_id(),
            version: Some(version.clone()),
            partition: None,
            request: Some(DescribeTaskQueueRequest {
                task_queue: Some(TaskQueue {
                    name: name.to_owned(),
                    ..Default::default()
                }),
                task_queue_type: kind.into(),
                report_stats: true,
                ..Default::default()
            }),
        };
        calls.push(host.matching.describe_task_queue(call.onward(request)));
    }
    try_join_all(calls).await
}

/// Whether a worker of the version has polled recently.
pub(super) async fn has_pollers(
    host: &Host,
    call: &Call,
    version: VersionView<'_>,
) -> Result<bool, Status> {
    let task_queues = version.task_queues().collect();
    let described = describe(host, call, &version.version(), task_queues).await?;
    Ok(described.iter().any(|queue| !queue.pollers.is_empty()))
}

/// Whether the current version gets tasks on a task queue that `next` has never polled.
pub(super) async fn is_missing_active(
    host: &Host,
    call: &Call,
    all: &Deployments,
    next: &Version,
) -> Result<bool, Status> {
    let deployment = all.get(&next.deployment_name);
    let Ok(current) = deployment.and_then(|found| found.version(&found.state.current_build_id))
    else {
        return Ok(false);
    };
    let version = current.version();
    let mut missing: Vec<_> = current.task_queues().collect();
    missing.retain(|(name, kind)| {
        // The task queue may have moved to another deployment.
        let owner = all
            .route(name, *kind)
            .and_then(|route| route.current.as_ref());
        owner == Some(&version) && !all.serves(next, name, *kind)
    });
    let described = describe(host, call, &version, missing).await?;
    let mut stats = described.iter().filter_map(|queue| queue.stats.as_ref());
    Ok(stats.any(|stats| 0 < stats.approximate_backlog_count || 0.0 < stats.tasks_add_rate))
}
