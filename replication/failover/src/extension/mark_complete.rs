//! Clears the partial mark on an operator's request, where no comparison can clear it.

use cluster_audit::Action;
use cluster_rpc::{guard::not_for_clusters, origin, status};
use namespaces::Namespace;
use tonic::{Request, Status};

use super::Extension;

impl Extension {
    /// Serves a `CompareRuns` whose `filled_by` is this cluster itself.
    pub(super) async fn mark_complete<T: Sync>(
        &self,
        request: &Request<T>,
        namespace: &Namespace,
    ) -> Result<(), Status> {
        if self.access().is_from_other_cluster(request) {
            return Err(not_for_clusters("CompareRuns"));
        }
        let Some(awaited) = &namespace.lacks_past_of else {
            return Ok(());
        };
        let local = &self.0.cluster;
        let source = match namespace.is_active_in(&local.clusters.current_name()) {
            true => awaited,
            false => &namespace.active_cluster,
        };
        let known = local.clusters.get(source);
        if known.is_some_and(|cluster| cluster.release.is_some()) {
            return Err(status::failed_precondition(format!(
                "namespace {} is filled by the Meridian cluster {source}, which clears the partial \
                 mark once no run is missing. Run `meridian replication repair`, or remove {source} \
                 from the namespace if it is lost",
                namespace.name
            )));
        }
        let actor = origin::actor(request.metadata(), request.extensions());
        let action = Action {
            what: "MarkReplicaComplete".to_owned(),
            namespace: namespace.name.to_string(),
            target: namespace.name.to_string(),
            before: "partial".to_owned(),
        };
        let begun = self.begin(&actor, action).await?;
        let noted = local.manager.note_filled(&namespace.id, awaited).await;
        let failure = noted.err().map(|refusal| refusal.to_string());
        let after = if failure.is_none() { "complete" } else { "" };
        (self
            .0
            .audit
            .end(begun, failure.as_deref(), after.to_owned()))
        .await;
        failure.map_or(Ok(()), |text| Err(status::unavailable(text)))
    }
}
