//! The contract between a job and the driver.

use std::{fmt::Display, future::pending, time::Duration};

use cluster_runtime::retry;
use parking_lot::Mutex;
use tokio::sync::watch;

use crate::election::Election;

/// Background work that repeats for as long as its service runs.
///
/// The runs of a job never overlap on one host. Only a shutdown cancels a run, at any await. Losing
/// the election does not.
pub trait Job: Send + 'static {
    /// Names the job in logs and metrics.
    const NAME: &'static str;

    /// The job runs only on the host that owns this key. Without a key it runs on every host of its
    /// service, and can divide its items among them with [`Run::owns`].
    const RING_KEY: Option<&'static str> = None;

    /// Whether a ring change wakes the job, so that its items move to their new owners immediately.
    const WAKES_ON_RING_CHANGE: bool = false;

    /// Returns when the job first runs, after this host has started or has gained the key.
    fn first_run(&self) -> Next {
        Next::Now
    }

    /// Does the work that is due. The run counts as a success unless it reports otherwise to `run`.
    fn run(&mut self, run: &Run) -> impl Future<Output = Next> + Send;

    /// Returns when there may be new work. The driver can cancel this call, which must lose no
    /// wake-up. Subscribe when the job is created, or a change during a run would be missed.
    fn woken(&mut self) -> impl Future<Output = ()> + Send {
        pending()
    }

    /// Clears the state and the gauges that are valid only on the owner of [`Job::RING_KEY`]. The
    /// driver calls this once when the host starts without the key, and whenever it loses the key.
    fn not_elected(&mut self) {}
}

/// When a job runs again. A wake-up ends only the waits that say so, and is otherwise kept for the
/// next such wait. A job whose own writes wake it can therefore still limit its rate.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Next {
    /// Immediately.
    Now,
    /// This long after the end of the run, or slightly earlier, on the host's [beat](cluster_runtime::Beat::after).
    After(Duration),
    /// This long after the start of the run, or immediately if the run took longer.
    Period(Duration),
    /// After a pause that grows while consecutive runs return this variant.
    Backoff(retry::Policy),
    /// After a wake-up.
    WhenWoken,
    /// After a wake-up, but at the latest this long after the end of the run.
    WhenWokenOrAfter(Duration),
}

/// One run of a job. Its concurrent parts can share it.
pub struct Run {
    election: Election,
    outcome: Mutex<Outcome>,
}

#[derive(PartialEq)]
pub(crate) enum Outcome {
    Succeeded,
    Skipped,
    Failed(String),
}

impl Run {
    /// Begins a run. Apart from the driver, only tests need this.
    pub fn new(election: Election) -> Self {
        Self {
            election,
            outcome: Mutex::new(Outcome::Succeeded),
        }
    }

    /// Whether the ring assigns `key` to this host now. See [`Election`] for what that guarantees.
    pub fn owns(&self, key: &str) -> bool {
        self.election.owns(key)
    }

    /// Records that the run, or one of its items, has failed. This does not delay the next run. The
    /// driver logs the last error of a run below WARN; a job that needs an operator warns by itself.
    pub fn failed(&self, error: impl Display) {
        *self.outcome.lock() = Outcome::Failed(error.to_string());
    }

    /// Records that the run has left its work for later, so that it does not count as a success and
    /// hide an earlier error.
    pub fn skipped(&self) {
        let mut outcome = self.outcome.lock();
        if *outcome == Outcome::Succeeded {
            *outcome = Outcome::Skipped;
        }
    }

    pub(crate) fn into_outcome(self) -> Outcome {
        self.outcome.into_inner()
    }
}

/// Returns when the channel has a new value, for use in [`Job::woken`].
pub async fn changed<T>(channel: &mut watch::Receiver<T>) {
    // A closed channel returns its error immediately, which would make the job spin.
    if channel.changed().await.is_err() {
        pending().await
    }
}
