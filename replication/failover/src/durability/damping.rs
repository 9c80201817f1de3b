//! Delays the return to synchronous replication over a link that flaps. Pure: the caller supplies
//! the time.
//!
//! Each loss of the standby pauses writes for seconds. After one loss the guarantee returns
//! immediately. After a second one soon afterwards, the standby must first respond steadily.

use std::time::Duration;

use namespaces::SyncPhase;
use proto_ids::FailoverVersion;
use tokio::time::Instant;

/// A standby that is lost again this soon after its return flaps.
const FLAP_WITHIN: Duration = Duration::from_secs(30);
/// How long a standby that flaps must respond without a gap.
pub(crate) const STEADY_FOR: Duration = Duration::from_secs(15);

/// The recent phases of one namespace.
pub(super) struct Damping {
    version: FailoverVersion,
    state: State,
}

#[derive(Clone, Copy)]
enum State {
    /// Writes have not waited for the standby yet.
    Starting,
    Confirming,
    Lost,
    Returned {
        at: Instant,
    },
    Flapping {
        steady_since: Option<Instant>,
    },
}

impl Damping {
    pub fn new(version: FailoverVersion) -> Self {
        Self {
            version,
            state: State::Starting,
        }
    }

    pub fn observe_phase(&mut self, version: FailoverVersion, phase: SyncPhase, now: Instant) {
        if version != self.version {
            *self = Self::new(version);
        }
        self.state = if phase == SyncPhase::CatchingUp {
            match self.state {
                State::Returned { at } if now < at + FLAP_WITHIN => {
                    State::Flapping { steady_since: None }
                }
                State::Confirming | State::Returned { .. } => State::Lost,
                unchanged => unchanged,
            }
        } else {
            match self.state {
                State::Starting => State::Confirming,
                State::Lost | State::Flapping { .. } => State::Returned { at: now },
                unchanged => unchanged,
            }
        };
    }

    pub fn observe_call(&mut self, has_responded: bool, now: Instant) {
        if let State::Flapping { steady_since } = &mut self.state {
            *steady_since = has_responded.then(|| steady_since.unwrap_or(now));
        }
    }

    /// Whether the caller must report calls to the standby.
    pub fn is_flapping(&self) -> bool {
        matches!(self.state, State::Flapping { .. })
    }

    /// Whether writes may begin to wait for the standby.
    pub fn permits_guarantee(&self, now: Instant) -> bool {
        match self.state {
            State::Flapping { steady_since } => {
                steady_since.is_some_and(|since| since + STEADY_FOR <= now)
            }
            _ => true,
        }
    }
}

#[cfg(test)]
mod tests {
    use SyncPhase::{CatchingUp, Enforced, Guaranteed};

    use super::*;

    fn after(phases: &[SyncPhase], apart: Duration) -> (Damping, Instant) {
        let mut damping = Damping::new(1.into());
        let mut now = Instant::now();
        for phase in phases {
            now += apart;
            damping.observe_phase(1.into(), *phase, now);
        }
        (damping, now)
    }

    const TWO_LOSSES: [SyncPhase; 4] = [Guaranteed, CatchingUp, Enforced, CatchingUp];

    #[test]
    fn one_loss_and_distant_losses_are_not_damped() {
        let (damping, now) = after(&[CatchingUp, Guaranteed, CatchingUp], Duration::ZERO);
        assert!(damping.permits_guarantee(now));
        let (damping, now) = after(&TWO_LOSSES, FLAP_WITHIN);
        assert!(damping.permits_guarantee(now));
    }

    #[test]
    fn a_standby_that_flaps_must_respond_without_a_gap() {
        let (mut damping, start) = after(&TWO_LOSSES, Duration::ZERO);
        damping.observe_call(true, start);
        damping.observe_call(false, start + STEADY_FOR / 2);
        damping.observe_call(true, start + STEADY_FOR);
        assert!(!damping.permits_guarantee(start + STEADY_FOR));
        assert!(damping.permits_guarantee(start + 2 * STEADY_FOR));
    }

    #[test]
    fn a_failover_ends_the_damping() {
        let (mut damping, now) = after(&TWO_LOSSES, Duration::ZERO);
        assert!(!damping.permits_guarantee(now));
        damping.observe_phase(11.into(), CatchingUp, now);
        assert!(damping.permits_guarantee(now));
    }
}
