//! Deletions that cross failovers.

use proto_messages::temporal::server::api::enums::v1::ReplicationTaskType;
use replication_peer::wire::ErasedEvents;

use crate::{
    forms::Stream,
    losing_side::deliver,
    reapplying::RUN,
    world::{World, key, namespace},
};

#[tokio::test]
async fn an_active_cluster_reports_the_erased_events_of_a_run_that_came_back() {
    let world = World::new(1, 1).await;
    let (west, east) = (&world.west, &world.east);
    west.start("wf", RUN).await;
    deliver(west, east).await;
    west.signal("wf", RUN, "erased").await;
    let shard = west.shard("wf").await;
    shard.delete_run_for_good(&key("wf", RUN)).await.unwrap();

    world.fail_over("east", 2);
    east.signal("wf", RUN, "kept").await;
    deliver(east, west).await;
    assert!(west.read("wf", RUN, |_| ()).await.is_some());
    world.fail_over("west", 11);

    let tasks = Stream::all(west, east).await;
    let types: Vec<_> = tasks.iter().map(|task| task.task_type()).collect();
    assert!(types.contains(&ErasedEvents::REPORT_TYPE), "{types:?}");
    // This task would tell east to fetch events that no cluster has.
    let notice = ReplicationTaskType::VerifyVersionedTransitionTask;
    assert!(!types.contains(&notice), "{types:?}");
}

#[tokio::test]
async fn a_standby_forwards_a_deletion_that_is_older_than_the_last_failover() {
    for (version, is_forwarded) in [(1, false), (11, true)] {
        let world = World::new(1, 1).await;
        let (west, east) = (&world.west, &world.east);
        west.start("wf", RUN).await;
        deliver(west, east).await;
        let shard = west.shard("wf").await;
        shard.delete_run_for_good(&key("wf", RUN)).await.unwrap();
        shard.repeat_deletions(None).await.unwrap();

        let mut of_three = namespace("west", version);
        of_three.clusters.push("north".into());
        west.registry.set(vec![of_three.clone()]);
        east.registry.set(vec![of_three]);
        deliver(west, east).await;

        assert!(east.read("wf", RUN, |_| ()).await.is_none());
        let tasks = Stream::all(east, west).await;
        let mut types = tasks.iter().map(|task| task.task_type());
        let has_deletion = types.any(|it| it == ReplicationTaskType::DeleteExecutionTask);
        assert_eq!(has_deletion, is_forwarded, "version {version}");
    }
}
