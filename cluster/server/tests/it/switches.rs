//! Behaviour behind Temporal's settings, the other way than by default.

use proto_messages::{
    Wire,
    temporal::api::{history::v1::History, workflowservice::v1 as api},
};
use scenarios_sim::test_env::simulate;
use tonic::Code;

use crate::cluster::*;

async fn with(key: &str, value: &str) -> (Cluster, tempfile::TempDir) {
    let folder = tempfile::tempdir().unwrap();
    let west = start("west", |config| {
        config.dynamic = settings(folder.path(), &[(key, value)])
    })
    .await;
    register(&west, "orders", &[]).await;
    (west, folder)
}

#[tokio::test]
async fn lists_are_ordered_as_asked() {
    simulate();
    let (west, _folder) = with("system.visibilityDisableOrderByClause", "false").await;
    for id in ["b", "a", "c"] {
        west.workflows()
            .start_workflow_execution(start_request(id))
            .await
            .unwrap();
    }
    let list = async |query: &str| {
        let request = api::ListWorkflowExecutionsRequest {
            namespace: "orders".into(),
            query: query.into(),
            ..Default::default()
        };
        let page = west
            .workflows()
            .list_workflow_executions(request)
            .await
            .map_err(|e| e.code())?;
        let runs = page.into_inner().executions.into_iter();
        Ok(runs
            .map(|run| run.execution.unwrap().workflow_id)
            .collect::<String>())
    };
    until("all are listed in order", async || {
        list("order by WorkflowId").await == Ok("abc".into())
    })
    .await;
    assert_eq!(list("ORDER BY BuildIds").await, Err(Code::InvalidArgument));
    stop([west]).await;
}

#[tokio::test]
async fn histories_come_encoded() {
    simulate();
    let (west, _folder) = with("frontend.sendRawWorkflowHistory", "true").await;
    let task = west.first_task("a").await;
    let request = api::GetWorkflowExecutionHistoryRequest {
        namespace: "orders".into(),
        execution: task.workflow_execution,
        ..Default::default()
    };
    let page = west
        .workflows()
        .get_workflow_execution_history(request)
        .await
        .unwrap()
        .into_inner();
    assert_eq!(page.history, Some(History::default()));
    assert_eq!(
        History::from_wire(page.raw_history[0].data.clone()).ok(),
        task.history
    );
    stop([west]).await;
}

#[tokio::test]
async fn schedules_are_refused() {
    simulate();
    let (west, _folder) = with("frontend.enableSchedules", "false").await;
    let request = api::CreateScheduleRequest {
        namespace: "orders".into(),
        ..Default::default()
    };
    let refused = west.workflows().create_schedule(request).await.unwrap_err();
    assert_eq!(refused.code(), Code::PermissionDenied);
    stop([west]).await;
}
