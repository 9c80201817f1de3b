//! What a queue advises its workers with a task: to poll more, to poll less, or nothing.

use std::time::Duration;

use cluster_runtime::{AnyKey, Key, Settings};
use proto_ids::Timestamp;
use proto_messages::temporal::api::taskqueue::v1::PollerScalingDecision;

use super::{Assigned, State, traffic::created};
use crate::task::Waiting;

static IDLE: Key<Duration> = Key::new(
    "matching.pollerScalingWaitTime",
    Duration::from_secs(1),
    "How long a poll waits for a task before its worker is advised to remove a poller.",
);
static OLD: Key<Duration> = Key::new(
    "matching.pollerScalingMinimumBacklog",
    Duration::from_millis(200),
    "Backlog age above which workers are advised to add pollers.",
);
static PER_SECOND: Key<f64> = Key::new(
    "matching.pollerScalingDecisionsPerSecond",
    10.0,
    "How many times per second and worker a task queue checks whether it needs more pollers.",
);
static RATIO: Key<f64> = Key::new(
    "matching.pollerScalingTaskAddToDispatchRatio",
    1.2,
    "Ratio of added to dispatched tasks above which workers are advised to add pollers.",
);

/// The settings behind it.
pub(crate) static SETTINGS: &[&dyn AnyKey] = &[&IDLE, &OLD, &PER_SECOND, &RATIO];

/// Spaces out advice.
#[derive(Debug, Default)]
pub(super) struct Pace(Timestamp);

impl Pace {
    /// Whether it is time for one more. What a second allows may come at once.
    fn allows(&mut self, per_second: f64, now: Timestamp) -> bool {
        let from = self.0.max(now.minus(Duration::from_secs(1)));
        if from >= now || per_second <= 0.0 {
            return false;
        }
        self.0 = from.plus(Duration::from_secs_f64(per_second.recip().min(86_400.0)));
        true
    }
}

impl Assigned {
    /// The advice for the worker that gets this task.
    pub(crate) fn advice(&self, settings: &Settings) -> Option<PollerScalingDecision> {
        let advice = |by| PollerScalingDecision {
            poll_request_delta_suggestion: by,
        };
        if self.waited >= settings.get(&IDLE) {
            return Some(advice(-1));
        }
        let queue = self.queue.upgrade()?;
        let now = queue.now();
        let mut state = queue.state.lock();
        // More pollers would only wait for the rate limit or for a slot too.
        if state.matcher.holds_back(now) || (state.slots.is_some() && 0 < state.matcher.pollers()) {
            return None;
        }
        let workers = state.seen.count().max(1) as f64;
        let may = state
            .advised
            .allows(settings.get(&PER_SECOND) * workers, now);
        let lacks = may
            && (state.is_behind(self.task(), settings.get(&OLD), now)
                || state.traffic.grows(settings.get(&RATIO), now));
        lacks.then(|| advice(1))
    }
}

impl State {
    /// Whether this task, or one that still waits, has waited too long.
    fn is_behind(&self, task: Option<&Waiting>, old: Duration, now: Timestamp) -> bool {
        let is_old = |task: &Waiting| {
            let created = created(task);
            !created.is_zero() && now.since(created) > old
        };
        self.unread() > 0 || task.into_iter().chain(self.matcher.heads()).any(is_old)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_second_allows_what_it_allows_at_once_or_spread() {
        let mut pace = Pace::default();
        let at = Timestamp::from_millis;
        let at_once = (0..20).filter(|_| pace.allows(10.0, at(5_000))).count();
        assert_eq!(at_once, 10);
        assert!(!pace.allows(10.0, at(5_000)));
        assert!(pace.allows(10.0, at(5_001)));
        assert!(!pace.allows(10.0, at(5_099)));
        assert!(!pace.allows(0.0, at(9_000)));
    }
}
