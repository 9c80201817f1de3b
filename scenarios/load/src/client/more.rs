//! Calls beside the common ones: signal with start, query, list, delete.

use bytes::Bytes;
use proto_messages::temporal::api::{
    common::v1::Payloads,
    enums::v1::WorkflowIdReusePolicy,
    query::v1::WorkflowQuery,
    workflowservice::v1::{
        DeleteWorkflowExecutionRequest, ListWorkflowExecutionsRequest, QueryWorkflowRequest,
        RegisterNamespaceRequest, SignalWithStartWorkflowExecutionRequest,
    },
};
use tonic::Status;

use super::{CALL_TIMEOUT, Client, execution, task_queue, workflow_type};
use crate::{connect::timed, script::payloads};

impl Client {
    /// Signals a workflow, which is started first if it is not open; the run that has the signal.
    pub async fn signal_with_start(
        &self,
        workflow_id: &str,
        request_id: &str,
        input: &Payloads,
        signal: &str,
    ) -> Result<String, Status> {
        let request = SignalWithStartWorkflowExecutionRequest {
            namespace: self.namespace.clone(),
            workflow_id: workflow_id.to_owned(),
            workflow_type: Some(workflow_type()),
            task_queue: Some(task_queue(&self.queue)),
            input: Some(input.clone()),
            identity: self.identity.clone(),
            request_id: request_id.to_owned(),
            workflow_id_reuse_policy: WorkflowIdReusePolicy::AllowDuplicate as i32,
            signal_name: signal.to_owned(),
            signal_input: Some(payloads(Bytes::from_static(b"{}"))),
            ..Default::default()
        };
        let mut api = self.connections.api();
        let answer = api
            .signal_with_start_workflow_execution(timed(request, CALL_TIMEOUT))
            .await?;
        Ok(answer.into_inner().run_id)
    }

    /// Asks the worker of a workflow's open run how many signals it has seen.
    pub async fn query_signals(&self, workflow_id: &str) -> Result<u64, Status> {
        let request = QueryWorkflowRequest {
            namespace: self.namespace.clone(),
            execution: Some(execution(workflow_id, "")),
            query: Some(WorkflowQuery {
                query_type: "signals".to_owned(),
                ..Default::default()
            }),
            ..Default::default()
        };
        let mut api = self.connections.api();
        let answer = api.query_workflow(timed(request, CALL_TIMEOUT)).await?;
        let told = answer.into_inner().query_result.unwrap_or_default();
        let told = told.payloads.first().map(|p| p.data.clone());
        let text = String::from_utf8(told.unwrap_or_default().to_vec()).unwrap_or_default();
        text.parse()
            .map_err(|_| Status::data_loss(format!("{text:?} is not a valid signal count")))
    }

    /// Lists the first hundred runs that a filter finds; how many came.
    pub async fn first_page(&self, filter: &str) -> Result<usize, Status> {
        let request = ListWorkflowExecutionsRequest {
            namespace: self.namespace.clone(),
            query: filter.to_owned(),
            page_size: 100,
            ..Default::default()
        };
        let mut api = self.connections.api();
        let page = api
            .list_workflow_executions(timed(request, CALL_TIMEOUT))
            .await?;
        Ok(page.into_inner().executions.len())
    }

    /// Registers its namespace, with a retention of a day, unless it exists.
    pub async fn register_namespace(&self) -> Result<(), Status> {
        let request = RegisterNamespaceRequest {
            namespace: self.namespace.clone(),
            workflow_execution_retention_period: Some(prost_types::Duration {
                seconds: 86_400,
                nanos: 0,
            }),
            ..Default::default()
        };
        let mut api = self.connections.api();
        match api.register_namespace(timed(request, CALL_TIMEOUT)).await {
            Err(status) if status.code() != tonic::Code::AlreadyExists => Err(status),
            _ => Ok(()),
        }
    }

    /// Deletes a run and its history, ending it first if it is open.
    pub async fn delete(&self, workflow_id: &str, run_id: &str) -> Result<(), Status> {
        let request = DeleteWorkflowExecutionRequest {
            namespace: self.namespace.clone(),
            workflow_execution: Some(execution(workflow_id, run_id)),
        };
        let mut api = self.connections.api();
        api.delete_workflow_execution(timed(request, CALL_TIMEOUT))
            .await?;
        Ok(())
    }
}
