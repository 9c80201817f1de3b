//! Why a call was not taken: a handler error, of a type that says whether to come again, or the lack of any answer.

use bytes::Bytes;
use http::{HeaderValue, Response, StatusCode};
use prost::Message;
use proto_messages::{
    google::rpc,
    meridian::nexus::v1::NexusAnswer,
    temporal::api::{
        enums::v1::NexusHandlerErrorRetryBehavior as Retry,
        failure::v1::{ApplicationFailureInfo, Failure, failure::FailureInfo},
    },
};
use serde_json::Value as Json;
use tonic::{Code, Status};

use crate::{failure, header};

const RETRYABLE: &str = "nexus-request-retryable";

/// The types of handler errors, their statuses, and whether another attempt may help when nothing else is said.
const TYPES: [(&str, u16, bool); 11] = [
    ("BAD_REQUEST", 400, false),
    ("UNAUTHENTICATED", 401, false),
    ("UNAUTHORIZED", 403, false),
    ("NOT_FOUND", 404, false),
    ("REQUEST_TIMEOUT", 408, true),
    ("CONFLICT", 409, false),
    ("RESOURCE_EXHAUSTED", 429, true),
    ("INTERNAL", 500, true),
    ("NOT_IMPLEMENTED", 501, false),
    ("UNAVAILABLE", 503, true),
    ("UPSTREAM_TIMEOUT", 520, true),
];

/// A handler error of a type such as `NOT_FOUND`.
pub fn handler_error(kind: &str, message: impl Into<String>) -> Failure {
    Failure {
        message: message.into(),
        failure_info: Some(failure::handler_error(kind.to_owned(), None)),
        ..Failure::default()
    }
}

/// The call did not reach a handler, or what came back makes no sense. Another attempt may help.
pub fn call_error(message: impl Into<String>) -> Failure {
    of_call(message.into(), false)
}

/// The same where none would.
pub fn final_call_error(message: impl Into<String>) -> Failure {
    of_call(message.into(), true)
}

fn of_call(message: String, non_retryable: bool) -> Failure {
    let info = ApplicationFailureInfo {
        r#type: "CallError".to_owned(),
        non_retryable,
        ..Default::default()
    };
    Failure {
        message,
        failure_info: Some(FailureInfo::ApplicationFailureInfo(info)),
        ..Failure::default()
    }
}

/// The answer that is nothing but this refusal.
pub fn answer(refusal: Failure) -> NexusAnswer {
    NexusAnswer {
        response: None,
        refusal: Some(refusal),
    }
}

/// What a refusal of this server's is to a Nexus caller.
pub fn of_status(status: &Status) -> Failure {
    let details = rpc::Status::decode(status.details())
        .unwrap_or_default()
        .details;
    let has = |name: &str| details.iter().any(|detail| detail.type_url.ends_with(name));
    let kind = match status.code() {
        _ if has(".NamespaceNotActiveFailure") => {
            return handler_error("UNAVAILABLE", "cluster inactive");
        }
        Code::AlreadyExists
        | Code::InvalidArgument
        | Code::FailedPrecondition
        | Code::OutOfRange => "BAD_REQUEST",
        Code::Aborted | Code::Unavailable => "UNAVAILABLE",
        Code::Unauthenticated => "UNAUTHENTICATED",
        Code::PermissionDenied => "UNAUTHORIZED",
        Code::NotFound => "NOT_FOUND",
        Code::ResourceExhausted => "RESOURCE_EXHAUSTED",
        Code::Unimplemented => "NOT_IMPLEMENTED",
        // tonic reports the expired deadline of a forwarded call as CANCELLED.
        Code::DeadlineExceeded | Code::Cancelled => "UPSTREAM_TIMEOUT",
        _ => "INTERNAL",
    };
    handler_error(kind, status.message())
}

