//! The heartbeat that a cluster writes first to its own database, and then to the witness.
//!
//! A session lasts while the cluster can vouch that neither has gone back in time. A register names
//! the sessions in which it was armed, and authorises nothing in a later one.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// A cluster that was out of contact for longer could have missed both a change and a restore.
const GAP_SECONDS_MAX: u64 = 10;
/// The limit while a member responds without a quorum. That member may have been cut off from the
/// others, and an operator could rebuild the witness from it, but not this quickly.
const ELECTION_SECONDS_MAX: u64 = 60;

/// One cluster's heartbeat.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Heartbeat {
    /// The id of the cluster's database, a colon, and a part that is never used twice.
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

/// The copy of a heartbeat in the cluster's own database.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct StoredHeartbeat {
    /// The heartbeat.
    #[serde(flatten)]
    pub heartbeat: Heartbeat,
    /// Why it does not advance. Only one frontend writes heartbeats, but each reports the status.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub witness_error: Option<String>,
    /// When the heartbeat of each peer last advanced, by its session.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub peers: BTreeMap<String, PeerSighting>,
}

impl StoredHeartbeat {
    /// Its collection in the record store.
    pub const COLLECTION: &str = "witness-heartbeat";
    /// Its key there.
    pub const KEY: &str = "own";
    /// An older heartbeat shows that no controller works, and its session may end before one does.
    pub const AGE_SECONDS_MAX: u64 = 5;
}

/// The last change of a peer's heartbeat that this cluster has seen.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct PeerSighting {
    /// The heartbeat's count.
    pub count: u64,
    /// When this cluster first read that count, by its own clock, in seconds since the epoch.
    pub time: i64,
}

/// A period without heartbeats in which members of the witness kept responding, as they do in an
/// election. A restore stops every member, so it can hide only in the gaps between the responses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Contact {
    witness_id: u64,
    first: i64,
    last: i64,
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

impl Contact {
    /// Extends the period by a response at the time `now`, or begins a new one.
    pub fn extended(previous: Option<Self>, witness: Lineage, now: i64) -> Self {
        let unbroken = previous.filter(|contact| contact.reaches(witness, now));
        Self {
            witness_id: witness.id,
            first: unbroken.map_or(now, |contact| contact.first),
            last: now,
        }
    }

    fn reaches(self, witness: Lineage, now: i64) -> bool {
        self.witness_id == witness.id && self.last.abs_diff(now) <= GAP_SECONDS_MAX
    }

    /// Whether it leaves no long gap between the heartbeat and `now`.
    fn bridges(self, heartbeat: &Heartbeat, now: i64) -> bool {
        self.first <= heartbeat.time.saturating_add_unsigned(GAP_SECONDS_MAX)
            && self.reaches(heartbeat.lineage, now)
            && heartbeat.time.abs_diff(now) <= ELECTION_SECONDS_MAX
    }
}

/// Returns the id of the database to which a session belongs.
pub fn database_of(session: &str) -> &str {
    session.rsplit_once(':').map_or(session, |(id, _)| id)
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
    contact: Option<Contact>,
    now: i64,
) -> Beat {
    let both = stored.zip(witnessed).filter(|(stored, witnessed)| {
        let was_in_contact = stored.time.abs_diff(now) <= GAP_SECONDS_MAX
            || contact.is_some_and(|contact| contact.bridges(stored, now));
        stored.session == witnessed.session && witness.continues(stored.lineage) && was_in_contact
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
            let next = beat(
                Some(&of("a", 7)),
                witnessed.as_ref(),
                Lineage::default(),
                None,
                0,
            );
            assert_eq!(next, expected);
        }
        let next = beat(None, Some(&of("a", 7)), Lineage::default(), None, 0);
        assert_eq!(next, Beat::Restart);
    }

    #[test]
    fn both_stored_forms_read_each_other() {
        let heartbeat = Heartbeat {
            lineage: Lineage {
                id: u64::MAX,
                ..Default::default()
            },
            ..of("a", 7)
        };
        let plain = serde_json::to_string(&heartbeat).unwrap();
        let mut stored: StoredHeartbeat = serde_json::from_str(&plain).unwrap();
        assert_eq!(serde_json::to_string(&stored).unwrap(), plain);
        stored.witness_error = Some("no leader".into());
        let extended = serde_json::to_string(&stored).unwrap();
        assert_eq!(serde_json::from_str(&extended).ok(), Some(heartbeat));
    }

    #[test]
    fn the_session_survives_an_election_in_which_a_member_responds() {
        let lineage = |id, term, index| Lineage { id, term, index };
        let same = Heartbeat {
            lineage: lineage(1, 3, 50),
            ..of("a", 7)
        };
        let next = |responder, times: &[i64], witness, now| {
            let extend = |contact, &time| Some(Contact::extended(contact, responder, time));
            let contact = times.iter().fold(None, extend);
            beat(Some(&same), Some(&same), witness, contact, now)
        };
        let elected = lineage(1, 5, 52);
        for (times, now, expected) in [
            (&[10, 20][..], 30, Beat::Advance),
            (&[11, 20], 30, Beat::Restart),
            (&[10, 21], 30, Beat::Restart),
            (&[10, 20], 31, Beat::Restart),
            (&[10, 20, 30, 40, 50, 60], 60, Beat::Advance),
            (&[10, 20, 30, 40, 50, 60], 61, Beat::Restart),
        ] {
            assert_eq!(
                next(elected, times, elected, now),
                expected,
                "{times:?} {now}"
            );
        }
        let another = lineage(2, 5, 52);
        assert_eq!(next(another, &[10], elected, 20), Beat::Restart);
        let restored = lineage(1, 2, 4);
        assert_eq!(next(elected, &[10], restored, 20), Beat::Restart);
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
            let next = beat(Some(&same), Some(&same), witness, None, now);
            assert_eq!(next, expected, "{witness:?} at {now}");
        }
    }
}
