//! Chooses the cluster that runs a comparison.

use cluster_authorization::Caller;
use cluster_rpc::status;
use namespaces::Namespace;
use proto_ids::ClusterName;
use proto_replication::meridian::replication::v1::CheckCompletenessRequest;
use tonic::{Request, Status};

use super::{
    Extension,
    forwarded::{SERVICE, check_own_link, is_last_hop},
};

impl Extension {
    /// The cluster that has to make a comparison instead of this one.
    pub(super) fn compared_by(
        &self,
        request: &Request<CheckCompletenessRequest>,
        namespace: &Namespace,
    ) -> Result<Option<ClusterName>, Status> {
        let (name, asked) = (namespace.name.as_str(), request.get_ref());
        let from = match asked.from_cluster.as_str() {
            "" => namespace.active_cluster.clone(),
            named => ClusterName::new(named),
        };
        if !namespace.lives_in(&from) {
            let text = format!("namespace {name} is not replicated to cluster {from}");
            return Err(status::invalid_argument(text));
        }
        let here = self.0.cluster.clusters.current_name();
        if from == here || !namespace.is_global {
            return Ok(None);
        }
        if is_last_hop(request) {
            let active = namespace.active_cluster.as_str();
            return Err(status::namespace_not_active(name, here.as_str(), active));
        }
        Ok(Some(from))
    }

    /// Readers may compare runs, but only administrators may resend them.
    pub(super) async fn check_may_compare(
        request: &Request<CheckCompletenessRequest>,
    ) -> Result<(), Status> {
        let receiver = std::slice::from_ref(&request.get_ref().to_cluster);
        check_own_link(request, "CheckCompleteness", receiver).await?;
        match request.extensions().get::<Caller>() {
            Some(caller) if request.get_ref().send_again => {
                caller.check_admin(SERVICE, "CheckCompleteness").await
            }
            _ => Ok(()),
        }
    }
}
