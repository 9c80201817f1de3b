//! The calls that hold a workflow task and release it; [`crate::eviction`] has the protocol.

use proto_messages::{
    meridian::matching::v1::{HoldWorkflowTaskRequest, ReleaseWorkflowTaskRequest},
    temporal::api::workflowservice::v1::PollWorkflowTaskQueueResponse,
};
use tonic::Status;

use super::{MatchingService, WORKFLOW, key_of, no_queue};
use crate::eviction::{Recipient, worker_key};

impl MatchingService {
    pub(super) fn hold(
        &self,
        request: HoldWorkflowTaskRequest,
    ) -> Result<PollWorkflowTaskQueueResponse, Status> {
        let (task, poll) = request.task.zip(request.poll).ok_or_else(no_queue)?;
        let recipient = Recipient {
            queue: key_of(&request.namespace_id, poll.task_queue.as_ref(), WORKFLOW, 0),
            worker: worker_key(&poll).to_owned(),
        };
        Ok(self.engine.hold(recipient, request.cache_epoch, task))
    }

    pub(super) fn release(&self, request: ReleaseWorkflowTaskRequest) {
        let eviction = request.eviction.unwrap_or_default();
        let mut key = key_of(&request.namespace_id, None, WORKFLOW, 0);
        key.name.clone_from(&eviction.task_queue);
        let Some(recipient) = self.engine.evictions.release(&key, &eviction) else {
            return;
        };
        // A poll whose wait ends looks for a released task.
        for queue in self.engine.family(&key) {
            queue.cancel(|poller| poller.worker_key == recipient.worker);
        }
    }
}
