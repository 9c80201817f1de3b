//! Batch jobs: one operation on many workflows. Behind each is a run whose workflow id is the job's.

use cluster_rpc::status;
use namespaces::Namespace;
use proto_messages::{
    attributes::SearchAttributeValue,
    batch,
    meridian::history::v1 as history,
    schedule,
    temporal::api::{
        batch::v1::BatchOperationInfo,
        common::v1::{Payloads, SearchAttributes, WorkflowExecution, WorkflowType},
        enums::v1::{
            BatchOperationState as State, ResourceExhaustedCause, ResourceExhaustedScope,
            WorkflowExecutionStatus, WorkflowIdConflictPolicy, WorkflowIdReusePolicy,
        },
        taskqueue::v1::TaskQueue,
        workflow::v1::WorkflowExecutionInfo,
        workflowservice::v1::{
            DescribeBatchOperationRequest, DescribeBatchOperationResponse,
            ListBatchOperationsRequest, ListBatchOperationsResponse, StartBatchOperationRequest,
            StartBatchOperationResponse, StartWorkflowExecutionRequest, StopBatchOperationRequest,
            StopBatchOperationResponse, TerminateWorkflowExecutionRequest,
            start_batch_operation_request::Operation,
        },
    },
};
use proto_replication::temporal::server::api::adminservice::v1::{
    StartAdminBatchOperationRequest, StartAdminBatchOperationResponse,
};
use schema_store::visibility::query::{Column, Expr, Op, Query, Value};
use tonic::Status;

use super::list;
use crate::{
    edge::{Call, Serve, ServeHere},
    frontend::Host,
    limits, refusal, validate,
};

impl Serve for StartBatchOperationRequest {
    async fn serve(
        mut self,
        host: &Host,
        call: &Call,
    ) -> Result<StartBatchOperationResponse, Status> {
        check_enabled(host, call)?;
        if let Some(
            operation @ (Operation::CancelActivitiesOperation(_)
            | Operation::TerminateActivitiesOperation(_)
            | Operation::DeleteActivitiesOperation(_)
            | Operation::CancelNexusOperationsOperation(_)
            | Operation::TerminateNexusOperationsOperation(_)
            | Operation::DeleteNexusOperationsOperation(_)),
        ) = &self.operation
        {
            return Err(status::invalid_argument(format!(
                "The operation type {} is not supported for this namespace",
                validate::name_of(operation)
            )));
        }
        let limits = host.limits(call.namespace.name.as_str());
        validate::batch(&mut self, limits)?;
        let identity = self.operation.as_ref().map_or("", identity).to_owned();
        // The job of an earlier attempt counts against the limit. The start recognizes its request id.
        let attempt = call.gateway_attempt();
        let describe = DescribeBatchOperationRequest {
            namespace: self.namespace.clone(),
            job_id: self.job_id.clone(),
        };
        let is_started = attempt.is_some_and(|attempt| attempt.is_repeat)
            && describe.serve(host, call).await.is_ok();
        if !is_started {
            admit(host, &call.namespace, &self).await?;
        }
        let request_id = host.ids.for_call(&call.headers);
        let request = history::StartWorkflowExecutionRequest {
            namespace_id: call.namespace_id(),
            request: Some(start(self, batch::DIVISION, identity, request_id)),
            gateway_attempt: attempt,
            ..Default::default()
        };
        let started = host.history.start_workflow_execution(call.onward(request));
        started.await?;
        Ok(StartBatchOperationResponse {})
    }
}

impl ServeHere for StartAdminBatchOperationRequest {
    async fn serve(self, host: &Host) -> Result<StartAdminBatchOperationResponse, Status> {
        validate::admin_batch(&self, host.limits(&self.namespace))?;
        let namespace = host.namespace_named(&self.namespace).await?;
        #[expect(deprecated, reason = "the admin service has the older list")]
        let job = StartBatchOperationRequest {
            namespace: self.namespace,
            visibility_query: self.visibility_query,
            job_id: self.job_id,
            reason: self.reason,
            executions: self.executions,
            ..Default::default()
        };
        admit(host, &namespace, &job).await?;
        let request = history::StartWorkflowExecutionRequest {
            namespace_id: namespace.id.to_string(),
            request: Some(start(
                job,
                batch::ADMIN_DIVISION,
                self.identity,
                host.ids.make(),
            )),
            ..Default::default()
        };
        host.history.start_workflow_execution(request).await?;
        Ok(StartAdminBatchOperationResponse {})
    }
}

