//! The heartbeat that a cluster writes first to its own database, and then to the witness.
//!
//! The two copies differ by at most one count. Any other difference means that the database or the
//! witness went back in time, and ends the session. A register names the sessions in which it was
//! armed, so it then authorises nothing.

use serde::{Deserialize, Serialize};

/// One cluster's heartbeat.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Heartbeat {
    /// Never used twice.
    pub session: String,
    /// Rises with each heartbeat.
    pub count: u64,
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

/// Compares the two copies. Read `stored` first.
pub fn beat(stored: Option<&Heartbeat>, witnessed: Option<&Heartbeat>) -> Beat {
    let both = stored.zip(witnessed);
    let both = both.filter(|(stored, witnessed)| stored.session == witnessed.session);
    match both.and_then(|(stored, witnessed)| stored.count.checked_sub(witnessed.count)) {
        Some(0) => Beat::Advance,
        Some(1) => Beat::Publish,
        _ => Beat::Restart,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_session_ends_when_either_copy_goes_back() {
        let of = |session: &str, count| Heartbeat {
            session: session.into(),
            count,
            outage: String::new(),
        };
        for (witnessed, expected) in [
            (Some(of("a", 7)), Beat::Advance),
            (Some(of("a", 6)), Beat::Publish),
            (Some(of("a", 5)), Beat::Restart),
            (Some(of("a", 8)), Beat::Restart),
            (Some(of("b", 7)), Beat::Restart),
            (None, Beat::Restart),
        ] {
            assert_eq!(beat(Some(&of("a", 7)), witnessed.as_ref()), expected);
        }
        assert_eq!(beat(None, Some(&of("a", 7))), Beat::Restart);
    }
}
