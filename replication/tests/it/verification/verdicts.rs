//! What a result says while replication is stalled, and while a repair is in flight.

use proto_replication::meridian::replication::v1::VerifyProgress;
use tonic::Streaming;

use super::*;

async fn request_pass(world: &World) -> Streaming<VerifyProgress> {
    let request = VerifyRequest {
        namespace: "orders".to_owned(),
        local_only: true,
    };
    let response = client(world, "west").verify(request).await;
    response.unwrap().into_inner()
}

#[tokio::test]
async fn a_result_is_stale_while_a_run_waits_for_stalled_replication() {
    simulate();
    const REASON: &str = "waiting for the replication of 1 run to cluster east";
    let world = World::new(1, 1).await;
    let (_west, east) = replicated(&world).await;
    verify_once(&world).await;
    east.stop().await;
    world.west.start("wf-4", &run("wf-4")).await;
    let verifier = world.west.resync();
    until("the result is stale", || async {
        !result(&world, "west").await.is_current
    })
    .await;
    assert_eq!(result(&world, "west").await.detail, REASON);

    // Another worker has not observed the lag yet.
    verifier.stop().await;
    let _verifier = world.west.resync();
    let mut pass = request_pass(&world).await;
    let mut progress = VerifyProgress::default();
    while (progress.checked_runs, progress.detail.as_str()) != (5, REASON) {
        progress = pass.message().await.unwrap().unwrap();
        assert!(!result(&world, "west").await.is_current);
    }

    let _east = world.east.pull().await;
    while progress.result.is_none() {
        progress = pass.message().await.unwrap().unwrap();
    }
    let result = progress.result.unwrap();
    assert_eq!((result.state(), result.is_current), (State::Verified, true));
}

#[tokio::test]
async fn a_finding_says_that_its_run_was_resent() {
    simulate();
    let world = World::new(1, 1).await;
    let (_west, east) = replicated(&world).await;
    configure(&world, 0);
    drop_row(&world.east, "wf-1").await;
    let _verifier = world.west.resync();
    let found = wait_for_state(&world, "west", State::Different).await;
    assert!(!found.findings[0].is_resent);

    east.stop().await;
    configure(&world, 1_000);
    until("the run is resent", || async {
        result(&world, "west").await.repaired_runs > 0
    })
    .await;
    assert!(result(&world, "west").await.findings[0].is_resent);
    let _east = world.east.pull().await;
    wait_for_state(&world, "west", State::Verified).await;
}
