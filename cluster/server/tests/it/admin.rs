//! What Temporal's debugging tool does to runs, shards and task queues.

use std::time::Duration;

use cluster_core::TaskKind;
use cluster_shard::stored::StoredShard;
use proto_ids::ShardId;
use proto_messages::meridian::history::v1::TaskToken;
use proto_messages::temporal::{
    api::{
        common::v1::{Payload, Payloads, payload::ExternalPayloadDetails},
        workflowservice::v1 as api,
    },
    server::api::taskqueue::v1::TaskQueuePartition,
};
use proto_replication::temporal::server::api::adminservice::v1::*;
use scenarios_sim::test_env::simulate;
use tonic::Code;

use crate::{authorization::call, cluster::*};

#[tokio::test]
async fn a_run_is_the_same_after_its_state_is_rebuilt_and_its_shard_closed() {
    simulate();
    let west = start("west", |_| {}).await;
    register(&west, "orders", &[]).await;
    let task = west.first_task("a").await;
    let external = Payload {
        external_payloads: vec![ExternalPayloadDetails { size_bytes: 700 }; 2],
        ..Default::default()
    };
    let signal = api::SignalWorkflowExecutionRequest {
        namespace: "orders".into(),
        workflow_execution: task.workflow_execution.clone(),
        signal_name: "paid".into(),
        input: Some(Payloads {
            payloads: vec![external],
        }),
        ..Default::default()
    };
    west.workflows()
        .signal_workflow_execution(signal)
        .await
        .unwrap();
    let rebuild = RebuildMutableStateRequest {
        namespace: "orders".into(),
        execution: task.workflow_execution,
    };
    let refused = west.admin().rebuild_mutable_state(rebuild.clone()).await;
    assert_eq!(
        refused.unwrap_err().code(),
        Code::FailedPrecondition,
        "the signal is buffered"
    );

    let completion = api::RespondWorkflowTaskCompletedRequest {
        namespace: "orders".into(),
        task_token: task.task_token,
        commands: vec![activity("pack")],
        ..Default::default()
    };
    west.workflows()
        .respond_workflow_task_completed(completion)
        .await
        .unwrap();
    let before = west.describe("a").await;
    west.admin().rebuild_mutable_state(rebuild).await.unwrap();
    for shard_id in 1..=4 {
        let range = async || {
            west.admin()
                .get_shard(GetShardRequest { shard_id })
                .await
                .unwrap()
                .into_inner()
                .shard_info
                .unwrap()
                .range_id
        };
        let old = range().await;
        west.admin()
            .close_shard(CloseShardRequest { shard_id })
            .await
            .unwrap();
        assert!(range().await > old);
    }
    let after = west.describe("a").await;
    assert_eq!(
        after
            .execution_config
            .as_ref()
            .unwrap()
            .workflow_run_timeout,
        None
    );
    assert_eq!(after.pending_activities, before.pending_activities);
    let [before, mut after] = [before, after].map(|run| run.workflow_execution_info.unwrap());
    assert_eq!(
        (
            after.external_payload_count,
            after.external_payload_size_bytes
        ),
        (2, 1_400)
    );
    assert!(after.state_transition_count > before.state_transition_count);
    after.state_transition_count = before.state_transition_count;
    assert_eq!(after, before);
    let next = west
        .workflows()
        .poll_workflow_task_queue(within(poll_request(), 30_000))
        .await;
    assert_eq!(next.unwrap().into_inner().started_event_id, 8);
    stop([west]).await;
}

