//! Decides whether the other cluster is down. Pure: the caller supplies the time.
//!
//! There are two sources, its heartbeat in the witness and its responses to direct calls. It is down
//! only if neither shows that it works, so a broken link or a missing witness is not enough.

use std::time::Duration;

use replication_witness_rules::Heartbeat;
use tokio::time::Instant;

/// A frontend that was itself frozen, or cut off from the witness, has seen no misses.
const MISSES_MIN: u32 = 3;

pub(super) struct Detector {
    heartbeats: Source,
    calls: Source,
    last: Option<Heartbeat>,
}

struct Source {
    heard_at: Instant,
    misses: u32,
    /// From the last message. Empty if the cluster worked.
    outage: String,
}

impl Source {
    fn observe(&mut self, outage: Option<String>, now: Instant) {
        match outage {
            Some(outage) => (self.heard_at, self.misses, self.outage) = (now, 0, outage),
            None => self.misses = self.misses.saturating_add(1),
        }
    }

    fn failure(&self, name: &str, limit: Duration, now: Instant) -> Option<String> {
        let silence = now.saturating_duration_since(self.heard_at);
        if MISSES_MIN <= self.misses && limit <= silence {
            return Some(format!("no {name} for {:.1} s", silence.as_secs_f64()));
        }
        (!self.outage.is_empty()).then(|| format!("its {name} reports that {}", self.outage))
    }
}

impl Detector {
    pub fn new(now: Instant) -> Self {
        let source = || Source {
            heard_at: now,
            misses: 0,
            outage: String::new(),
        };
        Self {
            heartbeats: source(),
            calls: source(),
            last: None,
        }
    }

    /// Takes the cluster's heartbeat from a successful read of the witness.
    pub fn observe_heartbeat(&mut self, heartbeat: Option<Heartbeat>, now: Instant) {
        let new = heartbeat.as_ref().filter(|_| heartbeat != self.last);
        self.heartbeats.observe(new.map(|h| h.outage.clone()), now);
        self.last = heartbeat;
    }

    /// Takes the outage in a response, or `None` for a call that failed.
    pub fn observe_call(&mut self, outage: Option<String>, now: Instant) {
        self.calls.observe(outage, now);
    }

    /// Returns the evidence that the cluster is down.
    pub fn failure(&self, limit: Duration, now: Instant) -> Option<String> {
        let heartbeats = self.heartbeats.failure("heartbeat", limit, now)?;
        let calls = self.calls.failure("response", limit, now)?;
        Some(format!("{heartbeats}; {calls}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Observes one round a second, and returns whether the cluster is then down.
    fn is_down(rounds: &[u64], beats: bool, response: Option<&str>) -> bool {
        let start = Instant::now();
        let (mut detector, mut now) = (Detector::new(start), start);
        for &second in rounds {
            now = start + Duration::from_secs(second);
            let heartbeat = beats.then(|| Heartbeat {
                count: second,
                outage: response.unwrap_or_default().to_owned(),
                ..Default::default()
            });
            detector.observe_heartbeat(heartbeat, now);
            detector.observe_call(response.map(str::to_owned), now);
        }
        detector.failure(Duration::from_secs(4), now).is_some()
    }

    #[test]
    fn one_working_source_is_enough() {
        assert!(is_down(&[1, 2, 3, 4], false, None));
        assert!(!is_down(&[1, 2, 3, 4], true, None));
        assert!(!is_down(&[1, 2, 3, 4], false, Some("")));
    }

    #[test]
    fn silence_needs_both_time_and_attempts_but_an_outage_needs_neither() {
        assert!(!is_down(&[1, 2, 3], false, None));
        assert!(!is_down(&[60], false, None));
        assert!(is_down(&[1], true, Some("no matching host is running")));
    }
}
