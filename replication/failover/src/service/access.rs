//! Finds the namespace or cluster that a request names, if its caller may access it.

use std::{sync::Arc, time::Duration};

use cluster_rpc::{
    guard::{check_speaks_for, not_shared},
    status,
};
use namespaces::{Namespace, Refusal};
use proto_ids::ClusterName;
use tonic::{Request, Status};

use super::Failovers;
use crate::{context::MoveContext, error::FailoverError, peer};

/// Makes `GetClusterFacts` return the facts of another cluster of the namespace.
const CLUSTER_HEADER: &str = "meridian-cluster";
/// After this time a forecast uses the cached namespace.
const STORE_WAIT: Duration = Duration::from_millis(400);

impl Failovers {
    /// Returns the cached namespace, if the caller may access it.
    pub(super) async fn namespace<T>(
        &self,
        request: &Request<T>,
        name: &str,
    ) -> Result<Arc<Namespace>, Status> {
        let found = self.0.access().named(request, name).await?;
        found.ok_or_else(|| status::namespace_not_found(name))
    }

    /// Returns `None` for the empty name, which selects all namespaces.
    pub(super) async fn selected<T>(
        &self,
        request: &Request<T>,
        name: &str,
    ) -> Result<Option<Arc<Namespace>>, Status> {
        if name.is_empty() {
            return Ok(None);
        }
        self.namespace(request, name).await.map(Some)
    }

    /// Returns a namespace that this cluster shares with the calling `cluster`.
    pub(super) async fn shared_namespace<T>(
        &self,
        request: &Request<T>,
        id: &str,
        cluster: &str,
    ) -> Result<Arc<Namespace>, Status> {
        check_speaks_for(request.extensions(), cluster)?;
        let namespace = self.0.access().of_id(request, id).await?;
        let namespace = namespace.ok_or_else(|| status::namespace_not_found(id))?;
        match namespace.lives_in(&ClusterName::new(cluster)) {
            true => Ok(namespace),
            false => Err(not_shared(cluster, namespace.name.as_str())),
        }
    }

    /// Returns the other cluster whose facts an operator requests, if any.
    pub(super) fn other_cluster<T>(
        &self,
        request: &Request<T>,
        namespace: &Namespace,
    ) -> Result<Option<ClusterName>, Status> {
        let clusters = &self.0.cluster.clusters;
        let Some(name) = request.metadata().get(CLUSTER_HEADER) else {
            return Ok(None);
        };
        let name = ClusterName::new(String::from_utf8_lossy(name.as_encoded_bytes()));
        if name == clusters.current_name() {
            return Ok(None);
        }
        if self.0.access().is_from_other_cluster(request) {
            return Err(Status::permission_denied(
                "a cluster may not request the facts of a third cluster",
            ));
        }
        let known = clusters.get(&name).filter(|_| namespace.lives_in(&name));
        match known.is_some_and(|known| peer::has_service(known.release.as_ref())) {
            true => Ok(Some(name)),
            false => Err(status::failed_precondition(format!(
                "{name} is not a cluster of this namespace that runs Meridian 0.4.0 or later"
            ))),
        }
    }

    /// Reads the namespace from the store, because the cache may predate the last failover. A
    /// forecast changes nothing, so it does without a store that hangs or fails.
    pub(super) async fn context<T>(
        &self,
        request: &Request<T>,
        namespace: &str,
        target: &str,
        is_forecast: bool,
    ) -> Result<MoveContext, Status> {
        let cached = self.namespace(request, namespace).await?;
        let read = self.0.cluster.manager.get(&cached.name);
        let stored = match is_forecast {
            true => match tokio::time::timeout(STORE_WAIT, read).await {
                Ok(Err(Refusal::Store(_))) | Err(_) => Ok(cached.clone()),
                Ok(stored) => stored,
            },
            false => read.await,
        };
        let stored = stored.map_err(FailoverError::from)?;
        Ok(MoveContext::new(self.0.clone(), request, stored, target)?)
    }
}
