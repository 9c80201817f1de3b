//! Limits and intervals that are set to 0 or less.

use proto_messages::temporal::api::{
    command::v1::{Command, StartChildWorkflowExecutionCommandAttributes, command::Attributes},
    enums::v1::{CommandType, UpdateWorkflowExecutionLifecycleStage as Stage},
    update::v1 as update,
    workflowservice::v1 as api,
};
use scenarios_sim::test_env::simulate;

use crate::cluster::{
    Cluster, activity, poll_request, register, settings, start, start_request, start_with_worker,
    stop, until, within,
};

async fn start_with(values: &[(&str, &str)]) -> Cluster {
    let folder = tempfile::tempdir().unwrap();
    let dynamic = settings(folder.path(), values);
    let west = start("west", |config| config.dynamic = dynamic).await;
    register(&west, "orders", &[]).await;
    west
}

fn child() -> Command {
    let attributes = StartChildWorkflowExecutionCommandAttributes {
        workflow_id: "child".into(),
        workflow_type: start_request("child").workflow_type,
        ..Default::default()
    };
    Command {
        command_type: CommandType::StartChildWorkflowExecution.into(),
        attributes: Some(Attributes::StartChildWorkflowExecutionCommandAttributes(
            attributes,
        )),
        ..Default::default()
    }
}

#[tokio::test]
async fn a_limit_of_zero_allows_activities_children_and_signals() {
    simulate();
    for zero in ["0", "-1"] {
        let west = start_with(&[
            ("limit.numPendingActivities.error", zero),
            ("limit.numPendingChildExecutions.error", zero),
            ("history.maximumSignalsPerExecution", zero),
            ("limit.blobSize.error", zero),
            ("system.maxInFlightRequests", zero),
            ("frontend.maxConnections", zero),
            ("frontend.maxConnectionsPerAddress", zero),
            ("frontend.maxConcurrentStreams", zero),
            ("frontend.keepAliveTime", "0s"),
            ("frontend.keepAliveTimeout", "0s"),
            ("frontend.historyMaxPageSize", "0"),
            ("history.historyMaxAutoResetPoints", "0"),
        ])
        .await;
        let task = west.first_task("a").await;
        let mut client = west.workflows();
        #[expect(deprecated, reason = "the simplest way to ask for a reset point")]
        let completed = api::RespondWorkflowTaskCompletedRequest {
            namespace: "orders".into(),
            task_token: task.task_token,
            commands: vec![activity("pack"), child()],
            binary_checksum: "build".into(),
            ..Default::default()
        };
        client
            .respond_workflow_task_completed(completed)
            .await
            .unwrap();
        let signal = api::SignalWorkflowExecutionRequest {
            namespace: "orders".into(),
            workflow_execution: task.workflow_execution,
            signal_name: "paid".into(),
            ..Default::default()
        };
        client.signal_workflow_execution(signal).await.unwrap();

        let described = west.describe("a").await;
        assert_eq!(described.pending_activities.len(), 1);
        assert_eq!(described.pending_children.len(), 1);
        let points = described.workflow_execution_info.unwrap().auto_reset_points;
        assert_eq!(points.unwrap_or_default().points, []);
        stop([west]).await;
    }
}

#[tokio::test]
async fn a_limit_of_zero_admits_updates_and_does_not_suggest_continue_as_new() {
    simulate();
    let west = start_with(&[
        ("history.maxTotalUpdates", "0"),
        ("history.maxInFlightUpdates", "0"),
        ("history.maxInFlightUpdatePayloads", "0"),
    ])
    .await;
    let first = west.first_task("a").await;
    let (mut caller, mut worker) = (west.workflows(), west.workflows());
    let completed = api::RespondWorkflowTaskCompletedRequest {
        namespace: "orders".into(),
        task_token: first.task_token,
        ..Default::default()
    };
    worker
        .respond_workflow_task_completed(completed)
        .await
        .unwrap();
    let mut request = api::UpdateWorkflowExecutionRequest {
        namespace: "orders".into(),
        workflow_execution: first.workflow_execution,
        wait_policy: Some(update::WaitPolicy {
            lifecycle_stage: Stage::Accepted.into(),
        }),
        ..Default::default()
    };
    let inner = request.request.get_or_insert_default();
    inner.meta.get_or_insert_default().update_id = "u".into();
    inner.input.get_or_insert_default().name = "set".into();
    let task = tokio::select! {
        ended = caller.update_workflow_execution(request) => panic!("not admitted: {ended:?}"),
        task = worker.poll_workflow_task_queue(within(poll_request(), 30_000)) => task,
    };
    let task = task.unwrap().into_inner();
    assert_eq!(task.messages[0].protocol_instance_id, "u");
    let started = format!("{:?}", task.history.unwrap().events.last());
    assert!(
        started.contains("suggest_continue_as_new: false"),
        "{started}"
    );
    stop([west]).await;
}

#[tokio::test]
async fn replication_works_with_intervals_of_zero() {
    simulate();
    let folder = tempfile::tempdir().unwrap();
    let keys = [
        "history.ReplicationStreamSyncStatusDuration",
        "history.ReplicationStreamSendEmptyTaskDuration",
        "history.ReplicationReceiverMaxOutstandingTaskCount",
        "history.ReplicationTaskApplyTimeout",
        "history.ReplicationTaskProcessorErrorRetryMaxAttempts",
        "system.clusterMetadataRefreshInterval",
        "system.namespaceCacheRefreshInterval",
        "worker.resyncInterval",
        // Only the stream may deliver the run.
        "worker.resyncRunsPerSecond",
    ];
    let dynamic = settings(folder.path(), &keys.map(|key| (key, "0")));
    let west = start_with_worker("west", |config| config.dynamic = dynamic.clone()).await;
    let east = start_with_worker("east", |config| config.dynamic = dynamic).await;
    west.connect(&east).await;
    east.connect(&west).await;
    register(&west, "orders", &["west", "east"]).await;
    let mut client = west.workflows();
    client
        .start_workflow_execution(start_request("a"))
        .await
        .unwrap();
    until("east has the run", async || east.runs().await.len() == 1).await;
    stop([west, east]).await;
}
