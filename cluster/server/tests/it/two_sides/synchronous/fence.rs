//! A deposed cluster gives no final response, even to a call that writes nothing.

use std::time::Duration;

use namespaces::DURABILITY_KEY;
use prost_reflect::DescriptorPool;
use proto_messages::temporal::api::{
    enums::v1::{IndexedValueType, WorkflowIdConflictPolicy},
    operatorservice::v1::{AddSearchAttributesRequest, RemoveSearchAttributesRequest},
    workflowservice::v1 as api,
};
use proto_rpcs::{Access, LongPoll, Priority, Server};
use scenarios_sim::test_env::simulate;
use tonic::Status;

use super::{assert_unconfirmed, synchronous};
use crate::{
    authorization::{about, call, served},
    cluster::{Cluster, stop, within},
    two_sides::pair::*,
};

/// Makes east active, and keeps west from learning of it.
async fn depose(west: &Cluster, east: &Cluster) {
    west.allow(east, false, true).await;
    east.fail_over_to("east").await;
}

async fn cancel(cluster: &Cluster, id: &str) -> Result<(), Status> {
    let request = api::RequestCancelWorkflowExecutionRequest {
        namespace: "orders".into(),
        workflow_execution: run(id, ""),
        ..Default::default()
    };
    let mut client = cluster.workflows();
    let cancelled = client.request_cancel_workflow_execution(within(request, 10_000));
    cancelled.await.map(drop)
}

#[tokio::test]
async fn no_mutating_rpc_of_the_table_gets_a_final_response() {
    simulate();
    let (west, east) = synchronous().await;
    depose(&west, &east).await;
    let descriptors = DescriptorPool::decode(proto_failover::DESCRIPTORS).unwrap();
    let mut final_responses = Vec::new();
    for (path, rpc) in served(&descriptors) {
        // A poll waits, and a request without its token is rejected before it has a namespace.
        let needs_task = rpc.long_poll == LongPoll::Task
            || (rpc.priority == Priority::Progress && !rpc.name.ends_with("ById"));
        if rpc.server != Server::Namespace || rpc.access == Access::ReadOnly || needs_task {
            continue;
        }
        let request = about(&descriptors, &path, "orders");
        let status = call(&west.channel, &path, None, &request).await;
        if !status.message().contains("east has not confirmed") {
            final_responses.push(rpc.name);
        }
    }
    // These concern only the worker's connection to west.
    assert_eq!(final_responses, ["ShutdownWorker", "RecordWorkerHeartbeat"]);
    stop([west, east]).await;
}

#[tokio::test]
async fn a_success_that_writes_nothing_is_withheld() {
    simulate();
    let (west, east) = synchronous().await;
    west.begin(starting("closed")).await;
    west.work("closed", completing()).await;
    west.begin(starting("open")).await;
    let use_existing = async || {
        let request = api::StartWorkflowExecutionRequest {
            request_id: "again".into(),
            workflow_id_conflict_policy: WorkflowIdConflictPolicy::UseExisting.into(),
            ..starting("open")
        };
        let mut client = west.workflows();
        client.start_workflow_execution(request).await.map(drop)
    };
    cancel(&west, "closed").await.unwrap();
    use_existing().await.unwrap();

    depose(&west, &east).await;
    assert_unconfirmed(cancel(&west, "closed").await, "east");
    assert_unconfirmed(use_existing().await, "east");
    stop([west, east]).await;
}

#[tokio::test]
async fn a_waiting_check_ends_when_the_cluster_continues_alone() {
    simulate();
    let (west, east) = synchronous().await;
    west.begin(starting("closed")).await;
    west.work("closed", completing()).await;
    stop([east]).await;
    let continue_alone = async {
        tokio::time::sleep(Duration::from_secs(1)).await;
        west.set_data(DURABILITY_KEY, "async").await.unwrap();
    };
    let (cancelled, ()) = tokio::join!(cancel(&west, "closed"), continue_alone);
    cancelled.unwrap();
    stop([west]).await;
}

#[tokio::test]
async fn the_retry_of_an_unconfirmed_namespace_change_is_withheld() {
    simulate();
    let (west, east) = synchronous().await;
    stop([east]).await;
    let add = AddSearchAttributesRequest {
        namespace: "orders".into(),
        search_attributes: [("Customer".into(), IndexedValueType::Keyword.into())].into(),
    };
    let remove = RemoveSearchAttributesRequest {
        namespace: "orders".into(),
        search_attributes: vec!["Customer".into()],
    };
    let mut operator = west.operator();
    for _ in 0..2 {
        let added = operator.add_search_attributes(add.clone()).await;
        assert_unconfirmed(added.map(drop), "east");
    }
    for _ in 0..2 {
        let removed = operator.remove_search_attributes(remove.clone()).await;
        assert_unconfirmed(removed.map(drop), "east");
    }
    // This rejection could follow from an unconfirmed removal.
    let forget = api::UpdateNamespaceRequest {
        namespace: "orders".into(),
        delete_bad_binary: "checksum".into(),
        ..Default::default()
    };
    let forgotten = west.workflows().update_namespace(forget).await;
    assert_unconfirmed(forgotten.map(drop), "east");
    stop([west]).await;
}
