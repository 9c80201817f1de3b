//! The RPCs.

use std::sync::Arc;

use cluster_deployments::Version;
use cluster_rpc::{deadline, matching::partition_name, status};
use futures::future::BoxFuture;
use proto_ids::TaskId;
use proto_messages::{
    Wire,
    meridian::history::v1::ProbeHostResponse,
    meridian::{matching::v1::*, nexus::v1::NexusAnswer, taskqueue::v1::SlotUse},
    temporal::api::{
        enums::v1::{TaskQueueKind, TaskQueueType},
        taskqueue::v1::TaskQueue,
        workflowservice::v1 as api,
    },
};
use proto_services::meridian::matching::v1::matching_service_server;
use schema_store::task_queue::{Position, TaskQueueKey};
use tokio::time::Instant;
use tonic::{Request, Response, Status};

use crate::{
    engine::{Engine, MatchingDeps},
    partition,
    polls::{self, LONG_POLL, RETURN_BUDGET},
    queue::{Part, Queue},
    quota::Quota,
    task::{Origin, QueryTask, Waiting},
};

mod describe;
mod describe_slots;
mod describe_versions;
mod eviction;
mod nexus;
mod partitions;
mod poll;
mod start;
mod urgent;
mod workers;

const WORKFLOW: i32 = TaskQueueType::Workflow as i32;
const ACTIVITY: i32 = TaskQueueType::Activity as i32;

/// The matching service. Stopping the task group given to it trims the backlog and unloads all queues.
pub struct MatchingService {
    engine: Arc<Engine>,
    quota: Quota,
}

impl MatchingService {
    /// Starts the backlog writer and the upkeep of task queues, and returns the service.
    pub fn new(deps: MatchingDeps) -> Arc<Self> {
        Arc::new(Self {
            quota: Quota::new(&deps),
            engine: Engine::start(deps),
        })
    }

    async fn queue(
        &self,
        namespace_id: &str,
        queue: Option<&TaskQueue>,
        kind: i32,
        partition: i32,
        version: Option<Version>,
    ) -> Result<Arc<Queue>, Status> {
        self.quota.admit(namespace_id)?;
        let queue = queue.filter(|q| !q.name.is_empty()).ok_or_else(no_queue)?;
        let (part, begins_as) = match (queue.kind(), partition) {
            (TaskQueueKind::Sticky, _) => (Part::Sticky, queue.normal_name.as_str()),
            (_, 0) => (Part::Root, queue.name.as_str()),
            _ => (Part::Child, ""),
        };
        let key = key_of(namespace_id, Some(queue), kind, partition);
        // A sticky queue has one worker, whose version history checks.
        let version = version.filter(|_| part != Part::Sticky);
        self.engine
            .queue(&key, version.as_ref(), part, begins_as)
            .await
    }

    async fn add(
        &self,
        request: Request<AddTaskRequest>,
        kind: i32,
    ) -> Result<Response<AddTaskResponse>, Status> {
        let request = request.into_inner();
        if request.partition != 0 {
            let root = key_of(&request.namespace_id, request.task_queue.as_ref(), kind, 0);
            // Only the root has the slots. The caller sends it an unmatched task.
            if self.engine.concurrency_limits(&root).is_some() {
                return Ok(Response::new(AddTaskResponse::default()));
            }
        }
        let queue = self
            .queue(
                &request.namespace_id,
                request.task_queue.as_ref(),
                kind,
                request.partition,
                self.engine.destination_of(&request, kind),
            )
            .await?;
        let added = self.engine.add(&queue, request).await?;
        Ok(self.with_partitions(added, &queue, &partition::WRITTEN))
    }
}

/// An unset type means workflow tasks, as in the public API.
fn key_of(
    namespace_id: &str,
    queue: Option<&TaskQueue>,
    kind: i32,
    partition: i32,
) -> TaskQueueKey {
    TaskQueueKey {
        namespace_id: namespace_id.into(),
        name: partition_name(queue.map_or("", |q| &q.name), partition).into_owned(),
        kind: kind.max(WORKFLOW),
    }
}

