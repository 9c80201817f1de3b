//! Validates a change of a namespace's durability, and the changes that would end its guarantee.

use cluster_runtime::terminal::shell_option;
use namespaces_keys::{
    DURABILITY_KEY, DurabilityRequest, PhaseRecord, REPLICATION_PAUSE_KEY, SyncPair, SyncPhase,
};
use proto_ids::ClusterName;

use crate::{error::Refusal, namespace::Namespace};

/// Completes the requested durability in `after`, which may be `sync` or `sync:STANDBY`.
pub(super) fn apply(
    here: &ClusterName,
    before: Option<&Namespace>,
    after: &mut Namespace,
) -> Result<(), Refusal> {
    let value = |namespace: &Namespace, key: &str| namespace.data.get(key).cloned();
    let stored = before.and_then(|before| value(before, DURABILITY_KEY));
    if let Some(wanted) = value(after, DURABILITY_KEY).filter(|v| Some(v) != stored.as_ref()) {
        if before.is_some() && !after.is_active_in(here) {
            return Err(Refusal::Precondition(format!(
                "the durability of namespace {} can be changed only in its active cluster {}",
                after.name, after.active_cluster
            )));
        }
        let current = before.and_then(|before| before.synchronous()?.standby);
        let complete = match standby_for(&wanted, current, after)? {
            Some(standby) if Some(&standby) == current => stored.clone().unwrap_or_default(),
            Some(standby) => {
                SyncPair::new(after.active_cluster.as_str(), standby.as_str()).to_string()
            }
            None => wanted,
        };
        if Some(&complete) != stored.as_ref() {
            let record = PhaseRecord::new(SyncPhase::CatchingUp, after.failover_version);
            after.data.extend(record.to_data());
        }
        after.data.insert(DURABILITY_KEY.to_owned(), complete);
    }
    crate::automatic::check(here, before, after)?;
    let Some(before) = before.filter(|_| after.synchronous().is_some()) else {
        return Ok(());
    };
    let namespace = shell_option("--namespace", after.name.as_str());
    let turn_off = format!("Run `meridian namespace update {namespace} --durability async` first");
    // The standby may not learn that the cluster has resumed, and still claim to have every write.
    if before.is_held_since_restore()
        && before.confirming_standby().is_some()
        && after.active_cluster == before.active_cluster
        && after.failover_version != before.failover_version
    {
        let record = PhaseRecord::new(SyncPhase::Enforced, after.failover_version);
        after.data.extend(record.to_data());
    }
    // A handover that replaces the pair relies on the standby having no guarantee until it ends.
    if before.is_in_planned_handover() && !is_guaranteed(before) && is_guaranteed(after) {
        return Err(Refusal::Precondition(format!(
            "namespace {} is being switched over",
            after.name
        )));
    }
    if value(before, REPLICATION_PAUSE_KEY) != value(after, REPLICATION_PAUSE_KEY) {
        return Err(Refusal::Precondition(format!(
            "cannot pause the replication of the synchronous namespace {}. {turn_off}",
            after.name
        )));
    }
    match before.confirming_standby() {
        Some(standby) if !after.lives_in(standby) => Err(Refusal::Precondition(format!(
            "cannot remove {standby}, which confirms the writes of namespace {}. {turn_off}",
            after.name
        ))),
        _ => Ok(()),
    }
}

fn is_guaranteed(namespace: &Namespace) -> bool {
    (namespace.synchronous()).is_some_and(|sync| sync.phase == SyncPhase::Guaranteed)
}

