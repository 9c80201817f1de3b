//! Whether a namespace replicates synchronously, and to which standby.
//!
//! Two keys of the namespace's data hold this, so it replicates and merges like any other setting.
//! An operator writes [`DURABILITY_KEY`]. The active cluster writes [`SYNC_PHASE_KEY`] together with
//! its failover version, so a forced failover ends the phase without another write.

use proto_ids::{ClusterName, FailoverVersion};

use crate::namespace::Namespace;

/// The key whose value is `async`, or `sync:` and the two clusters. Only cluster admins may set it.
pub const DURABILITY_KEY: &str = "meridian.durability";

/// The key whose stored value is a [`SyncPhase`] and a failover version, and then the ids of the two
/// databases that were compared, and the epoch of automatic failover. Colons separate them.
pub const SYNC_PHASE_KEY: &str = "meridian.syncPhase";

/// How far a synchronous namespace is from its guarantee.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SyncPhase {
    /// Responses do not wait, because the standby has not caught up since synchronous replication
    /// was turned on, or since the last forced failover.
    CatchingUp = 1,
    /// Responses wait for the standby, which may still be missing earlier writes.
    Enforced = 2,
    /// The standby has every acknowledged write.
    Guaranteed = 3,
}

/// The state of a synchronous namespace.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Synchronous<'a> {
    /// The cluster that confirms writes. `None` if it has left the namespace, or if a third cluster
    /// has become active.
    pub standby: Option<&'a ClusterName>,
    /// Always [`SyncPhase::CatchingUp`] without a standby.
    pub phase: SyncPhase,
}

impl SyncPhase {
    /// Its name in the namespace's data.
    pub const fn name(self) -> &'static str {
        match self {
            Self::CatchingUp => "catching-up",
            Self::Enforced => "enforced",
            Self::Guaranteed => "guaranteed",
        }
    }

    /// The value of [`SYNC_PHASE_KEY`] for this phase, reached under `version`.
    pub fn stored(self, version: FailoverVersion) -> String {
        format!("{}:{version}", self.name())
    }
}

impl Namespace {
    /// Returns `None` for an asynchronous namespace.
    pub fn synchronous(&self) -> Option<Synchronous<'_>> {
        let pair = self.data.get(DURABILITY_KEY)?.strip_prefix("sync:")?;
        let (one, other) = pair.split_once(',').filter(|_| !self.is_deleted())?;
        let standby = match self.active_cluster.as_str() {
            active if active == one => Some(other),
            active if active == other => Some(one),
            _ => None,
        };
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

    /// Whether a write of `version` that this cluster does not have was never acknowledged. After a
    /// rollback of its database, this cluster can no longer tell.
    pub fn is_fenced(&self, version: FailoverVersion) -> bool {
        self.fenced_version == Some(version) && !self.is_held_since_restore()
    }

    /// Returns the epoch for which the witness's register was or is being armed. Empty if none.
    pub fn sync_epoch(&self) -> &str {
        let stored = self.data.get(SYNC_PHASE_KEY);
        stored.and_then(|text| text.split(':').nth(4)).unwrap_or("")
    }

    fn stored_phase(&self) -> Option<SyncPhase> {
        let mut parts = self.data.get(SYNC_PHASE_KEY)?.split(':');
        let (name, version) = (parts.next()?, parts.next()?);
        let is_current = self.rewind_version.get() <= version.parse().ok()?;
        let mut phases = [SyncPhase::Enforced, SyncPhase::Guaranteed].into_iter();
        phases.find(|phase| is_current && phase.name() == name)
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
