//! Standalone Nexus operations across a failover.

use proto_messages::temporal::api::{
    common::v1::Payload, enums::v1::NexusOperationWaitStage as Stage, sdk::v1::UserMetadata,
    workflowservice::v1::poll_nexus_operation_execution_response::Outcome,
};
use scenarios_sim::test_env::simulate;
use tonic::Code;

use super::*;

async fn start(cluster: &Cluster) -> Result<String, Code> {
    let request = api::StartNexusOperationExecutionRequest {
        namespace: "orders".into(),
        operation_id: "payment".into(),
        request_id: "once".into(),
        endpoint: "bank".into(),
        service: "s".into(),
        operation: "pay".into(),
        ..Default::default()
    };
    let response = cluster
        .workflows()
        .start_nexus_operation_execution(request)
        .await;
    response
        .map(|response| response.into_inner().run_id)
        .map_err(|status| status.code())
}

async fn poll(cluster: &Cluster, stage: Stage) -> api::PollNexusOperationExecutionResponse {
    let request = api::PollNexusOperationExecutionRequest {
        namespace: "orders".into(),
        operation_id: "payment".into(),
        wait_stage: stage.into(),
        ..Default::default()
    };
    let response = cluster
        .workflows()
        .poll_nexus_operation_execution(within(request, 30_000))
        .await;
    response.unwrap().into_inner()
}

#[tokio::test]
async fn an_operation_is_canceled_and_completed_after_a_failover() {
    simulate();
    let (west, east) = with_bank(&[("nexusoperation.enableStandalone", "true")]).await;
    let run_id = start(&west).await.unwrap();
    let started = start_in(&west.handle(running()).await);
    assert_eq!(poll(&west, Stage::Started).await.operation_token, "token");
    fail_over(&west, &east, &["temporal-sys-nexus-operation:payment"]).await;
    assert_eq!(start(&east).await, Ok(run_id), "a retry finds its run");

    let request = api::RequestCancelNexusOperationExecutionRequest {
        namespace: "orders".into(),
        operation_id: "payment".into(),
        ..Default::default()
    };
    east.workflows()
        .request_cancel_nexus_operation_execution(request)
        .await
        .unwrap();
    let task = west
        .handle(Answered::CancelOperation(Default::default()))
        .await;
    assert!(matches!(
        task.request.unwrap().variant,
        Some(Asked::CancelOperation(_))
    ));

    let token = "temporal-callback-token";
    let headers = [
        (token, started.callback_header[token].as_str()),
        ("nexus-operation-state", "succeeded"),
        ("content-type", "application/json"),
    ];
    assert_eq!(east.post("/nexus/callback", &headers, "12").await.0, 200);
    for cluster in [&west, &east] {
        let outcome = poll(cluster, Stage::Closed).await.outcome;
        assert!(
            matches!(&outcome, Some(Outcome::Result(result)) if result.data == "12"),
            "{outcome:?}"
        );
    }
    stop([west, east]).await;
}

#[tokio::test]
async fn standalone_operations_and_the_system_endpoint_are_off_by_default() {
    simulate();
    let (west, east) = with_bank(&[]).await;
    assert_eq!(start(&west).await, Err(Code::Unimplemented));
    west.begin(starting("a")).await;
    let request = api::RespondWorkflowTaskCompletedRequest {
        commands: scheduling("__temporal_system"),
        ..completion(&west.task("a").await)
    };
    let error = west
        .workflows()
        .respond_workflow_task_completed(request)
        .await
        .unwrap_err();
    assert!(
        error
            .message()
            .contains("history.enableSignalWithStartFromWorkflow"),
        "{error}"
    );
    stop([west, east]).await;
}

#[tokio::test]
async fn the_system_endpoint_accepts_a_summary_above_the_limit_of_clients() {
    simulate();
    let (west, east) = with_bank(&[("history.enableSignalWithStartFromWorkflow", "true")]).await;
    west.begin(starting("a")).await;
    let summary = Payload {
        data: vec![b's'; 1_000].into(),
        ..Default::default()
    };
    let input = api::SignalWithStartWorkflowExecutionRequest {
        workflow_id: "b".into(),
        signal_name: "wake".into(),
        workflow_type: starting("b").workflow_type,
        task_queue: starting("b").task_queue,
        user_metadata: Some(UserMetadata {
            summary: Some(summary),
            ..Default::default()
        }),
        ..Default::default()
    };
    let attributes = ScheduleNexusOperationCommandAttributes {
        endpoint: "__temporal_system".into(),
        service: "temporal.api.workflowservice.v1.WorkflowService".into(),
        operation: "SignalWithStartWorkflowExecution".into(),
        input: Some(Payload {
            metadata: [("encoding".into(), "binary/protobuf".into())].into(),
            data: prost::Message::encode_to_vec(&input).into(),
            ..Default::default()
        }),
        ..Default::default()
    };
    let request = api::RespondWorkflowTaskCompletedRequest {
        commands: command(
            CommandType::ScheduleNexusOperation,
            Attributes::ScheduleNexusOperationCommandAttributes(attributes),
        ),
        ..completion(&west.task("a").await)
    };
    let completed = west
        .workflows()
        .respond_workflow_task_completed(request)
        .await;
    completed.expect("the command is accepted");
    let events = west.task("b").await.history.unwrap().events;
    assert_eq!(events[0].user_metadata, input.user_metadata);
    stop([west, east]).await;
}
