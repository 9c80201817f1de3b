//! Stores whose transactions span less than the database.

use cluster_runtime::Metrics;
use futures::future::join_all;
use schema_conformance::faults::Fault;
use schema_store::{Atomicity, Capabilities, memory::MemoryStore};

use crate::world::{World, namespace, quick};

fn has_failed(metrics: &Metrics) -> bool {
    metrics.text().contains("outcome=\"failed\"")
}

/// No batch spans two shards (the store would refuse it), and an unknown outcome concerns one shard only.
#[tokio::test]
async fn shards_that_commit_apart_are_settled_apart() {
    let store = MemoryStore::with(Capabilities {
        atomicity: Atomicity::Shard,
        ..Capabilities::SQL
    });
    let world = World::over(store.store(), quick(), namespace(), false);
    let ids: Vec<String> = (0..16).map(|n| format!("w{n}")).collect();
    for started in join_all(ids.iter().map(|id| world.start(id))).await {
        started.unwrap();
    }
    let shards = world.shards.owned();
    assert!(shards.len() > 1);
    let ranges = || shards.iter().map(|s| s.range().get()).sum::<i64>();
    let before = ranges();
    world.faults.inject(Fault::UnknownStored);
    for signalled in join_all(ids.iter().map(|id| world.signal(id, "1"))).await {
        signalled.unwrap();
    }
    assert_eq!(ranges(), before + 1);
    assert!(!has_failed(&world.metrics));
    let world = world.crash().await;
    for id in &ids {
        assert_eq!(world.signals(id).await, 1, "{id}");
    }
}
