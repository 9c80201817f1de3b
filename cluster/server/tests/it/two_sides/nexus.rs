//! Nexus operations whose callers, handlers and completions are in different clusters, or move meanwhile.

mod standalone;

use bytes::Bytes;
use cluster_rpc::web::WebClient;
use cluster_server::config::{NodeConfig, RedirectionPolicy};
use proto_messages::temporal::api::{
    command::v1::{
        Command, RequestCancelNexusOperationCommandAttributes,
        ScheduleNexusOperationCommandAttributes, command::Attributes,
    },
    common::v1::{Callback, callback},
    enums::v1::{CallbackState, CommandType, EventType},
    failure::v1::{Failure, NexusHandlerFailureInfo, failure::FailureInfo},
    nexus::v1::{
        self as nexus, request::Variant as Asked, response::Variant as Answered,
        start_operation_response as started,
    },
    workflowservice::v1 as api,
};
use scenarios_sim::test_env::{env, simulate};

use super::{endpoints::create, pair::*};
use crate::cluster::{Cluster, register, settings, start_with_worker, stop, until, within};

/// Two clusters that pass calls on. `orders` and `bank` live in both and are active in west; the endpoint `bank` leads to the second.
async fn with_bank(more: &[(&str, &str)]) -> (Cluster, Cluster) {
    let folder = tempfile::tempdir().unwrap();
    let values = [(
        "component.nexusoperations.retryPolicy.initialInterval",
        "20ms",
    )];
    let dynamic = settings(folder.path(), &[&values, more].concat());
    let change = |config: &mut NodeConfig| {
        config.redirection = RedirectionPolicy::SelectedApisForwarding;
        config.dynamic = dynamic.clone();
    };
    let (west, east) = (
        start_with_worker("west", change).await,
        start_with_worker("east", change).await,
    );
    west.connect(&east).await;
    east.connect(&west).await;
    for namespace in ["bank", "orders"] {
        register(&west, namespace, &["west", "east"]).await;
    }
    create(&west, "bank", "bank").await.unwrap();
    until("the endpoint arrives", async || {
        east.node
            .registry()
            .endpoint(&"east".into(), "", "bank")
            .await
            .unwrap()
            .is_some()
    })
    .await;
    east.hears_of(&west).await;
    (west, east)
}

fn scheduling(endpoint: &str) -> Vec<Command> {
    let attributes = ScheduleNexusOperationCommandAttributes {
        endpoint: endpoint.into(),
        service: "s".into(),
        operation: "pay".into(),
        ..Default::default()
    };
    command(
        CommandType::ScheduleNexusOperation,
        Attributes::ScheduleNexusOperationCommandAttributes(attributes),
    )
}

fn running() -> Answered {
    let running = started::Async {
        operation_token: "token".into(),
        ..Default::default()
    };
    Answered::StartOperation(nexus::StartOperationResponse {
        variant: Some(started::Variant::AsyncSuccess(running)),
    })
}

fn start_in(task: &api::PollNexusTaskQueueResponse) -> nexus::StartOperationRequest {
    match task.request.clone().and_then(|request| request.variant) {
        Some(Asked::StartOperation(start)) => start,
        other => panic!("{other:?}"),
    }
}

impl Cluster {
    async fn nexus_task(&self) -> api::PollNexusTaskQueueResponse {
        let request = api::PollNexusTaskQueueRequest {
            namespace: "bank".into(),
            task_queue: queue("q"),
            ..Default::default()
        };
        self.workflows()
            .poll_nexus_task_queue(within(request, 30_000))
            .await
            .unwrap()
            .into_inner()
    }

    /// Answers the next Nexus task, and returns it.
    async fn handle(&self, answer: Answered) -> api::PollNexusTaskQueueResponse {
        let task = self.nexus_task().await;
        let response = Some(nexus::Response {
            variant: Some(answer),
        });
        let request = api::RespondNexusTaskCompletedRequest {
            task_token: task.task_token.clone(),
            response,
            ..Default::default()
        };
        self.workflows()
            .respond_nexus_task_completed(request)
            .await
            .unwrap();
        task
    }

    async fn post(
        &self,
        path: &str,
        headers: &[(&str, &str)],
        body: &'static str,
    ) -> (u16, String) {
        let request = http::Request::post(format!(
            "http://{}{path}",
            self.node.http_address().unwrap()
        ));
        let request = headers.iter().fold(request, |request, (name, value)| {
            request.header(*name, *value)
        });
        let answer = WebClient::new(env().network)
            .call(request.body(Bytes::from(body)).unwrap())
            .await
            .unwrap();
        (
            answer.status().as_u16(),
            String::from_utf8_lossy(answer.body()).into_owned(),
        )
    }

    async fn comes_to_have(&self, id: &str, kind: EventType) {
        until(&format!("{id} has {kind:?} in {}", self.name), async || {
            !versions_of(&self.events(id, "").await, kind).is_empty()
        })
        .await;
    }
}

