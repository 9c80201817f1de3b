//! `meridian namespace mark-complete`: clears the partial mark of a replica that Temporal has filled.

use std::process::ExitCode;

use anyhow::Context;
use proto_replication::{
    meridian::replication::v1::CompareRunsRequest,
    temporal::server::api::adminservice::v1::DescribeClusterRequest,
};

use super::{OneArgs, view};

pub(super) async fn run(mut args: OneArgs) -> anyhow::Result<ExitCode> {
    args.global.connect.resolve_namespace(&mut args.namespace)?;
    let server = args.global.connect.connect().await?;
    let cannot = || server.cannot(&format!("mark namespace {} as complete", args.namespace));
    let described = super::described(&server, &args.namespace).await?;
    let mut admin = server.admin();
    let here = admin.describe_cluster(DescribeClusterRequest::default());
    let here = here.await.with_context(cannot)?.into_inner().cluster_name;
    // A cluster's own name stands for its operator.
    let request = CompareRunsRequest {
        namespace_id: described.namespace_info.unwrap_or_default().id,
        filled_by: here.clone(),
        ..Default::default()
    };
    let marked = server.replication().compare_runs(request).await;
    marked.with_context(cannot)?;
    let view = view::of(&server, &args.namespace, &here).await;
    anyhow::ensure!(
        !view.with_context(cannot)?.is_partial,
        "{}: it is still partial. Retry, or upgrade the cluster to 0.5.0",
        cannot()
    );
    super::show(&server, &args.namespace, args.global.output).await
}
