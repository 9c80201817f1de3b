//! Every forced failover has a record and a loss window, until its retention ends.

use namespaces::rules::{Expected, Transition, Update};
use proto_failover::meridian::failover::v1::{CopyOperationRequest, Operation};
use proto_failover_service::meridian::failover::v1::failover_service_client::FailoverServiceClient;
use proto_messages::temporal::api::workflowservice::v1::SignalWorkflowExecutionRequest;
use scenarios_sim::test_env::simulate;

use super::*;
use crate::cluster::{poll_request, stop, within};

/// Waits until the ledger knows of one failover, and returns it.
async fn only_failover(cluster: &Cluster) -> Value {
    let mut found = Value::Null;
    until("the ledger knows of the failover", async || {
        found = cli(cluster, "ledger show").await.1["failovers"].clone();
        found[0].is_object()
    })
    .await;
    assert_eq!(found.as_array().unwrap().len(), 1, "{found:#}");
    found[0].clone()
}

#[tokio::test]
async fn a_failover_by_update_namespace_has_a_window() {
    simulate();
    let (west, east, _folders) = replicating_pair(&[]).await;
    stop([west]).await;
    east.fail_over_to("east").await;
    let failover = only_failover(&east).await;
    assert!(failover["loss_window"].is_object(), "{failover:#}");
    stop([east]).await;
}

#[tokio::test]
async fn a_failover_whose_coordinator_died_gets_its_record_and_its_window() {
    simulate();
    let (west, east, _folders) = replicating_pair(&[]).await;
    stop([west]).await;
    // This is all that such a coordinator has stored.
    let update = Update::of(Transition::activate("east"), Expected::Any);
    east.node
        .manager()
        .update(&"orders".into(), update)
        .await
        .unwrap();

    let failover = only_failover(&east).await;
    assert_eq!(
        (&failover["from"], &failover["state"]),
        (&"west".into(), &"waiting".into())
    );
    assert!(failover["loss_window"].is_object(), "{failover:#}");
    let operations = expect(&east, 0, "failover list").await;
    assert_eq!(operations[0]["id"], failover["operation_id"]);

    // A coordinator that was only cut off delivers its own record later.
    let orders = east.node.manager().get(&"orders".into()).await.unwrap();
    let operation = Operation {
        id: "0000000000100000001".into(),
        namespace_id: orders.id.to_string(),
        coordinator: "west".into(),
        failover_version: orders.failover_version.get(),
        ..Default::default()
    };
    let copy = CopyOperationRequest {
        operation: Some(operation.clone()),
    };
    FailoverServiceClient::new(east.channel.clone())
        .copy_operation(copy)
        .await
        .unwrap();
    let listed = expect(&east, 0, "failover list").await;
    assert_eq!(listed.as_array().unwrap().len(), 1, "{listed:#}");
    assert_eq!(listed[0]["id"], operation.id);
    stop([east]).await;
}

#[tokio::test]
async fn records_expire_only_after_their_ledger_is_closed() {
    simulate();
    let (west, east, _folders) =
        replicating_pair(&[("system.failoverRecordRetention", "1s")]).await;
    assert_eq!(
        printed(&east, "plan create unused --to east --all").await.0,
        0
    );
    assert_eq!(printed(&east, "plan abort unused").await.0, 0);
    stop([west]).await;
    expect(
        &east,
        1,
        "namespace failover --to east --expect-active north",
    )
    .await;
    let forced = "namespace failover --to east --idempotency-key once";
    let id = expect(&east, 0, forced).await["operation_id"].clone();
    let operations = async || {
        expect(&east, 0, "failover list")
            .await
            .as_array()
            .unwrap()
            .len()
    };
    until(
        "the refused operation and the plan are deleted",
        async || operations().await == 1 && printed(&east, "plan status unused").await.0 == 1,
    )
    .await;
    assert_eq!(only_failover(&east).await["state"], "waiting");

    expect(
        &east,
        0,
        &format!("ledger accept --operation {}", id.as_str().unwrap()),
    )
    .await;
    until("the failover is deleted", async || operations().await == 0).await;
    assert_eq!(only_failover(&east).await["state"], "expired");
    let repeated = expect(&east, 1, forced).await;
    assert!(
        repeated.to_string().contains("already active"),
        "{repeated:#}"
    );
    stop([east]).await;
}

#[tokio::test]
async fn a_complete_ledger_has_the_signal_that_waited_behind_a_workflow_task() {
    simulate();
    let (west, east, _folders) = replicating_pair(&[]).await;
    let mut start = start_request("a");
    start.workflow_task_timeout = Some(prost_types::Duration {
        seconds: 120,
        nanos: 0,
    });
    west.workflows()
        .start_workflow_execution(start)
        .await
        .unwrap();
    let task = west
        .workflows()
        .poll_workflow_task_queue(within(poll_request(), 20_000))
        .await
        .unwrap();
    let signal = SignalWorkflowExecutionRequest {
        namespace: "orders".into(),
        workflow_execution: task.into_inner().workflow_execution,
        signal_name: "payment".into(),
        ..Default::default()
    };
    west.workflows()
        .signal_workflow_execution(signal)
        .await
        .unwrap();
    expect(&east, 0, "namespace failover --to east").await;

    let mut ledger = (1, Value::Null);
    until("the ledger is complete", async || {
        ledger = cli(&east, "ledger show").await;
        ledger.0 == 0
    })
    .await;
    let mut entries = ledger.1["entries"].as_array().unwrap().iter();
    assert!(
        entries.any(|entry| entry["name"] == "payment"),
        "{:#}",
        ledger.1
    );
    stop([west, east]).await;
}
