//! A host that has lost a shard without noticing it has confirmations only for its own writes.

use proto_ids::ShardId;
use proto_messages::temporal::api::workflowservice::v1 as api;
use scenarios_sim::test_env::simulate;
use tokio::time::{Duration, sleep};
use tonic::Code;

use super::synchronous;
use crate::{
    cluster::{SHARDS, start_on, stop, until},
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
