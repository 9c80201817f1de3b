//! What a client sees when its namespace is active elsewhere, or becomes so.

use std::time::Duration;

use cluster_rpc::status;
use cluster_server::config::RedirectionPolicy;
use proto_messages::temporal::api::{
    common::v1::WorkflowExecution,
    enums::v1::TaskQueueKind,
    errordetails::v1::{NamespaceNotActiveFailure, NamespaceUnavailableFailure},
    workflowservice::v1 as api,
};
use scenarios_sim::test_env::simulate;
use tokio::time::Instant;
use tonic::Code;

use crate::cluster::{BEING_SERVED, Cluster, pair, poll_request, start_request, stop, within};

/// Calls that went to another cluster.
const PASSED_ON: &str = "client_redirection_requests";

/// Starts a workflow by way of a cluster, and returns its run.
async fn started_by(cluster: &Cluster, workflow_id: &str) -> String {
    let request = within(start_request(workflow_id), 10_000);
    let answer = cluster.workflows().start_workflow_execution(request).await;
    answer.unwrap().into_inner().run_id
}

#[tokio::test]
async fn a_start_on_the_passive_side_is_passed_on() {
    simulate();
    let (west, east) = pair(|_| {}).await;
    let run = started_by(&east, "a").await;
    assert_eq!(west.runs().await, [run.as_str()]);
    let describe = api::DescribeWorkflowExecutionRequest {
        namespace: "orders".into(),
        execution: Some(WorkflowExecution {
            workflow_id: "a".into(),
            ..Default::default()
        }),
    };
    let described = west.workflows().describe_workflow_execution(describe).await;
    let extended = described.unwrap().into_inner().workflow_extended_info;
    assert_eq!(extended.unwrap().request_id_infos.len(), 1);
    // Responses to polls too: a worker of the passive side gets what the active side has.
    let polled = east
        .workflows()
        .poll_workflow_task_queue(within(poll_request(), 10_000))
        .await;
    let task = polled.unwrap().into_inner();
    assert_eq!(task.workflow_execution.unwrap().run_id, run);

    let mut declined = within(start_request("b"), 10_000);
    declined
        .metadata_mut()
        .insert("xdc-redirection", "false".parse().unwrap());
    let refused = east
        .workflows()
        .start_workflow_execution(declined)
        .await
        .unwrap_err();
    let failure: NamespaceNotActiveFailure = status::decode_detail(&refused).unwrap();
    assert_eq!(
        (refused.code(), failure.active_cluster.as_str()),
        (Code::FailedPrecondition, "west")
    );
    stop([west, east]).await;
}

#[tokio::test]
async fn a_dead_active_side_is_told_as_such_and_left_by_a_failover() {
    simulate();
    let (west, east) = pair(|_| {}).await;
    stop([west]).await;
    let refused = east
        .workflows()
        .start_workflow_execution(within(start_request("a"), 5_000))
        .await
        .unwrap_err();
    assert_eq!(refused.code(), Code::Unavailable, "{refused}");
    let farewell = api::ShutdownWorkerRequest {
        namespace: "orders".into(),
        ..Default::default()
    };
    east.workflows().shutdown_worker(farewell).await.unwrap();
    // A worker is not refused: it is there when its namespace is.
    let mut client = east.workflows();
    let passed_on = east.metric(PASSED_ON);
    let poll = tokio::spawn(async move {
        client
            .poll_workflow_task_queue(within(poll_request(), 30_000))
            .await
    });
    east.wait_until_more(PASSED_ON, passed_on).await;
    east.fail_over_to("east").await;
    let run = started_by(&east, "a").await;
    assert_eq!(east.runs().await, [run.as_str()]);
    let task = poll.await.unwrap().unwrap().into_inner();
    assert_eq!(task.workflow_execution.unwrap().run_id, run);
    stop([east]).await;
}

