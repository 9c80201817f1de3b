//! Deleting a namespace: it is closed to calls and leaves its name at once; what it holds goes afterwards.

use std::time::Duration;

use proto_ids::{ClusterName, NamespaceName, Timestamp};
use proto_messages::temporal::api::enums::v1::NamespaceState;

use crate::{
    SYSTEM_NAMESPACE_ID,
    error::Refusal,
    namespace::{Deletion, Namespace},
    rules::{
        ReplicatedDeletion, Topology,
        change::{Change, Stamp},
        endpoint, settings,
    },
};

/// Characters of the id in the new name, where another namespace does not have that name already.
const SUFFIX_MIN: usize = 5;

/// The names that a deleted namespace may get, in order: the first that is free is its own.
pub fn deleted_names(namespace: &Namespace) -> impl Iterator<Item = NamespaceName> {
    let (id, name) = (namespace.id.as_str(), namespace.name.as_str());
    let suffixes = (SUFFIX_MIN..=id.len()).filter_map(|end| id.get(..end));
    let suffixes: Vec<_> = suffixes.map(|id| format!("-deleted-{id}")).collect();
    let is_renamed = suffixes.iter().any(|suffix| name.ends_with(suffix));
    let names = match is_renamed {
        true => vec![name.to_owned()],
        false => suffixes
            .iter()
            .map(|suffix| format!("{name}{suffix}"))
            .collect(),
    };
    names.into_iter().map(NamespaceName::from)
}

/// The namespace, deleted under a new name. Its record stays for `delay` after everything else has gone.
pub fn delete(
    topology: &Topology,
    before: &Namespace,
    name: NamespaceName,
    delay: Duration,
    stamp: Stamp,
) -> Result<Change, Refusal> {
    if before.id.as_str() == SYSTEM_NAMESPACE_ID {
        let text = "unable to delete system namespace";
        return Err(Refusal::Precondition(text.to_owned()));
    }
    let current = &topology.current;
    if before.clusters.contains(current) && !before.is_active_in(current) {
        // Its workflows would come again and again from where it is active.
        return Err(Refusal::Precondition(format!(
            "namespace {} is passive in current cluster {current}: remove cluster {current} from cluster list or make \
             namespace active in this cluster and retry",
            before.name
        )));
    }
    endpoint::check_no_target(before, current)?;
    let after = mark_deleted(before, name, delay, stamp);
    let is_shared = before.is_replicated() && before.lives_in(current);
    if is_shared && before.deletion.is_none() {
        let is_incomplete = before.is_held_since_restore() || before.is_partial();
        if is_incomplete && settings::stores_stamps(topology) {
            return Err(Refusal::Precondition(format!(
                "cluster {current} may be missing workflows of namespace {}, and the deletion would \
                 also delete them in the other clusters. Fail over to a cluster that has all \
                 workflows and delete the namespace there, or remove the other clusters from the \
                 cluster list first",
                before.name
            )));
        }
        let deletion = ReplicatedDeletion::of(before, stamp.now);
        return Ok(deletion.announce(topology, after));
    }
    Ok(Change::of(Some(before), after))
}

/// Deletes this cluster's copy of a namespace that has continued without it. No other cluster learns
/// of that, and the check is part of the write, so a repeated or late request can do no harm.
pub(crate) fn drop_replica(
    here: &ClusterName,
    before: &Namespace,
    name: NamespaceName,
    stamp: Stamp,
) -> Result<Option<Change>, Refusal> {
    if before.is_deleted() {
        return Ok(None);
    }
    if before.lives_in(here) || before.is_active_in(here) {
        return Err(Refusal::Precondition(format!(
            "cluster {here} is still a replica of namespace {}, so it keeps its copy",
            before.name
        )));
    }
    Ok(Some(Change {
        namespace: mark_deleted(before, name, Duration::ZERO, stamp),
        publish: None,
    }))
}

/// Returns the namespace under its new name, closed to calls and due for removal.
pub(super) fn mark_deleted(
    before: &Namespace,
    name: NamespaceName,
    delay: Duration,
    stamp: Stamp,
) -> Namespace {
    let mut after = before.clone();
    after.name = name;
    after.state = NamespaceState::Deleted as i32;
    after.deletion = Some(Deletion {
        since: stamp.now,
        delay,
        wiped: Timestamp::ZERO,
    });
    after.config_version += 1;
    after.notification_version = stamp.notification_version;
    after
}

/// The deleted namespace, when nothing but its record is left.
pub fn wiped(before: &Namespace, stamp: Stamp) -> Option<Change> {
    let deletion = before.deletion.filter(|d| d.wiped.is_zero())?;
    let mut after = before.clone();
    after.deletion = Some(Deletion {
        wiped: stamp.now,
        ..deletion
    });
    after.deployments = Default::default();
    after.notification_version = stamp.notification_version;
    Some(Change::of(Some(before), after))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_deleted_namespace_is_named_after_its_id() {
        let mut namespace = Namespace {
            id: "3f2504e0-4f89".into(),
            name: "orders".into(),
            ..Namespace::default()
        };
        let names: Vec<_> = deleted_names(&namespace).take(2).collect();
        assert_eq!(
            names,
            ["orders-deleted-3f250", "orders-deleted-3f2504"].map(NamespaceName::from)
        );
        namespace.name = names[1].clone();
        let again: Vec<_> = deleted_names(&namespace).collect();
        assert_eq!(again, names[1..]);
    }
}
