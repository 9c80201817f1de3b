//! What a cluster must not reapply if it was neither side of a move without loss, and became active
//! later. It received both sides' writes in any order, and nobody asked it to discard any.

use cluster_core::MutableState;
use namespaces::Namespace;
use proto_ids::FailoverVersion;
use proto_messages::temporal::api::history::v1::HistoryEvent;

use super::context::LocalCluster;

/// Whether a losing event was never acknowledged.
///
/// Of a fenced version, only an unconfirmed event can lose. Only the cluster that took over can have
/// learned that it was acknowledged all the same.
pub(super) fn is_unconfirmed(
    event: &HistoryEvent,
    namespace: &Namespace,
    here: &LocalCluster,
) -> bool {
    let version = event.version.into();
    namespace.is_fenced(version) && passed_to_another(version, namespace, here)
}

/// Whether a run became a zombie here only because a later run overtook it on another stream.
///
/// The next active cluster had the whole run, since the move lost nothing, so the run has lost to no
/// other. That cluster itself has no such zombies: a run that it receives late is a late write.
pub(super) fn has_only_arrived_late(
    run: &MutableState,
    namespace: &Namespace,
    here: &LocalCluster,
) -> bool {
    !run.is_running()
        && !run.execution_info.ended_by_conflict
        && namespace.is_lossless_since(run.last_version())
        && passed_to_another(run.last_version(), namespace, here)
}

/// Whether the version after `version` belongs to another cluster than this one.
fn passed_to_another(version: FailoverVersion, namespace: &Namespace, here: &LocalCluster) -> bool {
    let versions = namespace.failover_history.iter().map(|(_, it)| *it);
    let next = versions.filter(|it| version < *it).min();
    next.is_some_and(|next| !here.wrote(next))
}
