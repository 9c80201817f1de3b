//! What commands report during a replication pause.

use std::time::Duration;

use proto_messages::temporal::api::{
    namespace::v1::UpdateNamespaceInfo, workflowservice::v1::UpdateNamespaceRequest,
};
use scenarios_sim::test_env::{simulate, wall_time};

use super::*;
use crate::cluster::stop;

/// Pauses `orders` in its active cluster, and waits until the pause applies.
async fn pause(cluster: &Cluster, length: Duration) {
    let end = prost_types::Timestamp::from(wall_time() + length);
    let request = UpdateNamespaceRequest {
        namespace: "orders".into(),
        update_info: Some(UpdateNamespaceInfo {
            data: [(
                namespaces::REPLICATION_PAUSE_KEY.to_owned(),
                end.to_string(),
            )]
            .into(),
            ..Default::default()
        }),
        ..Default::default()
    };
    cluster.workflows().update_namespace(request).await.unwrap();
    until("the status shows the change", async || {
        let (_, status) = printed(cluster, "replication status --streams-only").await;
        status.concat().contains("is paused until") != length.is_zero()
    })
    .await;
}

#[tokio::test]
async fn verify_repair_and_switchover_name_the_pause() {
    simulate();
    let (west, east, _folders) = replicating_pair(&[]).await;
    until("the namespace is verified", async || {
        cli(&west, "verify").await.0 == 0
    })
    .await;
    pause(&west, Duration::from_secs(500)).await;
    start_workflow(&west, "orders", "held").await;
    for (line, expected) in [
        ("verify", 3),
        ("replication repair --to east", 0),
        ("replication repair --workflow-id held", 0),
        ("namespace switchover --to east", 1),
    ] {
        let (code, output) = printed(&west, &format!("{line} -n orders")).await;
        assert_eq!(code, expected, "{line}: {output:?}");
        assert!(
            output.concat().contains("orders is paused until"),
            "{line}: {output:?}"
        );
    }
    pause(&west, Duration::ZERO).await;
    until_runs(&east, 1).await;
    until("verify passes again", async || {
        cli(&west, "verify").await.0 == 0
    })
    .await;
    stop([west, east]).await;
}

#[tokio::test]
async fn a_held_deletion_rolls_a_switchover_back() {
    simulate();
    let (west, east, _folders) = replicating_pair(&[]).await;
    start_workflow(&west, "orders", "deleted").await;
    until_runs(&east, 1).await;
    pause(&west, Duration::from_secs(500)).await;
    delete_workflow(&west, "deleted").await;
    let report = expect(&west, 2, "namespace switchover --to east --max-pause 3s").await;
    let reason = report["reason"].as_str().unwrap();
    assert!(reason.contains("unacknowledged deletions"), "{reason}");
    stop([west, east]).await;
}
