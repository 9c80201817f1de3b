//! Settings of Temporal whose effect a client observes.

use std::time::Duration;

use proto_messages::temporal::api::{
    command::v1::{Command, ScheduleNexusOperationCommandAttributes, command},
    common::v1::{RetryPolicy, WorkflowExecution},
    enums::v1::{
        CommandType, HistoryEventFilterType, UpdateWorkflowExecutionLifecycleStage as Stage,
    },
    history::v1::history_event::Attributes,
    namespace::v1::{BadBinaries, NamespaceConfig},
    nexus::v1::{EndpointSpec, EndpointTarget, endpoint_target},
    operatorservice::v1::CreateNexusEndpointRequest,
    query::v1::WorkflowQuery,
    update::v1 as update,
    workflowservice::v1 as api,
};
use scenarios_sim::test_env::simulate;
use tokio::time::{Instant, sleep};
use tonic::{Code, Status};

use crate::cluster::*;

async fn with(values: &[(&str, &str)]) -> Cluster {
    let folder = tempfile::tempdir().unwrap();
    let west = start("west", |config| {
        config.dynamic = settings(folder.path(), values)
    })
    .await;
    register(&west, "orders", &[]).await;
    west
}

fn run(workflow_id: &str) -> Option<WorkflowExecution> {
    Some(WorkflowExecution {
        workflow_id: workflow_id.into(),
        ..Default::default()
    })
}

async fn complete(west: &Cluster, id: &str, command: Command) -> Result<(), Status> {
    let request = api::RespondWorkflowTaskCompletedRequest {
        namespace: "orders".into(),
        task_token: west.first_task(id).await.task_token,
        commands: vec![command],
        ..Default::default()
    };
    let mut client = west.workflows();
    client
        .respond_workflow_task_completed(request)
        .await
        .map(drop)
}

async fn events(west: &Cluster, id: &str) -> Vec<Attributes> {
    let request = api::GetWorkflowExecutionHistoryRequest {
        namespace: "orders".into(),
        execution: run(id),
        ..Default::default()
    };
    let page = west
        .workflows()
        .get_workflow_execution_history(request)
        .await;
    let events = page.unwrap().into_inner().history.unwrap().events;
    events
        .into_iter()
        .filter_map(|event| event.attributes)
        .collect()
}

fn seconds(count: u64) -> Option<prost_types::Duration> {
    Duration::from_secs(count).try_into().ok()
}

#[tokio::test]
async fn a_poll_ends_and_its_poller_is_forgotten_as_configured() {
    simulate();
    let west = with(&[
        ("matching.longPollExpirationInterval", "5s"),
        ("matching.PollerHistoryTTL", "20s"),
    ])
    .await;
    let began = Instant::now();
    let request = api::PollWorkflowTaskQueueRequest {
        identity: "worker".into(),
        ..poll_request()
    };
    let polled = west
        .workflows()
        .poll_workflow_task_queue(within(request, 70_000))
        .await;
    assert!(polled.unwrap().into_inner().task_token.is_empty());
    assert_eq!(began.elapsed().as_secs(), 5);
    for expected in [1, 0] {
        let describe = api::DescribeTaskQueueRequest {
            namespace: "orders".into(),
            task_queue: poll_request().task_queue,
            ..Default::default()
        };
        let described = west.workflows().describe_task_queue(describe).await;
        assert_eq!(described.unwrap().into_inner().pollers.len(), expected);
        sleep(Duration::from_secs(30)).await;
    }
    stop([west]).await;
}

