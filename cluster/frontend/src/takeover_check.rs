//! Keeps a deposed cluster from answering for a synchronous namespace. Queries and rejections write
//! nothing, so no confirmation stops a cluster that was cut off or frozen from using outdated state.

use std::time::Duration;

use cluster_rpc::status;
use namespaces::{Namespace, PeerVersions};
use proto_ids::ClusterName;
use tokio::time::timeout;
use tonic::{Code, Status};

use crate::frontend::Host;

/// As long as a write waits for its confirmation.
const STANDBY_TIMEOUT: Duration = Duration::from_secs(3);

impl Host {
    /// Returns the confirming standby, if the namespace is synchronous and active in this cluster.
    pub(crate) fn standby_to_check<'a>(&self, namespace: &'a Namespace) -> Option<&'a ClusterName> {
        let standby = namespace.confirming_standby()?;
        let is_active = namespace.is_active_in(&self.clusters.current_name());
        is_active.then_some(standby)
    }

    /// Fails unless the standby reports that it has not taken over.
    pub(crate) async fn check_still_active(
        &self,
        namespace: &Namespace,
        standby: &ClusterName,
    ) -> Result<(), Status> {
        let theirs = self.remotes.failover_version(standby, &namespace.id);
        match timeout(STANDBY_TIMEOUT, theirs).await {
            Ok(Some(version)) if version <= namespace.failover_version => Ok(()),
            _ => Err(status::unavailable(format!(
                "standby cluster {standby} has not confirmed that the synchronous namespace {} is \
                 still active in this cluster; retry the call",
                namespace.name
            ))),
        }
    }

    /// Returns the rejection, or a retryable error if a takeover may have made it untrue.
    /// Clients do not retry after they learn that a workflow is missing or already exists.
    pub(crate) async fn checked_rejection(&self, namespace: &Namespace, error: Status) -> Status {
        let is_about_state = matches!(error.code(), Code::NotFound | Code::AlreadyExists);
        match self.standby_to_check(namespace) {
            Some(standby) if is_about_state => {
                let checked = self.check_still_active(namespace, standby).await;
                checked.err().unwrap_or(error)
            }
            _ => error,
        }
    }
}
