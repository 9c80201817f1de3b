//! How fast a queue's tasks may go: what operators configured, what workers want, and the pauses that follow.

use std::{sync::Arc, time::Duration};

use parking_lot::Mutex;
use proto_ids::Timestamp;
use proto_messages::temporal::api::{
    enums::v1::RateLimitSource,
    taskqueue::v1::{RateLimitConfig, TaskQueueConfig},
};

use super::{Queue, State};
use crate::{pace::Pace, turns::Turns};

/// Tasks per second of a queue that nobody limits, as descriptions tell it.
pub(super) const SYSTEM_LIMIT: f64 = 100_000.0;

impl Queue {
    /// Takes over what operators configured. An older limit ends with it.
    pub(crate) fn configure(self: &Arc<Self>, config: Option<TaskQueueConfig>) {
        let mut state = self.state.lock();
        if state.config.as_deref() == config.as_ref() {
            return;
        }
        state.config = config.map(Box::new);
        state.limit();
        let config = state.config.clone().unwrap_or_default();
        let of_keys = rate(config.fairness_keys_rate_limit_default.as_ref());
        state.update_turns();
        let mut pace = state.matcher.pace.lock();
        pace.reset();
        pace.keys.limit(of_keys, config.fairness_weight_overrides);
        drop(pace);
        self.pump(&mut state, self.now());
    }

    /// Counts this queue's tasks together with those of the other versions.
    pub(crate) fn share_pace(&self, pace: Arc<Mutex<Pace>>) {
        self.state.lock().matcher.pace = pace;
    }

    /// Tasks per second, and who says so.
    pub(crate) fn effective_limit(&self) -> (f64, RateLimitSource) {
        let state = self.state.lock();
        match (state.configured_limit(), state.worker_limit) {
            (Some(limit), _) if limit < SYSTEM_LIMIT => (limit, RateLimitSource::Api),
            (None, Some(limit)) if limit < SYSTEM_LIMIT => (limit, RateLimitSource::Worker),
            _ => (SYSTEM_LIMIT, RateLimitSource::System),
        }
    }

    /// Whether a rate limit has recently kept a task from a waiting poller.
    pub(crate) fn is_rate_limited(&self) -> bool {
        let now = self.now();
        self.state.lock().matcher.holds_back(now)
    }

    /// Pumps again after a pause that the rate demands.
    pub(super) fn pump_at(self: &Arc<Self>, until: Timestamp, now: Timestamp) {
        let pause = until.since(now);
        let queue = Arc::downgrade(self);
        #[expect(
            clippy::disallowed_methods,
            reason = "a timer, not a task of its own kind: it holds nothing and ends by itself"
        )]
        tokio::spawn(async move {
            tokio::time::sleep(pause.max(Duration::from_millis(1))).await;
            if let Some(queue) = queue.upgrade() {
                let now = queue.now();
                let mut state = queue.state.lock();
                if state.pumps_at == Some(until) {
                    state.pumps_at = None;
                }
                queue.pump(&mut state, now);
            }
        });
    }
}

/// The rate that a configuration names.
fn rate(limit: Option<&RateLimitConfig>) -> Option<f64> {
    let limit = limit?.rate_limit?;
    Some(limit.requests_per_second.into())
}

impl State {
    /// Keys also take turns while they have rate limits. Turns and rates both follow the weights,
    /// so tasks are then stored in the order in which the rates release them, and the tasks of a
    /// waiting key hide no others.
    pub(super) fn update_turns(&mut self) {
        let limit = self
            .config
            .as_ref()
            .and_then(|config| rate(config.fairness_keys_rate_limit_default.as_ref()));
        let takes_turns = self.is_fair || limit.is_some();
        if takes_turns != self.matcher.turns.is_some() {
            self.matcher.turns = takes_turns.then(Turns::default);
            self.backlog.needs_reorder |= self.backlog.has_known_tasks();
        }
    }

    fn configured_limit(&self) -> Option<f64> {
        rate(self.config.as_ref()?.queue_rate_limit.as_ref())
    }

    /// What operators want goes before what workers want.
    pub(super) fn limit(&mut self) {
        let limit = self.configured_limit().or(self.worker_limit);
        self.matcher.limit(limit);
    }
}
