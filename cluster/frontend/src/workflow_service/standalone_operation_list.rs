//! Lists and counts standalone Nexus operations.

use cluster_rpc::status;
use proto_ids::WorkflowId;
use proto_messages::{
    standalone_operation::{self, SERVICE_ATTRIBUTE},
    temporal::api::{
        nexus::v1::NexusOperationExecutionListInfo,
        workflow::v1::WorkflowExecutionInfo,
        workflowservice::v1::{count_nexus_operation_executions_response::AggregationGroup, *},
    },
};
use schema_store::visibility::query::Query;
use tonic::Status;

use super::list;
use crate::{
    edge::{Call, Serve},
    frontend::Host,
    refusal, validate,
};

impl Serve for ListNexusOperationExecutionsRequest {
    async fn serve(self, host: &Host, call: &Call) -> Result<Self::Answer, Status> {
        let query = list::ungrouped(parse(&self.query, host, call)?)?;
        let page = list::read(host, call, &query, self.page_size, self.next_page_token).await?;
        Ok(ListNexusOperationExecutionsResponse {
            operations: page.executions.into_iter().filter_map(info).collect(),
            next_page_token: page.next_page_token,
        })
    }
}

impl Serve for CountNexusOperationExecutionsRequest {
    async fn serve(self, host: &Host, call: &Call) -> Result<Self::Answer, Status> {
        let query = parse(&self.query, host, call)?;
        let counted = host.visibility.visibility_count(&call.namespace.id, &query);
        let counted = counted.await.map_err(refusal::of_store)?;
        let groups = counted.groups.into_iter().map(list::group);
        let groups = groups.map(|group| AggregationGroup {
            group_values: group.group_values,
            count: group.count,
        });
        Ok(CountNexusOperationExecutionsResponse {
            count: counted.total,
            groups: groups.collect(),
        })
    }
}

fn parse(text: &str, host: &Host, call: &Call) -> Result<Query, Status> {
    validate::standalone_operation::enabled(host.limits(call.namespace.name.as_str()))?;
    Query::parse_operations(text, &call.namespace.custom_search_attribute_aliases)
        .map_err(|error| status::invalid_argument(error.to_string()))
}

/// Returns `None` for a workflow that has set the operations' division on itself.
fn info(run: WorkflowExecutionInfo) -> Option<NexusOperationExecutionListInfo> {
    let status = standalone_operation::status(run.status());
    let execution = run.execution?;
    Some(NexusOperationExecutionListInfo {
        operation_id: WorkflowId::new(execution.workflow_id)
            .operation_id()?
            .to_owned(),
        run_id: execution.run_id,
        endpoint: run.task_queue,
        service: standalone_operation::keyword(run.search_attributes.as_ref(), SERVICE_ATTRIBUTE)?,
        operation: run.r#type?.name,
        schedule_time: run.start_time,
        close_time: run.close_time,
        execution_duration: run.execution_duration,
        status: status.into(),
        search_attributes: Some(standalone_operation::own_attributes(run.search_attributes)),
        state_transition_count: run.state_transition_count,
        state_size_bytes: run.history_size_bytes,
    })
}
