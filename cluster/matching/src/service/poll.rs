//! A poll while it waits for a task that can be started.

use std::{sync::Arc, time::Duration};

use cluster_deployments::version;
use cluster_rpc::status;
use proto_messages::{
    meridian::matching::v1::{PollActivityTaskQueueRequest, PollWorkflowTaskQueueRequest},
    temporal::api::workflowservice::v1 as api,
};
use tokio::time::Instant;
use tonic::{Code, Response, Status};

use super::{ACTIVITY, MatchingService, WORKFLOW, no_queue};
use crate::{
    engine::Engine,
    eviction,
    matcher::Slot,
    open_polls::OpenPoll,
    partition,
    queue::{Assigned, Queue, Worker},
};

/// Pause of a poll whose task could not be started for now.
const START_FAILED_PAUSE: Duration = Duration::from_millis(250);

impl MatchingService {
    /// Waits for a worker's response. None can arrive once the process accepts no more calls.
    pub(super) async fn unless_stopping<T>(
        &self,
        response: impl Future<Output = T>,
    ) -> Result<T, Status> {
        let response = self
            .engine
            .stopping()
            .run_until_cancelled_owned(response)
            .await;
        response.ok_or_else(|| status::unavailable("the matching host is stopping"))
    }

    #[expect(
        deprecated,
        reason = "older SDKs report their build in the capabilities"
    )]
    pub(super) async fn poll_for_workflow_task(
        &self,
        request: &PollWorkflowTaskQueueRequest,
        until: Instant,
    ) -> Result<Response<api::PollWorkflowTaskQueueResponse>, Status> {
        let public = request.request.as_ref().ok_or_else(no_queue)?;
        let queue = self
            .queue(
                &request.namespace_id,
                public.task_queue.as_ref(),
                WORKFLOW,
                request.partition,
                version::of_worker(public.deployment_options.as_ref()),
            )
            .await?;
        if let Some(own) = queue.may_yield()
            && let Some(task) = Box::pin(self.more_urgent(own, &queue, request)).await
        {
            return Ok(Response::new(task));
        }
        let until = match request.before_priority {
            0 => until,
            other if queue.next_priority().is_some_and(|own| own < other) => Instant::now(),
            _ => return Ok(Response::new(Default::default())),
        };
        let poll = Poll {
            engine: &self.engine,
            queue: &queue,
            poller_id: &request.poller_id,
            worker_key: eviction::worker_key(public),
            worker: Worker {
                identity: &public.identity,
                deployment: public.deployment_options.as_ref(),
                capabilities: public.worker_version_capabilities.as_ref(),
                is_distant: request.is_distant,
            },
            limit: None,
            until,
        };
        while let Some(assigned) = poll.next().await {
            if let Some(task) = Box::pin(poll.start_workflow_task(assigned, request)).await {
                return Ok(self.with_partitions(task, &queue, &partition::READ));
            }
            if poll.is_over() {
                break;
            }
        }
        if let Some(task) = self
            .engine
            .evictions
            .take_task(queue.base(), poll.worker_key)
        {
            return Ok(self.with_partitions(task, &queue, &partition::READ));
        }
        self.engine.metrics.empty(&queue);
        Ok(Response::new(Default::default()))
    }

    #[expect(
        deprecated,
        reason = "older SDKs report their build in the capabilities"
    )]
    pub(super) async fn poll_for_activity_task(
        &self,
        request: &PollActivityTaskQueueRequest,
        until: Instant,
    ) -> Result<Response<api::PollActivityTaskQueueResponse>, Status> {
        let public = request.request.as_ref().ok_or_else(no_queue)?;
        let queue = self
            .queue(
                &request.namespace_id,
                public.task_queue.as_ref(),
                ACTIVITY,
                request.partition,
                version::of_worker(public.deployment_options.as_ref()),
            )
            .await?;
        let limit = public
            .task_queue_metadata
            .as_ref()
            .and_then(|m| m.max_tasks_per_second);
        let poll = Poll {
            engine: &self.engine,
            queue: &queue,
            poller_id: &request.poller_id,
            worker_key: &public.worker_instance_key,
            worker: Worker {
                identity: &public.identity,
                deployment: public.deployment_options.as_ref(),
                capabilities: public.worker_version_capabilities.as_ref(),
                is_distant: request.is_distant,
            },
            limit,
            until,
        };
        let open = self.engine.open_polls.open(poll.worker_key);
        while let Some(assigned) = poll.next().await {
            if let Some(task) = Box::pin(poll.start_activity_task(assigned, public)).await {
                return Ok(self.with_partitions(task, &queue, &partition::READ));
            }
            if poll.is_over() {
                break;
            }
        }
        poll.close_empty(open).await;
        self.engine.metrics.empty(&queue);
        Ok(Response::new(Default::default()))
    }
}

