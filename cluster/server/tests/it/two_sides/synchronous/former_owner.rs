//! A host that has lost a shard without noticing it has confirmations only for its own writes.

use cluster_rpc::Security;
use cluster_server::Role;
use proto_ids::ShardId;
use proto_messages::temporal::api::workflowservice::v1 as api;
use proto_replication::meridian::replication::v1::{ExportRunsRequest, RunToExport, ShardRunKey};
use proto_services::meridian::replication::v1::replication_apply_service_client::ReplicationApplyServiceClient;
use scenarios_sim::test_env::simulate;
use tokio::time::{Duration, sleep};
use tonic::Code;

use super::{make_synchronous, synchronous};
use crate::{
    cluster::{SHARDS, channel, register, start_on, stop, until},
    two_sides::{losing_side::cut, pair::*},
};

#[tokio::test]
async fn it_does_not_acknowledge_the_repeat_of_its_successors_unconfirmed_start() {
    simulate();
    let (west, east) = synchronous().await;
    until("east is in sync", async || !east.claim().await.is_empty()).await;
    cut(&west, &east).await;
    // In simulated time. Its next write would tell the host that it has lost the shard.
    sleep(Duration::from_secs(10)).await;
    let namespace = west.node.registry().by_name(&"orders".into()).unwrap();
    let (namespace, id) = (&namespace.id, &"order".into());
    let shard = ShardId::for_workflow(namespace, id, SHARDS);

    let start = api::StartWorkflowExecutionRequest {
        request_id: "once".into(),
        ..starting("order")
    };
    let successor = start_on("west", west.store.clone()).await;
    let mut client = successor.workflows();
    let (first, repeat) = tokio::join!(client.start_workflow_execution(start.clone()), async {
        until("the successor has stored the run", async || {
            let stored = west.store.execution.current_load(shard, namespace, id);
            matches!(stored.await, Ok(Some(_)))
        })
        .await;
        let mut client = west.workflows();
        client.start_workflow_execution(start.clone()).await
    });

    first.unwrap_err();
    assert_eq!(repeat.unwrap_err().code(), Code::Unavailable);
    stop([west, successor, east]).await;
}

#[tokio::test]
async fn it_does_not_give_its_successors_unconfirmed_run_to_a_backup() {
    simulate();
    // A host that is alone has no port for its history role.
    let (west, east) = connected_with(new_stores(), |it| it.membership.alone = false).await;
    register(&west, "orders", &["west", "east"]).await;
    east.hears_of(&west).await;
    make_synchronous(&west, &east).await;
    until("east is in sync", async || !east.claim().await.is_empty()).await;
    cut(&west, &east).await;
    sleep(Duration::from_secs(10)).await;
    let namespace = west.node.registry().by_name(&"orders".into()).unwrap();
    let (namespace, id) = (&namespace.id, &"order".into());
    let shard = ShardId::for_workflow(namespace, id, SHARDS);

    let successor = start_on("west", west.store.clone()).await;
    let mut client = successor.workflows();
    let (start, export) = tokio::join!(client.start_workflow_execution(starting("order")), async {
        let load = async || {
            west.store
                .execution
                .current_load(shard, namespace, id)
                .await
        };
        until("the successor has stored the run", async || {
            matches!(load().await, Ok(Some(_)))
        })
        .await;
        let key = ShardRunKey {
            namespace_id: namespace.to_string(),
            workflow_id: id.to_string(),
            run_id: load().await.unwrap().unwrap().run_id.to_string(),
        };
        let request = ExportRunsRequest {
            shard_id: shard.get(),
            runs: vec![RunToExport {
                key: Some(key),
                known: None,
            }],
            ..Default::default()
        };
        let address = west.node.address(Role::History).unwrap().to_string();
        let mut client = ReplicationApplyServiceClient::new(channel(&address, Security::Plain));
        client.export_runs(request).await
    });

    start.unwrap_err();
    export.unwrap_err();
    stop([west, successor, east]).await;
}
