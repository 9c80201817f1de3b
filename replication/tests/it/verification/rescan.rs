//! The comparison of reloaded shards.

use super::*;

#[tokio::test]
async fn a_reloaded_shard_is_compared_before_a_requested_pass_continues() {
    simulate();
    let world = World::new(1, 1).await;
    let _pulling = replicated(&world).await;
    verify_once(&world).await;
    let west = &world.west;
    reload_shard(west, "wf-0").await;
    let (east, id) = ("east".into(), NAMESPACE.into());
    west.verifications.request_pass(&east, &id).await.unwrap();
    // A page now takes two seconds.
    configure(&world, 1);
    let before = scrubbed_runs(west);
    let _verifier = west.resync();
    until("the requested pass begins", || async {
        scrubbed_runs(west) > before
    })
    .await;
    assert!(result(&world, "west").await.is_current);
}
