//! Connects to the two clusters of a live drill, and checks that they can run one.

use anyhow::{Context, ensure};
use cluster_cli::ConnectArgs;
use futures::future::try_join;
use proto_replication::temporal::server::api::adminservice::v1::DescribeClusterRequest;
use proto_services::temporal::server::api::adminservice::v1::admin_service_client::AdminServiceClient;
use scenarios_load::{
    client::CALL_TIMEOUT,
    connect::{Connections, timed},
};

use crate::report::LiveCluster;

/// The ledger and the replication pause need this format level.
const FORMAT_LEVEL_MIN: i64 = 4;
const CONNECTIONS: usize = 2;

/// The first active cluster and its standby.
pub(super) struct Pair(pub(super) [(LiveCluster, Connections); 2]);

impl Pair {
    pub(super) async fn connect([first, second]: [ConnectArgs; 2]) -> anyhow::Result<Self> {
        let (first, second) = try_join(connect(&first), connect(&second)).await?;
        ensure!(
            first.0.name != second.0.name,
            "{} and {} are both frontends of cluster {}; point --also at the other cluster",
            first.0.address,
            second.0.address,
            first.0.name
        );
        Ok(Self([first, second]))
    }

    pub(super) fn clusters(&self) -> Vec<LiveCluster> {
        self.0.iter().map(|(cluster, _)| cluster.clone()).collect()
    }
}

async fn connect(args: &ConnectArgs) -> anyhow::Result<(LiveCluster, Connections)> {
    let (endpoint, metadata) = args.endpoint().await?;
    let connections = Connections::open_endpoints(vec![endpoint], CONNECTIONS, metadata)?;
    let address = connections.addresses();
    let mut admin = AdminServiceClient::new(connections.channel()).metadata(connections.metadata());
    let described = admin.describe_cluster(timed(DescribeClusterRequest::default(), CALL_TIMEOUT));
    let described = described.await.map_err(super::canary::message);
    let described =
        described.with_context(|| format!("cannot describe the cluster at {address}"))?;
    let described = described.into_inner();
    ensure!(
        i64::from(described.format_level) >= FORMAT_LEVEL_MIN,
        "cluster {} at {address} is at format level {}; a live drill needs Meridian 0.4.0 or \
         later at format level {FORMAT_LEVEL_MIN}",
        described.cluster_name,
        described.format_level
    );
    let cluster = LiveCluster {
        name: described.cluster_name,
        address,
        version: described.meridian_version,
        commit: described.meridian_commit,
    };
    Ok((cluster, connections))
}
