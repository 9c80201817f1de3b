//! The last steps of a switchover: making the target active, and notifying it.

use std::sync::Arc;

use cluster_rpc::origin;
use namespaces::{
    Namespace,
    rules::{ReplicationChange, Update},
};
use proto_messages::temporal::api::{
    replication::v1::NamespaceReplicationConfig, workflowservice::v1::UpdateNamespaceRequest,
};
use replication_peer::remotes;

use super::{Run, drain::Drained};

impl Run {
    /// Makes the target active, unless the hold was ended meanwhile.
    pub(super) async fn flip(
        &self,
        held: &Namespace,
        _: Drained,
    ) -> Result<Arc<Namespace>, String> {
        let wanted = Update {
            replication: ReplicationChange {
                active_cluster: self.to.clone(),
                expected_version: Some(held.notification_version),
                ..Default::default()
            },
            ..Default::default()
        };
        let flipped = self.deps.manager.update(&self.namespace.name, wanted).await;
        flipped.map_err(|refusal| format!("cannot change the active cluster: {refusal}"))
    }

    /// Tells the target at once. The same update there gives the same version, so the message that comes
    /// through the namespace queue afterwards changes nothing.
    pub(super) async fn announce(&self) -> String {
        let request = UpdateNamespaceRequest {
            namespace: self.namespace.name.to_string(),
            replication_config: Some(NamespaceReplicationConfig {
                active_cluster_name: self.to.to_string(),
                ..Default::default()
            }),
            ..Default::default()
        };
        let mut request = remotes::request(request);
        origin::tell(&self.actor, request.metadata_mut());
        let published = match self.deps.remotes.workflows(&self.to) {
            Ok(mut client) => client.update_namespace(request).await.map(|_| ()),
            Err(status) => Err(status),
        };
        match published {
            Ok(()) => format!(
                "both clusters confirmed the change; calls are forwarded to {}",
                self.to
            ),
            Err(status) => format!(
                "{} has not confirmed the change and will receive it through namespace replication ({})",
                self.to,
                status.message()
            ),
        }
    }
}
