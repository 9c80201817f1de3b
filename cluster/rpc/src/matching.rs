//! The client handle of the matching service. A call goes to the owner of the task queue partition; the
//! key in the matching ring is `namespace_id:task_queue_name:type`. A sticky queue goes by its own name. What is
//! known of the workers of a namespace has the namespace's id for a key.

mod partitions;

use std::sync::Arc;

use cluster_membership::{Member, Membership, Role};
use proto_messages::{
    meridian::{history::v1::ProbeHostResponse, matching::v1::*, nexus::v1::NexusAnswer},
    temporal::api::{
        enums::v1::TaskQueueType, taskqueue::v1::TaskQueue, workflowservice::v1 as api,
    },
};
use proto_services::meridian::matching::v1::{
    matching_service_client::MatchingServiceClient, matching_service_server::MatchingService,
};
use tonic::{IntoRequest, Response, Status, codec::CompressionEncoding, transport::Channel};

use crate::{
    channel::{Channels, INTERNAL_MESSAGE_BYTES_MAX},
    route::{RETRY_WITHIN, Route, Target},
    status, trace,
};

use partitions::{Attempt, Partitions};
pub use partitions::{PARTITIONS_HEADER, partition_name};

const WORKFLOW: i32 = TaskQueueType::Workflow as i32;
const ACTIVITY: i32 = TaskQueueType::Activity as i32;
const NEXUS: i32 = TaskQueueType::Nexus as i32;

/// Calls the matching service, wherever the task queue is. Cheap to clone.
///
/// Requests may be given bare or as a [`tonic::Request`] whose `grpc-timeout` then reaches the callee,
/// as long polls need. Dropping a call's future cancels it at the callee.
#[derive(Clone)]
pub struct MatchingClient {
    route: Arc<Route<dyn MatchingService>>,
    /// Where tasks may go.
    written: Arc<Partitions>,
    /// Where polls may go.
    read: Arc<Partitions>,
}

/// The key in the matching ring of a task queue.
pub fn task_queue_key(namespace_id: &str, name: &str, task_queue_type: i32) -> String {
    [namespace_id, name, &task_queue_type.to_string()].join(":")
}

impl MatchingClient {
    /// For a process that is the whole cluster.
    pub fn local() -> Self {
        Self::new(Route::local(Role::Matching))
    }

    /// For one of several processes.
    pub fn routed(membership: Membership, channels: Channels) -> Self {
        Self::new(Route::routed(Role::Matching, membership, channels))
    }

    fn new(route: Route<dyn MatchingService>) -> Self {
        Self {
            route: Arc::new(route),
            written: Arc::default(),
            read: Arc::default(),
        }
    }

    /// Names the service in this process; once, when it is built.
    pub fn set_local(&self, service: Arc<dyn MatchingService>) {
        self.route.set_local(service);
    }

    /// Asks one member whether it can dispatch a task.
    pub async fn probe_host(&self, member: &Member) -> Result<ProbeHostResponse, Status> {
        let response = match self.route.member(member)? {
            Target::Local(service) => service.probe_host(Empty {}.into_request()).await,
            Target::Remote(channel) => client(channel).probe_host(Empty {}).await,
        };
        response.map(Response::into_inner)
    }

    /// Tells every matching member that a worker has stopped, since its polls may wait anywhere.
    /// Members that do not answer are left out.
    pub async fn shutdown_worker(&self, request: ShutdownWorkerRequest) {
        let calls = self.route.call_each(request, |target, request| async move {
            match target {
                Target::Local(service) => service.shutdown_worker(request).await,
                Target::Remote(channel) => client(channel).shutdown_worker(request).await,
            }
        });
        calls.await;
    }
}

fn client(channel: Channel) -> MatchingServiceClient {
    MatchingServiceClient::new(channel)
        .accept_compressed(CompressionEncoding::Gzip)
        .max_decoding_message_size(INTERNAL_MESSAGE_BYTES_MAX)
        .max_encoding_message_size(INTERNAL_MESSAGE_BYTES_MAX)
}

fn key(
    namespace_id: &str,
    queue: Option<&TaskQueue>,
    task_queue_type: i32,
    partition: i32,
) -> Result<String, Status> {
    let queue = queue
        .filter(|q| !q.name.is_empty())
        .ok_or_else(|| status::invalid_argument("TaskQueue is not set on request."))?;
    // An unset type means workflow tasks, as in the public API.
    Ok(task_queue_key(
        namespace_id,
        &partition_name(&queue.name, partition),
        task_queue_type.max(WORKFLOW),
    ))
}

/// Each line: method, request, answer, and the key in the matching ring that the request names.
macro_rules! by_key {
    ($($method:ident($request:ident) -> $answer:ty, |$r:ident| $key:expr;)*) => {
        impl MatchingClient {$(
            #[doc = concat!("`", stringify!($method), "` at the owner of the task queue or the namespace's workers.")]
            pub async fn $method(&self, request: impl IntoRequest<$request>) -> Result<$answer, Status> {
                let call = self.route.call(|$r: &$request| $key, request.into_request(), |target, request| async move {
                    match target {
                        Target::Local(service) => trace::local(Role::Matching, stringify!($method), service.$method(request)).await,
                        Target::Remote(channel) => client(channel).$method(request).await,
                    }
                });
                call.await.map(Response::into_inner)
            }
        )*}
    };
}

