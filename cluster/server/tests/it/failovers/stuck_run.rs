//! A run that the standby cannot apply blocks only its own namespace's switchover.

use proto_replication::meridian::replication::v1::{CompareRunsRequest, RunStanding};
use proto_services::meridian::replication::v1::replication_extension_service_client::ReplicationExtensionServiceClient;
use replication_peer::wire::DELETED_DETAIL;
use scenarios_sim::test_env::simulate;
use schema_conformance::faults::Faults;
use schema_store::memory::MemoryStore;

use super::*;
use crate::cluster::{start_with_worker_on, stop};

/// Enough workflows of each namespace to have some on every shard.
const WORKFLOWS: usize = 32;

#[tokio::test]
async fn a_stuck_run_blocks_only_its_own_namespace() {
    simulate();
    let mut store = MemoryStore::new().store();
    let faults = Faults::wrap(&mut store);
    *faults.locked_prefix.lock() = Some("stuck");
    let west = start_with_worker("west", |_| {}).await;
    let east = start_with_worker_on("east", store).await;
    west.connect(&east).await;
    east.connect(&west).await;
    for namespace in ["other", "orders"] {
        register(&west, namespace, &["west", "east"]).await;
    }
    let switchover = "namespace switchover --to east --max-pause 25s";
    until("east is ready", async || {
        cli(&west, &format!("{switchover} --dry-run")).await.0 == 0
    })
    .await;

    for (namespace, prefix) in [("other", "stuck"), ("orders", "order")] {
        for number in 0..WORKFLOWS {
            start_workflow(&west, namespace, &format!("{prefix}-{number}")).await;
        }
    }
    until_runs(&east, WORKFLOWS).await;
    let deleted = delete_workflow(&west, "order-0").await;
    until_runs(&east, WORKFLOWS - 1).await;
    assert_only_deletion_is_confirmed(&east, deleted).await;
    until("acknowledgements exceed the lag limit", async || {
        let (_, report) = cli(&west, "preflight --to east").await;
        let mut checks = report["checks"].as_array().unwrap().iter();
        let lag = checks.find(|check| check["name"] == "lag").unwrap();
        lag["status"] != "pass"
            || lag["detail"]
                .as_str()
                .unwrap()
                .starts_with("acknowledgements")
    })
    .await;

    assert_eq!(
        expect(&west, 0, "preflight --to east").await["verdict"],
        "go"
    );
    let (code, output) = printed(&west, &format!("{switchover} -n other")).await;
    assert_eq!(code, 3, "{output:?}");
    assert_eq!(expect(&west, 0, switchover).await["switched"], true);
    assert_eq!(east.runs().await.len(), WORKFLOWS - 1);
    stop([west, east]).await;
}

/// A run that has not arrived yet, or is still there, must not pass for a deleted one.
async fn assert_only_deletion_is_confirmed(east: &Cluster, deleted: WorkflowExecution) {
    let info = east.describe("order-1").await.workflow_execution_info;
    let unseen = WorkflowExecution {
        run_id: "00000000-0000-4000-8000-000000000000".into(),
        ..deleted.clone()
    };
    let runs = [Some(deleted.clone()), Some(unseen), info.unwrap().execution];
    let runs = runs.map(|execution| RunStanding {
        execution,
        gone: true,
        ..Default::default()
    });
    let namespace = east.node.manager().get(&"orders".into()).await.unwrap();
    let request = CompareRunsRequest {
        namespace_id: namespace.id.to_string(),
        runs: runs.into(),
        ..Default::default()
    };
    let mut client = ReplicationExtensionServiceClient::new(east.channel.clone());
    let mut found = client
        .compare_runs(request)
        .await
        .unwrap()
        .into_inner()
        .differences;
    found.retain(|difference| difference.detail == DELETED_DETAIL);
    let confirmed = Vec::from_iter(found.into_iter().filter_map(|d| d.execution));
    assert_eq!(confirmed, [deleted]);
}