#[tokio::test]
async fn without_forwarding_the_passive_side_says_so() {
    simulate();
    let (west, east) = pair(|config| config.redirection = RedirectionPolicy::Noop).await;
    let refused = east
        .workflows()
        .start_workflow_execution(start_request("a"))
        .await
        .unwrap_err();
    assert!(status::decode_detail::<NamespaceNotActiveFailure>(&refused).is_some());
    let run = started_by(&west, "a").await;
    assert_eq!(west.runs().await, [run]);
    stop([west, east]).await;
}

#[tokio::test]
async fn a_shard_that_knows_of_the_failover_first_is_believed() {
    simulate();
    let (west, east) = pair(|config| config.membership.alone = false).await;
    let (at_west, at_east) = (west.another_frontend().await, east.another_frontend().await);
    // The frontend that is called hears of it later than the shards of its cluster. In the other cluster the process
    // that is called has not heard of it, and looks into the store before it refuses.
    west.fail_over_to("east").await;
    at_east.pull(&west).await;
    let run = started_by(&at_west, "a").await;
    assert_eq!(east.runs().await, [run]);
    stop([west, east, at_west, at_east]).await;
}

#[tokio::test]
async fn a_call_outlives_the_time_in_which_the_clusters_disagree() {
    simulate();
    let (west, east) = pair(|_| {}).await;
    west.fail_over_to("east").await;
    // East has not heard of it: both sides point at the other.
    let short = within(start_request("a"), 600);
    let began = Instant::now();
    let refused = west
        .workflows()
        .start_workflow_execution(short)
        .await
        .unwrap_err();
    assert_eq!(
        refused.code(),
        Code::Unavailable,
        "clients try again: {refused}"
    );
    assert!(began.elapsed() < Duration::from_millis(600));
    let passed_on = west.metric(PASSED_ON);
    let (run, ()) = tokio::join!(started_by(&west, "a"), async {
        west.wait_until_more(PASSED_ON, passed_on).await;
        east.pull(&west).await;
    });
    assert_eq!(east.runs().await, [run]);
    stop([west, east]).await;
}

#[tokio::test]
async fn a_parked_poll_follows_the_failover() {
    simulate();
    let (west, east) = pair(|_| {}).await;
    let mut client = west.workflows();
    let poll = tokio::spawn(async move {
        client
            .poll_workflow_task_queue(within(poll_request(), 30_000))
            .await
    });
    west.wait_until_more(BEING_SERVED, 0.0).await;
    // The other way round the poll may come to east too early, and end empty when east hears that it is active.
    east.fail_over_to("east").await;
    west.pull(&east).await;
    east.wait_until_more(BEING_SERVED, 0.0).await;
    let run = started_by(&east, "a").await;
    assert_eq!(east.runs().await, [run.as_str()]);
    let task = poll.await.unwrap().unwrap().into_inner();
    assert_eq!(task.workflow_execution.unwrap().run_id, run);
    stop([west, east]).await;
}

#[tokio::test]
async fn a_poll_without_forwarding_ends_empty_when_its_side_becomes_passive() {
    simulate();
    let (west, east) = pair(|config| config.redirection = RedirectionPolicy::Noop).await;
    let mut client = west.workflows();
    let poll = tokio::spawn(async move {
        client
            .poll_workflow_task_queue(within(poll_request(), 30_000))
            .await
    });
    west.wait_until_more(BEING_SERVED, 0.0).await;
    west.fail_over_to("east").await;
    let polled = poll.await.unwrap().unwrap().into_inner();
    assert_eq!(polled, api::PollWorkflowTaskQueueResponse::default());
    stop([west, east]).await;
}