/// Fails unless the job's query can be read and there is room for it. Jobs of the admin service are counted apart.
async fn admit(
    host: &Host,
    namespace: &Namespace,
    job: &StartBatchOperationRequest,
) -> Result<(), Status> {
    let (division, most, kind) = match job.operation {
        Some(_) => (batch::DIVISION, &limits::BATCHES, "batch"),
        None => (batch::ADMIN_DIVISION, &limits::ADMIN_BATCHES, "admin batch"),
    };
    let aliases = &namespace.custom_search_attribute_aliases;
    if let Err(fault) = list::parse(&job.visibility_query, aliases) {
        let fault = fault.message();
        let fault = fault.strip_prefix("invalid query: ").unwrap_or(fault);
        return Err(status::invalid_argument(format!(
            "invalid visibility query: {fault}"
        )));
    }
    // A job that has just started or ended must count as such. A visibility store that stays behind
    // is no reason to refuse the job.
    host.history.await_visibility(namespace.id.as_str()).await;
    let query = jobs(division, true);
    let running = host.visibility.visibility_count(&namespace.id, &query);
    let running = running.await.map_err(refusal::of_store)?.total;
    if usize::try_from(running).unwrap_or_default()
        >= host.limits(namespace.name.as_str()).get(most)
    {
        return Err(status::resource_exhausted(
            ResourceExhaustedCause::ConcurrentLimit,
            ResourceExhaustedScope::Namespace,
            format!("Max concurrent {kind} operations is reached"),
        ));
    }
    Ok(())
}

/// Refuses the call where the API is switched off.
fn check_enabled(host: &Host, call: &Call) -> Result<(), Status> {
    let limits = host.limits(call.namespace.name.as_str());
    if limits.is_on(&limits::BATCH_API) {
        return Ok(());
    }
    let text = "Batch operation feature are disabled on this namespace.";
    Err(status::permission_denied(text))
}

/// The start of the run behind a job.
fn start(
    request: StartBatchOperationRequest,
    division: &str,
    identity: String,
    request_id: String,
) -> StartWorkflowExecutionRequest {
    let operation = request.operation.as_ref().map(batch::type_of);
    let keyword = |text: &str| SearchAttributeValue::Keyword(text.to_owned()).to_payload();
    let attributes = [
        ("TemporalNamespaceDivision", keyword(division)),
        ("BatcherUser", keyword(&identity)),
    ];
    StartWorkflowExecutionRequest {
        namespace: request.namespace.clone(),
        workflow_id: request.job_id.clone(),
        workflow_type: Some(WorkflowType {
            name: batch::WORKFLOW_TYPE.to_owned(),
        }),
        task_queue: Some(TaskQueue {
            name: schedule::TASK_QUEUE.to_owned(),
            ..Default::default()
        }),
        identity,
        request_id,
        workflow_id_reuse_policy: WorkflowIdReusePolicy::RejectDuplicate.into(),
        workflow_id_conflict_policy: WorkflowIdConflictPolicy::Fail.into(),
        memo: Some(batch::memo(operation.unwrap_or_default(), &request.reason)),
        search_attributes: Some(SearchAttributes {
            indexed_fields: attributes
                .map(|(name, value)| (name.to_owned(), value))
                .into(),
        }),
        input: Some(Payloads {
            payloads: vec![schedule::payload(&request)],
        }),
        ..Default::default()
    }
}

