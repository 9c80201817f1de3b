//! Which writes the ledger covers, and when it records them.

use std::time::Duration;

use cluster_core::MutableState;
use namespaces::Namespace;
use proto_ids::{FailoverVersion, FormatLevel};

use crate::apply::context::LocalCluster;

/// By this time, the events have usually been reapplied.
pub(super) const DELAY: Duration = Duration::from_secs(2);

/// Whether another cluster wrote this version before a failover, and this cluster is active or was
/// the target of that failover.
pub(super) fn is_late(
    namespace: &Namespace,
    version: FailoverVersion,
    here: &LocalCluster,
) -> bool {
    if namespace.failover_version <= version
        || here.wrote(version)
        || here.format_level < FormatLevel::V4
    {
        return false;
    }
    let later = namespace.failover_history.iter().map(|(_, later)| *later);
    let successor = later.filter(|later| version < *later).min();
    namespace.is_active_in(&here.name) || successor.is_some_and(|next| here.wrote(next))
}

/// Returns the highest version under which this cluster has written to the run.
pub(super) fn last_own_version(run: &MutableState, here: &LocalCluster) -> Option<FailoverVersion> {
    let items = run
        .versions
        .histories
        .iter()
        .flat_map(|branch| &branch.items);
    let versions = items.map(|item| item.version);
    versions.filter(|version| here.wrote(*version)).max()
}

/// Whether this cluster continued a run under `own` without another cluster's events of `version`.
/// The namespace's failover history omits `own` if a concurrent failover to a third cluster won.
pub(super) fn is_overtaken(
    version: FailoverVersion,
    own: Option<FailoverVersion>,
    here: &LocalCluster,
) -> bool {
    Some(version) < own && !here.wrote(version) && FormatLevel::V4 <= here.format_level
}
