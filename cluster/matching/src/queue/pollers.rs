//! The pollers of a queue: those that wait, by whose polls they are, and those of recent time, for describe.

use std::time::Duration;

use proto_ids::{Timestamp, maps::HashMap};
use proto_messages::temporal::api::taskqueue::v1::PollerInfo;

use super::{Part, Poller, Queue};
use crate::task::{Origin, Waiting};

/// A sticky queue without a poller for this long is taken to have lost its worker.
const STICKY_POLLER_RECENT: Duration = Duration::from_secs(10);
/// How long a poller is remembered.
const REMEMBERED_FOR: Duration = Duration::from_secs(300);
/// How many are remembered: workers choose their identities.
const REMEMBERED_MAX: usize = 1_000;

/// Pollers by identity.
#[derive(Debug, Default)]
pub(super) struct Pollers(HashMap<String, (Timestamp, f64)>);

impl Pollers {
    /// Notes a poll. Of too many pollers the one that was here longest ago is forgotten.
    pub(super) fn note(&mut self, identity: &str, now: Timestamp, per_second: f64) {
        if let Some(known) = self.0.get_mut(identity) {
            *known = (now, per_second);
            return;
        }
        if self.0.len() >= REMEMBERED_MAX {
            let oldest = self.0.iter().min_by_key(|(_, (at, _))| *at);
            if let Some(oldest) = oldest.map(|(identity, _)| identity.clone()) {
                self.0.remove(&oldest);
            }
        }
        self.0.insert(identity.to_owned(), (now, per_second));
    }

    pub(super) fn forget(&mut self, identity: &str) {
        self.0.remove(identity);
    }

    pub(super) fn count(&self) -> usize {
        self.0.len()
    }

    pub(super) fn clear(&mut self) {
        self.0.clear();
    }

    /// Those of the last minutes, in the order of their identities.
    pub(super) fn infos(&mut self, now: Timestamp) -> Vec<PollerInfo> {
        self.0.retain(|_, (at, _)| now.since(*at) < REMEMBERED_FOR);
        let info = |(identity, (at, rate)): (&String, &(Timestamp, f64))| PollerInfo {
            last_access_time: Some(proto_messages::time::to_proto(*at)),
            identity: identity.clone(),
            rate_per_second: *rate,
            ..Default::default()
        };
        let mut infos: Vec<_> = self.0.iter().map(info).collect();
        infos.sort_by(|a, b| a.identity.cmp(&b.identity));
        infos
    }
}

impl Queue {
    /// Cancels the waiting polls for which `gone` holds; they end empty. Returns how many.
    pub(crate) fn cancel(&self, gone: impl FnMut(&Poller) -> bool) -> usize {
        self.state.lock().matcher.remove_pollers(gone).len()
    }

    /// Forgets that pollers were here, so that a sticky queue counts as lost at once.
    pub(crate) fn forget_pollers(&self) {
        let mut state = self.state.lock();
        state.last_poll = Timestamp::ZERO;
        state.seen.clear();
        state.worker_stopped = self.part == Part::Sticky;
    }

    /// Whether this is the sticky queue of a worker that has shut down.
    pub(crate) fn has_stopped_worker(&self) -> bool {
        self.part == Part::Sticky && self.state.lock().worker_stopped
    }

    /// Removes and returns the workflow tasks of a sticky queue.
    pub(crate) fn take_sticky_tasks(&self) -> Vec<Waiting> {
        let is_sticky = |task: &Waiting| matches!(task.origin, Origin::Volatile);
        self.state.lock().matcher.remove_tasks(is_sticky)
    }

    /// Ends the waiting polls of a worker that has stopped. Nobody else polls a sticky queue: it is lost at once.
    pub(crate) fn expel(&self, worker_key: &str) {
        let is_left = self.cancel(|p| p.worker_key == worker_key) > 0;
        if is_left && self.part == Part::Sticky {
            self.forget_pollers();
        }
    }

    /// Forgets that this poller was here.
    pub(crate) fn forget_poller(&self, identity: &str) {
        self.state.lock().seen.forget(identity);
    }

    /// Whether a worker polled lately (or waits).
    pub(crate) fn has_worker(&self) -> bool {
        let state = self.state.lock();
        state.matcher.pollers() > 0 || self.now().since(state.last_poll) < STICKY_POLLER_RECENT
    }

    /// The pollers, for describe.
    pub(crate) fn pollers(&self) -> Vec<PollerInfo> {
        let now = self.now();
        let mut pollers = self.state.lock().seen.infos(now);
        for poller in &mut pollers {
            poller.deployment_options = self.deployment_options();
        }
        pollers
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn of_too_many_pollers_the_oldest_is_forgotten() {
        let mut pollers = Pollers::default();
        let at = Timestamp::from_millis;
        for n in 0..REMEMBERED_MAX as i64 {
            pollers.note(&format!("worker-{n:04}"), at(1_000 + n), 1.0);
        }
        assert_eq!(pollers.infos(at(3_000)).len(), REMEMBERED_MAX);
        pollers.note("one-more", at(2_500), 1.0);
        let infos = pollers.infos(at(3_000));
        assert_eq!(infos.len(), REMEMBERED_MAX);
        assert_eq!(infos[0].identity, "one-more");
        assert_eq!(infos[1].identity, "worker-0001");
    }
}
