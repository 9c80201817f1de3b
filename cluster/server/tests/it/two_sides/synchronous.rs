//! Synchronous namespaces: what callers see while the standby confirms, and while it does not.

mod fence;
mod former_owner;
mod half_reset;
mod lost_workers;
mod other_runs;
mod running;
mod third;
mod unconfirmed;
mod workflow_tasks;

use namespaces::{DURABILITY_KEY, SYNC_PHASE_KEY};
use proto_failover::meridian::failover::v1::PreflightRequest;
use proto_failover_service::meridian::failover::v1::failover_service_client::FailoverServiceClient;
use proto_messages::temporal::api::{
    enums::v1::EventType, namespace::v1::UpdateNamespaceInfo, query::v1::WorkflowQuery,
    workflowservice::v1 as api,
};
use scenarios_sim::test_env::simulate;
use tonic::{Code, Status};

use super::{
    losing_side::{continuing, cut, heal},
    pair::*,
};
use crate::cluster::{Cluster, register, settings, start_with_worker, stop, until, within};

impl Cluster {
    async fn set_data(&self, key: &str, value: &str) -> Result<(), Status> {
        let request = api::UpdateNamespaceRequest {
            namespace: "orders".into(),
            update_info: Some(UpdateNamespaceInfo {
                data: [(key.into(), value.into())].into(),
                ..Default::default()
            }),
            ..Default::default()
        };
        self.workflows().update_namespace(request).await.map(drop)
    }

    async fn phase(&self) -> Option<String> {
        self.data(SYNC_PHASE_KEY).await
    }

    async fn data(&self, key: &str) -> Option<String> {
        let request = api::DescribeNamespaceRequest {
            namespace: "orders".into(),
            ..Default::default()
        };
        let described = self.workflows().describe_namespace(request).await.unwrap();
        let mut data = described.into_inner().namespace_info.unwrap().data;
        data.remove(key)
    }

    async fn reaches_guarantee(&self) {
        until("the guarantee holds", async || {
            self.phase().await.as_deref() == Some("guaranteed")
        })
        .await;
    }

    async fn try_signal(&self, id: &str, request_id: &str) -> Result<(), Status> {
        let request = api::SignalWorkflowExecutionRequest {
            namespace: "orders".into(),
            workflow_execution: run(id, ""),
            signal_name: request_id.into(),
            request_id: request_id.into(),
            ..Default::default()
        };
        let mut client = self.workflows();
        client.signal_workflow_execution(request).await.map(drop)
    }

    async fn signal_count(&self, id: &str) -> usize {
        let events = self.events(id, "").await;
        versions_of(&events, EventType::WorkflowExecutionSignaled).len()
    }

    async fn claim(&self) -> String {
        let request = PreflightRequest {
            namespace: "orders".into(),
            target_cluster: self.name.into(),
            strict: false,
        };
        let mut client = FailoverServiceClient::new(self.channel.clone());
        let response = client.preflight(request).await.unwrap().into_inner();
        response.report.unwrap().forecast.unwrap().guarantee
    }
}

async fn synchronous() -> (Cluster, Cluster) {
    let (west, east) = replicating().await;
    make_synchronous(&west, &east).await;
    (west, east)
}

async fn make_synchronous(west: &Cluster, east: &Cluster) {
    west.set_data(DURABILITY_KEY, "sync").await.unwrap();
    west.reaches_guarantee().await;
    east.reaches_guarantee().await;
}

fn assert_unconfirmed(result: Result<(), Status>, cluster: &str) {
    let refusal = result.unwrap_err();
    assert_eq!(refusal.code(), Code::Unavailable, "{refusal}");
    let expected = format!("cluster {cluster} has not confirmed");
    assert!(refusal.message().contains(&expected), "{refusal}");
}

#[tokio::test]
async fn the_standby_has_each_write_when_it_is_acknowledged() {
    simulate();
    let (west, east) = synchronous().await;
    for id in (0..20).map(|n| format!("order-{n}")) {
        west.begin(starting(&id)).await;
        assert_eq!(east.events(&id, "").await.len(), 2);
        west.signal(&id).await;
        assert_eq!(east.signal_count(&id).await, 1);
        let task = west.task(&id).await;
        west.answer(completion(&task)).await;
        assert_eq!(east.events(&id, "").await.len(), 5);
    }
    west.set_data("team", "payments").await.unwrap();
    let stored = east.node.manager().get(&"orders".into()).await.unwrap();
    assert_eq!(stored.data["team"], "payments");
    stop([west, east]).await;
}

