//! Parked tasks cost nothing while they wait, and are found again.

use std::{sync::atomic::Ordering, time::Duration};

use cluster_shard::{Outcome, ShardsOptions};
use proto_ids::{TaskId, Timestamp};
use tokio::time::Instant;

use crate::world::{World, at_once, namespace, quick, replicated, until};

const MINUTE: Duration = Duration::from_secs(60);

/// Starts workflow "w", and waits until its parked task has left the outbox.
async fn parked() -> World {
    let options = ShardsOptions {
        shard_count: 1,
        wait_delay: Duration::from_secs(10),
        ..quick()
    };
    let world = World::with(options, namespace(), false);
    *world.seen.outcome.lock() = Some(Outcome::Park);
    world.start("w").await.unwrap();
    until("the task is executed", || world.seen.dispatched("w") == 1).await;
    pass(&world, 3 * MINUTE).await;
    let outbox = || (world.base.execution).outbox_read(1.into(), TaskId::default(), 10);
    until("the outbox is trimmed", || {
        at_once(outbox()).unwrap().is_empty()
    })
    .await;
    world
}

/// Advances the wall clock and the paused clock of the runtime.
async fn pass(world: &World, time: Duration) {
    let step = Duration::from_secs(15);
    for _ in 0..time.as_secs() / step.as_secs() {
        let ahead = &world.clock.ahead_nanos;
        ahead.fetch_add(step.as_nanos() as i64, Ordering::SeqCst);
        tokio::time::sleep(step).await;
    }
}

fn rows(world: &World) -> Vec<Timestamp> {
    let rows = (world.base.execution).timer_read(1.into(), Default::default(), Timestamp::MAX, 10);
    let rows = at_once(rows).unwrap();
    rows.iter().map(|row| row.fire_at).collect()
}

#[tokio::test(start_paused = true)]
async fn a_parked_task_is_neither_executed_nor_rewritten_until_its_run_changes() {
    let world = parked().await;
    let commits = world.faults.commits();
    pass(&world, 25 * MINUTE).await;
    assert_eq!(world.seen.dispatched("w"), 1);
    assert_eq!(world.faults.commits(), commits);
    world.signal("w", "1").await.unwrap();
    until("the task is woken", || world.seen.dispatched("w") == 2).await;
}

#[tokio::test(start_paused = true)]
async fn a_failover_wakes_a_parked_task_and_the_end_of_a_freeze_does_not() {
    let world = parked().await;
    world.registry.set(vec![replicated("b")]);
    until("the task is woken", || world.seen.dispatched("w") == 2).await;
    world.shards.act_until(Instant::now());
    world.shards.act_until(Instant::now() + 10 * MINUTE);
    pass(&world, MINUTE).await;
    assert_eq!(world.seen.dispatched("w"), 2);
}

#[tokio::test(start_paused = true)]
async fn a_new_owner_finds_a_parked_task_long_before_its_row_is_due() {
    let world = parked().await.crash().await;
    until("the task is found", || world.seen.dispatched("w") == 1).await;
}

#[tokio::test(start_paused = true)]
async fn a_parked_task_moves_on_when_its_row_is_due_and_leaves_no_row_behind() {
    let world = parked().await;
    let first = rows(&world).pop().unwrap();
    pass(&world, 95 * MINUTE).await;
    assert!(rows(&world).last() > Some(&first));

    pass(&world, 24 * 60 * MINUTE).await;
    let executions = world.seen.dispatched("w");
    assert!(executions <= 9, "{executions} executions in a day");

    *world.seen.outcome.lock() = None;
    world.signal("w", "1").await.unwrap();
    pass(&world, 8 * 60 * MINUTE).await;
    // Other stores delete trimmed rows at their own pace.
    if world.base.execution.capabilities().range_delete {
        assert_eq!(rows(&world), []);
    }
}
