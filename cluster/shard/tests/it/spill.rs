//! Tasks that leave memory are executed in time, by this owner or the next, and leave no row behind.

use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use cluster_core::{Task, TaskKind};
use cluster_shard::{ExecutionMode, Outcome, ShardsOptions, Txn};
use proto_ids::{TaskId, Timestamp};
use schema_conformance::faults::Fault;
use schema_store::{
    execution::{CommitBatch, Expected, Fence, RowWrite, RunUpdate, TimerRow},
    spill::SpillPosition,
};
use tokio::{sync::Semaphore, time::Instant};

use crate::world::{World, at_once, key, namespace, quick, replicated, until};

const MINUTE: Duration = Duration::from_secs(60);

fn options() -> ShardsOptions {
    ShardsOptions {
        shard_count: 1,
        wait_delay: Duration::from_secs(10),
        due_tasks: 4,
        waiting_tasks: 4,
        armed_timers: 4,
        transfer_workers: 4,
        ..quick()
    }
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

/// The kinds of the spill queues that have pages.
fn queues(world: &World) -> Vec<String> {
    let extents = at_once(world.base.execution.spill_list(1.into())).unwrap();
    let kinds = extents.iter().filter_map(|e| e.queue.split('/').next());
    kinds.map(str::to_owned).collect()
}

async fn outbox_is_trimmed(world: &World) {
    let outbox = || (world.base.execution).outbox_read(1.into(), TaskId::default(), 10);
    until("the outbox is trimmed", || {
        at_once(outbox()).unwrap().is_empty()
    })
    .await;
}

async fn start_all(world: &World, count: usize) {
    for n in 0..count {
        world.start(&format!("w{n}")).await.unwrap();
    }
}

async fn all_are_dispatched(world: &World, count: usize, times: usize) {
    until("every task is executed", || {
        (0..count).all(|n| times <= world.seen.dispatched(&format!("w{n}")))
    })
    .await;
}

/// Starts workflow "w0", makes this cluster its standby, and waits until its task is spilled.
async fn parked() -> World {
    let world = World::with(options(), replicated("a"), false);
    *world.seen.outcome.lock() = Some(Outcome::Park);
    start_all(&world, 1).await;
    world.registry.set(vec![replicated("b")]);
    pass(&world, MINUTE / 2).await;
    assert_eq!(queues(&world), ["delayed-1"]);
    world.seen.tasks.lock().clear();
    world
}

/// Starts more workflows than fit in memory, while no execution ends.
async fn overloaded(count: usize) -> (World, Arc<Semaphore>) {
    let world = World::with(options(), namespace(), false);
    let gate = Arc::new(Semaphore::new(0));
    *world.seen.gate.lock() = Some(gate.clone());
    start_all(&world, count).await;
    until("tasks are spilled", || {
        queues(&world).contains(&"transfer".to_owned())
    })
    .await;
    (world, gate)
}

#[tokio::test(start_paused = true)]
async fn a_parked_task_is_checked_ever_more_rarely_and_leaves_no_row_behind() {
    let world = parked().await;
    pass(&world, 24 * 60 * MINUTE).await;
    let executions = world.seen.dispatched("w0");
    assert!((10..=20).contains(&executions), "{executions} in a day");

    *world.seen.outcome.lock() = None;
    pass(&world, 90 * MINUTE).await;
    assert_eq!(queues(&world), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn a_failover_wakes_a_parked_task_and_the_end_of_a_freeze_does_not() {
    let world = parked().await;
    world.shards.act_until(Instant::now());
    world.shards.act_until(Instant::now() + 10 * MINUTE);
    pass(&world, MINUTE / 4).await;
    assert_eq!(world.seen.dispatched("w0"), 0);
    world.registry.set(vec![replicated("a")]);
    all_are_dispatched(&world, 1, 1).await;
    assert_eq!(world.seen.tasks.lock()[0].1, ExecutionMode::Active);
}

#[tokio::test(start_paused = true)]
async fn a_new_owner_executes_parked_tasks_if_it_has_missed_the_failover() {
    let world = parked().await;
    world.faults.commits.close();
    world.registry.set(vec![replicated("a")]);
    all_are_dispatched(&world.crash().await, 1, 1).await;
}

#[tokio::test(start_paused = true)]
async fn a_new_owner_reads_the_slots_of_release_0_4() {
    let world = parked().await;
    let (store, shard) = (world.base.execution.clone(), world.shard("w0").await);
    let extent = store.spill_list(shard.id()).await.unwrap().remove(0);
    let at = |position| SpillPosition {
        shard: shard.id(),
        queue: extent.queue.clone(),
        position,
    };
    let page = store.spill_read(&at(0), extent.last, 1).await.unwrap();
    let page: proto_messages::meridian::record::v1::SpillPage =
        prost::Message::decode(page[0].1.clone()).unwrap();
    const HOUR_NANOS: i64 = 3_600_000_000_000;
    let update = RunUpdate {
        shard: shard.id(),
        key: key("w0"),
        expected: Expected::Any,
        row: RowWrite::Keep,
        items: Vec::new(),
        items_replaced: false,
        current: None,
        branches: Vec::new(),
        history: Vec::new(),
        outbox: Vec::new(),
        timers: vec![TimerRow {
            fire_at: Timestamp::from_nanos((page.written / HOUR_NANOS + 6) * HOUR_NANOS + 1),
            task_id: TaskId::new(1),
            data: page.entries[0].tasks.clone(),
        }],
    };
    let mut batch = CommitBatch {
        fences: vec![Fence {
            shard: shard.id(),
            range: shard.range(),
        }],
        updates: vec![update],
        ..Default::default()
    };
    batch.spill.trims.push(at(extent.last));
    store.commit(batch).await.unwrap();
    all_are_dispatched(&world.crash().await, 1, 1).await;
}

#[tokio::test(start_paused = true)]
async fn tasks_beyond_the_limit_are_executed_once_from_the_store() {
    let (world, gate) = overloaded(300).await;
    gate.add_permits(1_000);
    all_are_dispatched(&world, 300, 1).await;
    until("the queue is trimmed", || queues(&world).is_empty()).await;
    outbox_is_trimmed(&world).await;
    assert_eq!(world.seen.count(|_| true), 300);
}

#[tokio::test(start_paused = true)]
async fn spilled_tasks_survive_failed_commits_and_a_crash() {
    let (world, gate) = overloaded(40).await;
    *world.seen.outcome.lock() = Some(Outcome::Retry(Duration::from_secs(10)));
    for fault in [Fault::Full, Fault::UnknownNotStored, Fault::UnknownStored] {
        world.faults.inject(fault);
    }
    gate.add_permits(1_000);
    all_are_dispatched(&world, 40, 1).await;
    until("retries are spilled", || {
        queues(&world).contains(&"delayed-0".to_owned())
    })
    .await;
    pass(&world, MINUTE / 2).await;
    assert!(1 < world.seen.dispatched("w39"));

    // The first four tasks were running before the outcome changed, and are done.
    let world = world.crash().await;
    until("the others are executed", || {
        (4..40).all(|n| 0 < world.seen.dispatched(&format!("w{n}")))
    })
    .await;
    until("the queues are trimmed", || queues(&world).is_empty()).await;
}

#[tokio::test(start_paused = true)]
async fn timer_rows_are_read_as_they_become_due_while_too_many_are_armed() {
    let world = World::with(options(), namespace(), false);
    start_all(&world, 700).await;
    for n in 0..700 {
        world.start_timer(&format!("w{n}"), 10 * MINUTE).await;
    }
    let is_timer = |kind: &TaskKind| matches!(kind, TaskKind::UserTimer { .. });
    pass(&world, 10 * MINUTE - MINUTE / 4).await;
    assert_eq!(world.seen.count(is_timer), 0);
    pass(&world, MINUTE / 2).await;
    until("all have fired", || world.seen.count(is_timer) == 700).await;
    until("their rows are trimmed", || world.timer_rows(1.into()) == 0).await;
}

#[tokio::test(start_paused = true)]
async fn a_damaged_page_becomes_a_dead_letter_and_blocks_no_other() {
    let world = parked().await;
    let (store, shard) = (world.base.execution.clone(), world.shard("w0").await);
    let extent = store.spill_list(shard.id()).await.unwrap().remove(0);
    let mut batch = CommitBatch {
        fences: vec![Fence {
            shard: shard.id(),
            range: shard.range(),
        }],
        ..Default::default()
    };
    let before = SpillPosition {
        shard: shard.id(),
        queue: extent.queue,
        position: extent.first - 1_000,
    };
    batch.spill.pages.push((before, "damaged".into()));
    store.commit(batch).await.unwrap();
    world.faults.commits.close();
    world.registry.set(vec![replicated("a")]);
    let world = world.crash().await;
    all_are_dispatched(&world, 1, 1).await;
    let letters = world.base.queue.queue_list("1_").await.unwrap();
    assert_eq!(letters.iter().map(|queue| queue.len).sum::<i64>(), 1);
}

#[tokio::test(start_paused = true)]
async fn spilled_ledger_tasks_are_reported_until_they_are_done() {
    let world = World::with(options(), namespace(), false);
    start_all(&world, 1).await;
    *world.seen.outcome.lock() = Some(Outcome::Retry(Duration::from_secs(1)));
    let (shard, run) = (world.shard("w0").await, key("w0"));
    let task = |id: i64| Task {
        version: Default::default(),
        fire_at: Some(Timestamp::ZERO),
        kind: TaskKind::Ledger {
            first_event_id: id.into(),
            last_event_id: id.into(),
            ends_local_activity: true,
        },
    };
    let add = async |txn: &mut Txn| txn.add_tasks(&run.run_id, (1..=100).map(task).collect());
    let added = shard.replicate(&run.namespace_id, &run.workflow_id, add);
    added.await.unwrap();
    pass(&world, 5 * MINUTE).await;
    let reported = || shard.spilled_ledger_work().unwrap();
    assert_eq!(Vec::from_iter(reported()), [run.namespace_id]);

    *world.seen.outcome.lock() = None;
    pass(&world, MINUTE).await;
    until("no work is left", || reported().is_empty()).await;
}

#[tokio::test(start_paused = true)]
async fn old_waiting_tasks_of_one_run_do_not_wake_each_other_forever() {
    let limits = ShardsOptions {
        due_tasks: 0,
        waiting_tasks: 1_000,
        ..options()
    };
    let world = World::with(limits, namespace(), false);
    start_all(&world, 1).await;
    *world.seen.outcome.lock() = Some(Outcome::Wait);
    let (shard, run) = (world.shard("w0").await, key("w0"));
    let task = Task {
        version: Default::default(),
        fire_at: None,
        kind: TaskKind::Close,
    };
    let add = async |txn: &mut Txn| txn.add_tasks(&run.run_id, vec![task; 10]);
    let added = shard.replicate(&run.namespace_id, &run.workflow_id, add);
    added.await.unwrap();
    pass(&world, 10 * MINUTE).await;
    let executions = world.seen.count(|kind| *kind == TaskKind::Close);
    assert!(executions < 300, "{executions} executions");
}