/// Takes a waiting poll out of its queue when the poll ends, however it ends.
struct WaitingPoll<'a> {
    queue: &'a Arc<Queue>,
    slot: Slot,
}

impl Drop for WaitingPoll<'_> {
    fn drop(&mut self) {
        self.queue.leave(self.slot);
    }
}

/// A poller and its deadline.
pub(super) struct Poll<'a> {
    pub(super) engine: &'a Engine,
    pub(super) queue: &'a Arc<Queue>,
    pub(super) poller_id: &'a str,
    pub(super) worker_key: &'a str,
    pub(super) worker: Worker<'a>,
    pub(super) limit: Option<f64>,
    pub(super) until: Instant,
}

impl Poll<'_> {
    /// The next task, or `None` when the time is up, the poll was cancelled, its worker has a held task or has stopped, or the process
    /// stops: a waiting poll has nothing to lose, and must not hold up a stop for a minute.
    pub(super) async fn next(&self) -> Option<Assigned> {
        let has_held_task = || {
            self.engine
                .evictions
                .has_task(self.queue.base(), self.worker_key)
        };
        if self.has_worker_stopped() || has_held_task() {
            return None;
        }
        let (slot, task) =
            self.queue
                .poll(self.poller_id, self.worker_key, self.worker, self.limit);
        let waiting = WaitingPoll {
            queue: self.queue,
            slot,
        };
        // It may have stopped since, and then nobody else ends this poll.
        if self.has_worker_stopped() {
            self.queue.expel(self.worker_key);
            self.queue.forget_poller(self.worker.identity);
        }
        // Likewise, a task that was released since has found no poll to end.
        if has_held_task() {
            self.queue
                .cancel(|poller| poller.worker_key == self.worker_key);
        }
        let stopping = self.engine.stopping();
        let assigned = tokio::select! {
            biased;
            assigned = tokio::time::timeout_at(self.until, task) => assigned.ok()?.ok(),
            () = stopping.cancelled() => None,
        };
        drop(waiting);
        assigned
    }

    /// Delays the empty response to a worker that shuts down until its last tasks have left.
    pub(super) async fn close_empty(&self, open: Option<OpenPoll<'_>>) {
        if let Some(open) = open.filter(|_| self.has_worker_stopped()) {
            let _ = Box::pin(tokio::time::timeout_at(self.until, open.close_last())).await;
        }
    }

    fn has_worker_stopped(&self) -> bool {
        !self.worker_key.is_empty() && self.engine.workers.has_stopped(self.worker_key)
    }

    /// Whether its time is up. [`Self::next`] gives a task that is there even then, and one that was refused is there again.
    fn is_over(&self) -> bool {
        Instant::now() >= self.until
    }

    /// Handles a task whose start was refused: obsolete ones are dropped, others go back.
    pub(super) async fn refused(&self, assigned: Assigned, refusal: &Status) {
        let task_queue = &self.queue.key.name;
        match refusal.code() {
            Code::NotFound | Code::AlreadyExists | Code::InvalidArgument => {
                tracing::debug!(%task_queue, reason = refusal.message(), "task is obsolete");
                assigned.obsolete();
            }
            code => {
                tracing::debug!(%task_queue, ?code, reason = refusal.message(), "task cannot be started now");
                if assigned
                    .task()
                    .is_some_and(|task| self.engine.is_misplaced(self.queue, &task.request))
                {
                    self.queue.request_scan();
                }
                assigned.failed(refusal.message());
                let pause = Instant::now() + START_FAILED_PAUSE;
                tokio::time::sleep_until(pause.min(self.until)).await;
            }
        }
    }
}
