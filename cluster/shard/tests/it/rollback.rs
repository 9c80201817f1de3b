//! The database goes back in time under a running process.

use schema_store::{memory::MemoryStore, visibility::VisibilityWrite};

use crate::world::{World, at_once, key, namespace, quick, until};

/// Returns a process whose database has the start of workflow "w" and has lost a signal.
async fn rolled_back() -> World {
    let database = MemoryStore::new();
    let world = World::over(database.store(), quick(), namespace(), false);
    world.start("w").await.expect("start");
    // The host would notice the rollback during this wait, so it comes first.
    let run = key("w");
    until("the run is listed", || {
        at_once(
            world
                .base
                .visibility
                .visibility_get(&run.namespace_id, &run.run_id),
        )
        .unwrap()
        .is_some()
    })
    .await;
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

#[tokio::test(start_paused = true)]
async fn a_visibility_row_that_shows_a_lost_state_is_rewritten() {
    let (world, run) = (rolled_back().await, key("w"));
    let rows = &world.base.visibility;
    let row = || at_once(rows.visibility_get(&run.namespace_id, &run.run_id)).unwrap();
    let mut ahead = row().unwrap();
    let status = ahead.status;
    (ahead.status, ahead.version) = (status + 1, ahead.version + 1);
    let write = VisibilityWrite::Put(Box::new(ahead));
    rows.visibility_write(vec![write]).await.unwrap();
    world.shard("w").await.lost().await;
    world.shard("w").await;
    until("the row is right", || row().unwrap().status == status).await;
}
