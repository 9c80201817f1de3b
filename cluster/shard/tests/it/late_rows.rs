//! The removal of a visibility row leaves a tombstone only if a late write is possible.

use std::sync::atomic::Ordering;

use schema_store::{Capabilities, visibility::VisibilityWrite};

use crate::world::{World, at_once, key, until};

/// Deletes the run, and then writes its row again as a late write would.
async fn leaves_tombstone(world: &World) -> bool {
    let run = key("w");
    let store = &world.base.visibility;
    let row = || at_once(store.visibility_get(&run.namespace_id, &run.run_id)).unwrap();
    until("the row is written", || row().is_some()).await;
    let late = VisibilityWrite::Put(Box::new(row().unwrap()));
    world.shard("w").await.delete_run(&run).await.unwrap();
    until("the row is removed", || row().is_none()).await;
    store.visibility_write(vec![late]).await.unwrap();
    row().is_none()
}

#[tokio::test]
async fn an_owner_whose_writes_all_succeeded_needs_no_tombstone() {
    let world = World::new();
    world.start("w").await.unwrap();
    let repeats_writes = world.base.execution.capabilities() == Capabilities::WEAKEST;
    assert_eq!(leaves_tombstone(&world).await, repeats_writes);
}

#[tokio::test]
async fn a_write_of_the_former_owner_does_not_bring_a_row_back() {
    let world = World::new();
    world.start("w").await.unwrap();
    assert!(leaves_tombstone(&world.crash().await).await);
}

#[tokio::test]
async fn a_write_that_failed_does_not_bring_a_row_back() {
    let world = World::new();
    *world.faults.throttled.lock() = Some("w");
    world.start("w").await.unwrap();
    let failures = &world.faults.throttled_writes;
    until("a write fails", || 0 < failures.load(Ordering::SeqCst)).await;
    *world.faults.throttled.lock() = None;
    assert!(leaves_tombstone(&world).await);
}
