//! Commands that act on another namespace.

use proto_messages::temporal::api::{
    command::v1::{Command, StartChildWorkflowExecutionCommandAttributes, command::Attributes},
    enums::v1::{CommandType, EventType},
    operatorservice::v1::DeleteNamespaceRequest,
    workflowservice::v1 as api,
};
use scenarios_sim::test_env::simulate;
use tonic::{Code, Request};

use crate::{
    authorization::{Issuer, authorized},
    cluster::*,
};

#[expect(deprecated, reason = "it is how a command names a namespace")]
fn starting_a_child(
    task: api::PollWorkflowTaskQueueResponse,
) -> api::RespondWorkflowTaskCompletedRequest {
    let child = StartChildWorkflowExecutionCommandAttributes {
        namespace: "billing".into(),
        workflow_id: "child".into(),
        workflow_type: task.workflow_type,
        ..Default::default()
    };
    api::RespondWorkflowTaskCompletedRequest {
        namespace: "orders".into(),
        task_token: task.task_token,
        commands: vec![Command {
            command_type: CommandType::StartChildWorkflowExecution.into(),
            attributes: Some(Attributes::StartChildWorkflowExecutionCommandAttributes(
                child,
            )),
            ..Default::default()
        }],
        ..Default::default()
    }
}

#[tokio::test]
async fn a_parent_learns_that_its_child_went_with_its_namespace() {
    simulate();
    let folder = tempfile::tempdir().unwrap();
    let values = [
        ("system.enableCrossNamespaceCommands", "true"),
        ("system.namespaceCacheRefreshInterval", "50ms"),
    ];
    let west = start_with_worker("west", |config| {
        config.dynamic = settings(folder.path(), &values)
    })
    .await;
    register(&west, "orders", &[]).await;
    register(&west, "billing", &[]).await;
    let task = west.first_task("parent").await;
    let history = api::GetWorkflowExecutionHistoryRequest {
        namespace: "orders".into(),
        execution: task.workflow_execution.clone(),
        ..Default::default()
    };
    west.workflows()
        .respond_workflow_task_completed(starting_a_child(task))
        .await
        .unwrap();
    let poll = api::PollWorkflowTaskQueueRequest {
        namespace: "billing".into(),
        ..poll_request()
    };
    let child = west
        .workflows()
        .poll_workflow_task_queue(within(poll, 30_000))
        .await;
    assert_eq!(
        child
            .unwrap()
            .into_inner()
            .workflow_execution
            .unwrap()
            .workflow_id,
        "child"
    );
    let delete = DeleteNamespaceRequest {
        namespace: "billing".into(),
        ..Default::default()
    };
    west.operator().delete_namespace(delete).await.unwrap();
    until("the parent is told", async || {
        let page = west
            .workflows()
            .get_workflow_execution_history(history.clone())
            .await;
        let events = page.unwrap().into_inner().history.unwrap().events;
        events
            .iter()
            .any(|e| e.event_type() == EventType::ChildWorkflowExecutionTerminated)
    })
    .await;
    stop([west]).await;
}

#[tokio::test]
async fn a_worker_needs_rights_there_and_the_setting() {
    simulate();
    fn by<T>(token: &str, message: T) -> Request<T> {
        let mut request = within(message, 30_000);
        request
            .metadata_mut()
            .insert("authorization", token.parse().unwrap());
        request
    }
    let (issuer, folder) = (Issuer::new(), tempfile::tempdir().unwrap());
    let west = authorized(&issuer, folder.path()).await;
    let (mut client, admin) = (west.workflows(), issuer.with(&["temporal-system:admin"]));
    let orders = api::RegisterNamespaceRequest {
        namespace: "orders".into(),
        workflow_execution_retention_period: Some(prost_types::Duration {
            seconds: 86_400,
            nanos: 0,
        }),
        ..Default::default()
    };
    client.register_namespace(by(&admin, orders)).await.unwrap();
    client
        .start_workflow_execution(by(&admin, start_request("parent")))
        .await
        .unwrap();
    let task = client
        .poll_workflow_task_queue(by(&admin, poll_request()))
        .await;
    let completion = starting_a_child(task.unwrap().into_inner());
    for (there, code) in [
        ("billing:read", Code::PermissionDenied),
        ("billing:write", Code::InvalidArgument),
    ] {
        let request = by(&issuer.with(&["orders:write", there]), completion.clone());
        assert_eq!(
            client
                .respond_workflow_task_completed(request)
                .await
                .unwrap_err()
                .code(),
            code
        );
    }
    stop([west]).await;
}
