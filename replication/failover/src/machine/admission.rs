//! Whether the namespace's row allows a handover.

use cluster_rpc::status;
use cluster_runtime::terminal::shell_option;
use namespaces::{Clusters, Namespace};
use proto_ids::{ClusterName, FormatLevel};
use tonic::Status;

/// Fails unless this cluster may hand the namespace over to `to`, with this new synchronous standby.
pub(super) fn check(
    clusters: &Clusters,
    namespace: &Namespace,
    to: &ClusterName,
    new_standby: Option<&ClusterName>,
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
    if let Some(standby) = new_standby {
        check_new_standby(clusters, namespace, to, standby)?;
    } else if let Some(standby) = namespace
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

fn check_new_standby(
    clusters: &Clusters,
    namespace: &Namespace,
    to: &ClusterName,
    standby: &ClusterName,
) -> Result<(), Status> {
    let name = &namespace.name;
    if standby == to || *standby == namespace.active_cluster || !namespace.lives_in(standby) {
        return Err(status::invalid_argument(format!(
            "the new standby must be a replica of namespace {name}, other than its active cluster \
             and the target"
        )));
    }
    if namespace.synchronous().is_none() {
        return Err(status::failed_precondition(format!(
            "namespace {name} is asynchronous, so it has no synchronous standby to replace"
        )));
    }
    if !clusters.all_meridian_at(namespace, FormatLevel::V7) {
        return Err(status::failed_precondition(format!(
            "a switchover to another pair needs Meridian 0.7.0 or later on every host of every \
             cluster of namespace {name}"
        )));
    }
    Ok(())
}
