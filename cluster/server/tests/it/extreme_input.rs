//! Requests with extreme sizes and numbers either work or get a clear error.

mod accepted;
mod case;
#[path = "../fuzz/dice.rs"]
mod dice;
mod long_lists;
mod mutation;
mod scenario;
mod stored;
#[path = "../fuzz/wire.rs"]
mod wire;

use prost::{Message as _, Name};
use prost_reflect::{DescriptorPool, MessageDescriptor};
use proto_failover::meridian::backup::v1::{
    RestoreWorkflowsRequest, WorkflowIds, WorkflowSelection, workflow_selection,
};
use proto_failover::meridian::failover::v1::PreflightRequest;
use proto_failover_service::meridian::failover::v1::failover_service_client::FailoverServiceClient;
use proto_messages::{
    nexus::SYSTEM_ENDPOINT,
    temporal::api::{
        command::v1::{
            Command, RecordMarkerCommandAttributes, ScheduleNexusOperationCommandAttributes,
            command::Attributes,
        },
        common::v1::{Payload, Payloads, Priority},
        failure::v1::{ApplicationFailureInfo, Failure, failure::FailureInfo},
        history::v1::history_event::Attributes as Event,
        protocol::v1::Message,
        update::v1::{Acceptance, Meta, Outcome, Response, outcome::Value},
        workflowservice::v1 as api,
    },
};
use proto_replication::meridian::replication::v1::{CompareRunsRequest, GetVerificationRequest};
use proto_services::meridian::replication::v1::replication_extension_service_client::ReplicationExtensionServiceClient;
use scenarios_sim::test_env::simulate;
use tonic::{Code, codec::CompressionEncoding::Gzip};

use crate::cluster::{pair, poll_request, start_request, stop, within};

#[tokio::test]
async fn a_task_with_a_nan_fairness_weight_is_delivered() {
    simulate();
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
    simulate();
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
    simulate();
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

/// JSON cannot show a duration whose parts have different signs, so the run could not be archived.
#[tokio::test]
async fn a_malformed_retry_delay_is_stored_as_zero() {
    simulate();
    fn message<M: Name>(body: &M) -> Message {
        Message {
            id: M::NAME.into(),
            protocol_instance_id: "u".into(),
            body: Some(prost_types::Any {
                type_url: format!("type.googleapis.com/{}", M::full_name()),
                value: body.encode_to_vec(),
            }),
            ..Default::default()
        }
    }
    let failure = |seconds, nanos| {
        let info = ApplicationFailureInfo {
            next_retry_delay: Some(prost_types::Duration { seconds, nanos }),
            ..Default::default()
        };
        let cause = Failure {
            failure_info: Some(FailureInfo::ApplicationFailureInfo(info)),
            ..Default::default()
        };
        Failure {
            cause: Some(cause.into()),
            ..Default::default()
        }
    };
    let outcome = |failure| Outcome {
        value: Some(Value::Failure(failure)),
    };
    let marker = RecordMarkerCommandAttributes {
        marker_name: "m".into(),
        failure: Some(failure(i64::MIN, 1)),
        ..Default::default()
    };
    let acceptance = Acceptance {
        accepted_request_message_id: "u/request".into(),
        accepted_request_sequencing_event_id: 2,
        accepted_request: Some(Default::default()),
    };
    let response = Response {
        meta: Some(Meta {
            update_id: "u".into(),
            ..Default::default()
        }),
        outcome: Some(outcome(failure(1, i32::MIN))),
    };
    let (west, east) = pair(|_| {}).await;
    let completion = api::RespondWorkflowTaskCompletedRequest {
        namespace: "orders".into(),
        task_token: west.first_task("delay").await.task_token,
        commands: vec![Command {
            attributes: Some(Attributes::RecordMarkerCommandAttributes(marker)),
            ..Default::default()
        }],
        messages: vec![message(&acceptance), message(&response)],
        ..Default::default()
    };
    let mut client = west.workflows();
    client
        .respond_workflow_task_completed(completion)
        .await
        .unwrap();
    let (events, _) = stored::history(&west, "delay", "").await.unwrap();
    let stored = events
        .into_iter()
        .filter_map(|event| match event.attributes? {
            Event::MarkerRecordedEventAttributes(a) => a.failure.map(outcome),
            Event::WorkflowExecutionUpdateCompletedEventAttributes(a) => a.outcome,
            _ => None,
        });
    assert_eq!(Vec::from_iter(stored), vec![outcome(failure(0, 0)); 2]);
    stop([west, east]).await;
}

/// Only a call with one request has a decoding budget. Without lists, maps and recursion, a decoded request is
/// about as large as its encoding.
#[test]
fn streaming_calls_have_no_requests_that_expand_in_memory() {
    fn assert_flat(message: &MessageDescriptor, depth: usize) {
        assert!(depth < 8, "{} is recursive", message.full_name());
        for field in message.fields() {
            let is_repeated = field.is_list() || field.is_map();
            assert!(!is_repeated, "{} needs a budget", field.full_name());
            if let Some(nested) = field.kind().as_message() {
                assert_flat(nested, depth + 1);
            }
        }
    }
    let pool = DescriptorPool::decode(proto_failover::DESCRIPTORS).unwrap();
    let mut checked = 0;
    for service in pool.services() {
        for method in service.methods().filter(|m| m.is_client_streaming()) {
            assert_flat(&method.input(), 0);
            checked += 1;
        }
    }
    assert!(1 <= checked, "{checked}");
}

#[tokio::test]
async fn the_request_of_a_streamed_response_has_a_decoding_budget() {
    let request = RestoreWorkflowsRequest {
        selection: Some(WorkflowSelection {
            kind: Some(workflow_selection::Kind::Ids(WorkflowIds {
                workflow_ids: vec![String::new(); 2_000_000],
            })),
        }),
        ..Default::default()
    };
    let west = crate::cluster::start("west", |_| {}).await;
    let path = "/meridian.backup.v1.BackupService/RestoreWorkflows";
    let encoded = prost::Message::encode_to_vec(&request);
    let status = crate::authorization::call(&west.channel, path, None, &encoded).await;
    assert!(status.message().contains("too many elements"), "{status}");
    stop([west]).await;
}
