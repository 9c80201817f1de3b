//! Notifies the target that it is active, and waits for its confirmation.

use std::time::Duration;

use cluster_audit::Actor;
use cluster_rpc::origin;
use cluster_runtime::terminal::shell_option;
use namespaces::{Manager, Namespace};
use proto_failover::meridian::failover::v1::Outcome;
use proto_ids::ClusterName;
use proto_messages::temporal::api::{
    replication::v1::NamespaceReplicationConfig,
    workflowservice::v1::{DescribeNamespaceRequest, UpdateNamespaceRequest},
};
use replication_peer::remotes::{self, Remotes};
use tokio::time::{sleep, timeout};
use tonic::Status;

use super::delivery;
use crate::operation::conclusion::Conclusion;

pub(crate) const CONFIRMATION_TIMEOUT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Waits until `cluster` has learned of every failover of the namespace.
///
/// A target that has missed one would derive a version below that of existing writes, and would not
/// know the fences.
pub(super) async fn require_same_version(
    remotes: &Remotes,
    cluster: &ClusterName,
    namespace: &Namespace,
) -> Result<(), Conclusion> {
    let known = wait_for_version(remotes, cluster, namespace).await;
    known.map_err(|cause| {
        Conclusion::refused(format!(
            "{cluster} has not learned of the last failover ({}); see `meridian replication status`",
            cause.message()
        ))
    })
}

/// Repeats the change in the target, which derives the same failover version. Namespace replication
/// delivers the change too, but later.
pub(super) async fn announce(
    remotes: &Remotes,
    actor: &Actor,
    changed: &Namespace,
) -> Result<(), Status> {
    let mut request = remotes::request(UpdateNamespaceRequest {
        namespace: changed.name.to_string(),
        replication_config: Some(NamespaceReplicationConfig {
            active_cluster_name: changed.active_cluster.to_string(),
            ..Default::default()
        }),
        ..Default::default()
    });
    origin::tell(actor, request.metadata_mut());
    let version = changed.failover_version.get().into();
    request
        .metadata_mut()
        .insert(origin::ANNOUNCED_VERSION_HEADER, version);
    let mut client = remotes.workflows(&changed.active_cluster)?;
    tokio::select! {
        biased;
        Ok(_) = client.update_namespace(request) => Ok(()),
        confirmed = wait_until_active(remotes, changed) => confirmed,
    }
}

/// Sends the whole record to both clusters of a new pair, because neither can derive the change.
pub(super) async fn announce_pair(
    remotes: &Remotes,
    changed: &Namespace,
    standby: &ClusterName,
) -> Result<(), Status> {
    let sent = async {
        // The target's first writes wait for the standby, which confirms only with the new record.
        let (target, _) = tokio::join!(
            delivery::send(remotes, &changed.active_cluster, changed),
            delivery::send(remotes, standby, changed)
        );
        (target.ok()).filter(|theirs| changed.failover_version.get() <= theirs.failover_version)
    };
    tokio::select! {
        biased;
        Some(_) = sent => Ok(()),
        confirmed = wait_until_active(remotes, changed) => confirmed,
    }
}

/// Waits until the new active cluster has the failover version of `changed`, or a later one.
pub(crate) async fn wait_until_active(
    remotes: &Remotes,
    changed: &Namespace,
) -> Result<(), Status> {
    sleep(POLL_INTERVAL).await;
    wait_for_version(remotes, &changed.active_cluster, changed).await
}

async fn wait_for_version(
    remotes: &Remotes,
    cluster: &ClusterName,
    namespace: &Namespace,
) -> Result<(), Status> {
    let mut client = remotes.workflows(cluster)?;
    let mut cause = Status::unavailable(format!(
        "no response within {} s",
        CONFIRMATION_TIMEOUT.as_secs()
    ));
    let poll = async {
        loop {
            let request = remotes::request(DescribeNamespaceRequest {
                namespace: namespace.name.to_string(),
                ..Default::default()
            });
            let described = client.describe_namespace(request).await;
            cause = match described.map(|response| response.get_ref().failover_version) {
                Ok(version) if namespace.failover_version.get() <= version => return,
                Ok(version) => {
                    Status::unavailable(format!("it still has failover version {version}"))
                }
                Err(error) => error,
            };
            sleep(POLL_INTERVAL).await;
        }
    };
    timeout(CONFIRMATION_TIMEOUT, poll).await.map_err(|_| cause)
}

/// Returns when a forced or automatic failover has replaced the active cluster of `changed`. That
/// ends the write pause, and the remedy of [`unconfirmed`] would undo it.
pub(super) async fn until_replaced(manager: &Manager, changed: &Namespace) -> Conclusion {
    let target = &changed.active_cluster;
    loop {
        sleep(POLL_INTERVAL).await;
        if let Ok(stored) = manager.get_by_id(&changed.id).await
            && changed.failover_version < stored.rewind_version
            && stored.active_cluster != *target
        {
            let detail = format!(
                "{target} did not confirm that it is active, and another failover has since made {} \
                 active; see `meridian failover list`",
                stored.active_cluster
            );
            return Conclusion::new(Outcome::Open, detail);
        }
    }
}

/// Describes a missing confirmation and its remedy.
pub(crate) fn unconfirmed(namespace: &Namespace, target: &ClusterName, cause: &str) -> Conclusion {
    let detail = format!(
        "{target} has not confirmed that it is active ({cause}). Writes can fail until the clusters \
         reconnect. To finish now, run `meridian namespace failover {} {}` with --address set to \
         the target's own frontend",
        shell_option("--namespace", namespace.name.as_str()),
        shell_option("--to", target.as_str())
    );
    Conclusion::new(Outcome::Open, detail)
}