#[tokio::test]
async fn default_retry_policies_fill_the_unset_fields() {
    simulate();
    let policy =
        "{ InitialIntervalInSeconds: 3, MaximumIntervalCoefficient: 10, MaximumAttempts: 4 }";
    let west = with(&[
        ("history.defaultActivityRetryPolicy", policy),
        ("history.defaultWorkflowRetryPolicy", policy),
    ])
    .await;
    let expected = Some(RetryPolicy {
        initial_interval: seconds(3),
        maximum_interval: seconds(30),
        backoff_coefficient: 2.0,
        maximum_attempts: 4,
        ..Default::default()
    });
    complete(&west, "a", activity("pay")).await.unwrap();
    let Some(Attributes::ActivityTaskScheduledEventAttributes(a)) = events(&west, "a").await.pop()
    else {
        panic!("no activity was scheduled");
    };
    assert_eq!(a.retry_policy, expected);
    let request = api::StartWorkflowExecutionRequest {
        retry_policy: Some(RetryPolicy::default()),
        ..start_request("b")
    };
    west.workflows()
        .start_workflow_execution(request)
        .await
        .unwrap();
    let Attributes::WorkflowExecutionStartedEventAttributes(a) = events(&west, "b").await.remove(0)
    else {
        panic!("the history has no start");
    };
    assert_eq!(a.retry_policy, expected);
    stop([west]).await;
}

#[tokio::test]
async fn the_limits_of_a_namespace_apply() {
    simulate();
    let west = with(&[
        ("system.namespaceMinRetentionLocal", "10s"),
        ("frontend.maxBadBinaries", "1"),
    ])
    .await;
    let configure = async |retention, binaries: &[&str]| {
        let binaries = binaries
            .iter()
            .map(|name| (name.to_string(), Default::default()));
        let request = api::UpdateNamespaceRequest {
            namespace: "orders".into(),
            config: Some(NamespaceConfig {
                workflow_execution_retention_ttl: seconds(retention),
                bad_binaries: Some(BadBinaries {
                    binaries: binaries.collect(),
                }),
                ..Default::default()
            }),
            ..Default::default()
        };
        west.workflows().update_namespace(request).await.is_ok()
    };
    assert!(configure(10, &["a"]).await);
    assert!(!configure(9, &[]).await);
    assert!(!configure(10, &["b"]).await);
    stop([west]).await;
}

#[tokio::test]
async fn the_limits_of_nexus_operations_apply_under_either_name() {
    simulate();
    let west = with(&[
        ("nexusoperation.limit.scheduleToCloseTimeout", "1m"),
        ("component.nexusoperations.limit.service.name.length", "4"),
    ])
    .await;
    let worker = endpoint_target::Worker {
        namespace: "orders".into(),
        task_queue: "bank".into(),
    };
    let spec = Some(EndpointSpec {
        name: "bank".into(),
        target: Some(EndpointTarget {
            variant: Some(endpoint_target::Variant::Worker(worker)),
        }),
        ..Default::default()
    });
    let mut operator = west.operator();
    operator
        .create_nexus_endpoint(CreateNexusEndpointRequest { spec })
        .await
        .unwrap();
    let schedule = |service: &str| Command {
        command_type: CommandType::ScheduleNexusOperation.into(),
        attributes: Some(
            command::Attributes::ScheduleNexusOperationCommandAttributes(
                ScheduleNexusOperationCommandAttributes {
                    endpoint: "bank".into(),
                    service: service.into(),
                    operation: "pay".into(),
                    ..Default::default()
                },
            ),
        ),
        ..Default::default()
    };
    complete(&west, "a", schedule("bank")).await.unwrap();
    let Some(Attributes::NexusOperationScheduledEventAttributes(a)) =
        events(&west, "a").await.pop()
    else {
        panic!("no operation was scheduled");
    };
    assert_eq!(a.schedule_to_close_timeout, seconds(60));
    let refused = complete(&west, "b", schedule("banks")).await.unwrap_err();
    assert!(refused.message().contains("length limit of 4"), "{refused}");
    stop([west]).await;
}