/// A frontend of another cluster has not heard yet that the namespace is active there again.
#[tokio::test]
async fn a_poll_that_came_over_for_nothing_is_soon_sent_back() {
    simulate();
    let (west, east) = pair(|_| {}).await;
    let mut poll = within(poll_request(), 30_000);
    let came_over = "true".parse().unwrap();
    poll.metadata_mut().insert("xdc-redirection-api", came_over);
    let mut client = east.workflows();
    let polled = client.poll_workflow_task_queue(poll);
    let polled = tokio::time::timeout(Duration::from_secs(10), polled).await;
    let polled = polled.expect("an answer in time").unwrap().into_inner();
    assert_eq!(polled, api::PollWorkflowTaskQueueResponse::default());
    stop([west, east]).await;
}

#[tokio::test]
async fn a_hand_over_looks_like_latency() {
    simulate();
    let (west, east) = pair(|_| {}).await;
    west.hold(true).await;
    let short = within(start_request("a"), 400);
    let refused = west
        .workflows()
        .start_workflow_execution(short)
        .await
        .unwrap_err();
    assert_eq!(refused.code(), Code::Unavailable);
    assert!(status::decode_detail::<NamespaceUnavailableFailure>(&refused).is_some());
    // Lists do not wait.
    let list = api::ListWorkflowExecutionsRequest {
        namespace: "orders".into(),
        ..Default::default()
    };
    west.workflows()
        .list_workflow_executions(within(list, 5_000))
        .await
        .unwrap();
    let began = Instant::now();
    let served = west.metric(BEING_SERVED);
    let (held, ()) = tokio::join!(started_by(&west, "a"), async {
        west.wait_until_more(BEING_SERVED, served).await;
        west.hold(false).await;
    });
    assert!(
        began.elapsed() < Duration::from_secs(2),
        "released at once: {:?}",
        began.elapsed()
    );
    assert_eq!(west.runs().await, [held]);
    west.hold(true).await;
    // Ended by the failover itself, the call goes where the namespace went.
    let (moved, ()) = tokio::join!(started_by(&west, "b"), async {
        west.fail_over_to("east").await;
        east.pull(&west).await;
    });
    assert_eq!(east.runs().await, [moved]);
    stop([west, east]).await;
}

#[tokio::test]
async fn a_sticky_poll_ends_empty_in_a_failover() {
    simulate();
    let (west, east) = pair(|_| ()).await;
    let mut request = poll_request();
    let queue = request.task_queue.as_mut().unwrap();
    queue.set_kind(TaskQueueKind::Sticky);
    queue.normal_name = std::mem::replace(&mut queue.name, "sticky".into());
    let mut client = west.workflows();
    let poll = tokio::spawn(async move {
        client
            .poll_workflow_task_queue(within(request, 70_000))
            .await
    });
    west.wait_until_more(BEING_SERVED, 0.0).await;

    let began = Instant::now();
    east.fail_over_to("east").await;
    west.pull(&east).await;
    assert!(
        poll.await
            .unwrap()
            .unwrap()
            .into_inner()
            .task_token
            .is_empty()
    );
    assert!(began.elapsed() < Duration::from_secs(5));
    stop([west, east]).await;
}

#[tokio::test]
async fn a_waiting_query_follows_the_failover() {
    simulate();
    let (west, east) = pair(|_| ()).await;
    let completion = api::RespondWorkflowTaskCompletedRequest {
        task_token: west.first_task("a").await.task_token,
        ..Default::default()
    };
    let mut client = west.workflows();
    client
        .respond_workflow_task_completed(completion)
        .await
        .unwrap();
    let mut request = api::QueryWorkflowRequest {
        namespace: "orders".into(),
        ..Default::default()
    };
    request.execution.get_or_insert_default().workflow_id = "a".into();
    request.query.get_or_insert_default().query_type = "state".into();
    let query = tokio::spawn(async move { client.query_workflow(within(request, 10_000)).await });
    west.wait_until_more(BEING_SERVED, 0.0).await;

    east.fail_over_to("east").await;
    west.pull(&east).await;
    // This pair replicates no runs, so only east can give this response.
    assert_eq!(query.await.unwrap().unwrap_err().code(), Code::NotFound);
    stop([west, east]).await;
}
