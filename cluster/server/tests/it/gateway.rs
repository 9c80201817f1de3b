//! A gateway before two simulated clusters. The clients here never retry.

use std::{path::Path, time::Duration};

use cluster_gateway::{Gateway, Options, Port};
use cluster_rpc::Security;
use cluster_runtime::{Metrics, Tasks};
use cluster_server::{
    Role,
    config::{NodeConfig, RedirectionPolicy},
};
use proto_messages::temporal::api::{
    common::v1::WorkflowExecution,
    enums::v1::{EventType, HistoryEventFilterType, UpdateWorkflowExecutionLifecycleStage},
    workflowservice::v1 as api,
};
use proto_services::temporal::api::workflowservice::v1::workflow_service_client::WorkflowServiceClient;
use scenarios_sim::{
    Link, Way,
    test_env::{env, link, simulate},
};
use tokio::{task::JoinHandle, time::Instant};
use tonic::{Code, Status, codec::CompressionEncoding};

use crate::{
    cluster::{
        self, BEING_SERVED, Cluster, poll_request, register, settings, start_request,
        start_with_worker, until, within,
    },
    failovers::{cli, expect},
    http::call_at,
};

mod access;
mod closed_runs;
mod first_response;
mod frontends;
mod sharing;
mod transparency;

pub struct Running {
    ports: Gateway,
    tasks: Tasks,
    metrics: Metrics,
}

/// `orders` is active in west, and has the workflow `a`.
struct Sites {
    west: Cluster,
    east: Cluster,
    to_west: Link,
    to_east: Link,
    gateway: Running,
}

impl Running {
    pub async fn start(clusters: &[&str], change: impl FnOnce(&mut Options)) -> Self {
        let any = ([127, 0, 0, 1], 0).into();
        let mut options = Options::new(
            "door".into(),
            any,
            clusters.iter().map(ToString::to_string).collect(),
        );
        options.http = Some(Port::plain(any));
        options.metrics = Some(any);
        change(&mut options);
        let tasks = Tasks::new("gateway");
        let metrics = Metrics::new();
        let ports = Gateway::start(options, &env(), &metrics, &tasks)
            .await
            .unwrap();
        Self {
            ports,
            tasks,
            metrics,
        }
    }

    pub fn client(&self) -> WorkflowServiceClient {
        WorkflowServiceClient::new(cluster::channel(
            &self.ports.address.to_string(),
            Security::Plain,
        ))
    }

    async fn until_metric(&self, line: &str) {
        until(line, async || {
            self.metrics
                .text()
                .contains(&format!("meridian_gateway_{line}\n"))
        })
        .await;
    }

    /// Returns the value of a series, as a scrape gets it.
    async fn metric(&self, series: &str) -> f64 {
        let at = self.ports.metrics_address.unwrap();
        let (_, text) = call_at(at, "GET /metrics", "", "").await;
        let prefix = format!("meridian_gateway_{series} ");
        let value = text.lines().find_map(|line| line.strip_prefix(&prefix));
        value.map_or(0.0, |value| value.parse().unwrap())
    }

    async fn readiness(&self) -> (u16, String) {
        call_at(
            self.ports.metrics_address.unwrap(),
            "GET /health/ready",
            "",
            "",
        )
        .await
    }

    pub fn signal(&self, request_id: &str) -> JoinHandle<Result<(), Status>> {
        let request = api::SignalWorkflowExecutionRequest {
            namespace: "orders".into(),
            workflow_execution: workflow(),
            signal_name: "pay".into(),
            request_id: request_id.into(),
            ..Default::default()
        };
        let mut client = self.client();
        tokio::spawn(async move { client.signal_workflow_execution(request).await.map(drop) })
    }

    fn update(&self, id: &str) -> JoinHandle<Result<api::UpdateWorkflowExecutionResponse, Status>> {
        let request = update_request(id);
        let mut client = self.client();
        tokio::spawn(async move {
            Ok(client
                .update_workflow_execution(request)
                .await?
                .into_inner())
        })
    }

