//! Applies a namespace's [`WriteRight`] to the transactions of a shard.

use std::sync::Arc;

use namespaces::{HostView, Namespace, WriteRight};
use proto_ids::NamespaceId;

use crate::{error::TxnError, shard::Shard};

impl Shard {
    pub(crate) fn write_right(&self, namespace: &Namespace) -> WriteRight {
        let host = &self.0.host;
        let view = HostView {
            is_frozen: host.frozen.read().contains(&namespace.id),
            awaits_peers: host.gate.blocks(namespace),
            awaits_standby: self.confirmation_gate().is_stalled(namespace),
        };
        namespace.write_right(&host.deps.clusters.current_name(), view)
    }

    /// Whether a write to the namespace would be refused or delayed now.
    pub fn is_held(&self, id: &NamespaceId) -> bool {
        let namespace = self.0.host.deps.registry.by_id(id);
        namespace.is_some_and(|namespace| self.write_right(&namespace) != WriteRight::Granted)
    }

    /// Returns the newest namespace if a client's transaction may begin under it.
    pub(crate) async fn admit<E>(
        &self,
        mut namespace: Arc<Namespace>,
    ) -> Result<Arc<Namespace>, TxnError<E>> {
        let host = &self.0.host;
        loop {
            namespace = self.require_write_right(namespace).await?;
            let Some(until) = host.collected.expected_until(&namespace) else {
                return Ok(namespace);
            };
            Box::pin(tokio::time::sleep_until(until)).await;
            namespace = host.namespace(&namespace.id).await?;
        }
    }

    async fn require_write_right<E>(
        &self,
        mut namespace: Arc<Namespace>,
    ) -> Result<Arc<Namespace>, TxnError<E>> {
        let host = &self.0.host;
        match self.write_right(&namespace) {
            WriteRight::Granted => return Ok(namespace),
            WriteRight::AwaitingStandby => {}
            // The frontend may know of a change that this host does not.
            _ => host.deps.registry.look_again().await,
        }
        if host.gate.blocks(&namespace) {
            Box::pin(host.gate.wait(&namespace)).await?;
        }
        namespace = host.namespace(&namespace.id).await?;
        match self.write_right(&namespace) {
            WriteRight::Granted => Ok(namespace),
            WriteRight::Standby => Err(TxnError::NotActive {
                namespace: namespace.name.clone(),
                current: host.deps.clusters.current_name(),
                active: namespace.active_cluster.clone(),
            }),
            WriteRight::AwaitingStandby => Err(self.confirmation_gate().stalled(&namespace).into()),
            WriteRight::Filling
            | WriteRight::PausedAfterRollback
            | WriteRight::AwaitingPeers
            | WriteRight::Handover => Err(TxnError::Handover(namespace.name.clone())),
        }
    }
}
