//! ListWorkflowExecutions, ScanWorkflowExecutions and CountWorkflowExecutions.

use cluster_archive::{Kind, VisibilityArchive};
use cluster_rpc::status;
use proto_messages::{
    attributes::{Aliases, SearchAttributeValue},
    camel,
    temporal::api::{
        enums::v1::WorkflowExecutionStatus,
        workflow::v1::WorkflowExecutionInfo,
        workflowservice::v1::{
            CountWorkflowExecutionsRequest, CountWorkflowExecutionsResponse,
            ListArchivedWorkflowExecutionsRequest, ListArchivedWorkflowExecutionsResponse,
            ListWorkflowExecutionsRequest, ListWorkflowExecutionsResponse,
            ScanWorkflowExecutionsRequest, ScanWorkflowExecutionsResponse,
            count_workflow_executions_response::AggregationGroup,
        },
    },
};
use schema_store::visibility::query::{Query, Value};
use tonic::Status;

use crate::{
    archive,
    edge::{Call, Serve},
    frontend::Host,
    limits, refusal,
};

mod row;

/// A page as clients get it.
pub(super) struct Page {
    pub(super) executions: Vec<WorkflowExecutionInfo>,
    pub(super) next_page_token: bytes::Bytes,
}

/// Fails if the namespace's lists with a fixed filter are switched off.
pub(super) fn check_filters_enabled(host: &Host, call: &Call) -> Result<(), Status> {
    let limits = host.limits(call.namespace.name.as_str());
    if limits.is_on(&crate::limits::NO_FILTERED_LISTS) {
        let text = "List is disabled on this namespace.";
        return Err(cluster_rpc::status::permission_denied(text));
    }
    Ok(())
}

impl Serve for ListWorkflowExecutionsRequest {
    async fn serve(
        self,
        host: &Host,
        call: &Call,
    ) -> Result<ListWorkflowExecutionsResponse, Status> {
        let aliases = &call.namespace.custom_search_attribute_aliases;
        let query = match host
            .limits(call.namespace.name.as_str())
            .is_on(&limits::NO_ORDER_BY)
        {
            true => parse(&self.query, aliases)?,
            false => Query::parse_ordered(&self.query, aliases)
                .map_err(|e| status::invalid_argument(e.to_string()))?,
        };
        let page = read(host, call, &query, self.page_size, self.next_page_token).await?;
        Ok(ListWorkflowExecutionsResponse {
            executions: page.executions,
            next_page_token: page.next_page_token,
        })
    }
}

impl Serve for ListArchivedWorkflowExecutionsRequest {
    async fn serve(
        self,
        host: &Host,
        call: &Call,
    ) -> Result<ListArchivedWorkflowExecutionsResponse, Status> {
        let namespace = &*call.namespace;
        let archives = host.archives.current();
        let policy = &archives.visibility;
        let location = archives.for_reading(Kind::Visibility, &namespace.archival);
        let Some(location) = &location.map_err(archive::to_status)? else {
            return Err(status::invalid_argument(
                match (policy.is_enabled, policy.is_readable) {
                    (_, true) => "Namespace is not configured for visibility archival.",
                    (true, false) => {
                        "Cluster is not configured for reading archived visibility records."
                    }
                    (false, false) => "Cluster is not configured for visibility archival.",
                },
            ));
        };
        let records = VisibilityArchive {
            location,
            namespace,
        };
        let page = records.list(
            &self.query,
            limited(host, call, self.page_size),
            &self.next_page_token,
        );
        let page = page.await.map_err(archive::to_status)?;
        let aliases = &namespace.custom_search_attribute_aliases;
        Ok(ListArchivedWorkflowExecutionsResponse {
            executions: page
                .records
                .into_iter()
                .map(|row| row::info(row, aliases))
                .collect(),
            next_page_token: page.next_page_token,
        })
    }
}

