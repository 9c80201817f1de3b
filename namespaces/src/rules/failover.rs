//! Making another cluster the active one.

use proto_ids::{
    ClusterName, FailoverVersion,
    mutant::{self, Mutant},
};

use crate::{
    Fences, Pause,
    error::Refusal,
    namespace::Namespace,
    rules::{change::Stamp, directory::Topology},
};

/// Failovers remembered per namespace.
const HISTORY: usize = 10;

/// Makes the cluster the active one: the next version it owns, no handover any more. Naming the cluster
/// that is active already keeps the version, but where it was put back from a copy: the version it has may have been
/// used for what the copy lacks.
pub(crate) fn fail_over(
    topology: &Topology,
    namespace: &mut Namespace,
    to: &ClusterName,
    stamp: Stamp,
) -> Result<(), Refusal> {
    let moved = namespace.active_cluster != *to || namespace.is_held_since_restore();
    let is_handed_over =
        namespace.is_in_planned_handover() && namespace.is_active_in(&topology.current);
    if namespace.is_held_since_restore() && !mutant::is(Mutant::RollbackKeepsVersion) {
        namespace.failover_version = FailoverVersion::new(namespace.failover_version.get() + 1);
    }
    namespace.active_cluster = to.clone();
    namespace.pause = Pause::None;
    raise(topology, namespace, stamp)?;
    if moved {
        if is_handed_over {
            namespace.fences = namespace.fences.after_switchover(topology);
        } else {
            namespace.fences = Fences::default();
            namespace.rewind_version = namespace.failover_version;
        }
        remember(namespace, stamp);
    }
    Ok(())
}

/// Gives a local namespace the first version of the active cluster, from which on it replicates.
pub(super) fn promote(
    topology: &Topology,
    namespace: &mut Namespace,
    stamp: Stamp,
) -> Result<(), Refusal> {
    namespace.is_global = true;
    raise(topology, namespace, stamp)
}

fn raise(topology: &Topology, namespace: &mut Namespace, stamp: Stamp) -> Result<(), Refusal> {
    namespace.failover_version =
        topology.next_version(&namespace.active_cluster, namespace.failover_version)?;
    namespace.failover_notification_version = stamp.notification_version;
    Ok(())
}

fn remember(namespace: &mut Namespace, stamp: Stamp) {
    namespace
        .failover_history
        .push((stamp.now, namespace.failover_version));
    let surplus = namespace.failover_history.len().saturating_sub(HISTORY);
    // The cooldown is counted from the forced failover's entry, so switchovers must not displace it.
    let is_oldest_needed = namespace.failover_history[0].1 == namespace.rewind_version
        && namespace.automatic_cooldown(stamp.now).is_some();
    let first = usize::from(is_oldest_needed);
    namespace.failover_history.drain(first..first + surplus);
}
