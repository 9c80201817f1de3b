//! Nexus tasks. One lives in the root of its queue for as long as its caller waits, who repeats it when it is lost.

use std::{sync::Arc, time::Duration};

use cluster_deployments::version;
use cluster_nexus::{REQUEST_TIMEOUT, refusal};
use cluster_rpc::status;
use prost::Message;
use proto_ids::Timestamp;
use proto_messages::{
    meridian::{
        matching::v1::{AddTaskRequest, DispatchNexusTaskRequest, PollNexusTaskQueueRequest},
        nexus::v1::{NexusAnswer, TaskToken},
    },
    temporal::api::{enums::v1::TaskQueueType, workflowservice::v1::PollNexusTaskQueueResponse},
    time,
};
use tokio::{sync::oneshot, time::Instant};
use tonic::Status;

use super::{LONG_POLL, MatchingService, RETURN_BUDGET, no_queue, poll::Poll};
use crate::{
    matcher::Place,
    queue::{Queue, Worker},
    task::{NexusTask, Origin, Waiting},
};

const NEXUS: i32 = TaskQueueType::Nexus as i32;

/// What is left of the time for the operation as a whole.
const OPERATION_TIMEOUT: &str = "operation-timeout";

/// Takes a task out of its queue when its caller leaves, however that happens.
struct Offered<'a>(&'a Arc<Queue>, Place);

impl Drop for Offered<'_> {
    fn drop(&mut self) {
        self.0.withdraw(self.1);
    }
}

impl MatchingService {
    pub(super) async fn dispatch_nexus(
        &self,
        call: DispatchNexusTaskRequest,
        timeout: Option<Duration>,
    ) -> Result<NexusAnswer, Status> {
        let (asked, wait) = (
            Instant::now(),
            timeout.map_or(LONG_POLL, |timeout| timeout.min(LONG_POLL)),
        );
        let until = asked + wait - RETURN_BUDGET.min(wait / 10);
        let id = self.engine.env.random.uuid().to_string();
        // The task has no workflow ID, so its random ID decides whether it is ramped.
        let version = self.engine.destination(
            &call.namespace_id,
            call.task_queue.as_ref(),
            NEXUS,
            &id,
            None,
        );
        let queue = self
            .queue(
                &call.namespace_id,
                call.task_queue.as_ref(),
                NEXUS,
                0,
                version,
            )
            .await?;
        let (_expected, answer) = self.engine.nexus_tasks.expect(&id);
        let mut request = call.request.unwrap_or_default();
        let now = Timestamp::from_nanos(self.engine.env.clock.now_nanos());
        request.scheduled_time = Some(time::to_proto(now));
        let (taken, is_taken) = oneshot::channel();
        let task = Origin::Nexus(Box::new(NexusTask {
            id,
            request,
            asked,
            until,
            taken,
        }));
        let mut task = Waiting::new(AddTaskRequest::default(), task);
        // For one that a poll has given back, which is not where it was put.
        task.expires = now.plus(wait);
        let _offered = Offered(&queue, queue.offer_call(task));
        let answered = async {
            is_taken.await?;
            answer.await
        };
        match self
            .unless_stopping(tokio::time::timeout_at(until, answered))
            .await?
        {
            Ok(Ok(answer)) => Ok(answer),
            Ok(Err(_)) => Err(status::unavailable("the task queue was unloaded")),
            Err(_) => Ok(refusal::answer(refusal::handler_error(
                "UPSTREAM_TIMEOUT",
                "upstream timeout",
            ))),
        }
    }

    #[expect(
        deprecated,
        reason = "older SDKs report their build in the capabilities"
    )]
    pub(super) async fn poll_for_nexus_task(
        &self,
        request: PollNexusTaskQueueRequest,
        until: Instant,
    ) -> Result<PollNexusTaskQueueResponse, Status> {
        let public = request.request.ok_or_else(no_queue)?;
        let queue = self
            .queue(
                &request.namespace_id,
                public.task_queue.as_ref(),
                NEXUS,
                0,
                version::of_worker(public.deployment_options.as_ref()),
            )
            .await?;
        let poll = Poll {
            engine: &self.engine,
            queue: &queue,
            poller_id: &request.poller_id,
            worker_key: &public.worker_instance_key,
            worker: Worker {
                identity: &public.identity,
                deployment: public.deployment_options.as_ref(),
                capabilities: public.worker_version_capabilities.as_ref(),
                is_distant: false,
            },
            limit: None,
            until,
        };
        let open = self.engine.open_polls.open(poll.worker_key);
        while let Some(assigned) = poll.next().await {
            assigned
                .task()
                .inspect(|task| self.engine.polled(&queue, task));
            let poller_scaling_decision = assigned.advice(&self.engine.settings);
            let Some(Origin::Nexus(task)) = assigned.into_call() else {
                continue;
            };
            let NexusTask {
                id,
                mut request,
                asked,
                until,
                taken,
            } = *task;
            if taken.send(()).is_err() {
                continue;
            }
            let headers = &mut request.header;
            let left = until.saturating_duration_since(Instant::now());
            headers.insert(REQUEST_TIMEOUT.to_owned(), cluster_nexus::duration(left));
            if let Some(told) = headers.get_mut(OPERATION_TIMEOUT)
                && let Some(whole) = cluster_nexus::read_duration(told)
            {
                *told = cluster_nexus::duration(whole.saturating_sub(asked.elapsed()));
            }
            let token = TaskToken {
                namespace_id: queue.base().namespace_id.to_string(),
                task_queue: queue.key.name.clone(),
                task_id: id,
            };
            return Ok(PollNexusTaskQueueResponse {
                task_token: token.encode_to_vec().into(),
                request: Some(request),
                poller_scaling_decision,
                ..Default::default()
            });
        }
        poll.close_empty(open).await;
        self.engine.metrics.empty(&queue);
        Ok(PollNexusTaskQueueResponse::default())
    }
}
