//! What a poll for workflow tasks may get instead of one from its own queue: a more urgent one.

use proto_messages::{
    meridian::matching::v1::PollWorkflowTaskQueueRequest,
    temporal::api::{
        enums::v1::TaskQueueKind, taskqueue::v1::TaskQueue, workflowservice::v1 as api,
    },
};
use tonic::Request;

use super::{MatchingService, RETURN_BUDGET};
use crate::queue::Queue;

impl MatchingService {
    /// For a poll of a sticky queue where tasks wait: a more urgent one from the normal queue, if there is one.
    pub(super) async fn more_urgent(
        &self,
        before_priority: i32,
        sticky: &Queue,
        request: &PollWorkflowTaskQueueRequest,
    ) -> Option<api::PollWorkflowTaskQueueResponse> {
        let poll = request.request.as_ref()?;
        let normal = TaskQueue {
            name: poll.task_queue.as_ref()?.normal_name.clone(),
            kind: TaskQueueKind::Normal.into(),
            ..Default::default()
        };
        let mut request = Request::new(PollWorkflowTaskQueueRequest {
            namespace_id: sticky.key.namespace_id.to_string(),
            request: Some(api::PollWorkflowTaskQueueRequest {
                task_queue: Some(normal),
                ..poll.clone()
            }),
            before_priority,
            needs_eviction: request.needs_eviction,
            is_distant: request.is_distant,
            ..Default::default()
        });
        request.set_timeout(RETURN_BUDGET);
        let polled = self.engine.matching.poll_workflow_task_queue(request).await;
        let task = polled.ok().filter(|task| !task.task_token.is_empty());
        if task.is_none() {
            sticky.keep_precedence();
        }
        task
    }
}
