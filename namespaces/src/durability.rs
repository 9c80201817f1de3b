//! Whether a namespace replicates synchronously, and to which standby.
//!
//! Two keys of the namespace's data hold this, so it replicates and merges like any other setting.
//! An operator writes [`DURABILITY_KEY`]. The active cluster writes [`SYNC_PHASE_KEY`] together with
//! its failover version, so a forced failover ends the phase without another write.

use std::{collections::HashMap, fmt};

use proto_ids::{ClusterName, FailoverVersion};

use crate::{AUTOMATIC_FAILOVER_KEY, namespace::Namespace};

/// The key whose value is `async`, or `sync:` and the two clusters. Only cluster admins may set it.
pub const DURABILITY_KEY: &str = "meridian.durability";

/// The key whose stored value is a [`PhaseRecord`]. Only the server may set it.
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

/// The cluster ids of the two databases of a synchronous namespace.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DatabasePair<'a>([&'a str; 2]);

/// A phase as the active cluster stores it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PhaseRecord<'a> {
    phase: SyncPhase,
    /// The failover version under which it was reached. A later forced failover ends the phase.
    version: FailoverVersion,
    comparison: Option<Comparison<'a>>,
}

/// The comparison that found the standby complete.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Comparison<'a> {
    databases: DatabasePair<'a>,
    /// Set if it was made to arm automatic failover.
    epoch: Option<&'a str>,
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
}

impl<'a> DatabasePair<'a> {
    /// The order does not matter, so a switchover keeps the pair.
    pub fn new(one: &'a str, other: &'a str) -> Self {
        Self([one.min(other), one.max(other)])
    }
}

impl<'a> PhaseRecord<'a> {
    /// A phase that rests on no comparison.
    pub fn new(phase: SyncPhase, version: FailoverVersion) -> Self {
        Self {
            phase,
            version,
            comparison: None,
        }
    }

    /// The guarantee, after a comparison of these databases.
    pub fn guaranteed(
        version: FailoverVersion,
        databases: DatabasePair<'a>,
        epoch: Option<&'a str>,
    ) -> Self {
        Self {
            phase: SyncPhase::Guaranteed,
            version,
            comparison: Some(Comparison { databases, epoch }),
        }
    }

    /// Reads it from a namespace's stored data. Returns `None` if it is missing or malformed.
    pub fn read(data: &'a HashMap<String, String>) -> Option<Self> {
        let mut parts = data.get(SYNC_PHASE_KEY)?.split(':');
        let name = parts.next()?;
        let phases = [
            SyncPhase::CatchingUp,
            SyncPhase::Enforced,
            SyncPhase::Guaranteed,
        ];
        let phase = phases.into_iter().find(|phase| phase.name() == name)?;
        let version = FailoverVersion::new(parts.next()?.parse().ok()?);
        let databases = parts.next().zip(parts.next());
        let comparison = databases.map(|(one, other)| Comparison {
            databases: DatabasePair::new(one, other),
            epoch: parts.next(),
        });
        Some(Self {
            phase,
            version,
            comparison,
        })
    }

    /// The phase, even if a later forced failover has ended it.
    pub fn phase(&self) -> SyncPhase {
        self.phase
    }

    /// Returns the data of an update that stores it.
    pub fn to_data(self) -> HashMap<String, String> {
        [(SYNC_PHASE_KEY.to_owned(), self.to_string())].into()
    }
}

/// The stored form: `PHASE:VERSION[:DATABASE:DATABASE[:EPOCH]]`.
impl fmt::Display for PhaseRecord<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.phase.name(), self.version)?;
        if let Some(Comparison { databases, epoch }) = self.comparison {
            let DatabasePair([one, other]) = databases;
            write!(f, ":{one}:{other}")?;
            if let Some(epoch) = epoch {
                write!(f, ":{epoch}")?;
            }
        }
        Ok(())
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

    /// Returns the epoch for which the witness's register was or is being armed.
    pub fn sync_epoch(&self) -> Option<&str> {
        PhaseRecord::read(&self.data)?.comparison?.epoch
    }

    /// Whether the guarantee holds, and was reached with these databases.
    pub fn is_guaranteed_with(&self, databases: DatabasePair<'_>) -> bool {
        let comparison = PhaseRecord::read(&self.data).and_then(|record| record.comparison);
        self.synchronous()
            .is_some_and(|sync| sync.phase == SyncPhase::Guaranteed)
            && comparison.is_some_and(|comparison| comparison.databases == databases)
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
        (self.rewind_version <= record.version).then_some(record.phase)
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
    fn a_phase_keeps_the_stored_form_of_earlier_releases() {
        let version = FailoverVersion::new(12);
        let databases = DatabasePair::new("b", "a");
        for (record, text) in [
            (
                PhaseRecord::new(SyncPhase::CatchingUp, version),
                "catching-up:12",
            ),
            (
                PhaseRecord::new(SyncPhase::Enforced, version),
                "enforced:12",
            ),
            (
                PhaseRecord::guaranteed(version, databases, None),
                "guaranteed:12:a:b",
            ),
            (
                PhaseRecord::guaranteed(version, databases, Some("e1")),
                "guaranteed:12:a:b:e1",
            ),
        ] {
            let data = record.to_data();
            assert_eq!(data[SYNC_PHASE_KEY], text);
            assert_eq!(PhaseRecord::read(&data), Some(record));
        }
    }

    #[test]
    fn any_other_value_is_asynchronous() {
        for value in ["async", "sync", "sync:west", ""] {
            let set = |n: &mut Namespace| drop(n.data.insert(DURABILITY_KEY.into(), value.into()));
            assert_eq!(state(set), None, "{value}");
        }
    }
}
