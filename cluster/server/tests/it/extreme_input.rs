//! Requests with extreme sizes and numbers either work or get a clear error.

use prost::{Message as _, Name};
use proto_failover::meridian::failover::v1::PreflightRequest;
use proto_failover_service::meridian::failover::v1::failover_service_client::FailoverServiceClient;
use proto_messages::{
    nexus::SYSTEM_ENDPOINT,
    temporal::api::{
        command::v1::{Command, ScheduleNexusOperationCommandAttributes, command::Attributes},
        common::v1::{Payload, Payloads, Priority},
        protocol::v1::Message,
        update::v1::{Outcome, Response, outcome::Value},
        workflowservice::v1 as api,
    },
};
use proto_replication::meridian::replication::v1::{CompareRunsRequest, GetVerificationRequest};
use proto_services::meridian::replication::v1::replication_extension_service_client::ReplicationExtensionServiceClient;
use tonic::{Code, codec::CompressionEncoding::Gzip};

use crate::cluster::{pair, poll_request, start_request, stop, within};

#[tokio::test]
async fn a_task_with_a_nan_fairness_weight_is_delivered() {
    let (west, east) = pair(|_| {}).await;
    let start = api::StartWorkflowExecutionRequest {
        priority: Some(Priority {
            fairness_weight: f32::NAN,
            ..Default::default()
        }),
        ..start_request("nan")
    };
    let mut client = west.workflows();
    client.start_workflow_execution(start).await.unwrap();
    let polled = client.poll_workflow_task_queue(within(poll_request(), 30_000));
    assert!(!polled.await.unwrap().into_inner().task_token.is_empty());
    stop([west, east]).await;
}

#[tokio::test]
async fn only_bulk_calls_may_exceed_4_mib_after_decompression() {
    let (west, east) = pair(|_| {}).await;
    let large = || "x".repeat(4 << 20);
    let mut extension =
        ReplicationExtensionServiceClient::new(west.channel.clone()).send_compressed(Gzip);
    let mut failover = FailoverServiceClient::new(west.channel.clone()).send_compressed(Gzip);
    let verification = GetVerificationRequest {
        namespace: large(),
        ..Default::default()
    };
    let preflight = PreflightRequest {
        namespace: large(),
        ..Default::default()
    };
    for refused in [
        extension.get_verification(verification).await.map(drop),
        failover.preflight(preflight).await.map(drop),
    ] {
        assert_eq!(refused.unwrap_err().code(), Code::ResourceExhausted);
    }
    let comparison = CompareRunsRequest {
        namespace_id: "unknown".into(),
        filled_by: large(),
        ..Default::default()
    };
    let compared = extension.compare_runs(comparison).await;
    assert!(!compared.is_err_and(|status| status.code() == Code::ResourceExhausted));
    stop([west, east]).await;
}

#[tokio::test]
async fn embedded_messages_have_at_most_100_000_elements() {
    let (west, east) = pair(|_| {}).await;
    let payloads = |count| Payloads {
        payloads: vec![Payload::default(); count],
    };
    let result = |count| {
        let value = Some(Value::Success(payloads(count)));
        let response = Response {
            outcome: Some(Outcome { value }),
            ..Default::default()
        };
        Message {
            body: Some(prost_types::Any {
                type_url: format!("type.googleapis.com/{}", Response::full_name()),
                value: response.encode_to_vec(),
            }),
            ..Default::default()
        }
    };
    let operation = |count| {
        let input = api::SignalWithStartWorkflowExecutionRequest {
            input: Some(payloads(count)),
            ..Default::default()
        };
        let attributes = ScheduleNexusOperationCommandAttributes {
            endpoint: SYSTEM_ENDPOINT.into(),
            input: Some(Payload {
                data: input.encode_to_vec().into(),
                ..Default::default()
            }),
            ..Default::default()
        };
        Command {
            attributes: Some(Attributes::ScheduleNexusOperationCommandAttributes(
                attributes,
            )),
            ..Default::default()
        }
    };
    let task = west.first_task("many").await;
    for (in_result, in_operation) in [(100_001, 0), (50_000, 50_001), (50_000, 50_000)] {
        let completion = api::RespondWorkflowTaskCompletedRequest {
            namespace: "orders".into(),
            task_token: task.task_token.clone(),
            messages: vec![result(in_result)],
            commands: vec![operation(in_operation)],
            ..Default::default()
        };
        let mut client = west.workflows();
        let completed = client.respond_workflow_task_completed(completion).await;
        let is_refused = completed.is_err_and(|s| s.message().contains("too many elements"));
        assert_eq!(is_refused, 100_000 < in_result + in_operation);
    }
    stop([west, east]).await;
}
