//! The database goes back in time under a running process.

use schema_store::memory::MemoryStore;

use crate::world::{World, namespace, quick, until};

/// Returns a process whose database has the start of workflow "w" and has lost a signal.
async fn rolled_back() -> World {
    let database = MemoryStore::new();
    let world = World::over(database.store(), quick(), namespace(), false);
    world.start("w").await.expect("start");
    let earlier = database.copy();
    world.signal("w", "lost").await.expect("signal");
    database.roll_back_to(&earlier);
    world
}

#[tokio::test(start_paused = true)]
async fn no_write_is_acknowledged_on_top_of_a_missing_commit() {
    let world = rolled_back().await;
    assert!(world.signal("w", "rejected").await.is_err());
    until("the host reloads", || world.registry.epoch().get() > 0).await;
    world.signal("w", "kept").await.expect("signal");
    assert_eq!(world.signals("w").await, 1);
}

#[tokio::test(start_paused = true)]
async fn an_idle_host_notices_and_reloads() {
    let world = rolled_back().await;
    world.shard("w").await.lost().await;
    assert_eq!(world.signals("w").await, 0);
}
