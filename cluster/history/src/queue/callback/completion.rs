//! The request that tells a target how a run ended: the completion of a Nexus operation, with the headers, links and forms of
//! content that Temporal Server sends. Why a run was terminated is nobody's business outside.

use bytes::Bytes;
use cluster_core::component::update::UpdateStage;
use cluster_rpc::web::WebError;
use http::{HeaderName, HeaderValue, Request, header};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use prost::Message;
use proto_ids::{RunKey, Timestamp};
use proto_messages::{
    temporal::api::{
        common::v1::{Payload, Payloads},
        failure::v1::{
            CanceledFailureInfo, Failure, TerminatedFailureInfo, TimeoutFailureInfo,
            failure::FailureInfo,
        },
        history::v1::{HistoryEvent, history_event::Attributes as A},
        update::v1::outcome::Value,
    },
    time,
};

use super::{Call, failure};
use crate::api::update::abandoned;

/// What stands for itself in an address.
const PLAIN: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'-')
    .remove(b'_')
    .remove(b'.')
    .remove(b'~');

/// Headers of a callback that are the connection's to set.
const OF_CONNECTION: [HeaderName; 4] = [
    header::HOST,
    header::CONNECTION,
    header::CONTENT_LENGTH,
    header::TRANSFER_ENCODING,
];

/// How an operation ended.
struct End {
    state: &'static str,
    content_type: Option<String>,
    body: Bytes,
}

/// The request. The event is the one that closed the run.
pub(super) fn request(
    run: &RunKey,
    namespace: &str,
    call: &Call,
    closed: HistoryEvent,
) -> Result<Request<Bytes>, WebError> {
    let closed_at = closed.event_time.as_ref().map(time::from_proto);
    let end = match &call.update {
        Some(stage) => end_of_update(stage, closed),
        None => end_of(closed).ok_or("the run did not end")?,
    };
    let mut request = Request::post(&call.nexus.url).body(end.body)?;
    let headers = request.headers_mut();
    headers.insert("nexus-operation-state", HeaderValue::from_static(end.state));
    if let Some(content_type) = end.content_type {
        headers.insert(header::CONTENT_TYPE, content_type.try_into()?);
    }
    for (name, value) in &call.nexus.header {
        let name = HeaderName::try_from(name)?;
        if !OF_CONNECTION.contains(&name) {
            headers.insert(name, value.try_into()?);
        }
    }
    let started = instant(call.started).strftime("%a, %d %b %Y %H:%M:%S GMT");
    let defaults = [
        (
            "user-agent",
            concat!("meridian/", env!("CARGO_PKG_VERSION")).to_owned(),
        ),
        ("nexus-operation-start-time", started.to_string()),
        (
            "nexus-operation-close-time",
            instant(closed_at.unwrap_or_default()).to_string(),
        ),
        ("nexus-link", link(run, namespace, call)),
    ];
    for (name, value) in defaults {
        if !headers.contains_key(name) {
            headers.insert(name, value.try_into()?);
        }
    }
    Ok(request)
}

fn instant(at: Timestamp) -> jiff::Timestamp {
    jiff::Timestamp::from_nanosecond(at.nanos().into()).unwrap_or_default()
}

/// Where history tells of the operation's beginning: the run's first event, or the event with the request id.
fn link(run: &RunKey, namespace: &str, call: &Call) -> String {
    let event = match call.update {
        Some(_) => "UpdateAccepted",
        None => "OptionsUpdated",
    };
    let plain = |text| utf8_percent_encode(text, PLAIN);
    let reference = match call.request_id.as_str() {
        "" => {
            "eventID=1&eventType=WorkflowExecutionStarted&referenceType=EventReference".to_owned()
        }
        id => format!(
            "eventType=WorkflowExecution{event}&referenceType=RequestIdReference&requestID={}",
            plain(id)
        ),
    };
    format!(
        "<temporal:///namespaces/{}/workflows/{}/{}/history?{reference}>; type=\"temporal.api.common.v1.Link.WorkflowEvent\"",
        plain(namespace),
        plain(run.workflow_id.as_str()),
        plain(run.run_id.as_str()),
    )
}