#[tokio::test]
async fn nothing_reveals_an_unconfirmed_write_until_the_standby_returns() {
    simulate();
    let (west, east) = synchronous().await;
    west.begin(starting("order")).await;
    west.work("order", Vec::new()).await;
    cut(&west, &east).await;

    assert_unconfirmed(west.try_signal("order", "first").await, "east");
    // The write is stored, so this request is a duplicate.
    assert_unconfirmed(west.try_signal("order", "first").await, "east");
    assert_eq!(west.events("order", "").await, []);
    let poll = api::PollWorkflowTaskQueueRequest {
        namespace: "orders".into(),
        task_queue: queue("order"),
        ..Default::default()
    };
    let mut client = west.workflows();
    let polled = client.poll_workflow_task_queue(within(poll, 3_000)).await;
    assert!(polled.unwrap().into_inner().task_token.is_empty());

    // Other namespaces are not affected.
    register(&west, "other", &["west", "east"]).await;
    let other = api::StartWorkflowExecutionRequest {
        namespace: "other".into(),
        ..starting("order")
    };
    west.begin(other).await;

    heal(&west, &east).await;
    until("writes resume", async || {
        west.try_signal("order", "first").await.is_ok()
    })
    .await;
    assert_eq!(east.signal_count("order").await, 1);
    west.work("order", completing()).await;
    stop([west, east]).await;
}

#[tokio::test]
async fn an_operator_lets_the_active_cluster_continue_alone() {
    simulate();
    let (west, east) = synchronous().await;
    west.begin(starting("order")).await;
    until("west has checked east's database", async || {
        east.claim().await.contains("unless an operator has turned")
    })
    .await;
    stop([east]).await;
    assert_unconfirmed(west.try_signal("order", "first").await, "east");
    assert_unconfirmed(west.set_data("team", "payments").await, "east");

    west.set_data(DURABILITY_KEY, "async").await.unwrap();
    west.try_signal("order", "first").await.unwrap();
    west.work("order", Vec::new()).await;
    assert_eq!(west.phase().await, None);

    // Turning it on again causes no outage, and claims nothing.
    west.set_data(DURABILITY_KEY, "sync").await.unwrap();
    west.set_data(SYNC_PHASE_KEY, "guaranteed:1").await.unwrap();
    west.try_signal("order", "second").await.unwrap();
    assert_eq!(west.phase().await.unwrap(), "catching-up");
    stop([west]).await;
}

#[tokio::test]
async fn a_forced_failover_fences_the_old_cluster_and_the_guarantee_returns() {
    simulate();
    let (west, east) = synchronous().await;
    west.begin(starting("order")).await;
    // West can no longer learn of the failover.
    west.allow(&east, false, false).await;
    east.fail_over_to("east").await;
    assert_unconfirmed(west.try_signal("order", "late").await, "east");
    assert_eq!(east.phase().await.unwrap(), "catching-up");
    east.try_signal("order", "alone").await.unwrap();

    heal(&west, &east).await;
    east.reaches_guarantee().await;
    east.try_signal("order", "confirmed").await.unwrap();
    stop([west]).await;
    assert_unconfirmed(east.try_signal("order", "unconfirmed").await, "west");
    stop([east]).await;
}

#[tokio::test]
async fn a_deposed_cluster_answers_no_query() {
    simulate();
    let (west, east) = synchronous().await;
    west.begin(starting("order")).await;
    west.work("order", Vec::new()).await;
    super::runs::query(&west, "order").await;
    // West can no longer learn of the failover.
    west.allow(&east, false, true).await;
    east.fail_over_to("east").await;
    let request = api::QueryWorkflowRequest {
        namespace: "orders".into(),
        execution: run("order", ""),
        query: Some(WorkflowQuery {
            query_type: "state".into(),
            ..Default::default()
        }),
        ..Default::default()
    };
    let queried = west
        .workflows()
        .query_workflow(within(request, 10_000))
        .await;
    assert_unconfirmed(queried.map(drop), "east");
    stop([west, east]).await;
}

