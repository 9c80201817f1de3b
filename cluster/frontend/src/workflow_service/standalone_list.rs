//! ListActivityExecutions and CountActivityExecutions.

use cluster_rpc::status;
use proto_ids::WorkflowId;
use proto_messages::{
    standalone,
    temporal::api::{
        activity::v1::ActivityExecutionListInfo,
        common::v1::ActivityType,
        workflow::v1::WorkflowExecutionInfo,
        workflowservice::v1::{
            CountActivityExecutionsRequest, CountActivityExecutionsResponse,
            ListActivityExecutionsRequest, ListActivityExecutionsResponse,
            count_activity_executions_response::AggregationGroup,
        },
    },
    time,
};
use schema_store::visibility::query::Query;
use tonic::Status;

use super::list;
use crate::{
    edge::{Call, Serve},
    frontend::Host,
    refusal, validate,
};

impl Serve for ListActivityExecutionsRequest {
    async fn serve(
        self,
        host: &Host,
        call: &Call,
    ) -> Result<ListActivityExecutionsResponse, Status> {
        let query = list::ungrouped(parse(&self.query, host, call)?)?;
        let page = list::read(host, call, &query, self.page_size, self.next_page_token).await?;
        Ok(ListActivityExecutionsResponse {
            executions: page.executions.into_iter().filter_map(info).collect(),
            next_page_token: page.next_page_token,
        })
    }
}

impl Serve for CountActivityExecutionsRequest {
    async fn serve(
        self,
        host: &Host,
        call: &Call,
    ) -> Result<CountActivityExecutionsResponse, Status> {
        let query = parse(&self.query, host, call)?;
        let counted = host.visibility.visibility_count(&call.namespace.id, &query);
        let counted = counted.await.map_err(refusal::of_store)?;
        let groups = counted.groups.into_iter().map(list::group);
        let group = groups.map(|group| AggregationGroup {
            group_values: group.group_values,
            count: group.count,
        });
        Ok(CountActivityExecutionsResponse {
            count: counted.total,
            groups: group.collect(),
        })
    }
}

fn parse(text: &str, host: &Host, call: &Call) -> Result<Query, Status> {
    validate::standalone_enabled(host.limits(call.namespace.name.as_str()))?;
    Query::parse_activities(text, &call.namespace.custom_search_attribute_aliases)
        .map_err(|e| status::invalid_argument(e.to_string()))
}

/// None for a workflow that has given itself their division.
fn info(run: WorkflowExecutionInfo) -> Option<ActivityExecutionListInfo> {
    let status = standalone::status(run.status());
    let execution = run.execution?;
    let lasted = run.close_time.zip(run.start_time).map(|(end, start)| {
        time::duration_to_proto(time::from_proto(&end).since(time::from_proto(&start)))
    });
    Some(ActivityExecutionListInfo {
        activity_id: WorkflowId::new(execution.workflow_id)
            .activity_id()?
            .to_owned(),
        run_id: execution.run_id,
        activity_type: run.r#type.map(|kind| ActivityType { name: kind.name }),
        schedule_time: run.start_time,
        execution_time: run.execution_time,
        close_time: run.close_time,
        execution_duration: lasted,
        status: status.into(),
        search_attributes: Some(standalone::own_attributes(run.search_attributes)),
        task_queue: run.task_queue,
        state_transition_count: run.state_transition_count,
        state_size_bytes: run.history_size_bytes,
    })
}
