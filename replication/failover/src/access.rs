//! Which namespaces a caller may ask about. One that this host has not heard of yet is looked for in the store.

use std::sync::Arc;

use cluster_rpc::guard::{AuthenticatedPeer, not_shared};
use namespaces::{Clusters, Namespace, Registry};
use replication_peer::dlq::unavailable;
use tonic::{Request, Status};

/// Decides for the failover service and the replication extension.
#[derive(Clone, Copy)]
pub(crate) struct Access<'a> {
    pub registry: &'a Registry,
    pub clusters: &'a Clusters,
}

impl Access<'_> {
    pub(crate) fn is_from_other_cluster<T>(self, request: &Request<T>) -> bool {
        let peer = request.extensions().get::<AuthenticatedPeer>();
        let other = peer.and_then(|peer| self.clusters.other_named(|name| peer.speaks_for(name)));
        other.is_some()
    }

    /// Whether the caller may ask about the namespace: a cluster only about those that it shares.
    pub(crate) fn check_peer<T>(
        self,
        request: &Request<T>,
        namespace: Option<&Namespace>,
    ) -> Result<(), Status> {
        let peer = request.extensions().get::<AuthenticatedPeer>();
        let (Some(peer), Some(namespace)) = (peer, namespace) else {
            return Ok(());
        };
        match self.clusters.stranger_to(namespace, |c| peer.speaks_for(c)) {
            Some(stranger) => Err(not_shared(stranger.as_str(), namespace.name.as_str())),
            None => Ok(()),
        }
    }

    /// The namespace that a request names, if it exists and the caller may ask about it.
    pub(crate) async fn named<T>(
        self,
        request: &Request<T>,
        name: &str,
    ) -> Result<Option<Arc<Namespace>>, Status> {
        let found = self
            .registry
            .resolve(&storable(name)?.into())
            .await
            .map_err(unavailable)?;
        self.check_peer(request, found.as_deref()).map(|()| found)
    }

    /// The same by id.
    pub(crate) async fn of_id<T>(
        self,
        request: &Request<T>,
        id: &str,
    ) -> Result<Option<Arc<Namespace>>, Status> {
        let found = self
            .registry
            .resolve_id(&storable(id)?.into())
            .await
            .map_err(unavailable)?;
        self.check_peer(request, found.as_deref()).map(|()| found)
    }
}

/// PostgreSQL cannot be asked for a text with NUL.
fn storable(name: &str) -> Result<&str, Status> {
    match name.contains('\0') {
        true => Err(Status::invalid_argument(
            "Namespace contains a NUL character.",
        )),
        false => Ok(name),
    }
}
