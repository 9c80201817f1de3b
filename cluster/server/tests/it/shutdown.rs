//! The time that a node takes to stop.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use futures::{FutureExt, future::BoxFuture};
use schema_store::{
    memory::MemoryStore,
    observed::{Failure, Fate, Observer, Part, observed},
};
use tokio::time::Instant;

use crate::cluster::{register, start_on, start_request, within};

/// Once set, no call to the store returns.
#[derive(Default)]
struct Silent(AtomicBool);

impl Observer for Silent {
    fn before(&self, _: Part, _: &'static str) -> Option<BoxFuture<'static, Fate>> {
        self.0
            .load(Ordering::Relaxed)
            .then(|| std::future::pending().boxed())
    }

    fn called(&self, _: Part, _: &'static str, _: Duration, _: Option<Failure>) {}
}

#[tokio::test]
async fn a_node_stops_within_twenty_seconds_while_its_store_is_silent() {
    let silent = Arc::new(Silent::default());
    let west = start_on("west", observed(MemoryStore::new().store(), silent.clone())).await;
    register(&west, "orders", &[]).await;
    west.first_task("stored").await;
    silent.0.store(true, Ordering::Relaxed);
    let request = within(start_request("stuck"), 500);
    west.workflows()
        .start_workflow_execution(request)
        .await
        .unwrap_err();

    tokio::time::pause();
    let begun = Instant::now();
    let error = west.node.stop().await.unwrap_err();
    assert!(error.to_string().contains("aborted"), "{error}");
    assert!(
        begun.elapsed() <= Duration::from_secs(20),
        "{:?}",
        begun.elapsed()
    );
}
