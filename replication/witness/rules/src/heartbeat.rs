//! The heartbeat that a cluster writes first to its own database, and then to the witness.
//!
//! A session lasts while the cluster can vouch that neither has gone back in time. A register names
//! the sessions in which it was armed, and authorises nothing in a later one.

use serde::{Deserialize, Serialize};

/// A cluster that was out of contact for longer could have missed both a change and a restore.
const GAP_SECONDS_MAX: u64 = 10;

/// One cluster's heartbeat.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Heartbeat {
    /// Never used twice.
    pub session: String,
    /// Rises with each heartbeat.
    pub count: u64,
    /// The cluster's clock, in seconds since the epoch.
    pub time: i64,
    /// The witness, as it was read before this heartbeat.
    pub lineage: Lineage,
    /// Whether the cluster can run workflows.
    #[serde(rename = "outage")]
    pub health: Health,
}

/// Whether a cluster can run workflows, by its own report.
///
/// In the witness it is a string, which is empty for [`Self::Serving`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "String", into = "String")]
pub enum Health {
    /// It can.
    #[default]
    Serving,
    /// It cannot, for this cause.
    Outage(String),
}

impl From<String> for Health {
    fn from(outage: String) -> Self {
        if outage.is_empty() {
            Self::Serving
        } else {
            Self::Outage(outage)
        }
    }
}

impl From<Health> for String {
    fn from(health: Health) -> Self {
        match health {
            Health::Serving => Self::new(),
            Health::Outage(cause) if cause.is_empty() => "a service is down".to_owned(),
            Health::Outage(cause) => cause,
        }
    }
}

/// Identifies a witness and the age of its log. Restoring a snapshot of etcd starts a new Raft log,
/// which shows even if the keys are as a cluster last saw them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Lineage {
    /// etcd's cluster id, or the id of one start of `meridian witness`.
    pub id: u64,
    /// The Raft term. 0 if there is none.
    pub term: u64,
    /// The Raft index. 0 if the witness does not report it.
    pub index: u64,
}

/// What a cluster writes next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Beat {
    /// The next count, to both.
    Advance,
    /// The stored heartbeat, to the witness.
    Publish,
    /// A new session, to both.
    Restart,
}

impl Lineage {
    fn continues(self, earlier: Self) -> bool {
        self.id == earlier.id && earlier.term <= self.term && earlier.index <= self.index
    }
}

/// Compares the two copies, at the time `now`, with the witness as it is now. Read `stored` first.
pub fn beat(
    stored: Option<&Heartbeat>,
    witnessed: Option<&Heartbeat>,
    witness: Lineage,
    now: i64,
) -> Beat {
    let both = stored.zip(witnessed).filter(|(stored, witnessed)| {
        stored.session == witnessed.session
            && witness.continues(stored.lineage)
            && stored.time.abs_diff(now) <= GAP_SECONDS_MAX
    });
    match both.and_then(|(stored, witnessed)| stored.count.checked_sub(witnessed.count)) {
        Some(0) => Beat::Advance,
        Some(1) => Beat::Publish,
        _ => Beat::Restart,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(session: &str, count: u64) -> Heartbeat {
        Heartbeat {
            session: session.into(),
            count,
            ..Default::default()
        }
    }

    #[test]
    fn health_keeps_the_stored_form_of_earlier_releases() {
        let stored = |health: &Health| {
            let heartbeat = Heartbeat {
                health: health.clone(),
                ..Default::default()
            };
            serde_json::to_value(heartbeat).unwrap()
        };
        let outage = Health::Outage("no history host is running".into());
        for (health, text) in [
            (Health::Serving, ""),
            (outage, "no history host is running"),
        ] {
            assert_eq!(stored(&health)["outage"], text);
            let read: Heartbeat = serde_json::from_value(stored(&health)).unwrap();
            assert_eq!(read.health, health);
        }
        assert_ne!(stored(&Health::Outage(String::new()))["outage"], "");
    }

    #[test]
    fn the_session_ends_when_either_copy_goes_back() {
        for (witnessed, expected) in [
            (Some(of("a", 7)), Beat::Advance),
            (Some(of("a", 6)), Beat::Publish),
            (Some(of("a", 5)), Beat::Restart),
            (Some(of("a", 8)), Beat::Restart),
            (Some(of("b", 7)), Beat::Restart),
            (None, Beat::Restart),
        ] {
            let next = beat(Some(&of("a", 7)), witnessed.as_ref(), Lineage::default(), 0);
            assert_eq!(next, expected);
        }
        let next = beat(None, Some(&of("a", 7)), Lineage::default(), 0);
        assert_eq!(next, Beat::Restart);
    }

    #[test]
    fn it_also_ends_with_another_witness_with_a_new_log_and_after_a_gap() {
        let lineage = |id, term, index| Lineage { id, term, index };
        let same = Heartbeat {
            lineage: lineage(1, 3, 50),
            ..of("a", 7)
        };
        for (witness, now, expected) in [
            (lineage(1, 3, 50), 10, Beat::Advance),
            (lineage(1, 4, 60), 0, Beat::Advance),
            (lineage(1, 3, 50), 11, Beat::Restart),
            (lineage(2, 3, 50), 0, Beat::Restart),
            (lineage(1, 2, 50), 0, Beat::Restart),
            (lineage(1, 3, 49), 0, Beat::Restart),
        ] {
            let next = beat(Some(&same), Some(&same), witness, now);
            assert_eq!(next, expected, "{witness:?} at {now}");
        }
    }
}
