//! When receivers may collect a run's batches before they store them.
//!
//! Collecting saves most of a standby's work, and adds to its lag. The sender decides, because it
//! knows both the load and that a switchover is about to wait for the standby.

use std::time::Duration;

use cluster_runtime::Settings;
use parking_lot::Mutex;
use proto_messages::time;
use proto_replication::temporal::server::api::replication::v1::{
    ReplicationTask, replication_task::Attributes,
};
use tokio::time::Instant;

use super::settings::{COLLECTION_MIN_RATE, COLLECTION_WINDOW};

/// A longer window would hold up switchovers.
pub(crate) const WINDOW_MAX: Duration = Duration::from_secs(1);
/// The rate of tasks is counted over this time.
const PERIOD: Duration = Duration::from_secs(1);
/// Long enough for a switchover to reach its write pause.
const SUSPENSION: Duration = Duration::from_secs(10);

/// Shared by all streams of a host.
#[derive(Default)]
pub(crate) struct Collection(Mutex<State>);

#[derive(Default)]
struct State {
    period_ends: Option<Instant>,
    tasks_in_period: usize,
    busy_until: Option<Instant>,
    suspended_until: Option<Instant>,
    last_window_ends: Option<Instant>,
}

impl Collection {
    /// Counts a task that is about to be sent, and gives it the window if the host is busy.
    pub(super) fn offer(&self, task: &mut ReplicationTask, settings: &Settings) {
        let window = settings.get(&COLLECTION_WINDOW).min(WINDOW_MAX);
        let min_rate = settings.get(&COLLECTION_MIN_RATE);
        if let Some(Attributes::HistoryTaskAttributes(history)) = &mut task.attributes
            && !window.is_zero()
            && self.0.lock().grant(window, min_rate)
        {
            history.collection_window = Some(time::duration_to_proto(window));
        }
    }

    /// Gives no windows for a while, and returns when the earlier ones have ended. It applies to all
    /// namespaces, because they share each stream's acknowledgements.
    pub(crate) async fn suspend(&self) {
        let now = Instant::now();
        let last_window_ends = {
            let mut state = self.0.lock();
            state.suspended_until = Some(now + SUSPENSION);
            state.last_window_ends
        };
        if let Some(ends) = last_window_ends.filter(|ends| now < *ends) {
            tokio::time::sleep_until(ends).await;
        }
    }
}

impl State {
    fn grant(&mut self, window: Duration, min_rate: usize) -> bool {
        let now = Instant::now();
        let is_ahead = |time: Option<Instant>| time.is_some_and(|time| now < time);
        if !is_ahead(self.period_ends) {
            self.period_ends = Some(now + PERIOD);
            self.tasks_in_period = 0;
        }
        self.tasks_in_period += 1;
        if min_rate <= self.tasks_in_period {
            self.busy_until = self.period_ends.map(|ends| ends + PERIOD);
        }
        let is_granted = is_ahead(self.busy_until) && !is_ahead(self.suspended_until);
        if is_granted {
            self.last_window_ends = self.last_window_ends.max(Some(now + window));
        }
        is_granted
    }
}
