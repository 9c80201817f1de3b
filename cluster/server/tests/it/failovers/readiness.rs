//! A cluster counts as ready only if it can work, and as down only if it cannot.

use cluster_server::config::{NodeConfig, RedirectionPolicy};
use futures::future::join_all;
use proto_replication::meridian::replication::v1::{
    CompareNamespacesRequest, compare_namespaces_request::Known,
};
use proto_services::{
    meridian::replication::v1::replication_extension_service_client::ReplicationExtensionServiceClient,
    temporal::api::workflowservice::v1::workflow_service_client::WorkflowServiceClient,
};
use scenarios_sim::test_env::simulate;
use tonic::Code;

use super::*;
use crate::cluster::{
    BEING_SERVED, channel, pair, poll_request, start_request, start_without_matching, stop, within,
};

async fn check(cluster: &Cluster, name: &str) -> Value {
    let report = cli(cluster, "preflight --to east").await.1;
    let mut checks = report["checks"].as_array().unwrap().iter();
    checks.find(|check| check["name"] == name).unwrap().clone()
}

#[tokio::test]
async fn a_target_that_cannot_dispatch_tasks_gets_no_switchover() {
    simulate();
    let west = start_with_worker("west", |_| {}).await;
    let east = start_without_matching("east").await;
    west.connect(&east).await;
    east.connect(&west).await;
    register(&west, "orders", &["west", "east"]).await;
    until("east replicates", async || {
        check(&west, "runs").await["status"] == "pass"
    })
    .await;

    let cause = "no matching host is running";
    until("preflight names the cause", async || {
        let check = check(&west, "target-services").await;
        check["status"] == "fail" && check["detail"] == format!("in east, {cause}")
    })
    .await;
    for cluster in [&west, &east] {
        let (code, output) = cli(cluster, "namespace switchover --to east").await;
        assert_ne!(code, 0, "{output:#}");
        assert!(
            output.to_string().contains("cannot run workflows"),
            "{output:#}"
        );
    }
    let (code, output) = cli(&west, "namespace failover --to east --accept-loss 0").await;
    assert_ne!(code, 0, "{output:#}");
    west.first_task("a").await;

    let (code, verdicts) = cli(&west, "readiness").await;
    assert_eq!((code, &verdicts[0]["verdict"]), (1, &"no_go".into()));
    assert_eq!(verdicts[0]["cause"], format!("in east, {cause}"));

    let text = printed_as(&east, "namespace failover --to east --dry-run -n orders")
        .await
        .1;
    assert!(text.concat().contains(cause), "{text:?}");

    // A forced failover may be the only choice, but it is not done.
    let (code, output) = cli(&east, "namespace failover --to east").await;
    assert_eq!(
        (code, &output["confirmed"]),
        (5, &false.into()),
        "{output:#}"
    );
    stop([west, east]).await;
}

#[tokio::test]
async fn a_cluster_that_missed_a_failover_is_reported() {
    simulate();
    // Without a worker service, west does not pull the change.
    let (west, east) = pair(|_| {}).await;
    east.fail_over_to("east").await;
    let lag = check(&west, "lag").await;
    assert_eq!(lag["detail"], "west has not received failover version 2");
    assert_eq!(lag["status"], "fail");
    stop([west, east]).await;
}

#[tokio::test]
async fn forwarded_polls_block_neither_forwarded_calls_nor_control_calls() {
    simulate();
    const POLLS: u16 = 520;
    let folder = tempfile::tempdir().unwrap();
    let values = [
        ("frontend.maxConcurrentStreams", "500"),
        ("frontend.preflightProbeTimeout", "20s"),
    ];
    let dynamic = settings(folder.path(), &values);
    let (west, east) = pair(|config| {
        config.dynamic = dynamic.clone();
        config.redirection = RedirectionPolicy::AllApisForwarding;
    })
    .await;
    let channels = [(); 2].map(|()| channel(&east.address, Default::default()));
    let polls = (0..usize::from(POLLS)).map(|n| {
        let mut client = WorkflowServiceClient::new(channels[n % 2].clone());
        async move {
            let mut request = poll_request();
            request.task_queue.as_mut().unwrap().name = "idle".into();
            client
                .poll_workflow_task_queue(within(request, 70_000))
                .await
        }
    });
    let polls = tokio::spawn(join_all(polls));
    west.wait_until_more(BEING_SERVED, f64::from(POLLS - 1))
        .await;

    let mut client = east.workflows();
    let started = client.start_workflow_execution(within(start_request("a"), 20_000));
    started.await.unwrap();
    assert_eq!(check(&east, "active-cluster").await["status"], "pass");
    polls.abort();
    stop([west, east]).await;
}

#[tokio::test]
async fn a_restarted_cluster_learns_of_all_failovers_in_one_call() {
    simulate();
    let noop = |config: &mut NodeConfig| {
        config.redirection = RedirectionPolicy::Noop;
    };
    let (west, east) = pair(noop).await;
    for name in ["billing", "stock"] {
        register(&west, name, &["west", "east"]).await;
    }
    east.pull(&west).await;
    east.fail_over_to("east").await;

    // Without the worker role, only the check at the start can tell west.
    let west = west.restart(noop).await;
    let mut client = west.workflows();
    until("west rejects writes to orders", async || {
        let started = client.start_workflow_execution(start_request("a")).await;
        started.unwrap_err().code() == Code::FailedPrecondition
    })
    .await;
    let mut elsewhere = start_request("a");
    elsewhere.namespace = "stock".into();
    client.start_workflow_execution(elsewhere).await.unwrap();
    assert!(!east.node.metrics().text().contains("\"GetNamespace\""));
    stop([west, east]).await;
}

#[tokio::test]
async fn a_cluster_learns_only_of_changes_to_its_own_namespaces() {
    simulate();
    let (west, east) = pair(|_| {}).await;
    let orders = west.node.registry().by_name(&"orders".into()).unwrap();
    let changed = async |cluster: &str, failover_version| {
        let known = Known {
            namespace_id: orders.id.to_string(),
            failover_version,
            config_version: orders.config_version,
        };
        let request = CompareNamespacesRequest {
            cluster_name: cluster.into(),
            namespaces: vec![known; 2],
        };
        let mut client = ReplicationExtensionServiceClient::new(west.channel.clone());
        let response = client.compare_namespaces(request).await;
        response.unwrap().into_inner().namespaces.len()
    };
    assert_eq!(changed("east", 0).await, 1);
    assert_eq!(changed("east", orders.failover_version.get()).await, 0);
    assert_eq!(changed("north", 0).await, 0);
    stop([west, east]).await;
}