    fn result(&self) -> JoinHandle<api::GetWorkflowExecutionHistoryResponse> {
        let request = api::GetWorkflowExecutionHistoryRequest {
            wait_new_event: true,
            history_event_filter_type: HistoryEventFilterType::CloseEvent.into(),
            ..history_request()
        };
        let mut client = self.client();
        tokio::spawn(async move {
            client
                .get_workflow_execution_history(within(request, 60_000))
                .await
                .unwrap()
                .into_inner()
        })
    }

    fn idle_poll(&self) -> JoinHandle<api::PollActivityTaskQueueResponse> {
        let request = api::PollActivityTaskQueueRequest {
            namespace: "orders".into(),
            task_queue: poll_request().task_queue,
            ..Default::default()
        };
        let mut client = self.client();
        tokio::spawn(async move {
            client
                .poll_activity_task_queue(within(request, 70_000))
                .await
                .unwrap()
                .into_inner()
        })
    }
}

impl Sites {
    /// Without forwarding, only the gateway can bring a call to the active cluster.
    async fn start(change: impl FnOnce(&mut Options)) -> Self {
        Self::with_policy(RedirectionPolicy::Noop, change).await
    }

    async fn with_policy(policy: RedirectionPolicy, change: impl FnOnce(&mut Options)) -> Self {
        Self::configured(|config| config.redirection = policy, change).await
    }

    /// Both clusters are held at the format level of 0.6.0, so the gateway cannot rely on call ids.
    async fn without_call_ids(folder: &Path, policy: RedirectionPolicy) -> Self {
        let configure = |config: &mut NodeConfig| {
            config.redirection = policy;
            config.dynamic = settings(folder, &[("system.maxFormatLevel", "6")]);
        };
        Self::configured(configure, |_| ()).await
    }

    async fn configured(
        configure: impl Fn(&mut NodeConfig),
        change: impl FnOnce(&mut Options),
    ) -> Self {
        simulate();
        let west = start_with_worker("west", &configure).await;
        let east = start_with_worker("east", &configure).await;
        west.connect(&east).await;
        east.connect(&west).await;
        register(&west, "orders", &["west", "east"]).await;
        west.workflows()
            .start_workflow_execution(start_request("a"))
            .await
            .unwrap();
        until("east has the run", async || east.runs().await.len() == 1).await;
        let [to_west, to_east] = [&west, &east].map(|one| link(one.address.parse().unwrap()));
        let gateway = Running::start(
            &[&to_west.address.to_string(), &to_east.address.to_string()],
            change,
        )
        .await;
        Self {
            west,
            east,
            to_west,
            to_east,
            gateway,
        }
    }

    async fn disconnect(&self, link: &Link) {
        link.refuse(true);
        link.break_connections();
        self.gateway
            .until_metric(&format!("cluster_up{{address=\"{}\"}} 0", link.address))
            .await;
    }
}

fn cut() -> Way {
    Way {
        is_cut: true,
        ..Way::default()
    }
}

fn workflow() -> Option<WorkflowExecution> {
    Some(WorkflowExecution {
        workflow_id: "a".into(),
        run_id: String::new(),
    })
}

fn update_request(id: &str) -> api::UpdateWorkflowExecutionRequest {
    let mut request = api::UpdateWorkflowExecutionRequest {
        namespace: "orders".into(),
        workflow_execution: workflow(),
        ..Default::default()
    };
    let update = request.request.get_or_insert_default();
    update.meta.get_or_insert_default().update_id = id.into();
    update.input.get_or_insert_default().name = "pay".into();
    request
}

fn history_request() -> api::GetWorkflowExecutionHistoryRequest {
    api::GetWorkflowExecutionHistoryRequest {
        namespace: "orders".into(),
        execution: workflow(),
        ..Default::default()
    }
}

pub async fn signals(cluster: &Cluster) -> usize {
    let response = cluster
        .workflows()
        .get_workflow_execution_history(history_request())
        .await;
    let events = response.unwrap().into_inner().history.unwrap().events;
    events
        .iter()
        .filter(|event| event.event_type() == EventType::WorkflowExecutionSignaled)
        .count()
}

