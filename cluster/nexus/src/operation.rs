//! Requests to start or cancel an operation, and their answers.

use std::collections::HashMap;

use bytes::Bytes;
use http::{HeaderMap, Response, StatusCode, request::Parts};
use proto_messages::{
    meridian::nexus::v1::NexusAnswer,
    temporal::api::nexus::v1::{
        self as nexus, CancelOperationRequest, Request, StartOperationRequest,
        StartOperationResponse,
        request::{Capabilities, Variant as Asked},
        response::Variant as Answered,
        start_operation_response::{Async, Sync, Variant as Started},
    },
};
use serde_json::json;

use crate::{
    content, failure,
    header::{self, escaped, text},
    link, refusal,
};

const REQUEST_ID: &str = "nexus-request-id";
/// Stands before the names of the headers that the completion is to have.
const OF_CALLBACK: &str = "nexus-callback-";
/// Headers of the way here, which no handler is told.
const OF_THE_WAY: [&str; 7] = [
    "accept-encoding",
    "x-forwarded-for",
    "xdc-redirection",
    "xdc-redirection-api",
    "xdc-redirection-source-cell",
    header::FAILURE_SUPPORT,
    header::OPERATION_TOKEN,
];

/// The request to the handler whose services are below this address.
pub fn write(address: &str, request: Request) -> Result<http::Request<Bytes>, http::Error> {
    let (address, query) = address.split_once('?').unwrap_or((address, ""));
    let to = |service, name| {
        format!(
            "{}/{}/{}",
            address.trim_end_matches('/'),
            escaped(service),
            escaped(name)
        )
    };
    let (mut headers, mut query) = (HeaderMap::new(), query.to_owned());
    let (path, body) = match &request.variant {
        Some(Asked::StartOperation(start)) => {
            if !start.callback.is_empty() {
                let and = if query.is_empty() { "" } else { "&" };
                query = format!("{query}{and}callback={}", escaped(&start.callback));
            }
            for (name, value) in &start.callback_header {
                header::set(&mut headers, &format!("{OF_CALLBACK}{name}"), value)?;
            }
            header::set(&mut headers, REQUEST_ID, &start.request_id)?;
            link::write(&start.links, &mut headers)?;
            (
                to(&start.service, &start.operation),
                content::write(start.payload.clone(), &mut headers)?,
            )
        }
        Some(Asked::CancelOperation(cancel)) => {
            header::set(
                &mut headers,
                header::OPERATION_TOKEN,
                &cancel.operation_token,
            )?;
            (
                to(&cancel.service, &cancel.operation) + "/cancel",
                Bytes::new(),
            )
        }
        None => (address.to_owned(), Bytes::new()),
    };
    for (name, value) in &request.header {
        if !headers.contains_key(name) {
            header::set(&mut headers, name, value)?;
        }
    }
    if request
        .capabilities
        .is_some_and(|can| can.temporal_failure_responses)
    {
        header::set(&mut headers, header::FAILURE_SUPPORT, "true")?;
    }
    header::introduce(&mut headers);
    let uri = if query.is_empty() {
        path
    } else {
        format!("{path}?{query}")
    };
    let mut made = http::Request::post(uri).body(body)?;
    *made.headers_mut() = headers;
    Ok(made)
}

pub(crate) fn read_start(
    service: &str,
    name: &str,
    head: &Parts,
    body: Bytes,
) -> Result<Request, String> {
    let headers = &head.headers;
    let start = StartOperationRequest {
        service: service.to_owned(),
        operation: name.to_owned(),
        request_id: text(headers, REQUEST_ID).to_owned(),
        callback: header::parameter(head.uri.query().unwrap_or_default(), "callback"),
        payload: Some(content::read(headers, body, "invalid input")?),
        callback_header: chosen(headers, |name| name.strip_prefix(OF_CALLBACK)),
        links: link::read(headers).ok_or("invalid \"nexus-link\" header")?,
    };
    Ok(with_headers(Asked::StartOperation(start), headers))
}

/// Older callers have the operation's token in the path.
pub(crate) fn read_cancel(
    service: &str,
    name: &str,
    in_path: &str,
    head: &Parts,
) -> Result<Request, String> {
    let in_query = header::parameter(head.uri.query().unwrap_or_default(), "token");
    let mut tokens = [
        in_path,
        text(&head.headers, header::OPERATION_TOKEN),
        &in_query,
    ]
    .into_iter();
    let token = tokens
        .find(|token| !token.is_empty())
        .ok_or("missing operation token")?;
    Ok(with_headers(cancel(service, name, token), &head.headers))
}

/// The request to cancel the operation that has this token.
#[expect(deprecated, reason = "older workers read the token there")]
pub fn cancel(service: &str, name: &str, token: &str) -> Asked {
    Asked::CancelOperation(CancelOperationRequest {
        service: service.to_owned(),
        operation: name.to_owned(),
        operation_id: token.to_owned(),
        operation_token: token.to_owned(),
    })
}

