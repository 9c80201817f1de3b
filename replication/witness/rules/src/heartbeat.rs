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
    /// The id that the witness reported.
    pub witness: u64,
    /// Why the cluster cannot run workflows. Empty if it can.
    pub outage: String,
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

/// Compares the two copies, at the time `now`, with the witness that has this id. Read `stored` first.
pub fn beat(
    stored: Option<&Heartbeat>,
    witnessed: Option<&Heartbeat>,
    witness: u64,
    now: i64,
) -> Beat {
    let both = stored.zip(witnessed).filter(|(stored, witnessed)| {
        stored.session == witnessed.session
            && stored.witness == witness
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
    fn the_session_ends_when_either_copy_goes_back() {
        for (witnessed, expected) in [
            (Some(of("a", 7)), Beat::Advance),
            (Some(of("a", 6)), Beat::Publish),
            (Some(of("a", 5)), Beat::Restart),
            (Some(of("a", 8)), Beat::Restart),
            (Some(of("b", 7)), Beat::Restart),
            (None, Beat::Restart),
        ] {
            assert_eq!(beat(Some(&of("a", 7)), witnessed.as_ref(), 0, 0), expected);
        }
        assert_eq!(beat(None, Some(&of("a", 7)), 0, 0), Beat::Restart);
    }

    #[test]
    fn it_also_ends_with_another_witness_and_after_a_gap() {
        let same = of("a", 7);
        let at = |witness, now| beat(Some(&same), Some(&same), witness, now);
        assert_eq!(
            [at(0, 10), at(0, 11), at(1, 0)],
            [Beat::Advance, Beat::Restart, Beat::Restart]
        );
    }
}
