//! What counts against a rate limit, and as backlog.

use proto_messages::temporal::api::taskqueue::v1::{RateLimit, RateLimitConfig, TaskQueueConfig};

use super::*;

#[tokio::test(start_paused = true)]
async fn obsolete_tasks_do_not_count_against_rate_limits() {
    let world = world(&MemoryStore::new());
    for workflow in ["gone", "gone", "gone", "live", "limited"] {
        world.add(workflow, TaskQueueKind::Normal).await.unwrap();
    }
    let limit = Some(RateLimitConfig {
        rate_limit: Some(RateLimit {
            requests_per_second: 0.001,
        }),
        metadata: None,
    });
    world.matching.engine.all()[0].configure(Some(TaskQueueConfig {
        queue_rate_limit: limit.clone(),
        fairness_keys_rate_limit_default: limit,
        ..Default::default()
    }));
    let poll = || tokio::time::timeout(Duration::from_millis(100), world.workflow_polled());
    assert_eq!(poll().await.unwrap(), "live");
    poll().await.unwrap_err();
}

#[tokio::test(start_paused = true)]
#[expect(deprecated, reason = "the CLI's legacy mode reads the status")]
async fn the_status_reports_the_configured_rate_limit() {
    let world = world(&MemoryStore::new());
    world.add("a", TaskQueueKind::Normal).await.unwrap();
    world.matching.engine.all()[0].configure(Some(TaskQueueConfig {
        queue_rate_limit: Some(RateLimitConfig {
            rate_limit: Some(RateLimit {
                requests_per_second: 2.0,
            }),
            metadata: None,
        }),
        ..Default::default()
    }));
    let request = DescribeTaskQueueRequest {
        namespace_id: NAMESPACE.into(),
        request: Some(api::DescribeTaskQueueRequest {
            task_queue: queue("q", TaskQueueKind::Normal),
            include_task_queue_status: true,
            ..Default::default()
        }),
        ..Default::default()
    };
    let described = world.matching.describe_task_queue(Request::new(request));
    let status = described.await.unwrap().into_inner().task_queue_status;
    assert_eq!(status.unwrap().rate_per_second, 2.0);
}

#[tokio::test(start_paused = true)]
async fn sticky_tasks_count_in_the_backlog_hint() {
    let world = world(&MemoryStore::new());
    world.poll(TaskQueueKind::Sticky).await;
    for workflow in ["a", "b", "c"] {
        world.add(workflow, TaskQueueKind::Sticky).await.unwrap();
    }
    for waiting in [2, 1, 0] {
        assert_eq!(
            world.poll(TaskQueueKind::Sticky).await.backlog_count_hint,
            waiting
        );
    }
}

pub(super) async fn add_tasks(world: &World, workflow: &str, priority: i32, count: usize) {
    let mut task = task_of(workflow, priority, Default::default());
    task.priority.get_or_insert_default().fairness_key = workflow.into();
    for _ in 0..count {
        let added = world.matching.add_workflow_task(Request::new(task.clone()));
        added.await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn an_urgent_task_goes_before_the_whole_backlog() {
    for changes_owner in [false, true] {
        let store = MemoryStore::new();
        let mut world = world(&store);
        add_tasks(&world, "bulk", 5, 3_000).await;
        add_tasks(&world, "urgent", 1, 1).await;
        if changes_owner {
            world = super::world(&store);
            add_tasks(&world, "bulk", 5, 1).await;
        }
        assert_eq!(world.workflow_polled().await, "urgent");
        for _ in 0..3_000 {
            assert_eq!(world.workflow_polled().await, "bulk");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_rate_limited_key_blocks_no_other() {
    let registry = namespaces::Registry::fixed(Vec::new());
    let world = world_with(&MemoryStore::new(), registry.clone());
    add_tasks(&world, "bulk", 3, 25_000).await;
    add_tasks(&world, "other", 3, 1).await;
    let config = TaskQueueConfig {
        fairness_keys_rate_limit_default: Some(RateLimitConfig {
            rate_limit: Some(RateLimit {
                requests_per_second: 0.001,
            }),
            metadata: None,
        }),
        ..Default::default()
    };
    registry.set(vec![namespaces::Namespace {
        id: NAMESPACE.into(),
        task_queues: [(("q".into(), WORKFLOW), config)].into(),
        ..Default::default()
    }]);
    order::run_upkeep().await;
    assert_eq!(world.workflow_polled().await, "bulk");
    let next = tokio::time::timeout(Duration::from_millis(100), world.workflow_polled());
    assert_eq!(next.await.unwrap(), "other");
}

#[tokio::test(start_paused = true)]
async fn a_task_is_not_held_behind_a_backlog() {
    let world = world(&MemoryStore::new());
    add_tasks(&world, "bulk", 3, 10).await;
    assert_eq!(world.workflow_polled().await, "bulk");
    let began = tokio::time::Instant::now();
    add_tasks(&world, "bulk", 3, 10).await;
    assert_eq!(began.elapsed(), Duration::ZERO);
}
