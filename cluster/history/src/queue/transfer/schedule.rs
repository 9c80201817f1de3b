//! Carries out what a schedule decided: starts workflows, with ids that make repetition harmless, and sees to those that are
//! in their way. Then the schedule is told.

use futures::future::join_all;
use proto_ids::{EventId, RunKey};
use proto_messages::{
    meridian::{
        history::v1 as internal,
        record::v1::{ActionClosed, ActionStarted, RunningCheck, ScheduleReported},
    },
    schedule::IDENTITY_PREFIX,
    temporal::api::{
        common::v1::WorkflowExecution, enums::v1::WorkflowExecutionStatus,
        workflowservice::v1 as public,
    },
};
use tonic::{Code, Status};

use cluster_core::{
    MutableState,
    component::schedule::{ReportActions, ScheduleActions},
};
use cluster_shard::{Outcome, QueuedTask, Shard};

use super::namespace_name;
use crate::queue::{
    ExecutorDeps, other_runs,
    outcome::{LATER, after_call, after_read, apply_to_run},
};

/// Workflows that are started at a time.
const AT_ONCE: usize = 10;

/// Executes the task.
pub async fn act(deps: &ExecutorDeps, shard: &Shard, task: &QueuedTask, id: EventId) -> Outcome {
    let run = &task.run;
    let namespace = match namespace_name(deps, run, run.namespace_id.as_str()).await {
        Ok(Some(namespace)) => namespace,
        Ok(None) => return Outcome::Done,
        Err(outcome) => return outcome,
    };
    let mut is_asked = false;
    loop {
        let look = |ms: &MutableState| ms.schedule_actions(id, AT_ONCE);
        let actions = match shard.read(run, look).await {
            Ok(Some(actions)) => actions,
            Ok(None) => return Outcome::Done,
            Err(error) => return after_read(error),
        };
        if let Err(wait) = deps.scheduled_starts.take(&namespace, actions.starts.len()) {
            return Outcome::Retry(wait.min(LATER));
        }
        let is_last = actions.starts.len() < AT_ONCE;
        let acting = Acting {
            deps,
            run,
            namespace: &namespace,
            actions: &actions,
            repeat: (actions.first_due).and_then(|due| other_runs::repeat(deps, task, due)),
        };
        let mut failed = None;
        let mut reported = ScheduleReported::default();
        if !std::mem::replace(&mut is_asked, true) {
            for execution in &actions.running {
                match acting.ask(execution).await {
                    Ok(closed) => reported.closed.extend(closed),
                    Err(outcome) => failed = Some(outcome),
                }
            }
        }
        let starts = actions.starts.iter().map(|start| acting.start(start));
        for started in join_all(starts).await {
            match started {
                Ok(started) => reported.started.push(started),
                Err(outcome) => failed = Some(outcome),
            }
        }
        let report = ReportActions {
            first_run_id: actions.first_run_id.clone(),
            reported,
        };
        let told = apply_to_run(shard, run, report.into()).await;
        if let Some(outcome) = failed {
            return outcome;
        }
        if is_last || !matches!(told, Outcome::Done) {
            return told;
        }
    }
}

struct Acting<'a> {
    deps: &'a ExecutorDeps,
    run: &'a RunKey,
    namespace: &'a str,
    actions: &'a ScheduleActions,
    /// Set if the starts may have been sent before.
    repeat: Option<internal::TaskRepeat>,
}

