//! QueryWorkflow.

use std::time::Duration;

use cluster_rpc::status;
use namespaces::{Namespace, PeerVersions};
use proto_ids::ClusterName;
use proto_messages::{
    meridian::history::v1 as history,
    temporal::api::workflowservice::v1::{QueryWorkflowRequest, QueryWorkflowResponse},
};
use tokio::time::timeout;
use tonic::Status;

use crate::{
    edge::{Call, Serve},
    frontend::Host,
    validate,
};

/// Kept back from the caller's deadline, so that it gets to read why its query was not answered.
const RESERVE: Duration = Duration::from_millis(200);

/// As long as a write waits for its confirmation.
const STANDBY_TIMEOUT: Duration = Duration::from_secs(3);

impl Serve for QueryWorkflowRequest {
    async fn serve(self, host: &Host, call: &Call) -> Result<QueryWorkflowResponse, Status> {
        let limits = host.limits(call.namespace.name.as_str());
        validate::execution(self.execution.as_ref(), limits)?;
        let Some(query) = &self.query else {
            return Err(status::invalid_argument(
                "WorkflowQuery is not set on request.",
            ));
        };
        validate::identifier("QueryType", &query.query_type, limits)?;
        validate::blob(query.query_args.as_ref(), limits)?;
        validate::blob(query.header.as_ref(), limits)?;
        let request = history::QueryWorkflowRequest {
            namespace_id: call.namespace_id(),
            request: Some(self),
        };
        let query = host
            .history
            .query_workflow(call.onward_within(request, RESERVE));
        let namespace = &call.namespace;
        match namespace.confirming_standby() {
            Some(standby) if namespace.is_active_in(&host.clusters.current_name()) => {
                let check = Box::pin(check_still_active(host, namespace, standby));
                Ok(futures::try_join!(query, check)?.0)
            }
            _ => query.await,
        }
    }
}

/// Fails unless the standby has not taken over. A query writes nothing, so no confirmation would
/// stop a cluster that was cut off or frozen from answering with outdated state.
async fn check_still_active(
    host: &Host,
    namespace: &Namespace,
    standby: &ClusterName,
) -> Result<(), Status> {
    let theirs = host.remotes.failover_version(standby, &namespace.id);
    match timeout(STANDBY_TIMEOUT, theirs).await {
        Ok(Some(version)) if version <= namespace.failover_version => Ok(()),
        _ => Err(status::unavailable(format!(
            "standby cluster {standby} has not confirmed that the synchronous namespace {} is \
             still active in this cluster; retry the query",
            namespace.name
        ))),
    }
}
