//! Why the writes of a namespace are paused.

use proto_ids::Timestamp;

/// The stored reason. [`crate::Namespace::write_right`] combines it with the other reasons.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Pause {
    /// Writes are not paused.
    #[default]
    None,
    /// A planned failover drains replication. Ending it takes a write, so it either completes or is
    /// rolled back.
    Handover {
        /// When the worker service rolls it back.
        until: Timestamp,
    },
    /// This cluster's database went back in time. Only a failover ends the pause, because it raises
    /// the failover version.
    Rollback {
        /// Whether the automatic recovery may make that failover. False after a declared restore.
        resumes_itself: bool,
    },
}

/// The three fields of a namespace's row. Every release reads a rollback as an endless handover.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct StoredPause {
    pub handover: bool,
    pub handover_until: Timestamp,
    pub held_by_rollback: bool,
}

impl Pause {
    /// Whether writes are paused, for either reason.
    pub fn is_on(self) -> bool {
        self != Self::None
    }

    /// Returns the time at which it is rolled back: [`Timestamp::MAX`] if never.
    pub fn deadline(self) -> Option<Timestamp> {
        match self {
            Self::None => None,
            Self::Handover { until } => Some(until),
            Self::Rollback { .. } => Some(Timestamp::MAX),
        }
    }

    /// Whether the automatic recovery from a rollback may end it.
    pub fn resumes_itself(self) -> bool {
        self == Self::Rollback {
            resumes_itself: true,
        }
    }
}

impl From<Pause> for StoredPause {
    fn from(pause: Pause) -> Self {
        Self {
            handover: pause.is_on(),
            handover_until: pause.deadline().unwrap_or(Timestamp::ZERO),
            held_by_rollback: pause.resumes_itself(),
        }
    }
}

impl From<StoredPause> for Pause {
    fn from(stored: StoredPause) -> Self {
        if !stored.handover {
            Self::None
        } else if stored.handover_until == Timestamp::MAX {
            Self::Rollback {
                resumes_itself: stored.held_by_rollback,
            }
        } else {
            Self::Handover {
                until: stored.handover_until,
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_pause_keeps_the_stored_form_of_earlier_releases() {
        let soon = Timestamp::from_millis(5);
        let rollback = |resumes_itself| Pause::Rollback { resumes_itself };
        for (pause, handover, handover_until, held_by_rollback) in [
            (Pause::None, false, Timestamp::ZERO, false),
            (Pause::Handover { until: soon }, true, soon, false),
            (rollback(false), true, Timestamp::MAX, false),
            (rollback(true), true, Timestamp::MAX, true),
        ] {
            let stored = StoredPause {
                handover,
                handover_until,
                held_by_rollback,
            };
            assert_eq!(StoredPause::from(pause), stored);
            assert_eq!(Pause::from(stored), pause);
        }
    }
}
