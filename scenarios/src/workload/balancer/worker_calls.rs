//! A worker's calls through the balancer. A poll that fails for good counts as empty.

use std::time::Duration;

use proto_messages::temporal::api::workflowservice::v1 as api;
use scenarios_load::{client::CALL_TIMEOUT, connect::timed, script::Answer};
use tonic::{Response, Status};

use super::Balancer;
use crate::workload::heartbeats::queue;

const POLL_TIMEOUT: Duration = Duration::from_secs(70);

impl Balancer {
    /// The worker's identity is the name of its task queue.
    pub(in crate::workload) async fn poll_workflow_task(
        &self,
        name: &str,
    ) -> api::PollWorkflowTaskQueueResponse {
        let polled = self.call(|side| async move {
            let request = api::PollWorkflowTaskQueueRequest {
                namespace: side.namespace(),
                task_queue: Some(queue(name)),
                identity: name.to_owned(),
                ..Default::default()
            };
            side.api()
                .poll_workflow_task_queue(timed(request, POLL_TIMEOUT))
                .await
        });
        polled.await.map(Response::into_inner).unwrap_or_default()
    }

    pub(in crate::workload) async fn poll_activity_task(
        &self,
        name: &str,
        identity: &str,
    ) -> api::PollActivityTaskQueueResponse {
        let polled = self.call(|side| async move {
            let request = api::PollActivityTaskQueueRequest {
                namespace: side.namespace(),
                task_queue: Some(queue(name)),
                identity: identity.to_owned(),
                ..Default::default()
            };
            side.api()
                .poll_activity_task_queue(timed(request, POLL_TIMEOUT))
                .await
        });
        polled.await.map(Response::into_inner).unwrap_or_default()
    }

    /// Returns the eager activities.
    pub(in crate::workload) async fn complete_workflow_task(
        &self,
        task: &api::PollWorkflowTaskQueueResponse,
        answer: &Answer,
        identity: &str,
    ) -> Result<Vec<api::PollActivityTaskQueueResponse>, Status> {
        let completed = self.call(|side| async move {
            let request = api::RespondWorkflowTaskCompletedRequest {
                namespace: side.namespace(),
                task_token: task.task_token.clone(),
                commands: answer.commands.clone(),
                messages: answer.messages.clone(),
                identity: identity.to_owned(),
                ..Default::default()
            };
            side.api()
                .respond_workflow_task_completed(timed(request, CALL_TIMEOUT))
                .await
        });
        Ok(completed.await?.into_inner().activity_tasks)
    }

    pub(in crate::workload) async fn complete_activity(
        &self,
        task: &api::PollActivityTaskQueueResponse,
    ) -> Result<(), Status> {
        let completed = self.call(|side| async move {
            let request = api::RespondActivityTaskCompletedRequest {
                namespace: side.namespace(),
                task_token: task.task_token.clone(),
                ..Default::default()
            };
            side.api()
                .respond_activity_task_completed(timed(request, CALL_TIMEOUT))
                .await
        });
        completed.await.map(drop)
    }
}
