//! What operators do to running work, as a client sees it.

use std::time::Duration;

use cluster_server::config::DynamicConfig;
use proto_messages::temporal::api::{
    activity::v1::ActivityOptions,
    common::v1::{Priority, WorkflowExecution},
    enums::v1::{RateLimitSource, TaskQueueType, WorkflowExecutionStatus},
    query::v1::WorkflowQuery,
    taskqueue::v1::{RateLimit, TaskQueue},
    workflow::v1::WorkflowExecutionOptions,
    workflowservice::v1::{
        self as api, update_activity_options_request::Activity,
        update_task_queue_config_request::RateLimitUpdate,
    },
};
use proto_messages::{Wire, meridian::history::v1::ContextMetadata};
use scenarios_sim::test_env::simulate;
use tonic::Code;

use crate::cluster::{
    activity, poll_request, register, settings, start, start_request, stop, until, within,
};

#[tokio::test]
async fn operations_on_activities_say_what_they_lack() {
    simulate();
    let west = start("west", |_| {}).await;
    register(&west, "orders", &["west"]).await;
    let mut client = west.workflows();
    let started = client.start_workflow_execution(start_request("a")).await;
    started.unwrap();

    let pause = |workflow_id: &str| api::PauseActivityExecutionRequest {
        namespace: "orders".into(),
        workflow_id: workflow_id.into(),
        activity_id: "x".into(),
        ..Default::default()
    };
    let missing = client
        .pause_activity_execution(pause("a"))
        .await
        .unwrap_err();
    assert_eq!(
        (missing.code(), missing.message()),
        (
            Code::NotFound,
            "Can't find pending activity with such ID. Invalid activityID or activity already completed"
        )
    );
    let alone = client
        .pause_activity_execution(pause(""))
        .await
        .unwrap_err();
    assert_eq!(alone.code(), Code::Unimplemented);

    let mut update = api::UpdateActivityOptionsRequest {
        namespace: "orders".into(),
        execution: Some(WorkflowExecution {
            workflow_id: "a".into(),
            ..Default::default()
        }),
        ..Default::default()
    };
    let mut texts = Vec::new();
    for step in 0..3 {
        match step {
            0 => {}
            1 => update.activity_options = Some(ActivityOptions::default()),
            _ => update.update_mask = Some(Default::default()),
        }
        let refused = client.update_activity_options(update.clone()).await;
        texts.push(refused.unwrap_err().message().to_owned());
    }
    assert_eq!(
        texts,
        [
            "ActivityOptions are not provided",
            "UpdateMask is not provided",
            "Either Activity.Id or Activity.Type should be set on request."
        ]
    );
    update.activity = Some(Activity::MatchAll(true));
    let missing = client.update_activity_options(update).await.unwrap_err();
    assert_eq!(missing.code(), Code::NotFound);
    stop([west]).await;
}