/// The same for tasks and polls, which may try another partition before the root: with the partitions that they use, their
/// queue and its type, and which answer of another partition spares the way to the root.
macro_rules! by_partition {
    ($($method:ident($request:ident) -> $answer:ty, $partitions:ident, |$r:ident| $queue:expr, $kind:ident, $is_matched:expr;)*) => {
        impl MatchingClient {$(
            #[doc = concat!("`", stringify!($method), "` at a partition of the task queue.")]
            pub fn $method(&self, request: impl IntoRequest<$request>) -> impl Future<Output = Result<$answer, Status>> {
                // Thousands of polls wait in this future: what is large or rare is boxed.
                let request = Box::new(request.into_request());
                async move {
                    let key = |$r: &$request, partition| key(&$r.namespace_id, $queue, $kind, partition);
                    let call = |attempt: Attempt| {
                        let key = move |r: &$request| key(r, attempt.partition);
                        self.route.call_copies(key, &request, RETRY_WITHIN, move |target, mut request| {
                            request.get_mut().partition = attempt.partition;
                            attempt.shorten(&mut request);
                            let request = Box::new(request);
                            async move {
                                let called = match &target {
                                    Target::Local(service) => trace::local(Role::Matching, stringify!($method), service.$method(*{ request })),
                                    Target::Remote(channel) => Box::pin(async { client(channel.clone()).$method(*request).await }),
                                };
                                called.await
                            }
                        })
                    };
                    let root = key(request.get_ref(), 0)?;
                    self.$partitions.call(root, call, $is_matched).await
                }
            }
        )*}
    };
}

by_partition! {
    add_workflow_task(AddTaskRequest) -> AddTaskResponse,
        written, |r| r.task_queue.as_ref(), WORKFLOW, |a| a.sync_matched;
    add_activity_task(AddTaskRequest) -> AddTaskResponse,
        written, |r| r.task_queue.as_ref(), ACTIVITY, |a| a.sync_matched;
    poll_workflow_task_queue(PollWorkflowTaskQueueRequest) -> api::PollWorkflowTaskQueueResponse,
        read, |r| r.request.as_ref().and_then(|q| q.task_queue.as_ref()), WORKFLOW, |a| !a.task_token.is_empty();
    poll_activity_task_queue(PollActivityTaskQueueRequest) -> api::PollActivityTaskQueueResponse,
        read, |r| r.request.as_ref().and_then(|q| q.task_queue.as_ref()), ACTIVITY, |a| !a.task_token.is_empty();
}

by_key! {
    unload_partition(UnloadPartitionRequest) -> UnloadPartitionResponse,
        |r| key(&r.namespace_id, r.task_queue.as_ref(), r.task_queue_type, r.partition);
    read_backlog(ReadBacklogRequest) -> ReadBacklogResponse,
        |r| key(&r.namespace_id, r.task_queue.as_ref(), r.task_queue_type, 0);
    query_workflow(QueryWorkflowRequest) -> QueryWorkflowResponse,
        |r| key(&r.namespace_id, r.task_queue.as_ref(), WORKFLOW, 0);
    respond_query_task_completed(RespondQueryTaskCompletedRequest) -> Empty,
        |r| key(&r.namespace_id, r.task_queue.as_ref(), WORKFLOW, 0);
    hold_workflow_task(HoldWorkflowTaskRequest) -> api::PollWorkflowTaskQueueResponse,
        |r| key(&r.namespace_id, r.poll.as_ref().and_then(|p| p.task_queue.as_ref()), WORKFLOW, 0);
    release_workflow_task(ReleaseWorkflowTaskRequest) -> Empty,
        |r| Ok(task_queue_key(&r.namespace_id, r.eviction.as_ref().map_or("", |e| &e.task_queue), WORKFLOW));
    dispatch_nexus_task(DispatchNexusTaskRequest) -> NexusAnswer,
        |r| key(&r.namespace_id, r.task_queue.as_ref(), NEXUS, 0);
    poll_nexus_task_queue(PollNexusTaskQueueRequest) -> api::PollNexusTaskQueueResponse,
        |r| key(&r.namespace_id, r.request.as_ref().and_then(|q| q.task_queue.as_ref()), NEXUS, 0);
    respond_nexus_task(RespondNexusTaskRequest) -> Empty,
        |r| key(&r.namespace_id, r.task_queue.as_ref(), NEXUS, 0);
    cancel_outstanding_poll(CancelOutstandingPollRequest) -> Empty,
        |r| key(&r.namespace_id, r.task_queue.as_ref(), r.task_queue_type, 0);
    describe_task_queue(DescribeTaskQueueRequest) -> api::DescribeTaskQueueResponse,
        |r| key(
            &r.namespace_id,
            r.request.as_ref().and_then(|q| q.task_queue.as_ref()),
            r.request.as_ref().map_or(WORKFLOW, |q| q.task_queue_type),
            r.partition(),
        );
    describe_slots(DescribeSlotsRequest) -> proto_messages::meridian::taskqueue::v1::SlotUse,
        |r| key(&r.namespace_id, r.task_queue.as_ref(), ACTIVITY, 0);
    list_task_queue_partitions(ListTaskQueuePartitionsRequest) -> api::ListTaskQueuePartitionsResponse,
        |r| key(&r.namespace_id, r.request.as_ref().and_then(|q| q.task_queue.as_ref()), WORKFLOW, 0);
    record_worker_heartbeat(RecordWorkerHeartbeatRequest) -> Empty, |r| Ok(r.namespace_id.clone());
    list_workers(ListWorkersRequest) -> api::ListWorkersResponse, |r| Ok(r.namespace_id.clone());
    count_workers(CountWorkersRequest) -> api::CountWorkersResponse, |r| Ok(r.namespace_id.clone());
    describe_worker(DescribeWorkerRequest) -> api::DescribeWorkerResponse, |r| Ok(r.namespace_id.clone());
}