#[tokio::test]
async fn a_backlog_is_read_in_pages_and_outlives_its_partition() {
    simulate();
    let west = start("west", |_| {}).await;
    register(&west, "orders", &[]).await;
    for (id, tasks) in [("a", 1), ("b", 2), ("c", 3)] {
        west.workflows()
            .start_workflow_execution(start_request(id))
            .await
            .unwrap();
        west.wait_for_backlog(poll_request().task_queue, tasks)
            .await;
    }
    let root = Some(TaskQueuePartition {
        task_queue: "orders".into(),
        ..Default::default()
    });
    for was_loaded in [true, false] {
        let unload = ForceUnloadTaskQueuePartitionRequest {
            namespace: "orders".into(),
            task_queue_partition: root.clone(),
        };
        let unloaded = west.admin().force_unload_task_queue_partition(unload).await;
        assert_eq!(unloaded.unwrap().into_inner().was_loaded, was_loaded);
    }
    let mut read = GetTaskQueueTasksRequest {
        namespace: "orders".into(),
        task_queue: "orders".into(),
        batch_size: 2,
        ..Default::default()
    };
    for expected in ["ab", "c"] {
        let page = west
            .admin()
            .get_task_queue_tasks(read.clone())
            .await
            .unwrap()
            .into_inner();
        let ids = page
            .tasks
            .into_iter()
            .map(|task| task.data.unwrap().workflow_id);
        assert_eq!(ids.collect::<String>(), expected);
        read.next_page_token = page.next_page_token;
    }
    assert!(read.next_page_token.is_empty());
    west.wait_for_backlog(poll_request().task_queue, 3).await;
    let describe = DescribeTaskQueuePartitionRequest {
        namespace: "orders".into(),
        task_queue_partition: root,
    };
    let described = west
        .admin()
        .describe_task_queue_partition(describe)
        .await
        .unwrap()
        .into_inner();
    let info = described.versions_info_internal[""]
        .physical_task_queue_info
        .clone();
    assert_eq!(
        info.unwrap()
            .task_queue_stats
            .unwrap()
            .approximate_backlog_count,
        3
    );
    stop([west]).await;
}

#[tokio::test]
async fn a_run_is_imported_whole_or_not_at_all_and_goes_on() {
    simulate();
    let (west, east) = (start("west", |_| {}).await, start("east", |_| {}).await);
    register(&west, "orders", &[]).await;
    register(&east, "orders", &[]).await;
    let task = west.first_task("a").await;
    let failure = api::RespondWorkflowTaskFailedRequest {
        task_token: task.task_token.clone(),
        ..Default::default()
    };
    west.workflows()
        .respond_workflow_task_failed(failure)
        .await
        .unwrap();
    let export = GetWorkflowExecutionRawHistoryV2Request {
        namespace_id: TaskToken::read(&task.task_token).unwrap().namespace_id,
        execution: task.workflow_execution.clone(),
        maximum_page_size: 10,
        ..Default::default()
    };
    let exported = west
        .admin()
        .get_workflow_execution_raw_history_v2(export)
        .await
        .unwrap()
        .into_inner();
    let mut last = ImportWorkflowExecutionRequest {
        namespace: "orders".into(),
        execution: task.workflow_execution,
        version_history: exported.version_history,
        ..Default::default()
    };
    for batch in exported.history_batches {
        let early = east.admin().import_workflow_execution(last.clone()).await;
        assert_eq!(early.unwrap_err().code(), Code::InvalidArgument);
        let page = ImportWorkflowExecutionRequest {
            history_batches: vec![batch],
            ..last.clone()
        };
        last.token = east
            .admin()
            .import_workflow_execution(page)
            .await
            .unwrap()
            .into_inner()
            .token;
        assert!(east.runs().await.is_empty());
    }
    east.admin().import_workflow_execution(last).await.unwrap();
    let next = east
        .workflows()
        .poll_workflow_task_queue(within(poll_request(), 30_000))
        .await;
    assert_eq!(next.unwrap().into_inner().started_event_id, 6);
    stop([west, east]).await;
}

#[tokio::test]
async fn a_job_makes_tasks_anew_whatever_room_there_is_for_those_of_users() {
    simulate();
    let folder = tempfile::tempdir().unwrap();
    let no_room = [("frontend.MaxConcurrentBatchOperationPerNamespace", "0")];
    let west = start("west", |config| {
        config.dynamic = settings(folder.path(), &no_room)
    })
    .await;
    register(&west, "orders", &[]).await;
    west.workflows()
        .start_workflow_execution(start_request("a"))
        .await
        .unwrap();
    west.wait_for_backlog(poll_request().task_queue, 1).await;
    let mut job = StartAdminBatchOperationRequest {
        namespace: "orders".into(),
        job_id: "refresh".into(),
        reason: "a test".into(),
        executions: west
            .describe("a")
            .await
            .workflow_execution_info
            .unwrap()
            .execution
            .into_iter()
            .collect(),
        ..Default::default()
    };
    let refused = west.admin().start_admin_batch_operation(job.clone()).await;
    assert_eq!(refused.unwrap_err().code(), Code::InvalidArgument);
    job.operation = Some(
        start_admin_batch_operation_request::Operation::RefreshTasksOperation(Default::default()),
    );
    west.admin().start_admin_batch_operation(job).await.unwrap();
    west.wait_for_backlog(poll_request().task_queue, 2).await;
    stop([west]).await;
}