/// Pausing is off by default, and clients are told. While a run is paused it is open, takes signals, and gives no answers.
#[tokio::test]
#[expect(deprecated, reason = "clients still read `update_time`")]
async fn a_workflow_is_paused_where_that_is_on() {
    simulate();
    let folder = tempfile::tempdir().unwrap();
    let dynamic = DynamicConfig {
        path: folder.path().join("settings.yaml"),
        interval: Duration::from_secs(60),
    };
    let setting = "frontend.WorkflowPauseEnabled:
- value: true
  constraints: { namespace: orders }";
    std::fs::write(&dynamic.path, setting).unwrap();
    let west = start("west", |config| config.dynamic = Some(dynamic)).await;
    register(&west, "orders", &["west"]).await;
    register(&west, "others", &["west"]).await;
    let mut client = west.workflows();
    let started = client.start_workflow_execution(start_request("a")).await;
    started.unwrap();

    for (namespace, is_on) in [("orders", true), ("others", false)] {
        let describe = api::DescribeNamespaceRequest {
            namespace: namespace.into(),
            ..Default::default()
        };
        let described = client.describe_namespace(describe).await.unwrap();
        let info = described.into_inner().namespace_info.unwrap();
        assert_eq!(info.capabilities.unwrap().workflow_pause, is_on);
        let pause = api::PauseWorkflowExecutionRequest {
            namespace: namespace.into(),
            workflow_id: "a".into(),
            request_id: "p".into(),
            ..Default::default()
        };
        let paused = client.pause_workflow_execution(pause).await;
        let code = paused.map_or_else(|refused| refused.code(), |_| Code::Ok);
        assert_eq!(code == Code::Ok, is_on, "{code:?}");
    }
    let execution = WorkflowExecution {
        workflow_id: "a".into(),
        ..Default::default()
    };
    let signal = api::SignalWorkflowExecutionRequest {
        namespace: "orders".into(),
        workflow_execution: Some(execution.clone()),
        signal_name: "go".into(),
        ..Default::default()
    };
    client.signal_workflow_execution(signal).await.unwrap();
    let query = api::QueryWorkflowRequest {
        namespace: "orders".into(),
        execution: Some(execution.clone()),
        query: Some(WorkflowQuery {
            query_type: "state".into(),
            ..Default::default()
        }),
        ..Default::default()
    };
    let rejected = client.query_workflow(query).await.unwrap().into_inner();
    let status = rejected.query_rejected.unwrap().status();
    assert_eq!(status, WorkflowExecutionStatus::Paused);
    let describe = api::DescribeWorkflowExecutionRequest {
        namespace: "orders".into(),
        execution: Some(execution),
    };
    let described = client.describe_workflow_execution(describe.clone()).await;
    assert_eq!(described.unwrap().into_inner().pending_workflow_task, None);

    let unpause = api::UnpauseWorkflowExecutionRequest {
        namespace: "orders".into(),
        workflow_id: "a".into(),
        ..Default::default()
    };
    let update = api::UpdateWorkflowExecutionOptionsRequest {
        namespace: "orders".into(),
        workflow_execution: describe.execution.clone(),
        workflow_execution_options: Some(WorkflowExecutionOptions {
            priority: Some(Priority {
                priority_key: 1,
                ..Default::default()
            }),
            ..Default::default()
        }),
        update_mask: Some(prost_types::FieldMask {
            paths: vec!["priority".into()],
        }),
        ..Default::default()
    };
    let updated = client.update_workflow_execution_options(update).await;
    assert!(updated.unwrap().into_inner().update_time.is_some());
    client
        .unpause_workflow_execution(unpause.clone())
        .await
        .unwrap();
    let described = client.describe_workflow_execution(describe).await;
    let described = described.unwrap().into_inner();
    assert!(described.pending_workflow_task.is_some());
    let priority = described.workflow_execution_info.unwrap().priority;
    assert_eq!(priority.unwrap().priority_key, 1);
    let again = client
        .unpause_workflow_execution(unpause)
        .await
        .unwrap_err();
    assert_eq!(again.code(), Code::FailedPrecondition);
    stop([west]).await;
}

#[tokio::test]
async fn a_task_queue_is_configured_and_described() {
    simulate();
    let west = start("west", |_| {}).await;
    register(&west, "orders", &["west"]).await;
    let mut client = west.workflows();
    let activities = TaskQueueType::Activity as i32;
    let update = |kind: i32, rate: Option<f32>| api::UpdateTaskQueueConfigRequest {
        namespace: "orders".into(),
        identity: "ann".into(),
        task_queue: "orders".into(),
        task_queue_type: kind,
        update_queue_rate_limit: Some(RateLimitUpdate {
            rate_limit: rate.map(|requests_per_second| RateLimit {
                requests_per_second,
            }),
            reason: "slow down".into(),
        }),
        ..Default::default()
    };
    let refused = client.update_task_queue_config(update(1, Some(5.0))).await;
    assert_eq!(
        refused.unwrap_err().message(),
        "Setting rate limit on workflow task queues is not allowed."
    );
    let updated = client
        .update_task_queue_config(update(activities, Some(5.0)))
        .await;
    let updated = updated.unwrap().into_inner().config;
    let limit = updated.clone().unwrap().queue_rate_limit.unwrap();
    assert_eq!(limit.rate_limit.unwrap().requests_per_second, 5.0);
    let told = limit.metadata.unwrap();
    assert_eq!(
        (told.update_identity.as_str(), told.reason.as_str()),
        ("ann", "slow down")
    );

    let describe = api::DescribeTaskQueueRequest {
        namespace: "orders".into(),
        task_queue: Some(TaskQueue {
            name: "orders".into(),
            ..Default::default()
        }),
        task_queue_type: activities,
        report_config: true,
        ..Default::default()
    };
    let described = client
        .describe_task_queue(describe.clone())
        .await
        .unwrap()
        .into_inner();
    assert_eq!(described.config, updated);
    let effective = described.effective_rate_limit.unwrap();
    assert_eq!(effective.requests_per_second, 5.0);
    assert_eq!(effective.rate_limit_source(), RateLimitSource::Api);
    // Unset, it is still told who did that, and why.
    client
        .update_task_queue_config(update(activities, None))
        .await
        .unwrap();
    let described = client
        .describe_task_queue(describe)
        .await
        .unwrap()
        .into_inner();
    let limit = described.config.unwrap().queue_rate_limit.unwrap();
    assert_eq!(
        (limit.rate_limit, limit.metadata.unwrap().reason),
        (None, "slow down".into())
    );
    stop([west]).await;
}

