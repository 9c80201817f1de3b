//! Drives single workflows step by step, as their client and their worker. Each has a task queue of
//! its own name.

use std::time::Duration;

use anyhow::Context;
use proto_messages::temporal::api::{
    command::v1::{Command, StartChildWorkflowExecutionCommandAttributes, command::Attributes},
    common::v1::{Callback, WorkflowType},
    enums::v1::{CommandType, EventType, ParentClosePolicy},
    history::v1::HistoryEvent,
    taskqueue::v1::TaskQueue,
    workflowservice::v1 as api,
};
use scenarios_load::{
    client::{CALL_TIMEOUT, Client, Whose},
    connect::timed,
};
use tokio::time::{Instant, sleep};

use crate::workload::Side;

const WITHIN: Duration = Duration::from_secs(120);
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// One workflow id in one namespace.
pub(super) struct Workflow {
    pub client: Client,
}

impl Workflow {
    pub fn new(side: &Side, namespace: &str, id: &str) -> Self {
        Self {
            client: Client::new(side.client.connections().clone(), namespace, id),
        }
    }

    pub fn id(&self) -> &str {
        self.client.queue()
    }

    pub fn name(&self) -> String {
        format!("{}/{}", self.client.namespace(), self.id())
    }

    /// Retries while the namespace is new.
    pub async fn start(&self, completion_callbacks: Vec<Callback>) -> anyhow::Result<()> {
        let request = api::StartWorkflowExecutionRequest {
            namespace: self.client.namespace().to_owned(),
            workflow_id: self.id().to_owned(),
            workflow_type: workflow_type(),
            task_queue: queue(self.id()),
            request_id: self.id().to_owned(),
            completion_callbacks,
            ..Default::default()
        };
        let started = retry(|| async {
            let mut api = self.client.connections().api();
            Ok(api
                .start_workflow_execution(timed(request.clone(), CALL_TIMEOUT))
                .await?)
        });
        started
            .await
            .map(drop)
            .with_context(|| format!("cannot start {}", self.name()))
    }

    /// Completes the next workflow task.
    pub async fn respond(&self, commands: Vec<Command>) -> anyhow::Result<()> {
        let (mut api, namespace) = (self.client.connections().api(), self.client.namespace());
        let poll = api::PollWorkflowTaskQueueRequest {
            namespace: namespace.to_owned(),
            task_queue: queue(self.id()),
            ..Default::default()
        };
        let task = api
            .poll_workflow_task_queue(timed(poll, WITHIN))
            .await?
            .into_inner();
        anyhow::ensure!(
            !task.task_token.is_empty(),
            "{} gets no workflow task",
            self.name()
        );
        let response = api::RespondWorkflowTaskCompletedRequest {
            namespace: namespace.to_owned(),
            task_token: task.task_token,
            commands,
            ..Default::default()
        };
        let completed = api
            .respond_workflow_task_completed(timed(response, CALL_TIMEOUT))
            .await;
        completed
            .map(drop)
            .with_context(|| format!("cannot complete a task of {}", self.name()))
    }

    pub async fn complete(&self) -> anyhow::Result<()> {
        let attributes = Attributes::CompleteWorkflowExecutionCommandAttributes(Default::default());
        self.respond(vec![command(
            CommandType::CompleteWorkflowExecution,
            attributes,
        )])
        .await
    }

    /// Starts this workflow with a child that its close terminates. Both then wait.
    #[expect(deprecated, reason = "it is how a command names a namespace")]
    pub async fn start_with_child(&self, child: &Self) -> anyhow::Result<()> {
        let attributes = StartChildWorkflowExecutionCommandAttributes {
            namespace: child.client.namespace().to_owned(),
            workflow_id: child.id().to_owned(),
            workflow_type: workflow_type(),
            task_queue: queue(child.id()),
            parent_close_policy: ParentClosePolicy::Terminate.into(),
            ..Default::default()
        };
        let attributes = Attributes::StartChildWorkflowExecutionCommandAttributes(attributes);
        self.start(Vec::new()).await?;
        self.respond(vec![command(
            CommandType::StartChildWorkflowExecution,
            attributes,
        )])
        .await?;
        child.respond(Vec::new()).await?;
        self.respond(Vec::new()).await
    }

    pub async fn terminate(&self) -> anyhow::Result<()> {
        Ok(self.client.terminate(self.id(), "by mistake").await?)
    }

    /// Resets it to its last workflow task.
    pub async fn reset(&self) -> anyhow::Result<()> {
        let events = self.events().await?;
        let last = events
            .iter()
            .rfind(|it| it.event_type() == EventType::WorkflowTaskCompleted);
        let last = last.context("it has completed no workflow task")?.event_id;
        self.client.reset(self.id(), "", last, "rescue").await?;
        Ok(())
    }

    /// Returns the history of its current run in this cluster.
    pub async fn events(&self) -> Result<Vec<HistoryEvent>, tonic::Status> {
        self.client.history(self.id(), "", Whose::Own).await
    }

    pub async fn has(&self, kind: EventType) -> anyhow::Result<bool> {
        Ok(self
            .events()
            .await?
            .iter()
            .any(|event| event.event_type() == kind))
    }

    pub async fn wait_for(&self, kind: EventType) -> anyhow::Result<()> {
        let has = retry(|| async {
            anyhow::ensure!(self.has(kind).await?, "it has other events");
            Ok(())
        });
        has.await
            .with_context(|| format!("{} has no event {kind:?}", self.name()))
    }
}

pub(super) fn command(kind: CommandType, attributes: Attributes) -> Command {
    Command {
        command_type: kind.into(),
        attributes: Some(attributes),
        ..Default::default()
    }
}

pub(super) fn queue(name: &str) -> Option<TaskQueue> {
    Some(TaskQueue {
        name: name.to_owned(),
        ..Default::default()
    })
}

fn workflow_type() -> Option<WorkflowType> {
    let name = "by-hand".to_owned();
    Some(WorkflowType { name })
}

/// Returns the last error if the attempts do not succeed in time.
pub(super) async fn retry<T, F>(attempt: impl Fn() -> F) -> anyhow::Result<T>
where
    F: Future<Output = anyhow::Result<T>>,
{
    let deadline = Instant::now() + WITHIN;
    loop {
        match attempt().await {
            Err(_) if Instant::now() < deadline => sleep(POLL_INTERVAL).await,
            result => return result,
        }
    }
}
