//! The order of a stored backlog, also after its owner has changed.

use std::collections::BTreeSet;

use futures::future::join_all;

use super::{rates::add_tasks, *};

/// Advances the paused clock until queues are configured, reordered and trimmed.
pub(super) async fn run_upkeep() {
    tokio::time::sleep(Duration::from_secs(5)).await;
}

async fn positions(store: &MemoryStore) -> Vec<Position> {
    let key = key_of(
        NAMESPACE,
        queue("q", TaskQueueKind::Normal).as_ref(),
        WORKFLOW,
        0,
    );
    let queues = store.store().task_queue;
    let rows = queues
        .task_queue_read(&key, Position::default(), usize::MAX)
        .await;
    rows.unwrap().iter().map(|row| row.position).collect()
}

fn fair_world(store: &MemoryStore) -> World {
    let world = world(store);
    let fair = Settings::of([("matching.enableFairness", true)]);
    world.matching.engine.settings.publish(fair.published());
    world
}

#[tokio::test(start_paused = true)]
async fn a_waiting_task_keeps_no_finished_ones() {
    let store = MemoryStore::new();
    let first = world(&store);
    add_tasks(&first, "low", 5, 1).await;
    add_tasks(&first, "done", 1, 1_500).await;
    for _ in 0..1_500 {
        assert_eq!(first.workflow_polled().await, "done");
    }
    run_upkeep().await;
    assert_eq!(store.backlog().len(), 1);
    let second = world(&store);
    add_tasks(&second, "urgent", 1, 1).await;
    assert_eq!(second.workflow_polled().await, "urgent");
    assert_eq!(second.workflow_polled().await, "low");
}

async fn check_tenants(tenants: usize, tasks_each: usize) {
    let store = MemoryStore::new();
    let mut world = fair_world(&store);
    for tenant in (0..tenants).map(|n| format!("tenant {n}")) {
        join_all((0..tasks_each).map(|_| add_tasks(&world, &tenant, 3, 1))).await;
    }
    for (newcomer, restarts) in [("first", false), ("second", true)] {
        add_tasks(&world, "urgent", 1, 1).await;
        if restarts {
            world.tasks.shutdown(Duration::from_secs(5)).await;
            world = fair_world(&store);
        }
        assert_eq!(world.workflow_polled().await, "urgent");
        add_tasks(&world, newcomer, 3, 1).await;
        let mut served = BTreeSet::new();
        while !served.contains(newcomer) {
            let tenant = world.workflow_polled().await;
            assert!(served.insert(tenant), "a second round began");
        }
    }
    run_upkeep().await;
    let counted = world.matching.engine.all()[0].backlog_count();
    assert_eq!(counted, store.backlog().len() as i64);
    // The new owner has recovered the turns, so a known tenant's task follows its others.
    add_tasks(&world, "tenant 0", 3, 1).await;
    let stored = positions(&store).await;
    assert_eq!(stored.last(), stored.iter().max_by_key(|at| at.task_id));
}

#[tokio::test(start_paused = true)]
async fn a_new_tenant_is_served_within_one_round() {
    check_tenants(1_200, 20).await;
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: it stores a million tasks"]
async fn a_new_tenant_is_served_within_one_round_of_ten_thousand() {
    check_tenants(10_000, 100).await;
}

#[tokio::test(start_paused = true)]
async fn a_backlog_of_format_level_5_is_reordered_and_drains() {
    for changes_owner in [false, true] {
        let store = MemoryStore::new();
        let mut world = world(&store);
        *world.format_level.lock() = FormatLevel::V5;
        for n in 0..1_500 {
            add_tasks(&world, &n.to_string(), 5, 1).await;
        }
        add_tasks(&world, "urgent", 1, 1).await;
        run_upkeep().await;
        assert!(positions(&store).await.iter().all(|at| at.is_unordered()));
        if changes_owner {
            world = super::world(&store);
        }
        assert_eq!(world.workflow_polled().await, "0");
        *world.format_level.lock() = FormatLevel::V6;
        run_upkeep().await;
        assert_eq!(world.workflow_polled().await, "urgent");
        for n in 1..1_500 {
            assert_eq!(world.workflow_polled().await, n.to_string());
        }
        run_upkeep().await;
        assert_eq!(positions(&store).await, []);
    }
}

#[tokio::test(start_paused = true)]
async fn obsolete_tasks_leave_a_backlog_without_pollers() {
    let store = MemoryStore::new();
    let world = world(&store);
    add_tasks(&world, "live", 1, 1).await;
    add_tasks(&world, "gone", 3, 1_200).await;
    add_tasks(&world, "held", 3, 1).await;
    tokio::time::sleep(Duration::from_secs(40)).await;
    assert_eq!(world.matching.engine.all()[0].backlog_count(), 2);
    assert_eq!(store.backlog().len(), 2);
}