fn with_headers(asked: Asked, headers: &HeaderMap) -> Request {
    let is_for_handler = |name: &&str| {
        let is_of_way =
            OF_THE_WAY.contains(name) || header::OF_CONNECTION.iter().any(|own| own == *name);
        !is_of_way && !name.starts_with("content-") && !name.starts_with(OF_CALLBACK)
    };
    Request {
        header: chosen(headers, |name| Some(name).filter(is_for_handler)),
        capabilities: Some(Capabilities {
            temporal_failure_responses: text(headers, header::FAILURE_SUPPORT) == "true",
        }),
        variant: Some(asked),
        ..Request::default()
    }
}

/// The headers that `choose` has a name for.
fn chosen(headers: &HeaderMap, choose: impl Fn(&str) -> Option<&str>) -> HashMap<String, String> {
    let names = headers.keys().map(http::HeaderName::as_str);
    names
        .filter_map(|name| Some((choose(name)?.to_owned(), text(headers, name).to_owned())))
        .collect()
}

/// The answer over HTTP to a request with these headers. One that says nothing is that to a completion.
pub fn write_answer(answer: NexusAnswer, request: &HeaderMap) -> Response<Bytes> {
    if let Some(refused) = answer.refusal {
        return refusal::write(refused, request);
    }
    let written = match answer.response.and_then(|response| response.variant) {
        Some(Answered::StartOperation(started)) => write_started(started.variant, request),
        Some(Answered::CancelOperation(_)) => Response::builder()
            .status(StatusCode::ACCEPTED)
            .body(Bytes::new()),
        None => Ok(Response::default()),
    };
    written.unwrap_or_else(|error| {
        let refused = refusal::handler_error(
            "INTERNAL",
            format!("the handler's answer cannot be sent: {error}"),
        );
        refusal::write(refused, request)
    })
}

fn write_started(
    started: Option<Started>,
    request: &HeaderMap,
) -> Result<Response<Bytes>, http::Error> {
    let mut response = Response::default();
    match started {
        Some(Started::SyncSuccess(done)) => {
            link::write(&done.links, response.headers_mut())?;
            *response.body_mut() = content::write(done.payload, response.headers_mut())?;
        }
        Some(Started::AsyncSuccess(running)) => {
            response = refusal::json_response(
                201,
                &json!({ "token": running.operation_token, "state": "running" }),
            );
            link::write(&running.links, response.headers_mut())?;
        }
        Some(Started::Failure(failed)) => {
            let state = failure::state_of(&failed);
            let body = match text(request, header::FAILURE_SUPPORT) {
                "true" => failure::write_wrapped(failed),
                _ => failure::write(failed),
            };
            response = refusal::json_response(424, &body);
            header::set(response.headers_mut(), header::STATE, state)?;
        }
        _ => {
            response = refusal::write(refusal::handler_error("INTERNAL", "empty outcome"), request)
        }
    }
    Ok(response)
}

/// Reads the answer to a request.
pub fn read_answer(request: &Request, response: Response<Bytes>) -> NexusAnswer {
    let answered = match (&request.variant, response.status().as_u16()) {
        (Some(Asked::CancelOperation(_)), 202) => Ok(Answered::CancelOperation(Default::default())),
        (Some(Asked::StartOperation(_)), 200 | 201 | 424) => match read_started(response) {
            Ok(started) => Ok(Answered::StartOperation(StartOperationResponse {
                variant: Some(started),
            })),
            Err(what) => Err(refusal::call_error(format!(
                "the handler's answer has {what}"
            ))),
        },
        _ => Err(refusal::read(&response)),
    };
    match answered {
        Ok(answered) => NexusAnswer {
            response: Some(nexus::Response {
                variant: Some(answered),
            }),
            refusal: None,
        },
        Err(refused) => refusal::answer(refused),
    }
}

fn read_started(response: Response<Bytes>) -> Result<Started, &'static str> {
    let links = link::read(response.headers()).ok_or("an invalid links header")?;
    if response.status() == StatusCode::OK {
        let (head, body) = response.into_parts();
        let payload = content::read(&head.headers, body, "an invalid result")?;
        return Ok(Started::SyncSuccess(Sync {
            payload: Some(payload),
            links,
        }));
    }
    let body = refusal::json_of(&response).ok_or("no JSON")?;
    if response.status() == StatusCode::FAILED_DEPENDENCY {
        return Ok(Started::Failure(failure::read_of_operation(
            &body,
            text(response.headers(), header::STATE),
        )));
    }
    let token = body["token"]
        .as_str()
        .filter(|token| !token.is_empty() && body["state"] == "running");
    Ok(Started::AsyncSuccess(Async {
        operation_token: token.ok_or("no token of a running operation")?.to_owned(),
        links,
        ..Async::default()
    }))
}
