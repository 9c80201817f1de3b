//! The phase of a synchronous namespace.
//!
//! The active cluster stores the phase together with its failover version, so a forced failover ends
//! the phase without another write.

use std::fmt;

use proto_ids::FailoverVersion;

use crate::Data;

/// The key whose stored value is a [`PhaseRecord`]. Only the server may set it.
pub const SYNC_PHASE_KEY: &str = "meridian.syncPhase";

/// How far a synchronous namespace is from its guarantee.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum SyncPhase {
    /// Responses do not wait, because the standby has not caught up since synchronous replication
    /// was turned on, or since the last forced failover.
    CatchingUp = 1,
    /// Responses wait for the standby, which may still be missing earlier writes.
    Enforced = 2,
    /// The standby has every acknowledged write.
    Guaranteed = 3,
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

    /// Reads it from the data of a DescribeNamespace response, which has the effective phase in place
    /// of the stored record. Returns `None` for an asynchronous namespace.
    pub fn described(data: &Data) -> Option<Self> {
        Self::named(data.get(SYNC_PHASE_KEY)?)
    }

    /// Replaces the stored record in `data`, for a DescribeNamespace response.
    pub fn describe(effective: Option<Self>, data: &mut Data) {
        match effective {
            Some(phase) => data.insert(SYNC_PHASE_KEY.to_owned(), phase.name().to_owned()),
            None => data.remove(SYNC_PHASE_KEY),
        };
    }

    fn named(name: &str) -> Option<Self> {
        let all = [Self::CatchingUp, Self::Enforced, Self::Guaranteed];
        all.into_iter().find(|phase| phase.name() == name)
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
    pub fn read(data: &'a Data) -> Option<Self> {
        let mut parts = data.get(SYNC_PHASE_KEY)?.split(':');
        let phase = SyncPhase::named(parts.next()?)?;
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

    /// The failover version under which the phase was reached.
    pub fn version(&self) -> FailoverVersion {
        self.version
    }

    /// The databases that were compared, if the phase rests on a comparison.
    pub fn databases(&self) -> Option<DatabasePair<'a>> {
        Some(self.comparison?.databases)
    }

    /// The epoch for which the witness's register was or is being armed.
    pub fn epoch(&self) -> Option<&'a str> {
        self.comparison?.epoch
    }

    /// Returns the data of an update that stores it.
    pub fn to_data(self) -> Data {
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

#[cfg(test)]
mod tests {
    use super::*;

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
}