fn no_queue() -> Status {
    status::invalid_argument("TaskQueue is not set on request.")
}

#[proto_async_impl::async_impl]
impl matching_service_server::MatchingService for MatchingService {
    async fn add_workflow_task(
        &self,
        request: Request<AddTaskRequest>,
    ) -> Result<Response<AddTaskResponse>, Status> {
        self.add(request, WORKFLOW).await
    }

    async fn add_activity_task(
        &self,
        request: Request<AddTaskRequest>,
    ) -> Result<Response<AddTaskResponse>, Status> {
        self.add(request, ACTIVITY).await
    }

    // Polls are written as `async_trait` would write them, but for its second copy of the request in their futures.
    fn poll_workflow_task_queue<'a, 'call>(
        &'a self,
        request: Request<PollWorkflowTaskQueueRequest>,
    ) -> BoxFuture<'call, Result<Response<api::PollWorkflowTaskQueueResponse>, Status>>
    where
        'a: 'call,
        Self: 'call,
    {
        let poll = request.get_ref();
        let queue = poll.request.as_ref().and_then(|r| r.task_queue.as_ref());
        let until = polls::until(
            &self.engine,
            request.metadata(),
            &poll.namespace_id,
            queue,
            poll.partition,
        );
        let request = request.into_inner();
        Box::pin(async move { self.poll_for_workflow_task(&request, until).await })
    }

    fn poll_activity_task_queue<'a, 'call>(
        &'a self,
        request: Request<PollActivityTaskQueueRequest>,
    ) -> BoxFuture<'call, Result<Response<api::PollActivityTaskQueueResponse>, Status>>
    where
        'a: 'call,
        Self: 'call,
    {
        let poll = request.get_ref();
        let queue = poll.request.as_ref().and_then(|r| r.task_queue.as_ref());
        let until = polls::until(
            &self.engine,
            request.metadata(),
            &poll.namespace_id,
            queue,
            poll.partition,
        );
        let request = request.into_inner();
        Box::pin(async move { self.poll_for_activity_task(&request, until).await })
    }

    async fn query_workflow(
        &self,
        request: Request<QueryWorkflowRequest>,
    ) -> Result<Response<QueryWorkflowResponse>, Status> {
        let until =
            deadline::timeout_of(request.metadata()).map_or(LONG_POLL, |t| t.min(LONG_POLL));
        let until = Instant::now() + until;
        let request = request.into_inner();
        let run = request
            .request
            .as_ref()
            .and_then(|query| query.execution.as_ref());
        let version = self.engine.destination(
            &request.namespace_id,
            request.task_queue.as_ref(),
            WORKFLOW,
            run.map_or("", |run| &run.workflow_id),
            request.directive.as_ref(),
        );
        let queue = self
            .queue(
                &request.namespace_id,
                request.task_queue.as_ref(),
                WORKFLOW,
                0,
                version,
            )
            .await?;
        if queue.part == Part::Sticky && !queue.has_worker() {
            return Err(status::sticky_worker_unavailable());
        }
        self.engine.check_queryable(&queue)?;
        let query = request.request.and_then(|r| r.query).unwrap_or_default();
        let id = self.engine.env.random.uuid().to_string();
        let (_expected, answer) = self.engine.queries.expect(&id);
        let task = QueryTask {
            id,
            query,
            task: request.task.unwrap_or_default(),
            cache_epoch: request.cache_epoch,
            asked: proto_ids::Timestamp::from_nanos(self.engine.env.clock.now_nanos()),
        };
        let slot = queue.offer_call(Waiting::new(
            AddTaskRequest::default(),
            Origin::Query(Box::new(task)),
        ));
        let answered = self
            .unless_stopping(tokio::time::timeout_at(until, answer))
            .await;
        queue.withdraw(slot);
        match answered? {
            Ok(Ok(answer)) => Ok(Response::new(QueryWorkflowResponse {
                answer: Some(answer),
            })),
            Ok(Err(_)) => Err(status::unavailable("the task queue was unloaded")),
            Err(_) => Err(Status::deadline_exceeded(
                "query timed out before a worker could process it",
            )),
        }
    }

