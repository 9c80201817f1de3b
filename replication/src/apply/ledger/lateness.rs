//! Which writes the ledger covers, and when it records them.

use std::time::Duration;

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
