//! An active cluster that gets a lost run back never exposes a part of its history.

use cluster_core::component::close::Terminate;
use proto_replication::{
    meridian::replication::v1::ApplyRequest,
    temporal::server::api::replication::v1::ReplicationTask,
};

use crate::{
    forms::Stream,
    reapplying::RUN,
    world::{World, key, namespace, outline},
};

/// The versions under which the run was written and under which west is active now.
const VERSIONS: [(i64, i64); 3] = [(1, 1), (1, 11), (2, 11)];

/// West is active, and only east has the run. Its history is longer than one fetched page.
async fn lost_run((written, current): (i64, i64), is_closed: bool) -> World {
    let world = World::new(1, 1).await;
    let east = &world.east;
    east.registry.set(vec![namespace("east", written)]);
    east.start("wf", RUN).await;
    for _ in 0..110 {
        east.signal("wf", RUN, "acknowledged").await;
    }
    if is_closed {
        east.ask(&key("wf", RUN), Terminate::default()).await;
    }
    world.fail_over("west", current);
    world
}

async fn resend(world: &World) -> ReplicationTask {
    world.east.forget_backlog("wf", "west/1").await;
    world.east.send_again("wf", RUN).await;
    Stream::all(&world.east, &world.west).await.pop().unwrap()
}

/// Applies the task in west, and checks the first state that a timer or a client can see.
async fn assert_appears_whole(world: &World, task: ReplicationTask) {
    let request = ApplyRequest {
        shard_id: 1,
        source_cluster: "east".into(),
        task: Some(task),
        ..Default::default()
    };
    let west = &world.west;
    let apply = async { west.client.apply(request).await.unwrap() };
    let first_seen = async {
        loop {
            let read = west.read("wf", RUN, |run| run.execution_info.next_event_id);
            if let Some(next) = read.await {
                return next.get() - 1;
            }
            tokio::task::yield_now().await;
        }
    };
    let both = async { tokio::join!(apply, first_seen) };
    let both = tokio::time::timeout(std::time::Duration::from_secs(20), both);
    let (_, last_event_id) = both.await.expect("the run arrives");
    let intact = world.east.history("wf", RUN).await;
    assert_eq!(last_event_id, intact.last().unwrap().event_id);
    assert_eq!(outline(&west.history("wf", RUN).await), outline(&intact));
}

#[tokio::test]
async fn a_resent_run_appears_whole_in_the_active_cluster() {
    for versions in VERSIONS {
        for is_closed in [false, true] {
            let world = lost_run(versions, is_closed).await;
            assert_appears_whole(&world, resend(&world).await).await;
        }
    }
}

#[tokio::test]
async fn an_early_batch_of_its_own_brings_the_active_cluster_the_whole_run() {
    let world = lost_run((1, 1), false).await;
    let first = Stream::all(&world.east, &world.west).await.remove(0);
    assert_appears_whole(&world, first).await;
}
