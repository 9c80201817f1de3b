//! The pollers of a queue: those that wait, by whose polls they are, and those of recent time, for describe.

use std::time::Duration;

use prost::Message;
use proto_ids::{Timestamp, maps::HashMap};
use proto_messages::temporal::api::{
    common::v1::WorkerVersionCapabilities, deployment::v1::WorkerDeploymentOptions,
    taskqueue::v1::PollerInfo,
};

use super::{Part, Poller, Queue};
use crate::task::{Origin, Waiting};

/// A sticky queue without a poller for this long is taken to have lost its worker.
const STICKY_POLLER_RECENT: Duration = Duration::from_secs(10);
/// How many are remembered: workers choose their identities.
const REMEMBERED_MAX: usize = 1_000;
/// A poller's build is remembered only up to this size, because no limit applies to the names of
/// an unversioned worker.
const BUILD_BYTES_MAX: usize = 2_048;

/// The worker that polls, as its request describes it.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Worker<'a> {
    pub(crate) identity: &'a str,
    pub(crate) deployment: Option<&'a WorkerDeploymentOptions>,
    pub(crate) capabilities: Option<&'a WorkerVersionCapabilities>,
    /// Whether it is in another region.
    pub(crate) is_distant: bool,
}

impl<'a> From<&'a str> for Worker<'a> {
    fn from(identity: &'a str) -> Self {
        Self {
            identity,
            ..Self::default()
        }
    }
}

/// The last poll of an identity.
#[derive(Debug, Default)]
struct LastPoll {
    at: Timestamp,
    per_second: f64,
    deployment: Option<Box<WorkerDeploymentOptions>>,
    capabilities: Option<Box<WorkerVersionCapabilities>>,
}

impl LastPoll {
    fn update(&mut self, worker: Worker<'_>, now: Timestamp, per_second: f64) {
        (self.at, self.per_second) = (now, per_second);
        copy_if_changed(&mut self.deployment, worker.deployment);
        copy_if_changed(&mut self.capabilities, worker.capabilities);
    }
}

/// Most polls repeat the previous value, and then allocate nothing.
fn copy_if_changed<M: Message + Clone + PartialEq>(kept: &mut Option<Box<M>>, given: Option<&M>) {
    if kept.as_deref() != given {
        let small = given.filter(|given| given.encoded_len() <= BUILD_BYTES_MAX);
        *kept = small.cloned().map(Box::new);
    }
}

/// Pollers by identity.
#[derive(Debug, Default)]
pub(super) struct Pollers(HashMap<String, LastPoll>);

impl Pollers {
    /// Notes a poll. Of too many pollers the one that was here longest ago is forgotten.
    pub(super) fn note(&mut self, worker: Worker<'_>, now: Timestamp, per_second: f64) {
        if let Some(known) = self.0.get_mut(worker.identity) {
            return known.update(worker, now, per_second);
        }
        if self.0.len() >= REMEMBERED_MAX {
            let oldest = self.0.iter().min_by_key(|(_, poll)| poll.at);
            if let Some(oldest) = oldest.map(|(identity, _)| identity.clone()) {
                self.0.remove(&oldest);
            }
        }
        let poll = self.0.entry(worker.identity.to_owned()).or_default();
        poll.update(worker, now, per_second);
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

    /// Those of the last `ttl`, in the order of their identities.
    #[expect(
        deprecated,
        reason = "older SDKs report their build in the capabilities"
    )]
    pub(super) fn infos(&mut self, now: Timestamp, ttl: Duration) -> Vec<PollerInfo> {
        self.0.retain(|_, poll| now.since(poll.at) < ttl);
        let info = |(identity, poll): (&String, &LastPoll)| PollerInfo {
            last_access_time: Some(proto_messages::time::to_proto(poll.at)),
            identity: identity.clone(),
            rate_per_second: poll.per_second,
            deployment_options: poll.deployment.as_deref().cloned(),
            worker_version_capabilities: poll.capabilities.as_deref().cloned(),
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
    pub(crate) fn pollers(&self, ttl: Duration) -> Vec<PollerInfo> {
        let now = self.now();
        let mut pollers = self.state.lock().seen.infos(now, ttl);
        for poller in &mut pollers {
            poller.deployment_options = self
                .deployment_options()
                .or(poller.deployment_options.take());
        }
        pollers
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_poller_shows_the_deployment_of_its_last_poll_unless_that_is_too_large() {
        let mut pollers = Pollers::default();
        // The tag and the length of the build id take three bytes.
        for (bytes, is_shown) in [
            (1, true),
            (BUILD_BYTES_MAX - 3, true),
            (BUILD_BYTES_MAX - 2, false),
        ] {
            let options = WorkerDeploymentOptions {
                build_id: "b".repeat(bytes),
                ..Default::default()
            };
            let worker = Worker {
                deployment: Some(&options),
                ..Worker::from("worker")
            };
            pollers.note(worker, Timestamp::ZERO, 1.0);
            let shown = pollers
                .infos(Timestamp::ZERO, Duration::MAX)
                .remove(0)
                .deployment_options;
            assert_eq!(shown, is_shown.then_some(options));
        }
    }

    #[test]
    fn of_too_many_pollers_the_oldest_is_forgotten() {
        let mut pollers = Pollers::default();
        let at = Timestamp::from_millis;
        for n in 0..REMEMBERED_MAX as i64 {
            pollers.note(format!("worker-{n:04}").as_str().into(), at(1_000 + n), 1.0);
        }
        assert_eq!(
            pollers.infos(at(3_000), Duration::from_secs(300)).len(),
            REMEMBERED_MAX
        );
        pollers.note("one-more".into(), at(2_500), 1.0);
        let infos = pollers.infos(at(3_000), Duration::from_secs(300));
        assert_eq!(infos.len(), REMEMBERED_MAX);
        assert_eq!(infos[0].identity, "one-more");
        assert_eq!(infos[1].identity, "worker-0001");
    }
}