fn end_of(closed: HistoryEvent) -> Option<End> {
    let failure = |message: &str, info| {
        Some(Failure {
            message: message.to_owned(),
            failure_info: Some(info),
            ..Default::default()
        })
    };
    let (state, failure) = match closed.attributes? {
        A::WorkflowExecutionCompletedEventAttributes(a) => return Some(succeeded(a.result)),
        A::WorkflowExecutionFailedEventAttributes(a) => ("failed", a.failure),
        A::WorkflowExecutionCanceledEventAttributes(a) => {
            let info = FailureInfo::CanceledFailureInfo(CanceledFailureInfo {
                details: a.details,
                ..Default::default()
            });
            ("canceled", failure("operation canceled", info))
        }
        A::WorkflowExecutionTerminatedEventAttributes(_) => {
            let info = FailureInfo::TerminatedFailureInfo(TerminatedFailureInfo::default());
            ("failed", failure("operation terminated", info))
        }
        A::WorkflowExecutionTimedOutEventAttributes(_) => {
            let info = FailureInfo::TimeoutFailureInfo(TimeoutFailureInfo::default());
            (
                "failed",
                failure("operation exceeded internal timeout", info),
            )
        }
        _ => return None,
    };
    Some(failed(state, failure.unwrap_or_default()))
}

fn end_of_update(stage: &UpdateStage, event: HistoryEvent) -> End {
    let failure = match (event.attributes, stage) {
        (Some(A::WorkflowExecutionUpdateCompletedEventAttributes(a)), _) => {
            match a.outcome.and_then(|outcome| outcome.value) {
                Some(Value::Failure(failure)) => failure,
                Some(Value::Success(result)) => return succeeded(Some(result)),
                None => return succeeded(None),
            }
        }
        (_, UpdateStage::Abandoned | UpdateStage::Closed { .. }) => abandoned(),
        // No event tells why.
        _ => Failure {
            message: "Workflow Update was rejected.".to_owned(),
            ..Default::default()
        },
    };
    failed("failed", failure)
}

fn failed(state: &'static str, failure: Failure) -> End {
    End {
        state,
        content_type: Some("application/json".to_owned()),
        body: failure::to_nexus(failure).to_string().into(),
    }
}

/// An operation has one result: the first payload, as content of its own type where there is one.
fn succeeded(result: Option<Payloads>) -> End {
    let payload = result.and_then(|r| r.payloads.into_iter().next());
    let (content_type, body) = match payload {
        Some(payload) => content(payload),
        None => (None, Bytes::new()),
    };
    End {
        state: "succeeded",
        content_type,
        body,
    }
}

fn content(payload: Payload) -> (Option<String>, Bytes) {
    let get = |key: &str| {
        let value = payload.metadata.get(key).map_or(&b""[..], |value| value);
        std::str::from_utf8(value).unwrap_or_default()
    };
    let message_type = get("messageType");
    let content_type = match (get("encoding"), payload.metadata.len()) {
        ("json/plain", 1) => "application/json".to_owned(),
        ("binary/plain", 1) => "application/octet-stream".to_owned(),
        ("binary/null", 1) => return (None, payload.data),
        ("json/protobuf", 2) if !message_type.is_empty() => {
            format!("application/json; format=protobuf; message-type={message_type:?}")
        }
        ("binary/protobuf", 2) if !message_type.is_empty() => {
            format!("application/x-protobuf; message-type={message_type:?}")
        }
        _ => {
            let whole = payload.encode_to_vec().into();
            return (Some("application/x-temporal-payload".to_owned()), whole);
        }
    };
    (Some(content_type), payload.data)
}
