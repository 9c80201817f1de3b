//! Whether the namespace's row allows a handover.

use cluster_rpc::status;
use cluster_runtime::terminal::shell_option;
use namespaces::{Clusters, Namespace};
use proto_ids::ClusterName;
use tonic::Status;

/// Fails unless this cluster may hand the namespace over to `to`.
pub(super) fn check(
    clusters: &Clusters,
    namespace: &Namespace,
    to: &ClusterName,
) -> Result<(), Status> {
    let here = clusters.current_name();
    if !namespace.is_replicated() {
        return Err(status::failed_precondition(format!(
            "namespace {} has only one cluster; add another cluster to it first",
            namespace.name
        )));
    }
    if !namespace.is_active_in(&here) {
        return Err(status::namespace_not_active(
            namespace.name.as_str(),
            here.as_str(),
            namespace.active_cluster.as_str(),
        ));
    }
    if *to == here {
        return Err(status::failed_precondition(format!(
            "namespace {} is already active in {to}",
            namespace.name
        )));
    }
    if !namespace.lives_in(to) {
        return Err(status::invalid_argument(format!(
            "namespace {} is not replicated to cluster {to}",
            namespace.name
        )));
    }
    if let Some(standby) = namespace
        .confirming_standby()
        .filter(|standby| *standby != to)
    {
        return Err(status::failed_precondition(format!(
            "namespace {} replicates synchronously to {standby}; make {to} its standby first, \
             with `meridian namespace update {} --durability sync {}`",
            namespace.name,
            shell_option("--namespace", namespace.name.as_str()),
            shell_option("--standby", to.as_str())
        )));
    }
    if let Some(recovery) = clusters.current().recovery([namespace]) {
        return Err(status::failed_precondition(recovery.description));
    }
    if namespace.pause.is_on() {
        return Err(status::failed_precondition(format!(
            "namespace {} is already in handover; wait for the running switchover to end",
            namespace.name
        )));
    }
    Ok(())
}