#[tokio::test]
async fn each_namespace_reaches_its_own_active_cluster() {
    let sites = Sites::start(|_| ()).await;
    register(&sites.west, "payroll", &["west", "east"]).await;
    expect(&sites.west, 0, "namespace switchover --to east").await;
    let mut client = sites
        .gateway
        .client()
        .send_compressed(CompressionEncoding::Gzip)
        .accept_compressed(CompressionEncoding::Gzip);
    for namespace in ["orders", "payroll"] {
        let request = api::StartWorkflowExecutionRequest {
            namespace: namespace.into(),
            ..start_request("b")
        };
        client.start_workflow_execution(request).await.unwrap();
        let signal = format!("POST /namespaces/{namespace}/workflows/b/signal/pay");
        let (status, body) =
            call_at(sites.gateway.ports.http_address.unwrap(), &signal, "", "{}").await;
        assert_eq!(status, 200, "{body}");
    }
    let unknown = api::StartWorkflowExecutionRequest {
        namespace: "unknown".into(),
        ..start_request("b")
    };
    assert_eq!(
        client
            .start_workflow_execution(unknown)
            .await
            .unwrap_err()
            .code(),
        Code::NotFound
    );
}

#[tokio::test]
async fn long_polls_leave_a_silent_cluster_without_an_error() {
    let sites = Sites::start(|_| ()).await;
    let result = sites.gateway.result();
    let poll = sites.gateway.idle_poll();
    sites.gateway.until_metric("open_calls 2").await;
    sites.west.wait_until_more(BEING_SERVED, 1.0).await;
    sites.to_west.set(cut(), cut());
    sites.east.fail_over_to("east").await;

    let moved = Instant::now();
    assert!(poll.await.unwrap().task_token.is_empty());
    let terminate = api::TerminateWorkflowExecutionRequest {
        namespace: "orders".into(),
        workflow_execution: workflow(),
        ..Default::default()
    };
    sites
        .gateway
        .client()
        .terminate_workflow_execution(terminate)
        .await
        .unwrap();
    let events = result.await.unwrap().history.unwrap().events;
    assert_eq!(
        events[0].event_type(),
        EventType::WorkflowExecutionTerminated
    );
    assert!(moved.elapsed() < Duration::from_secs(1));
}

#[tokio::test]
async fn older_clusters_get_the_repeat_of_a_write_only_if_it_has_its_id() {
    let folder = tempfile::tempdir().unwrap();
    let sites = Sites::without_call_ids(folder.path(), RedirectionPolicy::Noop).await;
    sites
        .gateway
        .signal("opens the connection")
        .await
        .unwrap()
        .unwrap();
    sites.to_west.set(
        Way::default(),
        Way {
            is_cut: true,
            ..Way::default()
        },
    );
    let with_id = sites.gateway.signal("id");
    let without_id = sites.gateway.signal("");
    until("both are replicated", async || {
        signals(&sites.east).await == 3
    })
    .await;
    sites.east.fail_over_to("east").await;

    with_id.await.unwrap().unwrap();
    assert_eq!(
        without_id.await.unwrap().unwrap_err().code(),
        Code::Unavailable
    );
    assert_eq!(signals(&sites.east).await, 3);
}

#[tokio::test]
async fn the_standby_forwards_when_only_the_route_to_the_active_cluster_is_lost() {
    let sites = Sites::with_policy(RedirectionPolicy::AllApisForwarding, |_| ()).await;
    sites.disconnect(&sites.to_west).await;
    let began = Instant::now();
    for request_id in ["id", "", ""] {
        sites.gateway.signal(request_id).await.unwrap().unwrap();
    }
    assert!(began.elapsed() < Duration::from_secs(1));
    assert_eq!(signals(&sites.west).await, 3);
    until("the status shows the lost route", async || {
        let clusters = &cli(&sites.west, "status").await.1["clusters"];
        clusters[0]["gateways"][0].is_null() && clusters[1]["gateways"][0] == "door"
    })
    .await;
}

#[tokio::test]
async fn a_write_that_the_standby_could_not_forward_waits_for_a_late_failover() {
    let folder = tempfile::tempdir().unwrap();
    let sites = Sites::without_call_ids(folder.path(), RedirectionPolicy::AllApisForwarding).await;
    sites.disconnect(&sites.to_west).await;
    let Sites {
        west,
        east,
        gateway,
        to_east: _link,
        ..
    } = sites;
    cluster::stop([west]).await;
    let without_id = gateway.signal("");
    tokio::time::sleep(Duration::from_secs(15)).await;
    east.fail_over_to("east").await;

    without_id.await.unwrap().unwrap();
    assert_eq!(signals(&east).await, 1);
}