/// A rate that is set is not yet one that is active; and each task is measured by its kind and by the way that it came.
#[tokio::test]
async fn a_queue_tells_its_traffic_and_whether_a_rate_holds_it_up() {
    simulate();
    let west = start("west", |_| {}).await;
    register(&west, "orders", &["west"]).await;
    let task = west.first_task("a").await;
    let completion = api::RespondWorkflowTaskCompletedRequest {
        task_token: task.task_token,
        commands: vec![activity("one"), activity("two")],
        ..Default::default()
    };
    let mut client = west.workflows();
    client
        .respond_workflow_task_completed(completion)
        .await
        .unwrap();
    let describe = api::DescribeTaskQueueRequest {
        namespace: "orders".into(),
        task_queue: poll_request().task_queue,
        task_queue_type: TaskQueueType::Activity.into(),
        report_stats: true,
        ..Default::default()
    };
    let described = async || {
        let described = west.workflows().describe_task_queue(describe.clone()).await;
        described.unwrap().into_inner()
    };
    until("both are stored", async || {
        let metrics = west.node.metrics().text();
        let mut stored = metrics
            .lines()
            .filter(|l| l.starts_with("meridian_matching_backlog_appends"));
        stored.any(|line| line.contains("Activity") && line.ends_with(" 2"))
    })
    .await;
    let slowly = api::PollActivityTaskQueueRequest {
        namespace: "orders".into(),
        task_queue: poll_request().task_queue,
        task_queue_metadata: Some(
            proto_messages::temporal::api::taskqueue::v1::TaskQueueMetadata {
                max_tasks_per_second: Some(0.001),
            },
        ),
        ..Default::default()
    };
    let first = client.poll_activity_task_queue(within(slowly.clone(), 30_000));
    first.await.unwrap();
    let told = described().await;
    let stats = told.stats.unwrap();
    assert_eq!(told.stats_by_priority_key[&3].approximate_backlog_count, 1);
    assert!(stats.tasks_add_rate > 0.0 && stats.tasks_dispatch_rate > 0.0);
    assert_ne!(stats.approximate_backlog_age.unwrap(), Default::default());
    assert!(!stats.rate_limiting_active);
    let is_active = until("the rate is active", async || {
        described().await.stats.unwrap().rate_limiting_active
    });
    tokio::select! {
        second = client.poll_activity_task_queue(within(slowly, 60_000)) => panic!("{second:?}"),
        () = is_active => {}
    }

    let query = api::QueryWorkflowRequest {
        namespace: "orders".into(),
        execution: task.workflow_execution,
        query: Some(WorkflowQuery {
            query_type: "state".into(),
            ..Default::default()
        }),
        ..Default::default()
    };
    let mut worker = west.workflows();
    tokio::select! {
        answered = client.query_workflow(query) => panic!("{answered:?}"),
        polled = worker.poll_workflow_task_queue(within(poll_request(), 30_000)) => {
            assert!(polled.unwrap().into_inner().query.is_some());
        }
    }
    assert_eq!(west.metric("task_dispatch_latency_count"), 3.0);
    let metrics = west.node.metrics().text();
    let measured = "source=\"DbBacklog\",task_type=\"Activity\"";
    assert!(metrics.contains(measured), "{metrics}");
    stop([west]).await;
}

#[tokio::test]
async fn trailers_tell_what_a_call_was_about_where_that_is_on() {
    simulate();
    let folder = tempfile::tempdir().unwrap();
    let dynamic = settings(
        folder.path(),
        &[("frontend.contextMetadataSetTrailer", "true")],
    );
    for dynamic in [dynamic, None] {
        let is_on = dynamic.is_some();
        let west = start("west", |config| config.dynamic = dynamic).await;
        register(&west, "orders", &["west"]).await;
        let done = api::RespondWorkflowTaskCompletedRequest {
            task_token: west.first_task("a").await.task_token,
            commands: vec![activity("x")],
            ..Default::default()
        };
        let mut client = west.workflows();
        let done = client.respond_workflow_task_completed(done).await.unwrap();
        let pause = api::PauseActivityExecutionRequest {
            namespace: "orders".into(),
            workflow_id: "a".into(),
            activity_id: "x".into(),
            ..Default::default()
        };
        let paused = client.pause_activity_execution(pause).await.unwrap();
        let (done, paused) = (done.metadata(), paused.metadata());
        assert_eq!(paused.contains_key("contextmetadata-bin"), is_on);
        if is_on {
            assert_eq!(done.get("workflow-task-queue").unwrap(), "orders");
            assert_eq!(paused.get("contextmetadata-activity-type-5").unwrap(), "x");
            let all = paused.get_bin("contextmetadata-bin").unwrap().to_bytes();
            let all = ContextMetadata::from_wire(all.unwrap()).unwrap().entries;
            let kind = start_request("a").workflow_type.unwrap().name;
            assert_eq!((all.len(), &all["workflow-type"]), (4, &kind));
        }
        stop([west]).await;
    }
}