#[tokio::test]
async fn an_operation_goes_on_in_the_other_cluster_while_its_handler_stays() {
    simulate();
    let (west, east) = with_bank(&[]).await;
    west.begin(starting("a")).await;
    west.work("a", scheduling("bank")).await;
    let first = west.nexus_task().await;
    let busy = NexusHandlerFailureInfo {
        r#type: "UNAVAILABLE".into(),
        ..Default::default()
    };
    let failure = Some(Failure {
        failure_info: Some(FailureInfo::NexusHandlerFailureInfo(busy)),
        ..Default::default()
    });
    let refusal = api::RespondNexusTaskFailedRequest {
        task_token: first.task_token.clone(),
        failure,
        ..Default::default()
    };
    west.workflows()
        .respond_nexus_task_failed(refusal)
        .await
        .unwrap();
    alike(&west, &east, &["a"]).await;
    until("the standby knows of the attempt", async || {
        east.describe("a").await.pending_nexus_operations[0].attempt == 1
    })
    .await;

    fail_over(&west, &east, &["a"]).await;
    // The old side's last call may still wait there.
    let start = loop {
        let start = start_in(&west.handle(running()).await);
        assert_eq!(start.request_id, start_in(&first).request_id);
        let has_started = east.comes_to_have("a", EventType::NexusOperationStarted);
        if tokio::time::timeout(std::time::Duration::from_millis(500), has_started)
            .await
            .is_ok()
        {
            break start;
        }
    };
    let cancel = RequestCancelNexusOperationCommandAttributes {
        scheduled_event_id: 5,
    };
    east.work(
        "a",
        command(
            CommandType::RequestCancelNexusOperation,
            Attributes::RequestCancelNexusOperationCommandAttributes(cancel),
        ),
    )
    .await;
    while !matches!(
        west.handle(Answered::CancelOperation(Default::default()))
            .await
            .request
            .unwrap()
            .variant,
        Some(Asked::CancelOperation(_))
    ) {}
    east.comes_to_have("a", EventType::NexusOperationCancelRequestCompleted)
        .await;

    // The handler's workflow ends in west, and tells its caller in east.
    let callback = callback::Nexus {
        url: start.callback,
        header: start.callback_header,
    };
    let handler = api::StartWorkflowExecutionRequest {
        namespace: "bank".into(),
        completion_callbacks: vec![Callback {
            variant: Some(callback::Variant::Nexus(callback)),
            ..Default::default()
        }],
        ..starting("handler")
    };
    west.begin(handler).await;
    let end = api::TerminateWorkflowExecutionRequest {
        namespace: "bank".into(),
        workflow_execution: run("handler", ""),
        ..Default::default()
    };
    west.workflows()
        .terminate_workflow_execution(end)
        .await
        .unwrap();
    west.comes_to_have("a", EventType::NexusOperationFailed)
        .await;
    assert_eq!(
        versions_of(&west.events("a", "").await, EventType::NexusOperationFailed),
        [2]
    );
    let describe = api::DescribeWorkflowExecutionRequest {
        namespace: "bank".into(),
        execution: run("handler", ""),
    };
    until("the callback is done", async || {
        let described = west
            .workflows()
            .describe_workflow_execution(describe.clone())
            .await;
        described.unwrap().into_inner().callbacks[0].state() == CallbackState::Succeeded
    })
    .await;
    stop([west, east]).await;
}

