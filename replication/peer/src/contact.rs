//! Stores when each remote cluster last responded to this cluster.
//!
//! The time is a queue position, so every host reads the same value and it survives restarts. A
//! position never falls, so hosts can write it concurrently.

use std::{sync::Arc, time::Duration};

use cluster_runtime::SharedClock;
use proto_ids::{ClusterName, Timestamp};
use schema_store::queue::QueueStore;
use tokio::time::timeout;

/// A queue without messages. Its consumers are cluster names, and its positions are Unix times in
/// milliseconds.
const QUEUE: &str = "peer-contact";
/// Limits each store call, so that a stalled database does not block a status request.
const STORE_TIMEOUT: Duration = Duration::from_secs(1);
/// How far the clocks of one cluster's hosts may differ.
const CLOCK_SKEW_MAX: Duration = Duration::from_secs(60);

/// The times of last contact with remote clusters. Cheap to clone.
#[derive(Clone)]
pub struct Contacts {
    store: Arc<dyn QueueStore>,
    clock: SharedClock,
}

impl Contacts {
    /// Keeps the times in `store`.
    pub fn new(store: Arc<dyn QueueStore>, clock: SharedClock) -> Self {
        Self { store, clock }
    }

    /// Records that `cluster` responded now. After a failure the earlier time remains, which
    /// overstates an outage and never hides one.
    pub async fn record(&self, cluster: &ClusterName) {
        let now = self.now().millis();
        let write = self.store.queue_ack_set(QUEUE, cluster.as_str(), now);
        if !matches!(timeout(STORE_TIMEOUT, write).await, Ok(Ok(()))) {
            tracing::debug!(remote_cluster = %cluster, "cannot store the time of last contact");
        }
    }

    /// Returns the time of last contact and its age.
    ///
    /// Returns `None` if `cluster` never responded, if the store fails, or if the stored time is in
    /// the future because a clock was wrong.
    pub async fn last(&self, cluster: &ClusterName) -> Option<(Timestamp, Duration)> {
        let read = self.store.queue_ack_get(QUEUE, cluster.as_str());
        let millis = timeout(STORE_TIMEOUT, read).await.ok()?.ok()??;
        let (time, now) = (Timestamp::from_millis(millis), self.now());
        (time <= now.plus(CLOCK_SKEW_MAX)).then(|| (time, now.since(time)))
    }

    fn now(&self) -> Timestamp {
        Timestamp::from_nanos(self.clock.now_nanos())
    }
}

#[cfg(test)]
mod tests {
    use cluster_runtime::ManualClock;
    use schema_store::memory::MemoryStore;

    use super::*;

    const START_NANOS: i64 = 1_800_000_000_000_000_000;

    #[tokio::test]
    async fn hosts_share_the_last_contact_and_ignore_one_in_the_future() {
        let (store, clock) = (
            MemoryStore::new().store().queue,
            ManualClock::new(START_NANOS),
        );
        let host = || Contacts::new(store.clone(), clock.clone());
        let west = ClusterName::new("west");
        assert_eq!(host().last(&west).await, None);

        host().record(&west).await;
        clock.advance(Duration::from_secs(15));
        let expected = (Timestamp::from_nanos(START_NANOS), Duration::from_secs(15));
        assert_eq!(host().last(&west).await, Some(expected));
        assert_eq!(host().last(&ClusterName::new("north")).await, None);

        clock.set(START_NANOS - 3_600_000_000_000);
        assert_eq!(host().last(&west).await, None);
    }
}
