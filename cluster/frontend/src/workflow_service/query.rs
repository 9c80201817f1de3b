//! QueryWorkflow.

use std::time::Duration;

use cluster_rpc::status;
use proto_messages::{
    meridian::history::v1 as history,
    temporal::api::workflowservice::v1::{QueryWorkflowRequest, QueryWorkflowResponse},
};
use tonic::Status;

use crate::{
    edge::{Call, Serve},
    frontend::Host,
    redirect::{self, RedirectionHeaders},
    validate,
};

/// Kept back from the caller's deadline, so that it gets to read why its query was not answered.
const RESERVE: Duration = Duration::from_millis(200);

impl Serve for QueryWorkflowRequest {
    async fn serve(self, host: &Host, call: &Call) -> Result<QueryWorkflowResponse, Status> {
        let limits = host.limits(call.namespace.name.as_str());
        if limits.is_on(&crate::limits::NO_QUERIES) {
            return Err(status::invalid_argument(
                "Namespace is not allowed to query, please contact temporal team to re-enable queries.",
            ));
        }
        validate::execution(self.execution.as_ref(), limits)?;
        let Some(query) = &self.query else {
            return Err(status::invalid_argument(
                "WorkflowQuery is not set on request.",
            ));
        };
        validate::identifier("QueryType", &query.query_type, limits)?;
        validate::blob(query.query_args.as_ref(), limits)?;
        validate::blob(query.header.as_ref(), limits)?;
        check_forwarded(host, call)?;
        let request = history::QueryWorkflowRequest {
            namespace_id: call.namespace_id(),
            request: Some(self),
        };
        let request = call.onward_within(request, RESERVE);
        host.history.query_workflow(request).await
    }
}

/// In a switchover, the old cluster forwards calls just before the new one learns that it is active.
/// A standby's query does not wait for the pending workflow task, so it could miss an acknowledged
/// signal. The forwarding cluster retries this error, as it does for writes.
fn check_forwarded(host: &Host, call: &Call) -> Result<(), Status> {
    let here = host.clusters.current_name();
    match redirect::elsewhere(&call.namespace, &here) {
        Some(active) if RedirectionHeaders::read(&call.headers).came_over => {
            Err(status::namespace_not_active(
                call.namespace.name.as_str(),
                here.as_str(),
                active.as_str(),
            ))
        }
        _ => Ok(()),
    }
}
