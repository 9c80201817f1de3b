//! The workflows with which a Temporal cluster backfills and hands over a namespace. They have
//! fixed ids, so a repeated command finds the run that the previous one started.

use proto_messages::temporal::api::{
    common::v1::{Payload, Payloads, WorkflowType},
    enums::v1::{WorkflowExecutionStatus, WorkflowIdConflictPolicy, WorkflowIdReusePolicy},
    history::v1::history_event::Attributes,
    query::v1::WorkflowQuery,
    taskqueue::v1::TaskQueue,
    workflowservice::v1::{
        QueryWorkflowRequest, RequestCancelWorkflowExecutionRequest, StartWorkflowExecutionRequest,
    },
};
use serde_json::Value;
use tonic::Code;

use super::{
    job::{Job, request_id},
    site::current_run,
};

pub(super) const NAMESPACE: &str = "temporal-system";
const TASK_QUEUE: &str = "default-worker-tq";

pub(super) struct SystemWorkflow<'a> {
    job: &'a Job<'a>,
    kind: &'static str,
    id: String,
}

impl<'a> SystemWorkflow<'a> {
    pub(super) fn new(job: &'a Job<'a>, kind: &'static str, key: &str) -> Self {
        let id = format!("meridian-migrate:{kind}:{key}");
        Self { job, kind, id }
    }

    /// Returns the command with which an operator ends the open run.
    pub(super) fn terminate_command(&self) -> String {
        format!(
            "temporal workflow terminate --address {} -n {NAMESPACE} -w {}",
            self.job.args.from, self.id
        )
    }

    /// Starts a run, unless one is open.
    pub(super) async fn start(&self, input: &Value) -> anyhow::Result<()> {
        let payload = Payload {
            metadata: [("encoding".to_owned(), "json/plain".into())].into(),
            data: input.to_string().into(),
            ..Default::default()
        };
        let request = StartWorkflowExecutionRequest {
            namespace: NAMESPACE.to_owned(),
            workflow_id: self.id.clone(),
            workflow_type: Some(WorkflowType {
                name: self.kind.to_owned(),
            }),
            task_queue: Some(TaskQueue {
                name: TASK_QUEUE.to_owned(),
                ..Default::default()
            }),
            input: Some(Payloads {
                payloads: vec![payload],
            }),
            identity: self.job.identity.clone(),
            request_id: request_id(),
            workflow_id_reuse_policy: WorkflowIdReusePolicy::AllowDuplicate.into(),
            workflow_id_conflict_policy: WorkflowIdConflictPolicy::UseExisting.into(),
            ..Default::default()
        };
        let action = format!("start workflow {}", self.id);
        self.job.temporal.call(&action, request).await.map(drop)
    }

    /// The status of the latest run; `None` if there is none.
    pub(super) async fn status(&self) -> anyhow::Result<Option<WorkflowExecutionStatus>> {
        let run = self.job.temporal.workflow(NAMESPACE, current_run(&self.id));
        Ok(run.await?.map(|run| run.status()))
    }

    /// Whether the latest run completed; `None` while it is open.
    pub(super) async fn has_completed(&self) -> anyhow::Result<Option<bool>> {
        use WorkflowExecutionStatus::{Completed, ContinuedAsNew, Running};
        Ok(match self.status().await? {
            Some(Running | ContinuedAsNew) => None,
            status => Some(status == Some(Completed)),
        })
    }

    /// Describes why the latest run did not complete.
    pub(super) async fn failure(&self) -> anyhow::Result<String> {
        let temporal = self.job.temporal;
        let mut events = temporal.history(NAMESPACE, current_run(&self.id)).await?;
        let cause = match events.pop().and_then(|event| event.attributes) {
            Some(Attributes::WorkflowExecutionFailedEventAttributes(failed)) => {
                let chain = std::iter::successors(failed.failure.as_ref(), |f| f.cause.as_deref());
                let messages: Vec<&str> = chain.map(|f| f.message.as_str()).collect();
                messages.join(": ")
            }
            _ => "it was canceled or terminated".to_owned(),
        };
        Ok(format!("Temporal's workflow {} failed: {cause}", self.id))
    }

    /// Whether the latest run was canceled after it had scheduled `activity`.
    pub(super) async fn was_canceled_after(&self, activity: &str) -> anyhow::Result<bool> {
        if self.status().await? != Some(WorkflowExecutionStatus::Canceled) {
            return Ok(false);
        }
        let events = self.job.temporal.history(NAMESPACE, current_run(&self.id));
        Ok(events
            .await?
            .into_iter()
            .any(|event| match event.attributes {
                Some(Attributes::ActivityTaskScheduledEventAttributes(scheduled)) => {
                    scheduled.activity_type.is_some_and(|t| t.name == activity)
                }
                _ => false,
            }))
    }

    pub(super) async fn cancel(&self) -> anyhow::Result<()> {
        let request = RequestCancelWorkflowExecutionRequest {
            namespace: NAMESPACE.to_owned(),
            workflow_execution: Some(current_run(&self.id)),
            identity: self.job.identity.clone(),
            request_id: request_id(),
            ..Default::default()
        };
        let action = format!("cancel workflow {}", self.id);
        let temporal = self.job.temporal;
        let canceled = temporal.call_unless(Code::NotFound, &action, request);
        canceled.await.map(drop)
    }

    /// Returns `None` if the query fails.
    pub(super) async fn query(&self, name: &str) -> Option<Value> {
        let request = QueryWorkflowRequest {
            namespace: NAMESPACE.to_owned(),
            execution: Some(current_run(&self.id)),
            query: Some(WorkflowQuery {
                query_type: name.to_owned(),
                ..Default::default()
            }),
            ..Default::default()
        };
        let response = self.job.temporal.try_call(request).await.ok()?;
        serde_json::from_slice(&response.query_result?.payloads.first()?.data).ok()
    }
}
