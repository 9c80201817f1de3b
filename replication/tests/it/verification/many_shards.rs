//! Comparisons need few calls, however many shards there are.

use proto_replication::meridian::replication::v1::ListChangedRunsRequest;
use replication_verify::progress::unacknowledged_shards;

use super::*;

#[tokio::test]
async fn one_call_starts_the_watch_on_the_shards_that_the_host_serves() {
    simulate();
    let world = World::new(4, 1).await;
    let _pulling = replicated(&world).await;
    verify_once(&world).await;
    let of_shard = |shard_id| ListChangedRunsRequest {
        shard_id,
        namespace_id: NAMESPACE.into(),
        watch: "watch".into(),
        ..Default::default()
    };
    let request = ListChangedRunsRequest {
        batch: [2, 3, 5].map(of_shard).into(),
        ..of_shard(1)
    };
    let client = &world.west.client;
    let batch = client.list_changed_runs(request).await.unwrap().batch;
    assert!(batch.len() == 2 && batch[&2].began && batch[&3].began);
    for (shard_id, is_new) in [(3, false), (4, true)] {
        let response = client.list_changed_runs(of_shard(shard_id)).await;
        assert_eq!(response.unwrap().began, is_new);
    }
}

#[tokio::test]
async fn few_runs_in_many_shards_are_compared_from_the_stored_result() {
    simulate();
    let world = World::new(8, 1).await;
    let (_west, east) = replicated(&world).await;
    verify_once(&world).await;
    let behind = async || unacknowledged_shards(&world.west.client, &"east".into()).await;
    until("east is caught up", || async { behind().await.is_empty() }).await;
    east.stop().await;
    world.west.signal("wf-0", &run("wf-0"), "late").await;
    assert!((behind().await).contains(&world.west.shard("wf-0").await.id().get()));

    let settings = Settings::of([("system.verificationMinRuns", 8)]);
    world.west.settings.publish(settings.published());
    let (check, found) = compare(&world, Purpose::Report).await;
    assert_eq!(
        (check.is_resumed(), workflows(&found)),
        (true, vec!["wf-0"])
    );
}