/// The stored timers that end runs, as requests to remove them.
async fn run_timeouts(cluster: &Cluster) -> Vec<RemoveTaskRequest> {
    let mut found = Vec::new();
    for shard_id in 1..=4 {
        let stored = StoredShard::read(&cluster.store, ShardId::new(shard_id)).await;
        let tasks = stored.unwrap().tasks.into_iter();
        let timeouts = tasks.filter(|t| t.task.kind == TaskKind::RunTimeout);
        found.extend(timeouts.map(|t| RemoveTaskRequest {
            shard_id,
            category: 2,
            task_id: t.task_id.get(),
            visibility_time: t.task.fire_at.map(proto_messages::time::to_proto),
        }));
    }
    found.sort_by_key(|request| request.visibility_time.map(|at| at.seconds));
    found
}

#[tokio::test]
async fn a_timer_is_removed_when_it_is_near() {
    simulate();
    let west = start("west", |_| {}).await;
    register(&west, "orders", &[]).await;
    for (id, seconds) in [("near", 45), ("far", 3_600)] {
        let request = api::StartWorkflowExecutionRequest {
            workflow_run_timeout: Duration::from_secs(seconds).try_into().ok(),
            ..start_request(id)
        };
        let started = west.workflows().start_workflow_execution(request).await;
        started.unwrap();
    }
    let [near, far] = run_timeouts(&west).await[..] else {
        panic!("each has one")
    };
    let of = |category| RemoveTaskRequest { category, ..near };
    for (request, code) in [
        (far, Code::FailedPrecondition),
        (
            RemoveTaskRequest {
                visibility_time: None,
                ..far
            },
            Code::InvalidArgument,
        ),
        (of(3), Code::Unimplemented),
        (of(99), Code::InvalidArgument),
        (
            RemoveTaskRequest {
                task_id: -1,
                ..near
            },
            Code::InvalidArgument,
        ),
    ] {
        let refused = west.admin().remove_task(request).await.unwrap_err();
        assert_eq!(refused.code(), code, "{request:?}");
    }
    west.admin().remove_task(near).await.unwrap();
    until("its row goes", async || run_timeouts(&west).await == [far]).await;
    stop([west]).await;
}

#[tokio::test]
async fn what_is_only_refused_says_why() {
    simulate();
    let west = start("west", |_| {}).await;
    register(&west, "orders", &[]).await;
    // All of the public ones have their namespace in the first field.
    let in_orders = b"\x0a\x06orders";
    let mut told = Vec::new();
    for service in proto_rpcs::SERVICES {
        let is_public = service.name == proto_rpcs::WORKFLOW_SERVICE.name;
        for rpc in service.rpcs.iter().filter(|rpc| rpc.is_refusing) {
            let path = format!("/{}/{}", service.name, rpc.name);
            let request: &[u8] = if is_public { in_orders } else { &[] };
            let answer = call(&west.channel, &path, None, request).await;
            // The deprecated versioning RPCs and compute configuration have Temporal's codes.
            let code = match answer.message() {
                text if text.starts_with("Worker versioning v0.") => Code::PermissionDenied,
                text if text.starts_with("compute configuration") => Code::InvalidArgument,
                _ => Code::Unimplemented,
            };
            assert_eq!(answer.code(), code, "{path}");
            told.push(answer.message().to_owned());
        }
    }
    told.dedup();
    let reasons = [
        "FetchWorkerConfig command is not enabled.",
        "UpdateWorkerConfig command is not enabled.",
        "compute configuration is not supported",
        "Version Set-based",
        "Rules-based",
        "use Worker Deployments instead",
        "method TriggerWorkflowRule not supported",
        "history.enableReplicationStream",
        "MergeDLQTasks",
        "ResendReplicationTasks is not implemented in AdminHandler",
        "one scheduler",
    ];
    assert_eq!(told.len(), reasons.len());
    for (told, reason) in told.iter().zip(reasons) {
        assert!(told.contains(reason), "{told}");
    }
    stop([west]).await;
}
