//! The slots are counted again from the runs, before anything is dispatched.

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering},
};

use futures::{FutureExt, future::BoxFuture};
use proto_replication::temporal::server::api::adminservice::v1::CloseShardRequest;
use schema_store::{
    memory::MemoryStore,
    observed::{Failure, Fate, Observer, Part, observed},
};

use super::*;
use crate::two_sides::pair::{alike, replicating, run};

/// Keeps shards from reading their slot logs.
#[derive(Default)]
struct FailingLogs(AtomicBool);

impl Observer for FailingLogs {
    fn before(&self, _: Part, operation: &'static str) -> Option<BoxFuture<'static, Fate>> {
        let fails = self.0.load(Ordering::Relaxed) && operation.starts_with("GetSpill");
        fails.then(|| async { Fate::Refused }.boxed())
    }

    fn called(&self, _: Part, _: &'static str, _: Duration, _: Option<Failure>) {}
}

#[tokio::test]
async fn nothing_is_dispatched_until_every_shard_has_reported() {
    simulate();
    let failing = Arc::new(FailingLogs::default());
    let store = observed(MemoryStore::new().store(), failing.clone());
    let west = start_with_worker_on("west", store).await;
    register(&west, "orders", &[]).await;
    west.limit("--total 2").await;
    west.order(&["a", "b", "c", "d"]).await;
    assert_eq!(west.take_payments().await.len(), 2);

    failing.0.store(true, Ordering::Relaxed);
    let close = CloseShardRequest { shard_id: 2 };
    west.admin().close_shard(close).await.unwrap();
    west.limit("--total 3").await;
    assert_eq!(west.poll_payment().await, None);
    let slots = west.slots().await;
    assert_eq!(slots["state"], "paused");
    assert_eq!(slots["slots_in_use"], Value::Null);
    assert!(
        slots["cause"].as_str().unwrap().contains("shard 2"),
        "{slots}"
    );
    assert_eq!(west.metric("meridian_task_queue_slots_paused"), 1.0);

    failing.0.store(false, Ordering::Relaxed);
    assert_eq!(west.take_payments().await.len(), 1);
    stop([west]).await;
}

#[tokio::test]
async fn slots_survive_a_restart_and_a_move_of_shards() {
    simulate();
    let west = alone().await;
    west.limit("--total 4").await;
    west.order(&["a", "b", "c", "d", "e", "f"]).await;
    let running = west.take_payments().await;
    let west = west.restart(|it| it.membership.alone = false).await;
    assert_eq!(west.poll_payment().await, None);
    let second = west.another_history_host().await;
    until("the second host has shards", async || {
        0.0 < second.metric("numshards_gauge")
    })
    .await;
    assert_eq!(west.poll_payment().await, None);
    for task in &running {
        west.pay(task).await;
    }
    assert_eq!(west.take_payments().await.len(), 2);
    west.until_slots(2, 0).await;
    stop([second, west]).await;
}

#[tokio::test]
async fn the_limits_and_the_slots_follow_a_switchover() {
    simulate();
    let (west, east) = replicating().await;
    let at_standby = east.limit("--total 3").await;
    assert_eq!(at_standby["task_queues"][0]["limit"], 3);
    west.limit("--per-key 1").await;
    for cluster in [&west, &east] {
        until("the two changes are merged", async || {
            let slots = cluster.slots().await;
            slots["limit"] == 3 && slots["limit_per_key"] == 1
        })
        .await;
    }
    let ids = ["a1", "a2", "b1", "c1", "d1"];
    west.order(&ids).await;
    let running = west.take_payments().await;
    assert_eq!(
        Vec::from_iter(running.iter().map(id_of)),
        ["a1", "b1", "c1"]
    );
    alike(&west, &east, &ids).await;
    assert_eq!(east.slots().await["state"], "standby");

    expect(&west, 0, "namespace switchover --to east --max-pause 5s").await;
    assert_eq!(east.poll_payment().await, None);
    east.pay(&running[1]).await;
    assert_eq!(id_of(&east.poll_payment().await.unwrap()), "d1");
    expect(&east, 0, "namespace switchover --to west --max-pause 5s").await;
    assert_eq!(west.poll_payment().await, None);
    west.pay(&running[0]).await;
    assert_eq!(id_of(&west.poll_payment().await.unwrap()), "a2");
    assert_eq!(west.slots().await["slots_in_use"], 3);
    stop([west, east]).await;
}

#[tokio::test]
async fn a_task_that_the_other_cluster_has_started_no_longer_waits() {
    simulate();
    let (west, east) = replicating().await;
    west.limit("--total 1").await;
    let ids = ["a", "b", "c"];
    west.order(&ids).await;
    west.until_slots(0, 3).await;
    alike(&west, &east, &ids).await;
    expect(&west, 0, "namespace switchover --to east --max-pause 5s").await;
    // Namespace replication has not delivered the limit yet, so the switchover has to.
    assert_eq!(east.take_payments().await.len(), 1);
    expect(&east, 0, "namespace switchover --to west --max-pause 5s").await;
    // The backlog is checked every 30 s, and these polls let that time pass.
    for _ in 0..4 {
        assert_eq!(west.poll_payment().await, None);
    }
    west.until_slots(1, 2).await;
    stop([west, east]).await;
}

#[tokio::test]
async fn a_lost_worker_frees_its_slot_although_its_activity_is_paused() {
    simulate();
    let (west, east) = replicating().await;
    west.limit("--total 1").await;
    expect(&west, 0, "namespace update --worker-reconnect-timeout 5s").await;
    west.order(&["paused", "waiting"]).await;
    west.poll_payment().await.unwrap();
    let pause = api::PauseActivityRequest {
        namespace: "orders".into(),
        execution: run("paused", ""),
        activity: Some(api::pause_activity_request::Activity::Id("pay".into())),
        ..Default::default()
    };
    west.workflows().pause_activity(pause).await.unwrap();
    assert_eq!(west.slots().await["holders"][0]["is_paused"], true);
    until("east has the pause", async || {
        let (_, report) = cli(&east, "preflight --to east").await;
        report["verdict"] == "go"
    })
    .await;
    expect(&east, 0, "namespace failover --to east").await;
    east.until_slots(0, 1).await;
    stop([west, east]).await;
}

#[tokio::test]
async fn preflight_warns_until_lost_workers_would_free_their_slots() {
    simulate();
    let (west, east) = replicating().await;
    let status = async || {
        let (_, report) = cli(&east, "preflight --to east").await;
        let mut checks = report["checks"].as_array().unwrap().iter();
        let check = checks.find(|check| check["name"] == "concurrency-limits");
        check.map(|check| check["status"].as_str().unwrap().to_owned())
    };
    assert_eq!(status().await, None);
    west.limit("--total 3").await;
    until("it warns", async || {
        status().await.as_deref() == Some("fail")
    })
    .await;
    expect(&west, 0, "namespace update --worker-reconnect-timeout 30s").await;
    until("it passes", async || {
        status().await.as_deref() == Some("pass")
    })
    .await;
    stop([west, east]).await;
}
