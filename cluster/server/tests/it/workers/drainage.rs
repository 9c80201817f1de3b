//! The background check of draining Worker Deployment Versions.

use std::time::Duration;

use proto_messages::temporal::api::{
    enums::v1::WorkerDeploymentVersionStatus, workflowservice::v1 as api,
};
use scenarios_sim::test_env::simulate;

use crate::cluster::{register, settings, start, stop};

#[tokio::test]
async fn a_rolled_back_version_is_listed_as_drained_when_its_grace_period_ends() {
    simulate();
    let folder = tempfile::tempdir().unwrap();
    let grace = (
        "matching.wv.VersionDrainageStatusVisibilityGracePeriod",
        "10s",
    );
    let dynamic = settings(folder.path(), &[grace]);
    let west = start("west", |config| config.dynamic = dynamic).await;
    register(&west, "orders", &[]).await;
    let mut client = west.workflows();
    for build_id in ["a", "b", "a"] {
        let request = api::SetWorkerDeploymentCurrentVersionRequest {
            namespace: "orders".into(),
            deployment_name: "shop".into(),
            build_id: build_id.into(),
            identity: "test".into(),
            allow_no_pollers: true,
            ..Default::default()
        };
        client
            .set_worker_deployment_current_version(request)
            .await
            .unwrap();
        tokio::time::sleep(Duration::from_secs(1)).await;
    }

    // The periodic check is minutes away, and a list starts no check.
    tokio::time::sleep(Duration::from_secs(30)).await;
    let request = api::ListWorkerDeploymentsRequest {
        namespace: "orders".into(),
        ..Default::default()
    };
    let listed = client.list_worker_deployments(request).await.unwrap();
    let latest = &listed.get_ref().worker_deployments[0].latest_version_summary;
    assert_eq!(
        latest.as_ref().unwrap().status(),
        WorkerDeploymentVersionStatus::Drained
    );
    stop([west]).await;
}
