//! Checks that a commit which acknowledges a write also stores its replication task.
//!
//! The check compares state instead of naming RPCs, so it covers every request of every workload:
//! once a standby has acknowledged all tasks of a run, it must have what the active cluster stored.
//! The caller checks the same for events.

use cluster_core::{MutableState, TaskKind};
use replication_peer::digest::StateDigest;

use super::Stored;

/// Returns the changes of `source`'s runs that `reader` is missing and that no task will send.
pub(super) fn changes(source: &Stored<'_>, reader: &Stored<'_>) -> Vec<String> {
    let (namespace, name) = (&source.namespace, source.cluster.name);
    let is_settled = namespace.is_active_in(&name.into())
        && namespace.lives_in(&reader.cluster.name.into())
        && namespace.failover_version == reader.namespace.failover_version
        && !source.cluster.is_incomplete;
    if !is_settled {
        return Vec::new();
    }
    let unsent = source.runs().filter_map(|run| {
        let (key, copy) = (&run.key, reader.run(&run.key)?);
        let is_own = run.last_version() == namespace.failover_version;
        let is_on_its_way = source.unacknowledged(key, reader).next().is_some()
            || source.letters.contains(key)
            || reader.letters.contains(key)
            || source
                .held
                .values()
                .any(|task| task.run_id == key.run_id.as_str());
        // A deposed cluster replaces its copy, and then requests the state outside the history.
        // Its own task stays unacknowledged until it has done both.
        let is_being_discarded = namespace.fences.iter().next().is_some()
            && reader.unacknowledged(key, source).next().is_some();
        if !is_own
            || is_on_its_way
            || is_being_discarded
            || run.versions.current().last() != copy.versions.current().last()
        {
            return None;
        }
        let mut tasks = source.shards.values().flat_map(|part| part.tasks_of(run));
        let is_deleting = tasks.any(|task| task.task.kind == TaskKind::DeleteExecution);
        let missing = missing(run, is_deleting, copy)?;
        let reader = reader.cluster.name;
        Some(format!(
            "{name}: {key}: {reader} is missing {missing}, and no replication task will send it"
        ))
    });
    unsent.collect()
}

/// Names the acknowledged state of `run` that `copy` does not have. Both end with the same event.
fn missing(run: &MutableState, is_deleting: bool, copy: &MutableState) -> Option<&'static str> {
    // What an earlier active cluster changed is that cluster's to send.
    let activities = run.activities.values();
    let mut activities = activities.filter(|activity| activity.version == run.last_version());
    if copy.unwritten_events().len() < run.buffered.len() {
        Some("a buffered event")
    } else if is_deleting && !copy.is_deletion_requested() {
        Some("the request to delete the run")
    } else if !run.buffered.is_empty() {
        // Buffered events have their effect only in the active cluster.
        None
    } else if activities.any(|activity| !copy.knows_activity(activity)) {
        Some("an attempt, a heartbeat or an option of an activity")
    } else if StateDigest::of(run).pending != StateDigest::of(copy).pending {
        Some("a pending item")
    } else {
        None
    }
}
