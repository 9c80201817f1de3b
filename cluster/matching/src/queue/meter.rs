//! A rate over about half a minute, cheaply.

use std::time::Duration;

use proto_ids::Timestamp;

/// After this long without an event the rate is exactly zero, which decay alone never reaches.
const IDLE_AFTER: Duration = Duration::from_secs(30);

/// Events per second over about half a minute, cheaply.
#[derive(Debug, Default)]
pub(super) struct RateMeter {
    rate: f64,
    /// The time to which `rate` has decayed.
    at: Timestamp,
    last_event: Timestamp,
}

impl RateMeter {
    pub(super) fn note(&mut self, now: Timestamp) {
        self.decay(now);
        self.rate += 1.0 / 30.0;
        self.last_event = now;
    }

    /// Takes back what was noted a moment ago.
    pub(super) fn forget(&mut self, now: Timestamp) {
        self.decay(now);
        self.rate = (self.rate - 1.0 / 30.0).max(0.0);
    }

    fn decay(&mut self, now: Timestamp) {
        let dt = now.since(self.at).as_secs_f64();
        self.rate *= (-dt / 30.0).exp();
        self.at = now;
    }

    /// Events per second.
    pub(super) fn read(&mut self, now: Timestamp) -> f32 {
        self.decay(now);
        match now.since(self.last_event) < IDLE_AFTER {
            true => self.rate as f32,
            false => 0.0,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_rate_of_an_idle_queue_is_zero() {
        let at = |seconds| Timestamp::ZERO.plus(Duration::from_secs(seconds));
        let mut meter = RateMeter::default();
        meter.note(at(1));
        assert!(meter.read(at(30)) > 0.0);
        assert_eq!(meter.read(at(31)), 0.0);
    }
}