    async fn respond_query_task_completed(
        &self,
        request: Request<RespondQueryTaskCompletedRequest>,
    ) -> Result<Response<Empty>, Status> {
        let request = request.into_inner();
        let answer = request.request.unwrap_or_default();
        if self.engine.queries.deliver(&request.task_id, answer) {
            Ok(Response::new(Empty {}))
        } else {
            Err(status::not_found(
                "query task not found, or already expired",
            ))
        }
    }

    async fn hold_workflow_task(
        &self,
        request: Request<HoldWorkflowTaskRequest>,
    ) -> Result<Response<api::PollWorkflowTaskQueueResponse>, Status> {
        self.hold(request.into_inner()).map(Response::new)
    }

    async fn release_workflow_task(
        &self,
        request: Request<ReleaseWorkflowTaskRequest>,
    ) -> Result<Response<Empty>, Status> {
        self.release(request.into_inner());
        Ok(Response::new(Empty {}))
    }

    async fn probe_host(&self, _: Request<Empty>) -> Result<Response<ProbeHostResponse>, Status> {
        self.engine.probe().await.map(Response::new)
    }

    async fn dispatch_nexus_task(
        &self,
        request: Request<DispatchNexusTaskRequest>,
    ) -> Result<Response<NexusAnswer>, Status> {
        let timeout = deadline::timeout_of(request.metadata());
        self.dispatch_nexus(request.into_inner(), timeout)
            .await
            .map(Response::new)
    }

    async fn poll_nexus_task_queue(
        &self,
        request: Request<PollNexusTaskQueueRequest>,
    ) -> Result<Response<api::PollNexusTaskQueueResponse>, Status> {
        let poll = request.get_ref();
        let queue = poll.request.as_ref().and_then(|r| r.task_queue.as_ref());
        let until = polls::until(
            &self.engine,
            request.metadata(),
            &poll.namespace_id,
            queue,
            0,
        );
        self.poll_for_nexus_task(request.into_inner(), until)
            .await
            .map(Response::new)
    }

    async fn respond_nexus_task(
        &self,
        request: Request<RespondNexusTaskRequest>,
    ) -> Result<Response<Empty>, Status> {
        let request = request.into_inner();
        match self
            .engine
            .nexus_tasks
            .deliver(&request.task_id, request.answer.unwrap_or_default())
        {
            true => Ok(Response::new(Empty {})),
            false => Err(status::not_found("Nexus task not found or already expired")),
        }
    }

    async fn cancel_outstanding_poll(
        &self,
        request: Request<CancelOutstandingPollRequest>,
    ) -> Result<Response<Empty>, Status> {
        let request = request.into_inner();
        let key = key_of(
            &request.namespace_id,
            request.task_queue.as_ref(),
            request.task_queue_type,
            0,
        );
        for queue in self.engine.family(&key) {
            queue.cancel(|p| p.poller_id == request.poller_id);
        }
        Ok(Response::new(Empty {}))
    }

    async fn describe_task_queue(
        &self,
        request: Request<DescribeTaskQueueRequest>,
    ) -> Result<Response<api::DescribeTaskQueueResponse>, Status> {
        self.describe(request.into_inner()).await.map(Response::new)
    }

    async fn describe_slots(
        &self,
        request: Request<DescribeSlotsRequest>,
    ) -> Result<Response<SlotUse>, Status> {
        let described = self.slots_described(request.into_inner()).await;
        described.map(Response::new)
    }

    async fn list_task_queue_partitions(
        &self,
        request: Request<ListTaskQueuePartitionsRequest>,
    ) -> Result<Response<api::ListTaskQueuePartitionsResponse>, Status> {
        let request = request.into_inner();
        let queue = request.request.unwrap_or_default().task_queue;
        let of = |kind| self.partitions(&key_of(&request.namespace_id, queue.as_ref(), kind, 0));
        Ok(Response::new(api::ListTaskQueuePartitionsResponse {
            activity_task_queue_partitions: of(ACTIVITY),
            workflow_task_queue_partitions: of(WORKFLOW),
        }))
    }

