//! One workflow that receives one mutated request, and the worker that then takes its tasks.

use std::{collections::BTreeSet, sync::LazyLock, time::Duration};

use anyhow::{Context, Result, bail, ensure};
use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use prost_reflect::{DescriptorPool, DynamicMessage, ReflectMessage};
use proto_messages::temporal::api::{
    enums::v1::{EventType, PendingActivityState, PendingWorkflowTaskState},
    taskqueue::v1::TaskQueue,
    workflowservice::v1 as api,
};
use serde_json::Value as Json;
use tonic::{Code, Status, body::Body};
use tower::ServiceExt;

use super::{
    dice::Dice,
    mutation::mutate,
    stored::{self, PATIENCE, eventually},
    wire::InOrder,
};
use crate::cluster::{Cluster, within};

pub static POOL: LazyLock<DescriptorPool> =
    LazyLock::new(|| DescriptorPool::decode(proto_messages::DESCRIPTORS).unwrap());

/// The Nexus endpoint that has a handler.
pub const HANDLED: &str = "handled";
/// A workflow with a tiny timeout has tasks without end.
const TASKS_MAX: usize = 4;
/// A refusal costs far less than the checks of a run.
const ATTEMPTS_MAX: usize = 4;

pub struct Case<'a> {
    pub cluster: &'a Cluster,
    /// The workflow id and the task queue. Every other workflow id of the case starts with it.
    pub id: String,
    pub dice: Dice,
    /// The mutations so far.
    pub changes: Vec<String>,
}

/// Builds the message with this name below `temporal.api`.
pub fn message(name: &str, json: Json) -> DynamicMessage {
    let descriptor = POOL.get_message_by_name(&format!("temporal.api.{name}"));
    DynamicMessage::deserialize(descriptor.expect(name), json).expect(name)
}

/// Builds the request of a method in the namespace `orders`.
pub fn request(method: &str, mut json: Json) -> DynamicMessage {
    json["namespace"] = "orders".into();
    message(&format!("workflowservice.v1.{method}Request"), json)
}

/// Returns whether the server accepted a request. A refusal must be a clear client error.
pub fn is_accepted<T>(response: Result<T, Status>) -> Result<bool> {
    let Err(status) = response else {
        return Ok(true);
    };
    let is_of_client = matches!(
        status.code(),
        Code::InvalidArgument
            | Code::NotFound
            | Code::AlreadyExists
            | Code::FailedPrecondition
            | Code::PermissionDenied
            | Code::ResourceExhausted
            | Code::Unimplemented
    );
    ensure!(
        is_of_client && !status.message().is_empty(),
        "refused with {:?}: {:.300}",
        status.code(),
        status.message()
    );
    Ok(false)
}

/// Sends the request as bytes, because the generated types cannot hold every mutation.
pub async fn send(cluster: &Cluster, request: &DynamicMessage) -> Result<(), Status> {
    let descriptor = request.descriptor();
    let method = descriptor.name().trim_end_matches("Request");
    let encoded = request.encode_in_order();
    let frame = [&[0][..], &(encoded.len() as u32).to_be_bytes(), &encoded].concat();
    let path = format!("/temporal.api.workflowservice.v1.WorkflowService/{method}");
    let request = http::Request::post(path)
        .header("content-type", "application/grpc")
        .header("te", "trailers")
        .body(Body::new(Full::new(Bytes::from(frame))));
    let exchange = async {
        let response = cluster.channel.clone().oneshot(request.unwrap()).await;
        let response = response.map_err(|error| Status::from_error(error.into()))?;
        let status = match Status::from_header_map(response.headers()) {
            None => {
                let body = response.into_body().collect().await?;
                body.trailers().and_then(Status::from_header_map)
            }
            early => early,
        };
        match status.unwrap_or_else(|| Status::unknown("a response without a status")) {
            status if status.code() == Code::Ok => Ok(()),
            status => Err(status),
        }
    };
    let response = tokio::time::timeout(PATIENCE, exchange).await;
    response.unwrap_or_else(|_| Err(Status::deadline_exceeded("the call hangs")))
}

/// The next thing that the server owes a running workflow.
#[derive(Clone, Debug, PartialEq)]
enum Owed {
    WorkflowTask {
        queue: String,
    },
    ActivityTask {
        queue: String,
    },
    /// The outcome of a child's start, an external signal or cancellation, or a Nexus operation.
    Outcome,
}

