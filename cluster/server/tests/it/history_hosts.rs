//! History hosts as a debugging tool and a load balancer ask about them.

use std::{sync::Arc, time::Duration};

use cluster_server::Role;
use futures::{FutureExt, future::BoxFuture};
use parking_lot::Mutex;
use proto_ids::ShardId;
use proto_messages::temporal::{
    api::{common::v1::WorkflowExecution, workflowservice::v1 as api},
    server::api::enums::v1::HealthState as State,
};
use proto_replication::temporal::server::api::adminservice::v1::*;
use scenarios_sim::test_env::simulate;
use schema_store::{
    memory::MemoryStore,
    observed::{Failure, Fate, Observer, Part, observed},
};
use tonic::Code;

use crate::cluster::*;

/// The operation of the store that fails.
#[derive(Default)]
struct Failing(Mutex<&'static str>);

impl Observer for Failing {
    fn before(&self, _: Part, operation: &'static str) -> Option<BoxFuture<'static, Fate>> {
        (*self.0.lock() == operation).then(|| async { Fate::Refused }.boxed())
    }

    fn called(&self, _: Part, _: &'static str, _: Duration, _: Option<Failure>) {}
}

/// Waits until the cluster and its hosts are in these states.
async fn is(cluster: &Cluster, state: State, hosts: &[State]) -> DeepHealthCheckResponse {
    let mut told = DeepHealthCheckResponse::default();
    until(&format!("{state:?} with {hosts:?}"), async || {
        let checked = cluster
            .admin()
            .deep_health_check(DeepHealthCheckRequest {})
            .await;
        told = checked.unwrap().into_inner();
        let found: Vec<_> = told.services[0].hosts.iter().map(|h| h.state()).collect();
        told.state() == state && found == hosts
    })
    .await;
    told
}

#[tokio::test]
async fn health_follows_the_store_and_the_shards_which_are_tried_until_they_come() {
    simulate();
    let failing = Arc::new(Failing::default());
    let west = start_on(
        "west",
        observed(MemoryStore::new().store(), failing.clone()),
    )
    .await;
    is(&west, State::Serving, &[State::Serving]).await;

    *failing.0.lock() = "GetOrCreateShard";
    let told = is(&west, State::NotServing, &[State::NotServing]).await;
    let check = &told.services[0].hosts[0].checks[0];
    assert!(check.message.contains("on purpose"), "{check:?}");

    *failing.0.lock() = "UpdateShard";
    let close = CloseShardRequest { shard_id: 2 };
    west.admin().close_shard(close).await.unwrap();
    let told = is(&west, State::NotServing, &[State::DeclinedServing]).await;
    assert_eq!(told.services[0].hosts[0].checks[1].value, 1.0);
    *failing.0.lock() = "";
    is(&west, State::Serving, &[State::Serving]).await;
    stop([west]).await;
}

#[tokio::test]
async fn a_host_is_found_by_its_address_a_shard_or_a_workflow() {
    simulate();
    let first = start("west", |config| config.membership.alone = false).await;
    register(&first, "orders", &[]).await;
    let second = first.another_history_host().await;
    let describe = async |request| {
        let described = first.admin().describe_history_host(request).await;
        described.map(tonic::Response::into_inner)
    };
    let at = |host_address: String| DescribeHistoryHostRequest {
        host_address,
        ..Default::default()
    };
    is(&first, State::Serving, &[State::Serving; 2]).await;
    let mut owners = Vec::new();
    until("each shard has one owner", async || {
        owners.clear();
        for host in [&first, &second] {
            let address = host.node.address(Role::History).unwrap().to_string();
            let told = describe(at(address.clone())).await.unwrap();
            assert_eq!(told.address, address);
            owners.extend(told.shard_ids.iter().map(|id| (*id, address.clone())));
        }
        owners.sort();
        owners.iter().map(|(id, _)| *id).eq(1..=4)
    })
    .await;
    for (shard_id, owner) in &owners {
        let of_shard = DescribeHistoryHostRequest {
            shard_id: *shard_id,
            ..Default::default()
        };
        assert_eq!(describe(of_shard).await.unwrap().address, *owner);
    }
    let mut of_workflow = DescribeHistoryHostRequest {
        namespace: "orders".into(),
        workflow_execution: Some(WorkflowExecution {
            workflow_id: "a".into(),
            ..Default::default()
        }),
        ..Default::default()
    };
    let namespace = first.node.manager().get(&"orders".into()).await.unwrap();
    let shard = ShardId::for_workflow(&namespace.id, &"a".into(), 4);
    let told = describe(of_workflow.clone()).await.unwrap();
    assert!(told.shard_ids.contains(&shard.get()), "{told:?}");

    of_workflow.shard_id = 1;
    for (wrong, code) in [
        (of_workflow, Code::InvalidArgument),
        (at(String::new()), Code::InvalidArgument),
        (at(first.address.clone()), Code::NotFound),
    ] {
        assert_eq!(describe(wrong).await.unwrap_err().code(), code);
    }
    stop([first, second]).await;
}

/// Two hosts that have lost sight of each other both claim every shard.
#[tokio::test]
async fn a_former_owner_rejects_no_call_for_a_state_that_has_changed() {
    simulate();
    let former = start("west", |_| {}).await;
    register(&former, "orders", &["west"]).await;
    let request = start_request("order");
    let started = former.workflows().start_workflow_execution(request).await;
    started.unwrap();
    // In simulated time. Its next write would tell the host that it has lost the shard.
    tokio::time::sleep(Duration::from_secs(60)).await;
    former.describe("order").await;

    let other = start_on("west", former.store.clone()).await;
    let terminate = api::TerminateWorkflowExecutionRequest {
        namespace: "orders".into(),
        workflow_execution: Some(WorkflowExecution {
            workflow_id: "order".into(),
            ..Default::default()
        }),
        ..Default::default()
    };
    let mut client = other.workflows();
    client
        .terminate_workflow_execution(terminate)
        .await
        .unwrap();

    let again = api::StartWorkflowExecutionRequest {
        request_id: "again".into(),
        ..start_request("order")
    };
    let started = former.workflows().start_workflow_execution(again).await;
    assert!(started.unwrap().into_inner().started);
    stop([former, other]).await;
}
