//! Worker Deployments that a standby has missed.

use namespaces::Namespace;
use proto_messages::temporal::api::workflowservice::v1 as api;
use scenarios_sim::test_env::simulate;

use super::pair::replicating;
use crate::cluster::{Cluster, stop, until};

async fn create(cluster: &Cluster, name: &str) {
    let request = api::CreateWorkerDeploymentRequest {
        namespace: "orders".into(),
        deployment_name: name.into(),
        ..Default::default()
    };
    let created = cluster.workflows().create_worker_deployment(request).await;
    created.unwrap();
}

fn count(cluster: &Cluster) -> usize {
    let known = cluster.node.registry().by_name(&"orders".into());
    known.map_or(0, |known| known.deployments.iter().count())
}

#[tokio::test]
async fn a_standby_fetches_the_deployments_that_a_change_leaves_out() {
    simulate();
    let (west, east) = replicating().await;
    create(&west, "first").await;
    until("east has the first", async || count(&east) == 1).await;
    let (registry, store) = (east.node.registry(), &east.store.namespace);
    let emptied = Namespace {
        deployments: Default::default(),
        deployment_records: Default::default(),
        ..Namespace::clone(&registry.by_name(&"orders".into()).unwrap())
    };
    let version = store.namespace_version().await.unwrap();
    let written = store.namespace_update(emptied.to_record(), version, None);
    written.await.unwrap();
    registry.catch_up().await.unwrap();
    assert_eq!(count(&east), 0);

    create(&west, "second").await;
    until("east has both", async || count(&east) == 2).await;
    stop([west, east]).await;
}
