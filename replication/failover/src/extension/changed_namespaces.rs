//! Tells a starting cluster which of its namespaces have changed here.

use cluster_rpc::guard::check_speaks_for;
use proto_ids::ClusterName;
use proto_replication::meridian::replication::v1::{
    CompareNamespacesRequest, CompareNamespacesResponse,
};
use replication_peer::dlq::unavailable;
use tonic::{Request, Status};

use super::Extension;

impl Extension {
    pub(super) async fn changed_namespaces(
        &self,
        request: Request<CompareNamespacesRequest>,
    ) -> Result<CompareNamespacesResponse, Status> {
        let (registry, asked) = (&self.0.registry, request.get_ref());
        check_speaks_for(request.extensions(), &asked.cluster_name)?;
        registry.catch_up().await.map_err(unavailable)?;
        let caller = ClusterName::new(&asked.cluster_name);
        // By id, so that a repeated id does not enlarge the response.
        let mut changed = std::collections::BTreeMap::new();
        for known in &asked.namespaces {
            let Some(own) = registry.by_id(&known.namespace_id.as_str().into()) else {
                continue;
            };
            let is_shared = own.is_global
                && own.lives_in(&caller)
                && self.access().check_peer(&request, Some(&own)).is_ok();
            let is_same = own.failover_version.get() == known.failover_version
                && own.config_version == known.config_version
                && own.suspect_versions.is_empty();
            if is_shared && !is_same && !own.is_deleted() {
                changed.insert(&known.namespace_id, own);
            }
        }
        let namespaces = changed.values().map(|own| own.update_message()).collect();
        Ok(CompareNamespacesResponse { namespaces })
    }
}
