//! `up --durability`: sets the durability of the default namespace.

use std::time::Duration;

use anyhow::Context;
use namespaces::{DurabilityRequest, SyncPair, SyncPhase};
use proto_messages::temporal::api::{
    namespace::v1::UpdateNamespaceInfo,
    workflowservice::v1::{DescribeNamespaceRequest, UpdateNamespaceRequest},
};
use proto_services::temporal::api::workflowservice::v1::workflow_service_client::WorkflowServiceClient;
use tokio::time::{Instant, sleep};

use super::DEFAULT_NAMESPACE;

const TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Returns when the durability holds. `client` calls the active cluster. A namespace that is not
/// synchronous yet gets `standby`.
pub(super) async fn set(
    mut client: WorkflowServiceClient,
    wanted: &str,
    standby: Option<&String>,
) -> anyhow::Result<()> {
    let deadline = Instant::now() + TIMEOUT;
    let standby = standby.filter(|_| wanted == "sync");
    let request = match standby {
        Some(standby) => DurabilityRequest::SyncWith(standby),
        None => DurabilityRequest::parse(wanted).context("the durability must be async or sync")?,
    };
    let guaranteed = standby.map(|_| SyncPhase::Guaranteed);
    loop {
        let describe = DescribeNamespaceRequest {
            namespace: DEFAULT_NAMESPACE.into(),
            ..Default::default()
        };
        let described = client.describe_namespace(describe).await?.into_inner();
        let data = described.namespace_info.unwrap_or_default().data;
        let phase = SyncPhase::described(&data);
        if phase == guaranteed {
            if let Some([one, other]) = SyncPair::read(&data).map(SyncPair::clusters) {
                eprintln!(
                    "note: namespace {DEFAULT_NAMESPACE} is synchronous between {one} and {other}"
                );
            }
            return Ok(());
        }
        // The clusters may not have exchanged their releases yet, so a refusal is retried too.
        let mut updated = Ok(());
        if phase.is_some() != guaranteed.is_some() {
            let update = UpdateNamespaceRequest {
                namespace: DEFAULT_NAMESPACE.into(),
                update_info: Some(UpdateNamespaceInfo {
                    data: request.to_data(),
                    ..Default::default()
                }),
                ..Default::default()
            };
            updated = client.update_namespace(update).await.map(drop);
        }
        if deadline <= Instant::now() {
            updated.context("cannot set the durability of the default namespace")?;
            anyhow::bail!("the standby did not catch up in time; run with --log debug to see why");
        }
        sleep(POLL_INTERVAL).await;
    }
}
