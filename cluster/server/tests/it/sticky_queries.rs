//! A query whose sticky worker has gone.

use std::time::Duration;

use proto_messages::temporal::api::{
    enums::v1::{QueryResultType, TaskQueueKind},
    query::v1::WorkflowQuery,
    taskqueue::v1::{StickyExecutionAttributes, TaskQueue},
    workflowservice::v1 as api,
};
use scenarios_sim::test_env::simulate;

use crate::cluster::{poll_request, register, start_with_remote_matching, stop, within};

#[tokio::test]
async fn it_moves_to_the_normal_queue_when_a_remote_matching_host_times_out() {
    simulate();
    let [west, matching] = start_with_remote_matching("west").await;
    register(&west, "orders", &[]).await;
    let task = west.first_task("a").await;
    let sticky = Some(TaskQueue {
        name: "sticky".into(),
        kind: TaskQueueKind::Sticky.into(),
        normal_name: "orders".into(),
    });
    let completion = api::RespondWorkflowTaskCompletedRequest {
        namespace: "orders".into(),
        task_token: task.task_token,
        sticky_attributes: Some(StickyExecutionAttributes {
            worker_task_queue: sticky.clone(),
            schedule_to_start_timeout: Duration::from_secs(5).try_into().ok(),
        }),
        ..Default::default()
    };
    let mut client = west.workflows();
    client
        .respond_workflow_task_completed(completion)
        .await
        .unwrap();
    let last_poll = api::PollWorkflowTaskQueueRequest {
        task_queue: sticky,
        ..poll_request()
    };
    client
        .poll_workflow_task_queue(within(last_poll, 3_000))
        .await
        .unwrap();

    let query = api::QueryWorkflowRequest {
        namespace: "orders".into(),
        execution: task.workflow_execution,
        query: Some(WorkflowQuery {
            query_type: "total".into(),
            ..Default::default()
        }),
        ..Default::default()
    };
    let worker = async {
        let mut client = west.workflows();
        let polled = client.poll_workflow_task_queue(within(poll_request(), 20_000));
        let response = api::RespondQueryTaskCompletedRequest {
            namespace: "orders".into(),
            task_token: polled.await?.into_inner().task_token,
            completed_type: QueryResultType::Answered.into(),
            ..Default::default()
        };
        client.respond_query_task_completed(response).await
    };
    tokio::try_join!(client.query_workflow(within(query, 10_000)), worker).unwrap();
    stop([west, matching]).await;
}
