//! Losing events are reapplied although the first attempt fails and the shard is reloaded.

use std::sync::Arc;

use async_trait::async_trait;
use cluster_shard::{ExecutionMode, Executor, Executors, Outcome, QueuedTask, Shard};
use namespaces::Namespace;
use proto_replication::meridian::replication::v1::Outcome as Applied;
use scenarios_sim::test_env::simulate;

use crate::{
    forms::{Stream, apply},
    losing_side::deliver,
    reapplying::RUN,
    two_clusters::signals,
    world::{Cluster, World, namespace, until},
};

/// These clusters have no matching service, so the history service's tasks stay pending.
struct Pending;

#[async_trait]
impl Executor for Pending {
    async fn execute(&self, _: &Shard, _: &QueuedTask, _: ExecutionMode) -> Outcome {
        Outcome::Wait
    }
}

pub async fn reload_and_run_tasks(cluster: &Cluster) {
    cluster.reload_shard("wf").await;
    let executors = Executors {
        transfer: Arc::new(Pending),
        timer: Arc::new(Pending),
    };
    let executors = (cluster.host).extend_executors(executors, cluster.client.clone());
    cluster.shards.run_queues(executors);
    cluster.shard("wf").await;
}

fn pause(cluster: &Cluster, active: &str, version: i64) {
    cluster.registry.set(vec![Namespace {
        pause: namespaces::Pause::Handover {
            until: Default::default(),
        },
        ..namespace(active, version)
    }]);
}

async fn wait_for_signals(cluster: &Cluster, count: usize) -> Vec<String> {
    let read = || async { signals(&cluster.history("wf", RUN).await) };
    until("the signals are reapplied", || async {
        read().await.len() >= count
    })
    .await;
    read().await
}

#[tokio::test]
async fn a_standby_retries_its_losing_events_with_whichever_cluster_is_active() {
    simulate();
    for (active, version) in [("west", 11), ("east", 12)] {
        let world = World::new(1, 1).await;
        let (west, east) = (&world.west, &world.east);
        west.start("wf", RUN).await;
        deliver(west, east).await;
        // Only east has these events of version 1, as if west had lost them.
        east.registry.set(vec![namespace("east", 1)]);
        east.signal("wf", RUN, "order").await;
        east.signal("wf", RUN, "pay").await;
        world.fail_over("west", 11);
        west.signal("wf", RUN, "ship").await;
        let task = Stream::all(west, east).await.pop().unwrap();
        pause(west, "west", 11);
        // West rejects the events, and the client's retry finds the branch switched already.
        assert_eq!(apply(&world, &task).await.unwrap(), Applied::Duplicate);

        reload_and_run_tasks(east).await;
        world.fail_over(active, version);
        let active = if active == "west" { west } else { east };
        assert_eq!(wait_for_signals(active, 3).await, ["ship", "order", "pay"]);
    }
}

/// The active cluster may have received these events as a standby, and then has no task for them.
#[tokio::test]
async fn a_standby_retries_its_own_events_that_lost_to_another_standby() {
    simulate();
    let world = World::new(1, 1).await;
    let (west, east) = (&world.west, &world.east);
    west.start("wf", RUN).await;
    deliver(west, east).await;
    east.registry.set(vec![namespace("east", 2)]);
    east.signal("wf", RUN, "order").await;
    west.registry.set(vec![namespace("west", 11)]);
    west.signal("wf", RUN, "ship").await;
    let task = Stream::all(west, east).await.pop().unwrap();
    let mut third = namespace("north", 13);
    third.clusters.push("north".into());
    east.registry.set(vec![third]);
    assert_eq!(apply(&world, &task).await.unwrap(), Applied::Applied);

    reload_and_run_tasks(east).await;
    world.fail_over("west", 21);
    assert_eq!(wait_for_signals(west, 2).await, ["ship", "order"]);
}

#[tokio::test]
async fn the_active_cluster_retries_losing_events_that_it_fetched_for_a_gap() {
    simulate();
    let world = World::new(1, 1).await;
    let (west, east) = (&world.west, &world.east);
    west.start("wf", RUN).await;
    deliver(west, east).await;
    west.signal("wf", RUN, "fetched").await;
    west.forget_backlog("wf", "east/1").await;
    west.signal("wf", RUN, "streamed").await;
    world.fail_over("east", 2);
    east.signal("wf", RUN, "winning").await;
    let task = Stream::all(west, east).await.pop().unwrap();
    pause(east, "east", 2);
    apply(&world, &task).await.unwrap_err();
    world.fail_over("east", 2);
    apply(&world, &task).await.unwrap();

    reload_and_run_tasks(east).await;
    let received = wait_for_signals(east, 3).await;
    assert_eq!(received, ["winning", "streamed", "fetched"]);
}
