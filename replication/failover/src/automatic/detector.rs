//! Decides whether the other cluster is down. Pure: the caller supplies the time.
//!
//! There are two sources, its heartbeat in the witness and its responses to direct calls. It is down
//! only if neither shows that it works, so a broken link or a missing witness is not enough.

use std::time::Duration;

use replication_witness_rules::{Health, Heartbeat};
use tokio::time::Instant;

/// A frontend that was itself frozen, or cut off from the witness, has seen no misses.
const MISSES_MIN: u32 = 3;

pub(super) struct Detector {
    heartbeats: Source,
    calls: Source,
    last: Option<Heartbeat>,
    /// The first heartbeat that is read can be of any age. Only a change shows that it is current.
    has_seen_change: bool,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Liveness {
    /// The heartbeat has neither changed nor timed out since the observation began.
    Unknown,
    Up,
    /// With the evidence.
    Down(String),
}

struct Source {
    heard_at: Instant,
    misses: u32,
    /// From the last message.
    health: Health,
}

impl Source {
    fn observe(&mut self, health: Option<Health>, now: Instant) {
        match health {
            Some(health) => {
                self.heard_at = now;
                self.misses = 0;
                self.health = health;
            }
            None => self.misses = self.misses.saturating_add(1),
        }
    }

    fn failure(&self, name: &str, limit: Duration, now: Instant) -> Option<String> {
        let silence = now.saturating_duration_since(self.heard_at);
        if MISSES_MIN <= self.misses && limit <= silence {
            return Some(format!("no {name} for {:.1} s", silence.as_secs_f64()));
        }
        match &self.health {
            Health::Serving => None,
            Health::Outage(cause) => Some(format!("its {name} reports that {cause}")),
        }
    }
}

impl Detector {
    pub fn new(now: Instant) -> Self {
        let source = || Source {
            heard_at: now,
            misses: 0,
            health: Health::Serving,
        };
        Self {
            heartbeats: source(),
            calls: source(),
            last: None,
            has_seen_change: false,
        }
    }

    /// Takes the cluster's heartbeat from a successful read of the witness.
    pub fn observe_heartbeat(&mut self, heartbeat: Option<Heartbeat>, now: Instant) {
        let new = heartbeat.as_ref().filter(|_| heartbeat != self.last);
        let is_first_read = self.last.is_none() && self.heartbeats.misses == 0;
        self.has_seen_change |= new.is_some() && !is_first_read;
        self.heartbeats.observe(new.map(|h| h.health.clone()), now);
        self.last = heartbeat;
    }

    /// Takes the health in a response, or `None` for a call that failed.
    pub fn observe_call(&mut self, health: Option<Health>, now: Instant) {
        self.calls.observe(health, now);
    }

    /// `limit` is how long a source may be silent.
    pub fn liveness(&self, limit: Duration, now: Instant) -> Liveness {
        let heartbeats = self.heartbeats.failure("heartbeat", limit, now);
        let calls = self.calls.failure("response", limit, now);
        match (heartbeats, calls) {
            (Some(heartbeats), Some(calls)) => Liveness::Down(format!("{heartbeats}; {calls}")),
            (None, _) if !self.has_seen_change => Liveness::Unknown,
            _ => Liveness::Up,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Observes one round at each of these seconds.
    fn liveness(rounds: &[u64], beats: bool, response: Option<Health>) -> Liveness {
        let start = Instant::now();
        let (mut detector, mut now) = (Detector::new(start), start);
        for &second in rounds {
            now = start + Duration::from_secs(second);
            let heartbeat = beats.then(|| Heartbeat {
                count: second,
                health: response.clone().unwrap_or_default(),
                ..Default::default()
            });
            detector.observe_heartbeat(heartbeat, now);
            detector.observe_call(response.clone(), now);
        }
        detector.liveness(Duration::from_secs(4), now)
    }

    fn is_down(rounds: &[u64], beats: bool, response: Option<Health>) -> bool {
        matches!(liveness(rounds, beats, response), Liveness::Down(_))
    }

    #[test]
    fn a_heartbeat_is_unknown_until_it_changes_or_times_out() {
        let responds = || Some(Health::Serving);
        assert_eq!(liveness(&[1], true, responds()), Liveness::Unknown);
        assert_eq!(liveness(&[1, 2], true, responds()), Liveness::Up);
        assert_eq!(liveness(&[1, 2, 3], false, responds()), Liveness::Unknown);
        assert_eq!(liveness(&[1, 2, 3, 4], false, responds()), Liveness::Up);
    }

    #[test]
    fn one_working_source_is_enough() {
        assert!(is_down(&[1, 2, 3, 4], false, None));
        assert!(!is_down(&[1, 2, 3, 4], true, None));
        assert!(!is_down(&[1, 2, 3, 4], false, Some(Health::Serving)));
    }

    #[test]
    fn silence_needs_both_time_and_attempts_but_an_outage_needs_neither() {
        assert!(!is_down(&[1, 2, 3], false, None));
        assert!(!is_down(&[60], false, None));
        assert!(is_down(
            &[1],
            true,
            Some(Health::Outage("no matching host is running".into()))
        ));
    }
}
