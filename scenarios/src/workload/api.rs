//! Generators for the mutating RPCs that the rest of the workload does not call
//! (`workload.all_rpcs`).
//!
//! Every client runs the same numbered rounds at the same time. An id that contains only the round
//! number is therefore shared, and both sides of a partition change that object. Each call is
//! attempted once and recorded. A failure is a normal result, because the other client or a fault
//! may have changed the object. The checkers compare the resulting state.

/// Builds the `rpc` argument of [`Caller::call`] from a client accessor and a method name.
macro_rules! rpc {
    ($client:ident . $method:ident) => {
        |side: crate::workload::Side, request| async move { side.$client().$method(request).await }
    };
}

mod activities;
mod deployments;
mod namespace;
mod operations;
mod schedules;
mod standalone;
mod workflows;

use std::{sync::Arc, time::Duration};

use prost::Name;
use prost_types::FieldMask;
use proto_messages::temporal::api::{
    command::v1::Command,
    common::v1::Payloads,
    taskqueue::v1::TaskQueue,
    workflowservice::v1::{
        PollWorkflowTaskQueueRequest, RespondWorkflowTaskCompletedRequest,
        StartWorkflowExecutionRequest,
    },
};
use scenarios_load::{
    connect::timed,
    script::{Script, payloads},
};
use tokio::time::Instant;
use tonic::{Request, Response, Status};

use super::{
    Side,
    clients::{Traffic, on_schedule},
    start_as, start_request,
};
use crate::{
    oracle::{Op, Setting},
    world::NAMESPACE,
};

/// The id prefix of workflows that no worker polls. They stay open until the runner has compared
/// their pending state, and the runner then terminates them.
pub(crate) const PARKED: &str = "parked-";

/// The live settings that enable the optional RPCs.
pub(crate) const FEATURE_SETTINGS: [&str; 4] = [
    "frontend.WorkflowPauseEnabled",
    "frontend.workflowRulesAPIsEnabled",
    "history.enableStandaloneActivityOperatorCommands",
    "nexusoperation.enableStandalone",
];

/// The endpoint of standalone Nexus operations, and its task queue.
pub(super) const OPERATIONS: &str = "operations";

/// The interval between rounds.
const ROUND: Duration = Duration::from_secs(2);

/// Shared objects are changed this many rounds after their creation, so that some are created
/// before a partition and changed during it.
const LAG_ROUNDS: u64 = 2;

/// The deadline of each call, including polls.
const TIMEOUT: Duration = Duration::from_secs(4);

/// A timeout or interval that does not elapse during a drill.
const LONG: prost_types::Duration = prost_types::Duration {
    seconds: 86_400,
    nanos: 0,
};

/// Runs the rounds of one client until the workload stops.
pub(super) async fn run(traffic: Arc<Traffic>, client: usize, home: usize) {
    let round = |round: u64| {
        let caller = Caller {
            traffic: traffic.clone(),
            client,
            home,
            round,
        };
        async move {
            // A generator stops at a failed call that its later calls depend on.
            let _ = tokio::join!(
                Box::pin(activities::operate(&caller)),
                Box::pin(activities::respond(&caller)),
                Box::pin(activities::change_shared(&caller)),
                Box::pin(standalone::operate(&caller)),
                Box::pin(standalone::change_shared(&caller)),
                Box::pin(operations::operate(&caller)),
                Box::pin(operations::change_shared(&caller)),
                Box::pin(workflows::operate(&caller)),
                Box::pin(workflows::start_shared_child(&caller)),
                Box::pin(workflows::replace_shared(&caller)),
                Box::pin(schedules::replace_shared(&caller)),
                Box::pin(namespace::change(&caller)),
                Box::pin(deployments::pin_workflow(&caller)),
                Box::pin(deployments::roll_out_shared(&caller)),
                Box::pin(deployments::create_and_delete(&caller)),
            );
        }
    };
    on_schedule(&traffic.stop, Some(ROUND), round).await;
}

/// One client in one round.
struct Caller {
    traffic: Arc<Traffic>,
    client: usize,
    home: usize,
    round: u64,
}

impl Caller {
    fn side(&self) -> &Side {
        &self.traffic.sides[self.home]
    }

