//! The replication streams between Meridian clusters share one gRPC stream.

use scenarios_sim::test_env::simulate;

use crate::cluster::{register, settings, start_request, start_with_worker, stop, until};

#[tokio::test]
async fn more_shards_replicate_than_a_connection_has_streams() {
    simulate();
    for has_separate_frontend in [false, true] {
        let folder = tempfile::tempdir().unwrap();
        let limited = settings(folder.path(), &[("frontend.maxConcurrentStreams", "3")]);
        let west = start_with_worker("west", |config| {
            config.membership.alone = false;
            config.dynamic.clone_from(&limited);
        })
        .await;
        let east = start_with_worker("east", |_| {}).await;
        let relay = west.another_frontend().await;
        let frontend = if has_separate_frontend { &relay } else { &west };
        west.connect(&east).await;
        east.connect(frontend).await;
        register(&west, "orders", &["west", "east"]).await;
        for n in 0..40 {
            let request = start_request(&n.to_string());
            (west.workflows().start_workflow_execution(request).await).unwrap();
        }
        until("east has every run", async || east.runs().await.len() == 40).await;
        // An open link must not delay the frontend's shutdown.
        stop([relay]).await;
        stop([west]).await;
        stop([east]).await;
    }
}
