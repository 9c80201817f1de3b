//! One writer per namespace and failover version: the cluster that the version belongs to.

use futures::FutureExt;
use proto_ids::{FailoverVersion, RunKey};

use super::Stored;

/// A cluster stores an event before it sends it. So an event that the owner of its version lacks was written by another
/// cluster, unless the owner lost its disk or deleted the run.
pub(super) fn one_per_version(all: &[Stored<'_>]) -> Vec<String> {
    let owner_of = |version: FailoverVersion| {
        let mut all = all.iter();
        all.find(|s| version.get() % s.cluster.version_increment == s.cluster.initial_version)
    };
    let mut faults = Vec::new();
    for stored in all {
        let (here, namespace) = (stored.cluster.name, &stored.namespace);
        if let Some(owner) = owner_of(namespace.failover_version)
            && owner.cluster.name != namespace.active_cluster.as_str()
        {
            faults.push(format!(
                "{here}: {} is active with failover version {}, which is reserved for {}",
                namespace.active_cluster, namespace.failover_version, owner.cluster.name
            ));
        }
        for run in stored.runs() {
            let current = run.versions.current();
            let branches = run.versions.histories.iter();
            for item in branches.flat_map(|branch| &branch.items) {
                let has_lost = current.version_of(item.event_id) != Some(item.version);
                if let Some(owner) = owner_of(item.version)
                    && owner.cluster.name != here
                    && !owner.cluster.is_incomplete
                    && owner.run(&run.key).is_some()
                    && !was_deleted_and_resent(owner, &run.key)
                    && !owner.has(&run.key, item.event_id, item.version)
                    && !(has_lost && has_discarded(owner, &run.key))
                {
                    faults.push(format!(
                        "{here}: {}: event {} has version {}, but {} did not write it",
                        run.key, item.event_id, item.version, owner.cluster.name
                    ));
                }
            }
        }
    }
    faults
}

/// A cluster that discards unconfirmed writes takes the active cluster's current branch in place of
/// its copy, and so drops the branches that had lost earlier conflicts.
fn has_discarded(owner: &Stored<'_>, run: &RunKey) -> bool {
    let entries = owner.store.audit.audit_read(0, usize::MAX);
    let entries = entries.now_or_never().and_then(Result::ok);
    entries.into_iter().flatten().any(|entry| {
        let line = String::from_utf8_lossy(&entry.data);
        line.contains("DiscardUnconfirmedWrites") && line.contains(run.run_id.as_str())
    })
}

/// The deletion erased the owner's own events. They return batch by batch, if they return at all.
fn was_deleted_and_resent(owner: &Stored<'_>, run: &RunKey) -> bool {
    owner.deleted.contains(run)
}