impl Acting<'_> {
    fn identity(&self) -> String {
        let id = &self.actions.schedule_id;
        format!("{IDENTITY_PREFIX}{}-{id}", self.namespace)
    }

    /// Starts one workflow. One that cannot be started, now or later, is reported without a run.
    async fn start(
        &self,
        request: &public::StartWorkflowExecutionRequest,
    ) -> Result<ActionStarted, Outcome> {
        let request_id = request.request_id.clone();
        let call = internal::StartWorkflowExecutionRequest {
            namespace_id: self.run.namespace_id.to_string(),
            request: Some(public::StartWorkflowExecutionRequest {
                namespace: self.namespace.to_owned(),
                identity: self.identity(),
                ..request.clone()
            }),
            task_repeat: self.repeat,
            ..Default::default()
        };
        let run_id = match self.deps.history.start_workflow_execution(call).await {
            Ok(started) => started.run_id,
            Err(error) if is_final(&error) || is_unknown_version(request, &error) => {
                tracing::info!(
                    schedule = %self.run, workflow_id = request.workflow_id,
                    error = error.message(), "a schedule failed to start a workflow"
                );
                String::new()
            }
            Err(error) => return Err(after_call(&error, self.run)),
        };
        Ok(ActionStarted { request_id, run_id })
    }

    /// Sees to a workflow that is in the way. Returns its end if it has closed.
    async fn ask(&self, execution: &WorkflowExecution) -> Result<Option<ActionClosed>, Outcome> {
        let asked = match self.actions.check {
            RunningCheck::Unspecified => return Ok(None),
            RunningCheck::Look => Ok(()),
            RunningCheck::Cancel => self.cancel(execution).await,
            RunningCheck::Terminate => self.terminate(execution).await,
        };
        match asked {
            Ok(()) if self.actions.check != RunningCheck::Look => return Ok(None),
            Ok(()) => {}
            // It may have closed without the schedule knowing.
            Err(error) if error.code() == Code::NotFound => {}
            Err(error) => return Err(after_call(&error, self.run)),
        }
        let status = self.status(execution).await;
        let status = status.map_err(|error| after_call(&error, self.run))?;
        Ok(status.map(|status| ActionClosed {
            workflow_id: execution.workflow_id.clone(),
            run_id: execution.run_id.clone(),
            status: status.into(),
            ..Default::default()
        }))
    }

    /// How the chain of runs has ended; `None` while it goes on.
    async fn status(
        &self,
        execution: &WorkflowExecution,
    ) -> Result<Option<WorkflowExecutionStatus>, Status> {
        let call = internal::DescribeWorkflowExecutionRequest {
            namespace_id: self.run.namespace_id.to_string(),
            request: Some(public::DescribeWorkflowExecutionRequest {
                execution: Some(current(execution)),
                ..Default::default()
            }),
        };
        // Nobody knows any more how it ended.
        let gone = Ok(Some(WorkflowExecutionStatus::Unspecified));
        let found = match self.deps.history.describe_workflow_execution(call).await {
            Ok(found) => found.workflow_execution_info.unwrap_or_default(),
            Err(error) if error.code() == Code::NotFound => return gone,
            Err(error) => return Err(error),
        };
        if found.first_run_id != execution.run_id {
            return gone;
        }
        // One that is paused has not ended.
        let open = [
            WorkflowExecutionStatus::Running,
            WorkflowExecutionStatus::Paused,
        ];
        Ok(Some(found.status()).filter(|status| !open.contains(status)))
    }

    async fn cancel(&self, execution: &WorkflowExecution) -> Result<(), Status> {
        let call = internal::RequestCancelWorkflowExecutionRequest {
            namespace_id: self.run.namespace_id.to_string(),
            request: Some(public::RequestCancelWorkflowExecutionRequest {
                namespace: self.namespace.to_owned(),
                workflow_execution: Some(current(execution)),
                identity: self.identity(),
                request_id: format!("{}-overlap", execution.run_id),
                first_execution_run_id: execution.run_id.clone(),
                reason: "cancelled by schedule overlap policy".to_owned(),
                ..Default::default()
            }),
            ..Default::default()
        };
        let asked = self.deps.history.request_cancel_workflow_execution(call);
        asked.await.map(drop)
    }

    async fn terminate(&self, execution: &WorkflowExecution) -> Result<(), Status> {
        let call = internal::TerminateWorkflowExecutionRequest {
            namespace_id: self.run.namespace_id.to_string(),
            request: Some(public::TerminateWorkflowExecutionRequest {
                namespace: self.namespace.to_owned(),
                workflow_execution: Some(current(execution)),
                identity: self.identity(),
                first_execution_run_id: execution.run_id.clone(),
                reason: "terminated by schedule overlap policy".to_owned(),
                ..Default::default()
            }),
            ..Default::default()
        };
        let asked = self.deps.history.terminate_workflow_execution(call);
        asked.await.map(drop)
    }
}

/// The chain's run of now.
fn current(execution: &WorkflowExecution) -> WorkflowExecution {
    WorkflowExecution {
        workflow_id: execution.workflow_id.clone(),
        run_id: String::new(),
    }
}

/// Whether another try would fail like this one.
fn is_final(error: &Status) -> bool {
    matches!(
        error.code(),
        Code::AlreadyExists | Code::InvalidArgument | Code::NotFound | Code::PermissionDenied
    )
}

/// Whether the start's override names an unknown version. Namespace errors have details.
fn is_unknown_version(request: &public::StartWorkflowExecutionRequest, error: &Status) -> bool {
    request.versioning_override.is_some()
        && error.code() == Code::FailedPrecondition
        && error.details().is_empty()
}