#[tokio::test]
async fn held_calls_are_bounded_in_time_and_memory() {
    let sites = Sites::start(|options| {
        options.hold_max = Duration::from_secs(5);
        options.call_bytes_max = 1 << 20;
    })
    .await;
    sites.disconnect(&sites.to_west).await;
    sites.disconnect(&sites.to_east).await;
    assert_eq!(sites.gateway.readiness().await.0, 503);

    let began = Instant::now();
    let held = sites.gateway.signal("held");
    sites.gateway.until_metric("held_calls 1").await;
    assert_eq!(
        sites
            .gateway
            .signal(&"x".repeat(500_000))
            .await
            .unwrap()
            .unwrap_err()
            .code(),
        Code::ResourceExhausted
    );
    let error = held.await.unwrap().unwrap_err();
    assert!(
        error
            .message()
            .contains(&format!("west at {}", sites.to_west.address)),
        "{error}"
    );
    assert_eq!(began.elapsed().as_secs(), 5);

    let held = sites.gateway.signal("");
    sites.gateway.until_metric("held_calls 1").await;
    sites.to_west.refuse(false);
    held.await.unwrap().unwrap();
    assert_eq!(sites.gateway.readiness().await.0, 200);
}

#[tokio::test]
async fn a_drain_ends_long_polls_with_responses_that_ask_for_another() {
    let sites = Sites::start(|_| ()).await;
    let result = sites.gateway.result();
    let poll = sites.gateway.idle_poll();
    let update = sites.gateway.update("id");
    sites.gateway.until_metric("open_calls 3").await;
    assert!(sites.gateway.tasks.shutdown(Duration::from_secs(3)).await);
    assert_eq!(
        update.await.unwrap().unwrap().stage(),
        UpdateWorkflowExecutionLifecycleStage::Admitted
    );
    assert!(poll.await.unwrap().task_token.is_empty());
    assert!(!result.await.unwrap().next_page_token.is_empty());
}

#[tokio::test]
async fn a_wrong_address_or_an_oversized_request_fails_with_its_cause() {
    simulate();
    let gateway = Running::start(&["127.0.0.1:1"], |_| ()).await;
    let began = Instant::now();
    let error = gateway.signal("id").await.unwrap().unwrap_err();
    assert!(
        error.message().contains("cannot connect to 127.0.0.1:1"),
        "{error}"
    );
    assert!(began.elapsed() < Duration::from_secs(1));
    let error = gateway
        .signal(&"x".repeat(4 << 20))
        .await
        .unwrap()
        .unwrap_err();
    assert!(
        error
            .message()
            .starts_with("grpc: received message larger than max"),
        "{error}"
    );
}

#[tokio::test]
async fn older_clusters_get_no_repeat_of_an_update_without_an_id() {
    let folder = tempfile::tempdir().unwrap();
    let sites = Sites::without_call_ids(folder.path(), RedirectionPolicy::Noop).await;
    let call = sites.gateway.update("");
    sites.gateway.until_metric("open_calls 1").await;
    expect(&sites.west, 0, "namespace switchover --to east").await;

    assert_eq!(call.await.unwrap().unwrap_err().code(), Code::Unavailable);
    sites.gateway.until_metric("repeats_total 0").await;
}

#[tokio::test]
async fn calls_are_held_while_the_active_cluster_is_back_with_an_empty_database() {
    let sites = Sites::with_policy(RedirectionPolicy::AllApisForwarding, |_| ()).await;
    sites.disconnect(&sites.to_west).await;
    sites.west.node.kill().await;
    let empty = cluster::start("west", |config| {
        config.roles.get_mut(&Role::Frontend).unwrap().grpc = sites.west.address.parse().unwrap();
    })
    .await;
    // The standby reaches it before the gateway does.
    let call = sites.gateway.signal("id");
    until("the call is forwarded", async || {
        empty
            .node
            .metrics()
            .text()
            .contains("SignalWorkflowExecution")
    })
    .await;
    sites.to_west.refuse(false);
    sites.gateway.until_metric("held_calls 1").await;

    sites.east.fail_over_to("east").await;
    call.await.unwrap().unwrap();
}
