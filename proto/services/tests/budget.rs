//! Requests that would expand in memory are rejected before they are decoded.

use bytes::Bytes;
use futures::FutureExt;
use proto_messages::temporal::api::{command::v1::Command, history::v1::HistoryEvent};
use proto_services::temporal::api::workflowservice::v1::workflow_service_server::{
    WorkflowService, WorkflowServiceServer,
};
use tonic::{Code, Status, body::Body, codegen::Service};

struct Idle;

impl WorkflowService for Idle {}

fn field(number: u32, value: Vec<u8>) -> Vec<u8> {
    let mut encoded = Vec::new();
    prost::encoding::bytes::encode(number, &value, &mut encoded);
    encoded
}

fn reaches_handler(method: &str, message: &[u8]) -> bool {
    let frame = [&[0][..], &(message.len() as u32).to_be_bytes(), message].concat();
    let path = format!("/temporal.api.workflowservice.v1.WorkflowService/{method}");
    let body = Body::new(http_body_util::Full::<Bytes>::from(frame));
    let request = http::Request::post(path).body(body).unwrap();
    let response = WorkflowServiceServer::new(Idle)
        .call(request)
        .now_or_never();
    let status = Status::from_header_map(response.unwrap().unwrap().headers()).unwrap();
    if status.code() == Code::Unimplemented {
        return true;
    }
    assert_eq!(status.code(), Code::InvalidArgument);
    assert!(status.message().contains("too many elements"), "{status}");
    false
}

#[test]
fn commands_are_limited_by_their_decoded_size() {
    let limit = (64 << 20) / size_of::<Command>();
    assert!(51_200 < limit, "one request can fill a history: {limit}");
    for count in [limit, limit + 1] {
        let commands = field(2, vec![]).repeat(count);
        assert_eq!(
            reaches_handler("RespondWorkflowTaskCompleted", &commands),
            count == limit
        );
    }
}

#[test]
fn nested_lists_and_maps_are_charged_and_payload_data_is_not() {
    let start = |input| reaches_handler("StartWorkflowExecution", &field(5, input));
    let empty = field(1, vec![]);
    let with_metadata = field(1, empty.clone());
    assert!(!start(empty.repeat(1_000_000)));
    assert!(!start(with_metadata.repeat(300_000)));
    assert!(start(with_metadata.repeat(100_000)));
    assert!(start(field(1, field(2, empty.repeat(2_000_000)))));
}

#[test]
fn the_rare_large_events_do_not_set_the_size_of_all() {
    let bytes = size_of::<HistoryEvent>();
    assert!(bytes <= 1_024, "{bytes}");
}
