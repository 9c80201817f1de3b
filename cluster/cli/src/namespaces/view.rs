//! A namespace as a certain cluster sees it, which another one may have heard less of.

use std::time::Duration;

use proto_messages::temporal::api::workflowservice::v1::{
    DescribeNamespaceRequest, GetClusterInfoRequest,
};
use proto_replication::{
    meridian::replication::v1::{GetNamespaceViewRequest, GetNamespaceViewResponse},
    temporal::server::api::adminservice::v1::DescribeClusterRequest,
};
use tonic::{Code, Response, Status};

use crate::connect::Server;

/// How long a cluster is waited for that may be gone.
const ANSWER_WITHIN: Duration = Duration::from_secs(3);

/// The view of a cluster that answers soon.
pub(crate) async fn soon(
    server: &Server,
    namespace: &str,
    cluster: &str,
) -> Option<GetNamespaceViewResponse> {
    let view = tokio::time::timeout(ANSWER_WITHIN, of(server, namespace, cluster));
    view.await.ok()?.ok()
}

/// The view of `cluster`, asked of `server`.
pub(super) async fn of(
    server: &Server,
    namespace: &str,
    cluster: &str,
) -> Result<GetNamespaceViewResponse, Status> {
    let request = GetNamespaceViewRequest {
        namespace: namespace.to_owned(),
        cluster: cluster.to_owned(),
    };
    let view = server.replication().get_namespace_view(request).await;
    let unknown = match view {
        Err(status) if status.code() == Code::Unimplemented => status,
        view => return view.map(Response::into_inner),
    };
    // A Temporal Server tells its own view only.
    let mut admin = server.admin();
    let here = admin.describe_cluster(DescribeClusterRequest::default());
    if here.await?.into_inner().cluster_name != cluster {
        return Err(unknown);
    }
    own(server, namespace).await
}

/// Like [`of`], but also works on a port that serves only the public API, if `cluster` is the
/// addressed one. That API does not report `is_partial`, so only the active cluster and the
/// failover version are valid.
pub(super) async fn active_in(
    server: &Server,
    namespace: &str,
    cluster: &str,
) -> Result<GetNamespaceViewResponse, Status> {
    let denied = match of(server, namespace, cluster).await {
        Err(status) if status.code() == Code::PermissionDenied => status,
        view => return view,
    };
    let mut workflow = server.workflow();
    let here = workflow.get_cluster_info(GetClusterInfoRequest::default());
    match here.await?.into_inner().cluster_name == cluster {
        true => own(server, namespace).await,
        false => Err(denied),
    }
}

async fn own(server: &Server, namespace: &str) -> Result<GetNamespaceViewResponse, Status> {
    let request = DescribeNamespaceRequest {
        namespace: namespace.to_owned(),
        ..Default::default()
    };
    let described = server.workflow().describe_namespace(request).await?;
    let described = described.into_inner();
    let replication = described.replication_config.unwrap_or_default();
    Ok(GetNamespaceViewResponse {
        active_cluster: replication.active_cluster_name,
        failover_version: described.failover_version,
        is_partial: false,
        fenced_version: None,
    })
}