    async fn unload_partition(
        &self,
        request: Request<UnloadPartitionRequest>,
    ) -> Result<Response<UnloadPartitionResponse>, Status> {
        let request = request.into_inner();
        let (queue, kind) = (request.task_queue.as_ref(), request.task_queue_type);
        let loaded = self.engine.family(&key_of(
            &request.namespace_id,
            queue,
            kind,
            request.partition,
        ));
        for queue in &loaded {
            self.engine.unload(queue, "an operator requested it");
        }
        Ok(Response::new(UnloadPartitionResponse {
            was_loaded: !loaded.is_empty(),
        }))
    }

    async fn read_backlog(
        &self,
        request: Request<ReadBacklogRequest>,
    ) -> Result<Response<ReadBacklogResponse>, Status> {
        let request = request.into_inner();
        let (queue, kind) = (request.task_queue.as_ref(), request.task_queue_type);
        let key = key_of(&request.namespace_id, queue, kind, 0);
        let after = Position {
            priority: request.after_priority(),
            turn: request.after_turn,
            task_id: TaskId::new(request.after_task_id),
        };
        let limit = request.limit as usize;
        let rows = self
            .engine
            .store
            .task_queue_read(&key, after.next(), limit)
            .await;
        let mut rows =
            rows.map_err(|e| status::unavailable(format!("cannot read the backlog: {e}")))?;
        // An older frontend pages by id alone, and would get the same page forever.
        if request.after_priority.is_none() {
            rows.retain(|row| after.task_id < row.position.task_id);
        }
        let tasks = rows.into_iter().map(|row| BacklogTask {
            priority: row.position.priority,
            turn: row.position.turn,
            task_id: row.position.task_id.get(),
            task: AddTaskRequest::from_wire(row.data).ok(),
        });
        Ok(Response::new(ReadBacklogResponse {
            tasks: tasks.collect(),
        }))
    }

    async fn shutdown_worker(
        &self,
        request: Request<ShutdownWorkerRequest>,
    ) -> Result<Response<Empty>, Status> {
        let request = request.into_inner();
        let public = request.request.unwrap_or_default();
        let worker = &public.worker_instance_key;
        if !worker.is_empty() {
            // Before its polls end, so that none which comes meanwhile is missed.
            self.engine.workers.stop(worker);
        }
        let kinds = &public.task_queue_types;
        for queue in self.engine.all() {
            let (name, kind) = (&queue.base().name, queue.key.kind);
            if queue.key.namespace_id.as_str() != request.namespace_id {
                continue;
            }
            if !name.is_empty() && *name == public.sticky_task_queue {
                queue.cancel(|_| true);
                queue.forget_pollers();
            } else if !worker.is_empty() {
                queue.expel(worker);
                if *name == public.task_queue && (kinds.is_empty() || kinds.contains(&kind)) {
                    queue.forget_poller(&public.identity);
                }
            }
            self.engine.return_sticky_tasks(&queue);
        }
        Ok(Response::new(Empty {}))
    }

    async fn record_worker_heartbeat(
        &self,
        request: Request<RecordWorkerHeartbeatRequest>,
    ) -> Result<Response<Empty>, Status> {
        let request = request.into_inner();
        let public = request.request.unwrap_or_default();
        let workers = &self.engine.workers;
        workers.record(&request.namespace_id, public.worker_heartbeat);
        Ok(Response::new(Empty {}))
    }

    async fn list_workers(
        &self,
        request: Request<ListWorkersRequest>,
    ) -> Result<Response<api::ListWorkersResponse>, Status> {
        self.workers_listed(request.into_inner()).map(Response::new)
    }

    async fn count_workers(
        &self,
        request: Request<CountWorkersRequest>,
    ) -> Result<Response<api::CountWorkersResponse>, Status> {
        self.workers_counted(request.into_inner())
            .map(Response::new)
    }

    async fn describe_worker(
        &self,
        request: Request<DescribeWorkerRequest>,
    ) -> Result<Response<api::DescribeWorkerResponse>, Status> {
        self.worker_described(request.into_inner())
            .map(Response::new)
    }
}

#[cfg(test)]
mod tests;
