//! A batch job that resets workflows. It finds for each the event to go back to, and knows the runs that it made itself: they
//! stand in the lists that it goes by, beside those that they replaced.

use proto_messages::{
    meridian::history::v1::{
        DescribeWorkflowExecutionRequest, GetWorkflowExecutionHistoryRequest,
        GetWorkflowExecutionHistoryReverseRequest, ResetWorkflowExecutionRequest,
    },
    temporal::api::{
        batch::v1::BatchOperationReset,
        common::v1::{ResetOptions, WorkflowExecution, reset_options::Target},
        enums::v1::{EventType, ResetType},
        history::v1::{History, HistoryEvent},
        workflowservice::v1 as public,
    },
    time::from_proto,
};
use tonic::{Code, Status};

use cluster_rpc::status;

use super::{Ended, Job};

impl Job<'_> {
    pub(super) async fn reset(
        &self,
        execution: &WorkflowExecution,
        operation: BatchOperationReset,
    ) -> Result<Ended, Status> {
        let options = options(&operation);
        let searches_history = matches!(
            options.target,
            Some(Target::FirstWorkflowTask(()) | Target::LastWorkflowTask(()))
        );
        let found = match self.describe(execution).await {
            // Temporal counts a missing run as failed for these targets, and otherwise as done.
            Err(error) if error.code() == Code::NotFound && searches_history => {
                return Err(status::failed_precondition(error.message()));
            }
            found => found?,
        };
        if self.is_done(execution, &found).await? {
            // Whoever lists workflows wants to have each of them counted.
            return Ok(match self.step.listed.is_empty() {
                true => Ended::Own,
                false => Ended::Complete,
            });
        }
        let (run_id, event_id) = self.point(execution, &found, &options).await?;
        let request = public::ResetWorkflowExecutionRequest {
            namespace: self.namespace.name.to_string(),
            workflow_execution: Some(WorkflowExecution {
                workflow_id: execution.workflow_id.clone(),
                run_id,
            }),
            reason: self.step.request.reason.clone(),
            workflow_task_finish_event_id: event_id,
            request_id: self.request_id(execution),
            #[expect(deprecated, reason = "clients still send it")]
            reset_reapply_type: options.reset_reapply_type,
            reset_reapply_exclude_types: options.reset_reapply_exclude_types,
            post_reset_operations: operation.post_reset_operations,
            identity: operation.identity,
        };
        let call = ResetWorkflowExecutionRequest {
            namespace_id: self.namespace.id.to_string(),
            gateway_attempt: None,
            request: Some(request),
        };
        self.deps.history.reset_workflow_execution(call).await?;
        Ok(Ended::Complete)
    }

    /// Whether this job has reset the run before, or made it.
    async fn is_done(
        &self,
        execution: &WorkflowExecution,
        found: &public::DescribeWorkflowExecutionResponse,
    ) -> Result<bool, Status> {
        let extended = found.workflow_extended_info.as_ref();
        let replaced_by = extended.map_or("", |info| &info.reset_run_id);
        if self.has_made(found) || replaced_by.is_empty() {
            return Ok(self.has_made(found));
        }
        let next = WorkflowExecution {
            workflow_id: execution.workflow_id.clone(),
            run_id: replaced_by.to_owned(),
        };
        match self.describe(&next).await {
            Ok(next) => Ok(self.has_made(&next)),
            Err(gone) if gone.code() == Code::NotFound => Ok(false),
            Err(error) => Err(error),
        }
    }

    fn has_made(&self, run: &public::DescribeWorkflowExecutionResponse) -> bool {
        let own = self.step.first_run_id.as_str();
        let extended = run.workflow_extended_info.as_ref();
        extended.is_some_and(|info| info.request_id_infos.keys().any(|id| id.starts_with(own)))
    }

    pub(super) async fn describe(
        &self,
        execution: &WorkflowExecution,
    ) -> Result<public::DescribeWorkflowExecutionResponse, Status> {
        let call = DescribeWorkflowExecutionRequest {
            namespace_id: self.namespace.id.to_string(),
            request: Some(public::DescribeWorkflowExecutionRequest {
                execution: Some(execution.clone()),
                ..Default::default()
            }),
        };
        self.deps.history.describe_workflow_execution(call).await
    }

    /// The run to go back to, and the event in it.
    async fn point(
        &self,
        execution: &WorkflowExecution,
        found: &public::DescribeWorkflowExecutionResponse,
        options: &ResetOptions,
    ) -> Result<(String, i64), Status> {
        let run_id = execution.run_id.clone();
        match &options.target {
            Some(Target::FirstWorkflowTask(())) => Ok((run_id, self.first_task(execution).await?)),
            Some(Target::LastWorkflowTask(())) => Ok((run_id, self.last_task(execution).await?)),
            Some(Target::WorkflowTaskId(id)) => Ok((run_id, *id)),
            Some(Target::BuildId(build_id)) => {
                self.build(found, build_id, options.current_run_only)
            }
            None => Err(status::invalid_argument("batch reset missing target")),
        }
    }

    fn build(
        &self,
        found: &public::DescribeWorkflowExecutionResponse,
        build_id: &str,
        current_run_only: bool,
    ) -> Result<(String, i64), Status> {
        let refuse = |what: &str| Err(status::failed_precondition(format!("{what} {build_id}")));
        let info = found.workflow_execution_info.as_ref();
        let run = info.and_then(|info| info.execution.as_ref());
        let points = info.and_then(|info| info.auto_reset_points.as_ref());
        let mut points = points.into_iter().flat_map(|points| &points.points);
        let Some(point) = points.find(|point| point.build_id == build_id) else {
            return refuse("there is no reset point for build");
        };
        let expires = point.expire_time.as_ref().map(from_proto);
        let now = self.deps.batches.now();
        if !point.resettable || expires.is_some_and(|at| !at.is_zero() && at < now) {
            return refuse("the reset point is no longer usable for build");
        }
        if current_run_only && run.is_none_or(|run| run.run_id != point.run_id) {
            return refuse("an earlier run has the reset point for build");
        }
        Ok((point.run_id.clone(), point.first_workflow_task_completed_id))
    }

    async fn first_task(&self, execution: &WorkflowExecution) -> Result<i64, Status> {
        let mut scheduled = None;
        let mut next_page_token = Default::default();
        loop {
            let call = GetWorkflowExecutionHistoryRequest {
                namespace_id: self.namespace.id.to_string(),
                request: Some(public::GetWorkflowExecutionHistoryRequest {
                    execution: Some(execution.clone()),
                    next_page_token,
                    ..Default::default()
                }),
                ..Default::default()
            };
            let page = self
                .deps
                .history
                .get_workflow_execution_history(call)
                .await?;
            for event in events(page.history) {
                match event.event_type() {
                    EventType::WorkflowTaskCompleted => return Ok(event.event_id),
                    EventType::WorkflowTaskScheduled => {
                        scheduled.get_or_insert(event.event_id);
                    }
                    _ => {}
                }
            }
            if page.next_page_token.is_empty() {
                return after_scheduled(scheduled);
            }
            next_page_token = page.next_page_token;
        }
    }

    async fn last_task(&self, execution: &WorkflowExecution) -> Result<i64, Status> {
        let mut scheduled = None;
        let mut next_page_token = Default::default();
        loop {
            let call = GetWorkflowExecutionHistoryReverseRequest {
                namespace_id: self.namespace.id.to_string(),
                request: Some(public::GetWorkflowExecutionHistoryReverseRequest {
                    execution: Some(execution.clone()),
                    next_page_token,
                    ..Default::default()
                }),
            };
            let history = &self.deps.history;
            let page = history.get_workflow_execution_history_reverse(call).await?;
            for event in events(page.history) {
                match event.event_type() {
                    EventType::WorkflowTaskCompleted => return Ok(event.event_id),
                    EventType::WorkflowTaskScheduled => scheduled = Some(event.event_id),
                    _ => {}
                }
            }
            if page.next_page_token.is_empty() {
                return after_scheduled(scheduled);
            }
            next_page_token = page.next_page_token;
        }
    }
}

fn events(history: Option<History>) -> impl Iterator<Item = HistoryEvent> {
    history.unwrap_or_default().events.into_iter()
}

/// Where no workflow task was completed, one goes back to the first that was scheduled.
fn after_scheduled(scheduled: Option<i64>) -> Result<i64, Status> {
    let nothing = || status::failed_precondition("unable to find any scheduled or completed task");
    scheduled.map(|id| id + 1).ok_or_else(nothing)
}

/// The options, also where a client gave them in the older way.
#[expect(deprecated, reason = "clients still send it")]
fn options(operation: &BatchOperationReset) -> ResetOptions {
    if let Some(options) = &operation.options {
        return options.clone();
    }
    let target = match operation.reset_type() {
        ResetType::FirstWorkflowTask => Some(Target::FirstWorkflowTask(())),
        ResetType::LastWorkflowTask => Some(Target::LastWorkflowTask(())),
        ResetType::Unspecified => None,
    };
    ResetOptions {
        target,
        reset_reapply_type: operation.reset_reapply_type,
        ..Default::default()
    }
}
