//! Whether a namespace replicates synchronously, and to which standby.

use namespaces_keys::{
    AUTOMATIC_FAILOVER_KEY, DURABILITY_KEY, DatabasePair, PhaseRecord, SYNC_PHASE_KEY, SyncPair,
    SyncPhase,
};
use proto_ids::{
    ClusterName,
    mutant::{self, Mutant},
    timeouts::WithoutStandby,
};

use crate::{namespace::Namespace, registry::Registry};

/// The state of a synchronous namespace.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Synchronous<'a> {
    /// The cluster that confirms writes. `None` if it has left the namespace, or if a third cluster
    /// has become active.
    pub standby: Option<&'a ClusterName>,
    /// Always [`SyncPhase::CatchingUp`] without a standby.
    pub phase: SyncPhase,
}

impl Namespace {
    /// Returns `None` for an asynchronous namespace.
    pub fn synchronous(&self) -> Option<Synchronous<'_>> {
        if self.is_deleted() {
            return None;
        }
        let standby = SyncPair::read(&self.data)?.peer_of(self.active_cluster.as_str());
        let mut clusters = self.clusters.iter();
        let standby = clusters.find(|name| Some(name.as_str()) == standby);
        let phase = standby.and_then(|_| self.stored_phase());
        Some(Synchronous {
            standby,
            phase: phase.unwrap_or(SyncPhase::CatchingUp),
        })
    }

    /// Returns the standby, if responses wait for its confirmation.
    pub fn confirming_standby(&self) -> Option<&ClusterName> {
        let sync = self.synchronous()?;
        sync.standby.filter(|_| SyncPhase::Enforced <= sync.phase)
    }

    /// What ends the wait for its standby, if that is down.
    pub fn without_standby(&self) -> WithoutStandby {
        match self.automatic_policy() {
            _ if mutant::is(Mutant::ConfirmationEndsEarly) => WithoutStandby::Waits,
            Some(policy) if !policy.observes && !policy.waits => WithoutStandby::Continues,
            _ => WithoutStandby::Waits,
        }
    }

    /// Returns the epoch for which the witness's register was or is being armed.
    pub fn sync_epoch(&self) -> Option<&str> {
        PhaseRecord::read(&self.data)?.epoch()
    }

    /// Whether the guarantee holds, and was reached with these databases.
    pub fn is_guaranteed_with(&self, databases: DatabasePair<'_>) -> bool {
        let compared = PhaseRecord::read(&self.data).and_then(|record| record.databases());
        self.synchronous()
            .is_some_and(|sync| sync.phase == SyncPhase::Guaranteed)
            && compared == Some(databases)
    }

    /// Whether both rows have the same failover version, durability, phase and policy.
    pub fn has_same_protection(&self, other: &Self) -> bool {
        let keys = [DURABILITY_KEY, SYNC_PHASE_KEY, AUTOMATIC_FAILOVER_KEY];
        self.failover_version == other.failover_version
            && keys
                .iter()
                .all(|key| self.data.get(*key) == other.data.get(*key))
    }

    fn stored_phase(&self) -> Option<SyncPhase> {
        let record = PhaseRecord::read(&self.data)?;
        (self.rewind_version <= record.version()).then_some(record.phase())
    }
}

impl Registry {
    /// Returns once the namespace no longer waits for its standby, under the same failover version.
    pub async fn until_alone(&self, namespace: &Namespace) {
        let is_alone = |now: &Namespace| {
            now.failover_version == namespace.failover_version
                && now.confirming_standby() != namespace.confirming_standby()
        };
        self.until(namespace, is_alone).await;
    }

    /// Returns once the namespace has another failover version, and waits for no standby.
    pub(crate) async fn until_taken_over(&self, namespace: &Namespace) {
        let is_taken_over = |now: &Namespace| {
            now.failover_version != namespace.failover_version && now.confirming_standby().is_none()
        };
        self.until(namespace, is_taken_over).await;
    }

    /// Returns once the namespace has another failover version.
    pub async fn until_moved(&self, namespace: &Namespace) {
        let has_moved = |now: &Namespace| now.failover_version != namespace.failover_version;
        self.until(namespace, has_moved).await;
    }

    async fn until(&self, namespace: &Namespace, is_met: impl Fn(&Namespace) -> bool) {
        let mut changes = self.watch();
        while !self.by_id(&namespace.id).is_some_and(|now| is_met(&now)) {
            if changes.changed().await.is_err() {
                return std::future::pending().await;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn guaranteed() -> Namespace {
        let data = [
            (DURABILITY_KEY, "sync:west,east"),
            (SYNC_PHASE_KEY, "guaranteed:1:one:other"),
        ];
        Namespace {
            data: data.map(|(key, value)| (key.into(), value.into())).into(),
            clusters: ["west", "east", "north"].map(Into::into).into(),
            active_cluster: "west".into(),
            failover_version: 1.into(),
            ..Default::default()
        }
    }

    fn state(change: impl FnOnce(&mut Namespace)) -> Option<(Option<String>, SyncPhase)> {
        let mut namespace = guaranteed();
        change(&mut namespace);
        let sync = namespace.synchronous()?;
        Some((sync.standby.map(ToString::to_string), sync.phase))
    }

    #[test]
    fn the_guarantee_follows_a_switchover_and_ends_with_a_forced_failover() {
        let moved = |rewind: i64| {
            state(|n| {
                n.active_cluster = "east".into();
                (n.failover_version, n.rewind_version) = (2.into(), rewind.into());
            })
        };
        let west = Some("west".to_owned());
        assert_eq!(moved(0), Some((west.clone(), SyncPhase::Guaranteed)));
        assert_eq!(moved(2), Some((west, SyncPhase::CatchingUp)));
    }

    #[test]
    fn nothing_waits_for_a_standby_that_is_not_one() {
        let alone = Some((None, SyncPhase::CatchingUp));
        assert_eq!(state(|n| n.active_cluster = "north".into()), alone);
        assert_eq!(
            state(|n| n.clusters.retain(|c| c.as_str() != "east")),
            alone
        );
    }

    #[test]
    fn any_other_value_is_asynchronous() {
        for value in ["async", "sync", "sync:west", ""] {
            let set = |n: &mut Namespace| drop(n.data.insert(DURABILITY_KEY.into(), value.into()));
            assert_eq!(state(set), None, "{value}");
        }
    }
}
