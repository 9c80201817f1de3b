//! ListSchedules and CountSchedules: lists of the runs behind schedules.

use cluster_rpc::status;
use proto_messages::{
    schedule,
    temporal::api::{
        common::v1::Payloads,
        enums::v1::WorkflowExecutionStatus,
        schedule::v1::{ScheduleListEntry, ScheduleListInfo},
        workflow::v1::WorkflowExecutionInfo,
        workflowservice::v1::{
            CountSchedulesRequest, CountSchedulesResponse, ListSchedulesRequest,
            ListSchedulesResponse, count_schedules_response::AggregationGroup,
        },
    },
};
use schema_store::visibility::query::{Column, Expr, Op, Query, Value};
use tonic::Status;

use super::{list, schedule::enabled};
use crate::{
    edge::{Call, Serve},
    frontend::Host,
    refusal,
};

/// Search attributes by which the server finds schedules.
const DIVISION: &str = "TemporalNamespaceDivision";
const PAUSED: &str = "TemporalSchedulePaused";

impl Serve for ListSchedulesRequest {
    async fn serve(self, host: &Host, call: &Call) -> Result<ListSchedulesResponse, Status> {
        enabled(host, call)?;
        list::check_filters_enabled(host, call)?;
        let query = list::ungrouped(parse(&self.query, call)?)?;
        let size = self.maximum_page_size;
        let page = list::read(host, call, &query, size, self.next_page_token).await?;
        Ok(ListSchedulesResponse {
            schedules: page.executions.into_iter().map(entry).collect(),
            next_page_token: page.next_page_token,
        })
    }
}

impl Serve for CountSchedulesRequest {
    async fn serve(self, host: &Host, call: &Call) -> Result<CountSchedulesResponse, Status> {
        enabled(host, call)?;
        list::check_filters_enabled(host, call)?;
        let query = parse(&self.query, call)?;
        let counted = host.visibility.visibility_count(&call.namespace.id, &query);
        let counted = counted.await.map_err(refusal::of_store)?;
        let group = |counted| {
            let group = list::group(counted);
            AggregationGroup {
                group_values: group.group_values,
                count: group.count,
            }
        };
        Ok(CountSchedulesResponse {
            count: counted.total,
            groups: counted.groups.into_iter().map(group).collect(),
        })
    }
}

fn parse(text: &str, call: &Call) -> Result<Query, Status> {
    Query::parse_schedules(text, &call.namespace.custom_search_attribute_aliases)
        .map(schedules)
        .map_err(|error| status::invalid_argument(error.to_string()))
}

/// Of what a query asks for, the schedules that were not deleted.
fn schedules(query: Query) -> Query {
    let is = |column, value| Expr::Compare {
        column,
        op: Op::Eq,
        value,
    };
    let running = Value::Int(WorkflowExecutionStatus::Running as i64);
    let division = Value::Text(schedule::DIVISION.to_owned());
    let conditions = [
        Some(is(Column::DIVISION, division)),
        Some(is(Column::ExecutionStatus, running)),
        query.filter,
    ];
    let both = |a, b| Expr::And(Box::new(a), Box::new(b));
    Query {
        filter: conditions.into_iter().flatten().reduce(both),
        without_divisions: false,
        ..query
    }
}

fn entry(run: WorkflowExecutionInfo) -> ScheduleListEntry {
    let id = run.execution.unwrap_or_default().workflow_id;
    let mut memo = run.memo.unwrap_or_default();
    let info = memo.fields.remove(schedule::LIST_INFO);
    let info = info.and_then(|info| {
        schedule::message::<ScheduleListInfo>(Some(&Payloads {
            payloads: vec![info],
        }))
    });
    let mut search_attributes = run.search_attributes.unwrap_or_default();
    let is_shown = |name: &String| name != DIVISION && name != PAUSED;
    search_attributes
        .indexed_fields
        .retain(|name, _| is_shown(name));
    ScheduleListEntry {
        schedule_id: id
            .strip_prefix(schedule::ID_PREFIX)
            .unwrap_or(&id)
            .to_owned(),
        memo: (!memo.fields.is_empty()).then_some(memo),
        search_attributes: Some(search_attributes),
        info,
    }
}
