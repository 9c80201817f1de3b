//! The completion of a workflow task in several requests.

use proto_messages::temporal::api::{
    enums::v1::WorkflowExecutionStatus, workflowservice::v1 as api,
};
use scenarios_sim::test_env::simulate;
use tonic::Code;

use crate::cluster::{activity, register, settings, start, stop};

#[tokio::test]
async fn pages_count_once_and_in_order_within_their_limits() {
    simulate();
    let folder = tempfile::tempdir().unwrap();
    let values = [
        ("history.enableWorkflowTaskCompletionPagination", "true"),
        ("history.workflowTaskCompletionBufferSizeLimit", "1000"),
        ("history.workflowTaskCompletionBufferTotalSizeLimit", "2400"),
    ];
    let west = start("west", |c| c.dynamic = settings(folder.path(), &values)).await;
    register(&west, "orders", &["west"]).await;
    let send = async |task: &api::PollWorkflowTaskQueueResponse, page_number, name: &str| {
        let page = api::RespondWorkflowTaskCompletedRequest {
            namespace: "orders".into(),
            task_token: task.task_token.clone(),
            commands: vec![activity(name)],
            page_number,
            intermediate_page: name != "last",
            ..Default::default()
        };
        let answer = west.workflows().respond_workflow_task_completed(page).await;
        answer.map_or_else(|status| status.code(), |_| Code::Ok)
    };

    let task = west.first_task("paged").await;
    assert_eq!(send(&task, 0, "a").await, Code::Ok);
    assert_eq!(send(&task, 2, "last").await, Code::Aborted);
    assert!(west.describe("paged").await.pending_activities.is_empty());
    for (page, name) in [(1, "b"), (0, "a"), (1, "b"), (2, "last")] {
        assert_eq!(send(&task, page, name).await, Code::Ok);
    }
    let pending = west.describe("paged").await.pending_activities;
    let ids: Vec<_> = pending.iter().map(|a| &a.activity_id).collect();
    assert_eq!(ids, ["a", "b", "last"]);
    assert_eq!(send(&task, 0, "late").await, Code::NotFound);

    let (large, other) = (
        west.first_task("large").await,
        west.first_task("other").await,
    );
    let name = "x".repeat(350);
    assert_eq!(send(&large, 0, &name).await, Code::Ok);
    // Over the namespace's share, and then over the limit of one run.
    assert_eq!(send(&other, 0, &name).await, Code::Aborted);
    assert_eq!(send(&large, 1, &name).await, Code::InvalidArgument);
    let ended = west.describe("large").await.workflow_execution_info;
    assert_eq!(ended.unwrap().status(), WorkflowExecutionStatus::Terminated);
    assert_eq!(send(&other, 0, &name).await, Code::Ok);
    stop([west]).await;
}