/// Whether another attempt may end otherwise.
pub fn is_retryable(refusal: &Failure) -> bool {
    match &refusal.failure_info {
        Some(FailureInfo::NexusHandlerFailureInfo(info)) => match info.retry_behavior() {
            Retry::Unspecified => TYPES
                .iter()
                .all(|(kind, _, is_passing)| *is_passing || *kind != info.r#type),
            told => told == Retry::Retryable,
        },
        Some(FailureInfo::ApplicationFailureInfo(info)) => !info.non_retryable,
        _ => true,
    }
}

/// In a line.
pub fn text(refusal: &Failure) -> String {
    match (&refusal.failure_info, refusal.message.as_str()) {
        (Some(FailureInfo::NexusHandlerFailureInfo(info)), "") => {
            format!("handler error ({})", info.r#type)
        }
        (Some(FailureInfo::NexusHandlerFailureInfo(info)), said) => {
            format!("handler error ({}): {said}", info.r#type)
        }
        (_, said) => said.to_owned(),
    }
}

/// The answer over HTTP. A caller that does not read causes is told the cause alone.
pub fn write(mut refusal: Failure, request: &http::HeaderMap) -> Response<Bytes> {
    let (status, retry) = match &refusal.failure_info {
        Some(FailureInfo::NexusHandlerFailureInfo(info)) => {
            let known = TYPES.iter().find(|(kind, ..)| *kind == info.r#type);
            (
                known.map_or(500, |(_, status, _)| *status),
                info.retry_behavior(),
            )
        }
        _ => (500, Retry::Unspecified),
    };
    if header::text(request, header::FAILURE_SUPPORT) != "true"
        && let Some(cause) = refusal.cause.take()
    {
        refusal = *cause;
    }
    let mut response = json_response(status, &failure::write(refusal));
    if retry != Retry::Unspecified {
        let told = if retry == Retry::Retryable {
            "true"
        } else {
            "false"
        };
        response
            .headers_mut()
            .insert(RETRYABLE, HeaderValue::from_static(told));
    }
    response
}

/// Reads an answer that is none of those which the call may have.
pub fn read(response: &Response<Bytes>) -> Failure {
    let (status, told) = (
        response.status(),
        json_of(response).map(|json| failure::read(&json)),
    );
    let is_typed = |told: &&Failure| {
        matches!(
            told.failure_info,
            Some(FailureInfo::NexusHandlerFailureInfo(_))
        )
    };
    if let Some(typed) = told.as_ref().filter(is_typed) {
        return typed.clone();
    }
    let Some((kind, ..)) = TYPES.iter().find(|(_, known, _)| *known == status.as_u16()) else {
        let said = told.map(|told| told.message).unwrap_or_default();
        let colon = if said.is_empty() { "" } else { ": " };
        return call_error(format!(
            "unexpected response status: \"{status}\"{colon}{said}"
        ));
    };
    let is_retryable = header::text(response.headers(), RETRYABLE)
        .to_ascii_lowercase()
        .parse()
        .ok();
    Failure {
        failure_info: Some(failure::handler_error((*kind).to_owned(), is_retryable)),
        cause: told.map(Box::new),
        ..Failure::default()
    }
}

pub(crate) fn json_of(response: &Response<Bytes>) -> Option<Json> {
    header::is_json(response.headers()).then(|| crate::bounded_json::parse(response.body()).ok())?
}

pub(crate) fn json_response(status: u16, body: &Json) -> Response<Bytes> {
    let mut response = Response::new(body.to_string().into());
    *response.status_mut() =
        StatusCode::from_u16(status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    response
        .headers_mut()
        .insert("content-type", HeaderValue::from_static("application/json"));
    response
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_transport_timeout_is_an_upstream_timeout() {
        let expired = Status::from_error(Box::new(tonic::TimeoutExpired(())));
        assert_eq!(
            of_status(&expired),
            handler_error("UPSTREAM_TIMEOUT", expired.message())
        );
    }

    #[test]
    fn the_answer_says_whether_to_come_again() {
        let error = r#"{"message":"busy","metadata":{"type":"nexus.HandlerError"},"details":{"type":"CONFLICT","retryableOverride":true}}"#;
        for (status, retryable, body, wanted) in [
            (500, "", "", ("handler error (INTERNAL)", true)),
            (500, "false", "", ("handler error (INTERNAL)", false)),
            (404, "", "{}", ("handler error (NOT_FOUND)", false)),
            (
                502,
                "",
                r#"{"message":"m"}"#,
                ("unexpected response status: \"502 Bad Gateway\": m", true),
            ),
            (400, "", error, ("handler error (CONFLICT): busy", true)),
        ] {
            let response = Response::builder()
                .status(status)
                .header("content-type", "application/json")
                .header(RETRYABLE, retryable)
                .body(Bytes::from(body));
            let refusal = read(&response.expect("a response"));
            assert_eq!(
                (text(&refusal).as_str(), is_retryable(&refusal)),
                wanted,
                "{status} {body}"
            );
        }
    }
}