    /// Returns an id that no other client or round uses.
    fn id(&self, prefix: &str) -> String {
        format!("{prefix}-{}-{}", self.client, self.round)
    }

    /// Returns the round whose shared objects this round changes.
    fn earlier_round(&self) -> Option<u64> {
        self.round.checked_sub(LAG_ROUNDS)
    }

    /// Sends a request about `target` and records the result.
    async fn call<R: Name, T, F>(
        &self,
        target: &str,
        rpc: impl FnOnce(Side, Request<R>) -> F,
        request: R,
    ) -> Result<T, Status>
    where
        F: Future<Output = Result<Response<T>, Status>>,
    {
        self.send(target, None, rpc, request).await
    }

    /// Like [`Self::call`], for a request whose effect a checker reads back.
    async fn set<R: Name, T, F>(
        &self,
        setting: Setting,
        rpc: impl FnOnce(Side, Request<R>) -> F,
        request: R,
    ) -> Result<T, Status>
    where
        F: Future<Output = Result<Response<T>, Status>>,
    {
        let target = setting.name.clone();
        self.send(&target, Some(setting), rpc, request).await
    }

    async fn send<R: Name, T, F>(
        &self,
        target: &str,
        setting: Option<Setting>,
        rpc: impl FnOnce(Side, Request<R>) -> F,
        request: R,
    ) -> Result<T, Status>
    where
        F: Future<Output = Result<Response<T>, Status>>,
    {
        let begun = Instant::now();
        let outcome = rpc(self.side().clone(), timed(request, TIMEOUT)).await;
        let op = Op::Request {
            rpc: format!("{}.{}", R::PACKAGE, R::NAME.trim_end_matches("Request")),
            setting,
        };
        self.record(op, (target, ""), begun, outcome.as_ref().map(drop));
        outcome.map(Response::into_inner)
    }

    fn record(&self, op: Op, (id, run): (&str, &str), begun: Instant, result: Result<(), &Status>) {
        let (oracle, cluster) = (&self.traffic.oracle, &self.side().cluster);
        oracle.record(cluster, op, id, run, begun.elapsed(), result);
    }

    /// Starts a workflow on a task queue named after it, and returns its run id.
    async fn start_parked(&self, id: &str) -> Result<String, Status> {
        let client = &self.side().client;
        let request = StartWorkflowExecutionRequest {
            task_queue: Some(queue(id)),
            request_id: self.id(id),
            ..start_request(client, id, &Script::default().input(0))
        };
        let begun = Instant::now();
        let outcome = start_as(client, request).await;
        let run = outcome.as_deref().unwrap_or_default();
        self.record(Op::Start, (id, run), begun, outcome.as_ref().map(drop));
        outcome
    }

    /// Polls the next workflow task of a parked workflow and returns its token.
    async fn poll_workflow_task(&self, id: &str) -> Result<bytes::Bytes, Status> {
        let request = PollWorkflowTaskQueueRequest {
            namespace: NAMESPACE.to_owned(),
            task_queue: Some(queue(id)),
            ..Default::default()
        };
        let task = self.call(id, rpc!(api.poll_workflow_task_queue), request);
        non_empty(task.await?.task_token)
    }

    /// Completes the next workflow task of a parked workflow with `commands`.
    async fn complete_workflow_task(&self, id: &str, commands: Vec<Command>) -> Result<(), Status> {
        let request = RespondWorkflowTaskCompletedRequest {
            namespace: NAMESPACE.to_owned(),
            task_token: self.poll_workflow_task(id).await?,
            commands,
            ..Default::default()
        };
        let response = self.call(id, rpc!(api.respond_workflow_task_completed), request);
        response.await.map(drop)
    }
}

/// Fails if a poll returned no task.
fn non_empty(token: bytes::Bytes) -> Result<bytes::Bytes, Status> {
    match token.is_empty() {
        true => Err(Status::not_found("the poll returned no task")),
        false => Ok(token),
    }
}

fn queue(name: &str) -> TaskQueue {
    TaskQueue {
        name: name.to_owned(),
        ..Default::default()
    }
}

fn mask(path: &str) -> Option<FieldMask> {
    Some(FieldMask {
        paths: vec![path.to_owned()],
    })
}

/// Returns `text` as a JSON payload.
fn json(text: &str) -> Payloads {
    payloads(format!("{text:?}").into())
}
