//! Namespace changes that reach a cluster while its database fails.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use futures::{FutureExt, future::BoxFuture};
use replication_peer::dlq::NAMESPACE_DEAD_LETTERS;
use scenarios_sim::test_env::simulate;
use schema_store::{
    memory::MemoryStore,
    observed::{Failure, Fate, Observer, Part, observed},
};
use tokio::{sync::Notify, time::Instant};

use crate::cluster::{register, start_with_worker, start_with_worker_on, stop, until};

/// Longer than the retries of one merge.
const OUTAGE: Duration = Duration::from_secs(60);

/// Fails the updates of namespaces while it is on. Queues keep working.
#[derive(Default)]
struct FailingUpdates {
    is_on: AtomicBool,
    refused: Notify,
}

impl Observer for FailingUpdates {
    fn before(&self, _: Part, operation: &'static str) -> Option<BoxFuture<'static, Fate>> {
        let fails = self.is_on.load(Ordering::Relaxed) && operation == "UpdateNamespace";
        if fails {
            self.refused.notify_one();
        }
        fails.then(|| async { Fate::Refused }.boxed())
    }

    fn called(&self, _: Part, _: &'static str, _: Duration, _: Option<Failure>) {}
}

#[tokio::test]
async fn a_failover_outlasts_an_outage_of_the_receivers_database() {
    simulate();
    let failing = Arc::new(FailingUpdates::default());
    let store = observed(MemoryStore::new().store(), failing.clone());
    let west = start_with_worker("west", |_| {}).await;
    let east = start_with_worker_on("east", store).await;
    west.connect(&east).await;
    east.connect(&west).await;
    register(&west, "orders", &["west", "east"]).await;
    let is_active = async |cluster: &str| {
        let orders = east.node.manager().get(&"orders".into()).await;
        orders.is_ok_and(|orders| orders.is_active_in(&cluster.into()))
    };
    until("east has the namespace", async || is_active("west").await).await;

    failing.is_on.store(true, Ordering::Relaxed);
    west.fail_over_to("east").await;
    let begun = Instant::now();
    while begun.elapsed() < OUTAGE {
        let attempt = tokio::time::timeout(OUTAGE, failing.refused.notified()).await;
        attempt.expect("east keeps trying to store the failover");
    }
    failing.is_on.store(false, Ordering::Relaxed);

    until("east is active", async || is_active("east").await).await;
    let dead_letters = east.store.queue.queue_read(NAMESPACE_DEAD_LETTERS, 0, 1);
    assert_eq!(dead_letters.await.unwrap().len(), 0);
    stop([west, east]).await;
}