#[tokio::test]
async fn a_standby_passes_on_starts_cancellations_and_completions() {
    simulate();
    let (west, east) = with_bank(&[]).await;
    let pay = "/namespaces/bank/task-queues/q/nexus-services/s/pay";
    let headers = [
        ("content-type", "application/json"),
        ("nexus-request-id", "once"),
        ("tenant", "7"),
        ("authorization", "Bearer secret"),
        ("cookie", "session=secret"),
    ];
    let (answer, task) = tokio::join!(east.post(pay, &headers, "12"), west.handle(running()));
    assert_eq!(
        (answer.0, answer.1.contains(r#""token":"token""#)),
        (201, true),
        "{answer:?}"
    );
    let start = start_in(&task);
    assert_eq!(
        (start.request_id.as_str(), &start.payload.unwrap().data[..]),
        ("once", &b"12"[..])
    );
    let header = task.request.unwrap().header;
    assert_eq!(header["tenant"], "7");
    assert!(
        !header.values().any(|value| value.contains("secret")),
        "{header:?}"
    );
    let (id, _) = east
        .node
        .registry()
        .endpoint(&"east".into(), "", "bank")
        .await
        .unwrap()
        .unwrap();
    let cancel = format!("/nexus/endpoints/{id}/services/s/pay/cancel?token=token");
    let (answer, task) = tokio::join!(
        east.post(&cancel, &[], ""),
        west.handle(Answered::CancelOperation(Default::default()))
    );
    assert_eq!(
        (answer.0, task.request.unwrap().endpoint.as_str()),
        (202, "bank")
    );
    let stays = east.post(pay, &[("xdc-redirection-api", "true")], "").await;
    assert!(
        stays.0 == 503 && stays.1.contains("cluster inactive"),
        "{stays:?}"
    );
    assert_eq!(
        east.post(pay, &[("request-timeout", "300ms")], "").await.0,
        520
    );

    west.begin(starting("a")).await;
    west.work("a", scheduling("bank")).await;
    let token = start_in(&west.handle(running()).await)
        .callback_header
        .remove("temporal-callback-token")
        .unwrap();
    // The completion waits behind a workflow task, which never ends.
    west.task("a").await;
    let mut unsigned = cluster_nexus::token::CallbackToken::read(&token).unwrap();
    assert_eq!(unsigned.signature.take().unwrap().handler_namespace, "bank");
    let unsigned = unsigned.write();
    let forged = [
        ("temporal-callback-token", unsigned.as_str()),
        ("nexus-operation-state", "succeeded"),
    ];
    assert_eq!(east.post("/nexus/callback", &forged, "").await.0, 400);
    let headers = [
        ("temporal-callback-token", token.as_str()),
        ("nexus-operation-state", "succeeded"),
    ];
    for (path, status) in [
        ("/namespaces/bank/nexus/callback", 400),
        ("/nexus/callback", 200),
        ("/namespaces/orders/nexus/callback", 404),
    ] {
        assert_eq!(east.post(path, &headers, "").await.0, status, "{path}");
    }
    fail_over(&west, &east, &["a"]).await;
    east.signal("a").await;
    east.comes_to_have("a", EventType::NexusOperationCompleted)
        .await;
    stop([west, east]).await;
}

#[tokio::test]
async fn an_endpoint_with_a_url_is_called_over_http_and_its_completion_finds_a_run_that_was_reset()
{
    simulate();
    let template = (
        "component.nexusoperations.callback.endpoint.template",
        "'http://here/namespaces/{{.NamespaceName}}/nexus/callback'",
    );
    let (west, east) = with_bank(&[template]).await;
    let url = format!(
        "http://{}/namespaces/bank/task-queues/q/nexus-services",
        east.node.http_address().unwrap()
    );
    create(&west, "outside", &url).await.unwrap();
    west.begin(starting("a")).await;
    west.work("a", scheduling("outside")).await;
    let start = start_in(&west.handle(running()).await);
    assert_eq!(start.links.len(), 1);
    west.work("a", Vec::new()).await;
    let reset = api::ResetWorkflowExecutionRequest {
        namespace: "orders".into(),
        workflow_execution: run("a", ""),
        workflow_task_finish_event_id: 9,
        request_id: "reset".into(),
        ..Default::default()
    };
    west.workflows()
        .reset_workflow_execution(reset)
        .await
        .unwrap();
    let headers = [
        (
            "temporal-callback-token",
            start.callback_header["temporal-callback-token"].as_str(),
        ),
        ("nexus-operation-state", "canceled"),
        ("content-type", "application/json"),
    ];
    let path = start.callback.strip_prefix("http://here").unwrap();
    assert_eq!(
        west.post(path, &headers, r#"{"message":"no funds"}"#)
            .await
            .0,
        200
    );
    east.comes_to_have("a", EventType::NexusOperationCanceled)
        .await;
    stop([west, east]).await;
}

#[tokio::test]
async fn a_completion_that_overtakes_replication_is_told_to_come_again() {
    simulate();
    let (west, east) = with_bank(&[]).await;
    west.begin(starting("known")).await;
    alike(&west, &east, &["known"]).await;
    west.allow(&east, true, false).await;
    east.allow(&west, true, false).await;
    let mut tokens = Vec::new();
    for id in ["known", "unknown"] {
        if id == "unknown" {
            west.begin(starting(id)).await;
        }
        west.work(id, scheduling("bank")).await;
        let mut start = start_in(&west.handle(running()).await);
        tokens.push(
            start
                .callback_header
                .remove("temporal-callback-token")
                .unwrap(),
        );
        west.work(id, Vec::new()).await;
    }
    east.fail_over_to("east").await;
    east.hears_of(&east).await;
    let complete = async |token: &str| {
        let headers = [
            ("temporal-callback-token", token),
            ("nexus-operation-state", "succeeded"),
        ];
        east.post("/nexus/callback", &headers, "").await.0
    };
    for token in &tokens {
        assert_eq!(complete(token).await, 503);
    }
    west.allow(&east, true, true).await;
    east.allow(&west, true, true).await;
    alike(&west, &east, &["known", "unknown"]).await;
    for token in &tokens {
        assert_eq!([complete(token).await, complete(token).await], [200, 404]);
    }
    stop([west, east]).await;
}

#[tokio::test]
async fn the_scrub_of_a_standby_repairs_no_call_that_waits_for_its_next_attempt() {
    simulate();
    let (west, east) = with_bank(&[]).await;
    west.begin(starting("a")).await;
    west.work("a", scheduling("bank")).await;
    // No handler polls, so each attempt times out.
    for _ in 0..3 {
        tokio::time::sleep(std::time::Duration::from_secs(200)).await;
        crate::failovers::expect(&west, 0, "verify --full").await;
    }
    assert!(0.0 < east.metric("meridian_scrub_runs_total"));
    assert_eq!(east.metric("meridian_scrub_repairs_total"), 0.0);
    stop([west, east]).await;
}
