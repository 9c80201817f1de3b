//! What a rollback changes in a namespace's record. These rules are pure.

use proto_ids::ClusterName;

use super::state::Rollback;
use crate::{
    Pause,
    error::Refusal,
    namespace::Namespace,
    rules::{Stamp, Topology, failover::fail_over},
};

/// Marks this cluster's versions as suspect. If the namespace is active here, pauses writes until
/// the next failover, and marks it as partial so that a standby sends the missing runs back.
pub(super) fn pause(topology: &Topology, rollback: &Rollback, namespace: &mut Namespace) {
    let here = &topology.current;
    if !namespace.is_shared_by(here) {
        return;
    }
    (namespace.suspect_versions).raise(here, namespace.failover_version);
    if !namespace.is_active_in(here) {
        return;
    }
    let awaits_operator = namespace.is_held_since_restore() && !namespace.pause.resumes_itself();
    namespace.pause = Pause::Rollback {
        resumes_itself: !awaits_operator && !rollback.needs_failover,
    };
    // A Temporal cluster would never clear the mark.
    let is_meridian_peer = |name: &&ClusterName| {
        let known = topology.clusters.get(*name);
        *name != here && known.is_some_and(|peer| peer.release.is_some())
    };
    if namespace.lacks_past_of.is_none() {
        namespace.lacks_past_of = namespace.clusters.iter().find(is_meridian_peer).cloned();
    }
}

/// Updates a namespace once the peers have responded.
///
/// An operator who resumed it earlier may have got a version that the database had used and
/// forgotten. That version becomes suspect too, and writes continue under the next one.
pub(super) fn rejoin(
    topology: &Topology,
    rollback: &Rollback,
    namespace: &mut Namespace,
    stamp: Stamp,
) -> Result<(), Refusal> {
    let here = &topology.current;
    if namespace.is_resumed_in(here) {
        pause(topology, rollback, namespace);
        return fail_over(topology, namespace, here, stamp);
    }
    if !namespace.is_active_in(here) {
        // It may have been resumed here, and then lost to a peer's higher version.
        pause(topology, rollback, namespace);
    }
    if let Pause::Rollback { resumes_itself } = &mut namespace.pause {
        *resumes_itself &= !rollback.needs_failover;
    }
    Ok(())
}
