//! A poll has a task in hand: history is asked to start it. Callers box these futures, which are several times as large as a
//! poll that waits.

use prost::Message;
use proto_messages::{
    meridian::history::v1::{
        QueryToken, RecordActivityTaskStartedRequest, RecordWorkflowTaskStartedRequest,
    },
    meridian::matching::v1::PollWorkflowTaskQueueRequest,
    temporal::api::workflowservice::v1 as api,
};
use tonic::Status;

use super::poll::Poll;
use crate::{
    eviction::Recipient,
    queue::Assigned,
    task::{Origin, QueryTask, Waiting},
};

/// Whether the start must be durable before the answer: nothing but the backlog row knew of the task.
fn from_backlog(task: &Waiting) -> bool {
    matches!(task.origin, Origin::Backlog(_))
}

impl Poll<'_> {
    /// The answer to the poll; `None` when it has to wait for another task.
    pub(super) async fn start_workflow_task(
        &self,
        assigned: Assigned,
        request: &PollWorkflowTaskQueueRequest,
    ) -> Option<api::PollWorkflowTaskQueueResponse> {
        self.engine.read_backlog(self.queue);
        let task = assigned.task()?;
        let advice = assigned.advice(&self.engine.settings);
        let mut response = if task.is_call() {
            self.engine.polled(self.queue, task);
            let Origin::Query(query) = assigned.into_call()? else {
                return None;
            };
            let cache_epoch = query.cache_epoch;
            let task = self.query_response(*query);
            match request.needs_eviction && cache_epoch != 0 {
                true => self.engine.hold(self.recipient(), cache_epoch, task),
                false => task,
            }
        } else {
            let start = RecordWorkflowTaskStartedRequest {
                namespace_id: self.queue.base().namespace_id.to_string(),
                execution: task.request.execution.clone(),
                scheduled_event_id: task.request.scheduled_event_id,
                attempt: task.request.attempt,
                request_id: self.engine.env.random.uuid().to_string(),
                durable: from_backlog(task),
                range_id: task.request.range_id,
                directive: task.request.directive.as_deref().cloned(),
                poll_request: request.request.clone(),
                needs_eviction: request.needs_eviction,
                priority: task.request.priority.clone(),
            };
            let started = self
                .engine
                .history
                .record_workflow_task_started(start)
                .await;
            let mut response = self.settle(assigned, started).await?;
            response.backlog_count_hint = self.queue.backlog_hint();
            response
        };
        response.poller_scaling_decision = advice;
        Some(response)
    }

    /// The same for an activity.
    pub(super) async fn start_activity_task(
        &self,
        mut assigned: Assigned,
        public: &api::PollActivityTaskQueueRequest,
    ) -> Option<api::PollActivityTaskQueueResponse> {
        self.engine.read_backlog(self.queue);
        let slot = assigned.send_ticket();
        let task = assigned.task()?;
        let advice = assigned.advice(&self.engine.settings);
        let start = RecordActivityTaskStartedRequest {
            namespace_id: self.queue.key.namespace_id.to_string(),
            execution: task.request.execution.clone(),
            scheduled_event_id: task.request.scheduled_event_id,
            attempt: task.request.attempt,
            stamp: task.request.stamp,
            request_id: self.engine.env.random.uuid().to_string(),
            durable: from_backlog(task),
            range_id: task.request.range_id,
            directive: task.request.directive.as_deref().cloned(),
            poll_request: Some(public.clone()),
            slot,
        };
        let started = self
            .engine
            .history
            .record_activity_task_started(start)
            .await;
        if started.is_err() && slot.is_none() {
            // History may have learned of a new limit first.
            self.engine.limit_concurrency(self.queue);
        }
        let response = self.settle(assigned, started).await;
        if slot.is_some() {
            // The task's key may now need its next tasks in memory.
            self.engine.read_backlog(self.queue);
        }
        let mut response = response?;
        response.poller_scaling_decision = advice;
        Some(response)
    }

    fn recipient(&self) -> Recipient {
        Recipient {
            queue: self.queue.base().clone(),
            worker: self.worker_key.to_owned(),
        }
    }

    async fn settle<T>(&self, assigned: Assigned, started: Result<T, Status>) -> Option<T> {
        match &started {
            Ok(_) => {
                self.engine.polled(self.queue, assigned.task()?);
                assigned.done();
            }
            Err(refusal) => self.refused(assigned, refusal).await,
        }
        started.ok()
    }

    /// The answer to a poll that carries a query: the execution and its history, the query, and where to answer.
    fn query_response(&self, query: QueryTask) -> api::PollWorkflowTaskQueueResponse {
        let token = QueryToken {
            namespace_id: self.queue.key.namespace_id.to_string(),
            task_queue: self.queue.key.name.clone(),
            task_id: query.id,
            owner: self.engine.address(),
        };
        api::PollWorkflowTaskQueueResponse {
            task_token: token.encode_to_vec().into(),
            query: Some(query.query),
            ..query.task
        }
    }
}