impl Case<'_> {
    /// Applies one to three mutations.
    pub fn mutated(&mut self, mut message: DynamicMessage) -> DynamicMessage {
        for _ in 0..=self.dice.below(3) {
            let change = mutate(&mut message, &mut self.dice);
            let name = message.descriptor().name().to_owned();
            self.changes.push(format!("{name}{change}"));
        }
        message
    }

    /// Sends a valid request.
    pub async fn call(&self, method: &str, json: Json) -> Result<()> {
        let response = send(self.cluster, &request(method, json)).await;
        response.with_context(|| format!("a valid {method} failed"))
    }

    /// Sends mutations of a request until the server accepts one. Returns whether it did.
    pub async fn try_mutated(&mut self, method: &str, json: Json) -> Result<bool> {
        let valid = request(method, json);
        for _ in 0..ATTEMPTS_MAX {
            let request = self.mutated(valid.clone());
            if is_accepted(send(self.cluster, &request).await)? {
                return Ok(true);
            }
            self.changes.push("(refused)".into());
        }
        Ok(false)
    }

    pub async fn workflow_task(&self, queue: &str) -> Result<api::PollWorkflowTaskQueueResponse> {
        let request = api::PollWorkflowTaskQueueRequest {
            namespace: "orders".into(),
            task_queue: task_queue(queue),
            ..Default::default()
        };
        let mut client = stored::client(self.cluster);
        let task = client.poll_workflow_task_queue(within(request, PATIENCE.as_millis() as u64));
        let task = task.await.context("poll a workflow task")?.into_inner();
        ensure!(!task.task_token.is_empty(), "no workflow task arrives");
        Ok(task)
    }

    pub async fn activity_token(&self, queue: &str) -> Result<Bytes> {
        let request = api::PollActivityTaskQueueRequest {
            namespace: "orders".into(),
            task_queue: task_queue(queue),
            ..Default::default()
        };
        let mut client = stored::client(self.cluster);
        let task = client.poll_activity_task_queue(within(request, PATIENCE.as_millis() as u64));
        let task = task.await.context("poll an activity task")?.into_inner();
        ensure!(!task.task_token.is_empty(), "no activity task arrives");
        Ok(task.task_token)
    }

    /// Checks that every task of the case's workflows reaches a poller, and then terminates them.
    pub async fn dispatch_and_terminate(&self) -> Result<()> {
        let mut done = BTreeSet::new();
        loop {
            let runs = stored::runs(self.cluster).await;
            let mut ids = runs.iter().map(|run| run.workflow_id.to_string());
            let Some(id) = ids.find(|id| id.starts_with(&self.id) && !done.contains(id)) else {
                break;
            };
            self.dispatch(&id).await?;
            done.insert(id);
        }
        for id in done {
            stored::terminate(self.cluster, &id).await?;
        }
        Ok(())
    }

    async fn dispatch(&self, id: &str) -> Result<()> {
        for _ in 0..TASKS_MAX {
            let Some(owed) = self.owed(id).await? else {
                break;
            };
            // A timeout may end a task before it is polled.
            let what = format!("the end of the wait for {owed:?}");
            let is_over = eventually(&what, async || {
                tokio::time::sleep(Duration::from_millis(50)).await;
                Ok(self.owed(id).await?.as_ref() != Some(&owed))
            });
            tokio::select! {
                served = self.serve(&owed) => served?,
                over = is_over => over?,
            }
        }
        Ok(())
    }

    async fn serve(&self, owed: &Owed) -> Result<()> {
        let (method, token) = match owed {
            Owed::WorkflowTask { queue } => (
                "RespondWorkflowTaskCompleted",
                self.workflow_task(queue).await?.task_token,
            ),
            Owed::ActivityTask { queue } => (
                "RespondActivityTaskCompleted",
                self.activity_token(queue).await?,
            ),
            Owed::Outcome => std::future::pending().await,
        };
        let completion = request(method, super::scenario::of_task(&token));
        match send(self.cluster, &completion).await {
            Err(status) if status.code() != Code::NotFound => bail!("a valid {method}: {status}"),
            _ => Ok(()),
        }
    }

    async fn owed(&self, id: &str) -> Result<Option<Owed>> {
        let described = stored::describe(self.cluster, id, "").await?;
        let info = described.workflow_execution_info.unwrap_or_default();
        // The tasks of a versioned run wait for a worker of that version.
        if info.close_time.is_some() || info.versioning_info.is_some() {
            return Ok(None);
        }
        if let Some(task) = described.pending_workflow_task {
            let queue = described.execution_config.and_then(|c| c.task_queue);
            let queue = queue.unwrap_or_default().name;
            // A started task buffers all outcomes, and a later attempt waits for its backoff.
            let is_due = task.state() == PendingWorkflowTaskState::Scheduled && task.attempt <= 2;
            return Ok(is_due.then_some(Owed::WorkflowTask { queue }));
        }
        let mut activities = described.pending_activities.into_iter();
        let due =
            activities.find(|a| a.state() == PendingActivityState::Scheduled && a.attempt == 1);
        if let Some(activity) = due {
            let queue = activity.activity_options.and_then(|o| o.task_queue);
            let queue = queue.unwrap_or_default().name;
            return Ok(Some(Owed::ActivityTask { queue }));
        }
        let mut operations = described.pending_nexus_operations.iter();
        let (events, _) = stored::history(self.cluster, id, "").await?;
        let unanswered = events.iter().map(|event| match event.event_type() {
            EventType::StartChildWorkflowExecutionInitiated
            | EventType::SignalExternalWorkflowExecutionInitiated
            | EventType::RequestCancelExternalWorkflowExecutionInitiated => 1,
            EventType::ChildWorkflowExecutionStarted
            | EventType::StartChildWorkflowExecutionFailed
            | EventType::ExternalWorkflowExecutionSignaled
            | EventType::SignalExternalWorkflowExecutionFailed
            | EventType::ExternalWorkflowExecutionCancelRequested
            | EventType::RequestCancelExternalWorkflowExecutionFailed => -1,
            _ => 0,
        });
        let waits = 0 < unanswered.sum::<i32>() || operations.any(|o| o.endpoint == HANDLED);
        Ok(waits.then_some(Owed::Outcome))
    }
}

pub fn task_queue(name: &str) -> Option<TaskQueue> {
    Some(TaskQueue {
        name: name.into(),
        ..Default::default()
    })
}