#[tokio::test]
async fn a_deposed_cluster_does_not_report_a_new_workflow_as_missing() {
    simulate();
    let (west, east) = synchronous().await;
    let delete = async || {
        let request = api::DeleteWorkflowExecutionRequest {
            namespace: "orders".into(),
            workflow_execution: run("order", ""),
        };
        let mut client = west.workflows();
        let deleted = client.delete_workflow_execution(within(request, 10_000));
        deleted.await.map(drop)
    };
    assert_eq!(delete().await.map_err(|e| e.code()), Err(Code::NotFound));
    west.allow(&east, false, true).await;
    east.fail_over_to("east").await;
    east.begin(starting("order")).await;
    assert_unconfirmed(delete().await, "east");
    stop([west, east]).await;
}

#[tokio::test]
async fn a_cluster_that_has_taken_over_confirms_no_namespace_change() {
    simulate();
    let (west, east) = synchronous().await;
    // East still pulls and acknowledges, but west does not learn of the failover.
    west.allow(&east, false, true).await;
    east.fail_over_to("east").await;
    let request = api::CreateWorkerDeploymentRequest {
        namespace: "orders".into(),
        deployment_name: "shop".into(),
        identity: "operator".into(),
        request_id: "create".into(),
    };
    let created = west.workflows().create_worker_deployment(request).await;
    assert_unconfirmed(created.map(drop), "east");
    stop([west, east]).await;
}

#[tokio::test]
async fn an_unconfirmed_signal_is_not_repeated_after_the_run_that_got_its_retry() {
    simulate();
    let (west, east) = synchronous().await;
    west.begin(starting("order")).await;
    west.work("order", Vec::new()).await;
    cut(&west, &east).await;
    assert_unconfirmed(west.try_signal("order", "pay").await, "east");
    east.fail_over_to("east").await;
    east.try_signal("order", "other").await.unwrap();
    east.work("order", continuing()).await;
    east.try_signal("order", "pay").await.unwrap();
    east.work("order", continuing()).await;
    heal(&west, &east).await;
    east.reaches_guarantee().await;
    assert_eq!(east.signal_count("order").await, 0);
    stop([west, east]).await;
}

#[tokio::test]
async fn an_unconfirmed_signal_does_not_reopen_the_run_that_completed_its_retry() {
    simulate();
    let (west, east) = synchronous().await;
    let request = api::SignalWithStartWorkflowExecutionRequest {
        namespace: "orders".into(),
        workflow_id: "order".into(),
        workflow_type: starting("order").workflow_type,
        task_queue: queue("order"),
        signal_name: "pay".into(),
        request_id: "pay".into(),
        ..Default::default()
    };
    let send = async |cluster: &Cluster| {
        let mut client = cluster.workflows();
        client
            .signal_with_start_workflow_execution(request.clone())
            .await
    };
    cut(&west, &east).await;
    assert_unconfirmed(send(&west).await.map(drop), "east");
    east.fail_over_to("east").await;
    let run_id = send(&east).await.unwrap().into_inner().run_id;
    east.work("order", completing()).await;
    heal(&west, &east).await;
    east.reaches_guarantee().await;
    let current = east.describe("order").await.workflow_execution_info;
    assert_eq!(current.unwrap().execution, run("order", &run_id));
    stop([west, east]).await;
}

#[tokio::test]
async fn a_replaced_standby_ends_the_guarantee_until_it_has_caught_up() {
    simulate();
    let (west, east) = synchronous().await;
    west.begin(starting("order")).await;
    stop([east]).await;
    let east = start_with_worker("east", |_| ()).await;
    west.connect(&east).await;
    until("the guarantee has ended", async || {
        west.phase().await.unwrap() == "enforced"
    })
    .await;

    east.connect(&west).await;
    west.reaches_guarantee().await;
    assert_eq!(east.events("order", "").await.len(), 2);
    west.try_signal("order", "first").await.unwrap();
    stop([west, east]).await;
}

#[tokio::test]
async fn a_standby_at_an_older_format_level_is_refused() {
    simulate();
    let west = start_with_worker("west", |_| ()).await;
    let folder = tempfile::tempdir().unwrap();
    let dynamic = settings(folder.path(), &[("system.maxFormatLevel", "4")]);
    let east = start_with_worker("east", |config| config.dynamic = dynamic).await;
    west.connect(&east).await;
    east.connect(&west).await;
    register(&west, "orders", &["west", "east"]).await;
    let refusal = west.set_data(DURABILITY_KEY, "sync").await.unwrap_err();
    assert_eq!(refusal.code(), Code::FailedPrecondition);
    assert!(refusal.message().contains("but cluster east"), "{refusal}");
    stop([west, east]).await;
}