impl Serve for ScanWorkflowExecutionsRequest {
    async fn serve(
        self,
        host: &Host,
        call: &Call,
    ) -> Result<ScanWorkflowExecutionsResponse, Status> {
        let query = parse(&self.query, &call.namespace.custom_search_attribute_aliases)?;
        let page = read(host, call, &query, self.page_size, self.next_page_token).await?;
        Ok(ScanWorkflowExecutionsResponse {
            executions: page.executions,
            next_page_token: page.next_page_token,
        })
    }
}

impl Serve for CountWorkflowExecutionsRequest {
    async fn serve(
        self,
        host: &Host,
        call: &Call,
    ) -> Result<CountWorkflowExecutionsResponse, Status> {
        let query = parse_any(&self.query, &call.namespace.custom_search_attribute_aliases)?;
        let counted = host.visibility.visibility_count(&call.namespace.id, &query);
        let counted = counted.await.map_err(refusal::of_store)?;
        Ok(CountWorkflowExecutionsResponse {
            count: counted.total,
            groups: counted.groups.into_iter().map(group).collect(),
        })
    }
}

/// One page of a namespace's runs.
pub(super) async fn read(
    host: &Host,
    call: &Call,
    query: &Query,
    page_size: i32,
    token: bytes::Bytes,
) -> Result<Page, Status> {
    let size = limited(host, call, page_size);
    let after = (!token.is_empty()).then_some(token);
    let listed = host
        .visibility
        .visibility_list(&call.namespace.id, query, size, after);
    let page = listed.await.map_err(refusal::of_store)?;
    let aliases = &call.namespace.custom_search_attribute_aliases;
    let rows = page.records.into_iter();
    Ok(Page {
        executions: rows.map(|row| row::info(row, aliases)).collect(),
        next_page_token: page.next.unwrap_or_default(),
    })
}

fn limited(host: &Host, call: &Call, page_size: i32) -> usize {
    let most = host
        .limits(call.namespace.name.as_str())
        .get(&limits::VISIBILITY_PAGE)
        .max(1);
    match usize::try_from(page_size) {
        Ok(0) | Err(_) => most,
        Ok(asked) => asked.min(most),
    }
}

fn parse_any(text: &str, aliases: &Aliases) -> Result<Query, Status> {
    Query::parse(text, aliases).map_err(|e| status::invalid_argument(e.to_string()))
}

/// A filter of a list.
pub(super) fn parse(text: &str, aliases: &Aliases) -> Result<Query, Status> {
    ungrouped(parse_any(text, aliases)?)
}

/// Refuses for a list what only a count can do.
pub(super) fn ungrouped(query: Query) -> Result<Query, Status> {
    if query.group_by.is_some() {
        return Err(status::invalid_argument(
            "invalid query: GROUP BY clause is not supported in list queries",
        ));
    }
    Ok(query)
}

/// A group's key is a JSON payload with the type of the attribute, as SDKs decode it.
pub(super) fn group((value, count): (Value, i64)) -> AggregationGroup {
    let name = match value {
        Value::Text(name) => name,
        Value::Int(status) => {
            let status = i32::try_from(status).unwrap_or_default();
            let status = WorkflowExecutionStatus::try_from(status).unwrap_or_default();
            let name = status.as_str_name();
            camel(name.trim_start_matches("WORKFLOW_EXECUTION_STATUS_"))
        }
    };
    AggregationGroup {
        group_values: vec![SearchAttributeValue::Keyword(name).to_payload()],
        count,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn groups_are_keyed_by_status_names() {
        let group = group((Value::Int(7), 3));
        assert_eq!(group.count, 3);
        assert_eq!(group.group_values[0].data, "\"TimedOut\"");
        let parse = |text| parse(text, &Aliases::default());
        assert!(parse("GROUP BY ExecutionStatus").is_err());
        assert!(parse("WorkflowId = 'a'").is_ok());
        assert!(
            parse("WorkflowId ==")
                .unwrap_err()
                .message()
                .starts_with("invalid query: ")
        );
    }
}