#[tokio::test]
async fn calls_that_are_switched_off_are_rejected() {
    simulate();
    for (key, stage) in [
        ("frontend.enableUpdateWorkflowExecution", Stage::Completed),
        (
            "frontend.enableUpdateWorkflowExecutionAsyncAccepted",
            Stage::Accepted,
        ),
    ] {
        let west = with(&[(key, "false")]).await;
        let request = api::UpdateWorkflowExecutionRequest {
            namespace: "orders".into(),
            workflow_execution: run("a"),
            wait_policy: Some(update::WaitPolicy {
                lifecycle_stage: stage.into(),
            }),
            request: Some(update::Request {
                meta: Some(Default::default()),
                input: Some(update::Input {
                    name: "pay".into(),
                    ..Default::default()
                }),
                ..Default::default()
            }),
            ..Default::default()
        };
        let refused = west.workflows().update_workflow_execution(request).await;
        assert_eq!(refused.unwrap_err().code(), Code::PermissionDenied, "{key}");
        stop([west]).await;
    }

    let west = with(&[
        ("system.disallowQuery", "true"),
        ("frontend.disableListVisibilityByFilter", "true"),
    ])
    .await;
    let query = api::QueryWorkflowRequest {
        namespace: "orders".into(),
        execution: run("a"),
        query: Some(WorkflowQuery {
            query_type: "total".into(),
            ..Default::default()
        }),
        ..Default::default()
    };
    let refused = west.workflows().query_workflow(query).await.unwrap_err();
    assert_eq!(refused.code(), Code::InvalidArgument);
    let list = api::ListSchedulesRequest {
        namespace: "orders".into(),
        ..Default::default()
    };
    let refused = west.workflows().list_schedules(list).await.unwrap_err();
    assert_eq!(refused.code(), Code::PermissionDenied);
    stop([west]).await;
}

#[tokio::test]
async fn a_long_poll_of_a_standalone_activity_ends_as_configured() {
    simulate();
    let west = with(&[("activity.longPollTimeout", "3s")]).await;
    let request = api::StartActivityExecutionRequest {
        namespace: "orders".into(),
        activity_id: "pay".into(),
        activity_type: Some(proto_messages::temporal::api::common::v1::ActivityType {
            name: "pay".into(),
        }),
        task_queue: poll_request().task_queue,
        start_to_close_timeout: seconds(60),
        ..Default::default()
    };
    west.workflows()
        .start_activity_execution(request)
        .await
        .unwrap();
    let began = Instant::now();
    let request = api::PollActivityExecutionRequest {
        namespace: "orders".into(),
        activity_id: "pay".into(),
        ..Default::default()
    };
    west.workflows()
        .poll_activity_execution(within(request, 60_000))
        .await
        .unwrap();
    assert_eq!(began.elapsed().as_secs(), 3);
    stop([west]).await;
}

#[tokio::test]
async fn a_queue_that_waits_for_its_rate_limit_asks_for_no_more_pollers() {
    simulate();
    let west = with(&[]).await;
    let mut client = west.workflows();
    for id in 0..12 {
        complete(&west, &id.to_string(), activity("pay"))
            .await
            .unwrap();
    }
    sleep(Duration::from_secs(2)).await;
    let mut advice = Vec::new();
    for _ in 0..12 {
        let request = api::PollActivityTaskQueueRequest {
            namespace: "orders".into(),
            task_queue: poll_request().task_queue,
            task_queue_metadata: Some(
                proto_messages::temporal::api::taskqueue::v1::TaskQueueMetadata {
                    max_tasks_per_second: Some(4.0),
                },
            ),
            ..Default::default()
        };
        let task = client
            .poll_activity_task_queue(within(request, 60_000))
            .await
            .unwrap()
            .into_inner();
        advice.push(
            task.poller_scaling_decision
                .map_or(0, |a| a.poll_request_delta_suggestion),
        );
    }
    // The first tasks are dispatched before the limit holds one back.
    assert_eq!(advice[6..], [0; 6], "{advice:?}");
    stop([west]).await;
}

#[tokio::test]
async fn a_namespace_can_have_its_own_long_poll_of_histories() {
    simulate();
    let constrained = "5s, constraints: { namespace: orders }";
    let west = with(&[("history.longPollExpirationInterval", constrained)]).await;
    let mut client = west.workflows();
    let started = client.start_workflow_execution(start_request("a")).await;
    started.unwrap();
    let request = api::GetWorkflowExecutionHistoryRequest {
        namespace: "orders".into(),
        execution: Some(WorkflowExecution {
            workflow_id: "a".into(),
            ..Default::default()
        }),
        wait_new_event: true,
        history_event_filter_type: HistoryEventFilterType::CloseEvent.into(),
        ..Default::default()
    };
    let began = Instant::now();
    let polled = client.get_workflow_execution_history(within(request, 70_000));
    polled.await.unwrap();
    assert_eq!(began.elapsed().as_secs(), 5);
    stop([west]).await;
}
