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
