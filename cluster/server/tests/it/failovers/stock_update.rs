//! Failovers by Temporal's `UpdateNamespace`, which tools send to restore a declared active cluster.

use proto_messages::temporal::api::{
    replication::v1::NamespaceReplicationConfig, workflowservice::v1::UpdateNamespaceRequest,
};
use scenarios_sim::test_env::simulate;
use tonic::{Code, Status};

use super::*;
use crate::cluster::stop;

async fn clusters(values: &[(&str, &str)]) -> (Cluster, Cluster, tempfile::TempDir) {
    let folder = tempfile::tempdir().unwrap();
    let dynamic = settings(folder.path(), values);
    let west = start_with_worker("west", |c| c.dynamic = dynamic.clone()).await;
    let east = start_with_worker("east", |c| c.dynamic = dynamic.clone()).await;
    west.connect(&east).await;
    east.connect(&west).await;
    register(&west, "orders", &["west", "east"]).await;
    east.hears_of(&west).await;
    (west, east, folder)
}

async fn declare_active(cluster: &Cluster, active: &str) -> Result<(), Status> {
    let request = UpdateNamespaceRequest {
        namespace: "orders".into(),
        replication_config: Some(NamespaceReplicationConfig {
            active_cluster_name: active.into(),
            ..Default::default()
        }),
        ..Default::default()
    };
    cluster
        .workflows()
        .update_namespace(request)
        .await
        .map(drop)
}

async fn active(cluster: &Cluster) -> Value {
    expect(cluster, 0, "namespace describe").await["active_cluster"].clone()
}

/// Hands the namespace to a healthy east, and back to a west that is down.
async fn only_a_ready_target_gets_the_namespace(west: Cluster, east: Cluster) {
    until("east is ready", async || {
        declare_active(&west, "east").await.is_ok()
    })
    .await;
    until("east is active", async || active(&east).await == "east").await;
    stop([west]).await;
    let refusal = declare_active(&east, "west").await.unwrap_err();
    assert_eq!(refusal.code(), Code::FailedPrecondition, "{refusal}");
    let remedy = "meridian namespace failover --namespace orders --to west";
    assert!(refusal.message().contains(remedy), "{refusal}");
    assert_eq!(active(&east).await, "east");
    stop([east]).await;
}

#[tokio::test]
async fn a_synchronous_namespace_is_not_handed_to_a_dead_cluster() {
    simulate();
    let (west, east, _folder) = clusters(&[]).await;
    expect(&west, 0, "namespace update --durability sync").await;
    only_a_ready_target_gets_the_namespace(west, east).await;
}

#[tokio::test]
async fn a_setting_protects_an_asynchronous_namespace_too() {
    simulate();
    let (west, east, _folder) = clusters(&[("frontend.failoverRequiresReadyTarget", "true")]).await;
    only_a_ready_target_gets_the_namespace(west, east).await;
}

#[tokio::test]
async fn a_cluster_still_takes_a_synchronous_namespace_for_itself() {
    simulate();
    let (west, east, _folder) = clusters(&[]).await;
    expect(&west, 0, "namespace update --durability sync").await;
    stop([west]).await;
    declare_active(&east, "east").await.unwrap();
    assert_eq!(active(&east).await, "east");
    stop([east]).await;
}
