//! `up --witness`: runs a witness in this process, and arms automatic failover of the default
//! namespace.

use std::{
    net::{Ipv4Addr, SocketAddr},
    time::Duration,
};

use anyhow::{Context, ensure};
use cluster_runtime::{Env, Tasks};
use namespaces::{Policy, Setting};
use proto_failover::meridian::failover::v1::{AutomaticState, GetAutomaticFailoverRequest};
use proto_failover_service::meridian::failover::v1::failover_service_client::FailoverServiceClient;
use proto_messages::temporal::api::{
    namespace::v1::UpdateNamespaceInfo, workflowservice::v1::UpdateNamespaceRequest,
};
use proto_services::temporal::api::workflowservice::v1::workflow_service_client::WorkflowServiceClient;
use schema_sql::Options;
use tokio::time::{Instant, sleep};
use tonic::transport::Channel;

use super::{DEFAULT_NAMESPACE, UpArgs, world};

/// From the first cluster's frontend port.
const PORT_OFFSET: u16 = 5;
const TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

pub(super) fn address(args: &UpArgs) -> SocketAddr {
    (
        Ipv4Addr::LOCALHOST,
        args.port_base.saturating_add(PORT_OFFSET),
    )
        .into()
}

pub(super) async fn start(args: &UpArgs, env: &Env) -> anyhow::Result<Tasks> {
    let issued = (!args.no_tls).then(|| world::issue(args, "witness"));
    let tls = issued.transpose()?.map(|issued| issued.mutual());
    let database = match args.ephemeral {
        true => Options::ephemeral(),
        false => Options::sqlite(args.data.join("witness.sqlite")),
    };
    crate::witness::start(
        env,
        address(args),
        database,
        tls,
        replication_witness::Clients::All,
    )
    .await
}

/// Returns when automatic failover is armed. `channel` leads to the active cluster.
pub(super) async fn enable(channel: Channel) -> anyhow::Result<()> {
    let policy = Policy {
        // A reader can then try one failover after another.
        interval: Duration::ZERO,
        ..Policy::default()
    };
    let update = UpdateNamespaceRequest {
        namespace: DEFAULT_NAMESPACE.into(),
        update_info: Some(UpdateNamespaceInfo {
            data: Setting::On(policy).to_data(),
            ..Default::default()
        }),
        ..Default::default()
    };
    let mut client = WorkflowServiceClient::new(channel.clone());
    let updated = client.update_namespace(update).await;
    updated.context("cannot enable automatic failover")?;
    let (mut client, deadline) = (
        FailoverServiceClient::new(channel),
        Instant::now() + TIMEOUT,
    );
    loop {
        let namespace = DEFAULT_NAMESPACE.into();
        let report = client.get_automatic_failover(GetAutomaticFailoverRequest { namespace });
        let found = report.await?.into_inner().namespaces.pop();
        let found = found.unwrap_or_default();
        if found.state() == AutomaticState::Armed {
            eprintln!("note: namespace {DEFAULT_NAMESPACE} fails over automatically");
            return Ok(());
        }
        let detail = found.detail;
        ensure!(
            Instant::now() < deadline,
            "automatic failover is not armed: {detail}"
        );
        sleep(POLL_INTERVAL).await;
    }
}