/// Returns the standby that `wanted` means, or `None` for `async`.
fn standby_for(
    wanted: &str,
    current: Option<&ClusterName>,
    namespace: &Namespace,
) -> Result<Option<ClusterName>, Refusal> {
    let (name, active) = (&namespace.name, &namespace.active_cluster);
    let mut candidates = Vec::from_iter(namespace.clusters.iter().filter(|c| *c != active));
    match DurabilityRequest::parse(wanted) {
        Some(DurabilityRequest::Async) => return Ok(None),
        Some(DurabilityRequest::Sync) => {
            if let Some(current) = current.filter(|current| candidates.contains(current)) {
                candidates = vec![current];
            }
        }
        Some(named) => candidates.retain(|cluster| named.allows(cluster.as_str())),
        None => {
            return Err(Refusal::Invalid(format!(
                "{DURABILITY_KEY} must be async, sync or sync:STANDBY"
            )));
        }
    }
    match candidates[..] {
        [standby] => Ok(Some(standby.clone())),
        _ if !namespace.is_replicated() => Err(Refusal::Precondition(format!(
            "namespace {name} has only one cluster; add a standby before it can be synchronous"
        ))),
        _ => {
            let standbys = namespace.clusters.iter().filter(|c| *c != active);
            Err(Refusal::Invalid(format!(
                "--standby must name the standby that confirms the writes of namespace {name}; its \
                 standbys are {}",
                Vec::from_iter(standbys.map(ClusterName::as_str)).join(", ")
            )))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::SYNC_PHASE_KEY;

    fn namespace(clusters: &[&str]) -> Namespace {
        Namespace {
            is_global: true,
            clusters: clusters.iter().map(|&name| name.into()).collect(),
            active_cluster: "west".into(),
            ..Default::default()
        }
    }

    fn set(before: &Namespace, key: &str, value: &str) -> Result<Namespace, Refusal> {
        let mut after = before.clone();
        after.data.insert(key.into(), value.into());
        apply(&"west".into(), Some(before), &mut after).map(|()| after)
    }

    fn guaranteed() -> Namespace {
        let three = namespace(&["west", "east", "north"]);
        let sync = set(&three, DURABILITY_KEY, "sync:east").unwrap();
        set(&sync, SYNC_PHASE_KEY, "guaranteed:0").unwrap()
    }

    #[test]
    fn the_standby_must_be_unambiguous() {
        for (clusters, value, expected) in [
            (&["west", "east"][..], "sync", Some("sync:west,east")),
            (
                &["west", "east", "north"],
                "sync:north",
                Some("sync:west,north"),
            ),
            (&["west", "east", "north"], "sync", None),
            (&["west", "east"], "sync:west", None),
            (&["west", "east"], "sync:south", None),
            (&["west", "east"], "always", None),
            (&["west"], "sync", None),
            (&["west"], "async", Some("async")),
        ] {
            let after = set(&namespace(clusters), DURABILITY_KEY, value).ok();
            let stored = after.as_ref().map(|after| &*after.data[DURABILITY_KEY]);
            assert_eq!(stored, expected, "{clusters:?} {value}");
        }
    }

    #[test]
    fn only_a_real_change_ends_the_guarantee() {
        let before = guaranteed();
        for same in ["sync", "sync:east", "sync:east,west"] {
            assert_eq!(set(&before, DURABILITY_KEY, same).unwrap(), before);
        }
        let off = set(&before, DURABILITY_KEY, "async").unwrap();
        for (before, value) in [(&before, "sync:north"), (&off, "sync:east")] {
            let after = set(before, DURABILITY_KEY, value).unwrap();
            assert_eq!(after.synchronous().unwrap().phase, SyncPhase::CatchingUp);
        }
    }

    #[test]
    fn responses_still_wait_when_a_restored_cluster_resumes() {
        let before = Namespace {
            pause: crate::Pause::Rollback {
                resumes_itself: false,
            },
            ..guaranteed()
        };
        let mut after = Namespace {
            failover_version: 101.into(),
            rewind_version: 101.into(),
            ..guaranteed()
        };
        apply(&"west".into(), Some(&before), &mut after).unwrap();
        assert_eq!(after.synchronous().unwrap().phase, SyncPhase::Enforced);
    }

    #[test]
    fn the_guarantee_cannot_begin_during_a_handover() {
        let paused = |phase| Namespace {
            pause: crate::Pause::Handover {
                until: Default::default(),
            },
            ..set(&guaranteed(), SYNC_PHASE_KEY, phase).unwrap()
        };
        assert!(set(&paused("enforced:0"), SYNC_PHASE_KEY, "guaranteed:0").is_err());
        assert!(
            set(
                &paused("guaranteed:0"),
                SYNC_PHASE_KEY,
                "guaranteed:0:a:b:e"
            )
            .is_ok()
        );
    }

    #[test]
    fn nothing_else_ends_the_guarantee() {
        let before = guaranteed();
        assert!(set(&before, REPLICATION_PAUSE_KEY, "2030-01-01T00:00:00Z").is_err());
        let mut after = before.clone();
        after.clusters.remove(1);
        assert!(apply(&"west".into(), Some(&before), &mut after).is_err());
        let mut after = before.clone();
        after.data.insert(DURABILITY_KEY.into(), "async".into());
        assert!(apply(&"east".into(), Some(&before), &mut after).is_err());
    }
}