fn identity(operation: &Operation) -> &str {
    match operation {
        Operation::TerminationOperation(of) => &of.identity,
        Operation::SignalOperation(of) => &of.identity,
        Operation::CancellationOperation(of) => &of.identity,
        Operation::DeletionOperation(of) => &of.identity,
        Operation::ResetOperation(of) => &of.identity,
        Operation::UpdateWorkflowOptionsOperation(of) => &of.identity,
        Operation::UnpauseActivitiesOperation(of) => &of.identity,
        Operation::ResetActivitiesOperation(of) => &of.identity,
        Operation::UpdateActivityOptionsOperation(of) => &of.identity,
        Operation::CancelActivitiesOperation(of) => &of.identity,
        Operation::TerminateActivitiesOperation(of) => &of.identity,
        Operation::DeleteActivitiesOperation(_)
        | Operation::CancelNexusOperationsOperation(_)
        | Operation::TerminateNexusOperationsOperation(_)
        | Operation::DeleteNexusOperationsOperation(_) => "",
    }
}

/// Batch jobs: all, or those that run.
fn jobs(division: &str, only_running: bool) -> Query {
    let is = |column, value| Expr::Compare {
        column,
        op: Op::Eq,
        value,
    };
    let mut filter = is(Column::DIVISION, Value::Text(division.to_owned()));
    if only_running {
        let running = Value::Int(WorkflowExecutionStatus::Running as i64);
        let running = is(Column::ExecutionStatus, running);
        filter = Expr::And(Box::new(filter), Box::new(running));
    }
    Query {
        filter: Some(filter),
        ..Query::default()
    }
}

impl Serve for DescribeBatchOperationRequest {
    async fn serve(
        self,
        host: &Host,
        call: &Call,
    ) -> Result<DescribeBatchOperationResponse, Status> {
        let limits = host.limits(call.namespace.name.as_str());
        validate::identifier("JobId", &self.job_id, limits)?;
        check_enabled(host, call)?;
        let request = history::DescribeBatchOperationRequest {
            namespace_id: call.namespace_id(),
            execution: execution(self.job_id),
        };
        let described = host.history.describe_batch_operation(call.onward(request));
        described.await
    }
}

fn execution(job_id: String) -> Option<WorkflowExecution> {
    Some(WorkflowExecution {
        workflow_id: job_id,
        run_id: String::new(),
    })
}

impl Serve for StopBatchOperationRequest {
    async fn serve(self, host: &Host, call: &Call) -> Result<StopBatchOperationResponse, Status> {
        let limits = host.limits(call.namespace.name.as_str());
        validate::identifier("JobId", &self.job_id, limits)?;
        validate::identifier("Reason", &self.reason, limits)?;
        validate::length("Identity", &self.identity, limits)?;
        check_enabled(host, call)?;
        // Workflows of clients have their ids among those of jobs, and are not stopped by this.
        let describe = DescribeBatchOperationRequest {
            namespace: self.namespace.clone(),
            job_id: self.job_id.clone(),
        };
        describe.serve(host, call).await?;
        let terminate = TerminateWorkflowExecutionRequest {
            namespace: self.namespace,
            workflow_execution: execution(self.job_id),
            reason: self.reason,
            identity: self.identity,
            ..Default::default()
        };
        terminate.serve(host, call).await?;
        Ok(StopBatchOperationResponse {})
    }
}

impl Serve for ListBatchOperationsRequest {
    async fn serve(self, host: &Host, call: &Call) -> Result<ListBatchOperationsResponse, Status> {
        check_enabled(host, call)?;
        list::check_filters_enabled(host, call)?;
        let (size, token) = (self.page_size, self.next_page_token);
        let page = list::read(host, call, &jobs(batch::DIVISION, false), size, token).await?;
        Ok(ListBatchOperationsResponse {
            operation_info: page.executions.into_iter().map(info).collect(),
            next_page_token: page.next_page_token,
        })
    }
}

fn info(run: WorkflowExecutionInfo) -> BatchOperationInfo {
    let state = match run.status() {
        WorkflowExecutionStatus::Running => State::Running,
        WorkflowExecutionStatus::Completed => State::Completed,
        _ => State::Failed,
    };
    BatchOperationInfo {
        job_id: run.execution.unwrap_or_default().workflow_id,
        state: state.into(),
        start_time: run.start_time,
        close_time: run.close_time,
        operation_type: batch::type_in(&run.memo.unwrap_or_default()).into(),
    }
}
