//! Nexus over HTTP: whatever a caller or a handler sends is read or refused, and what was read can be passed on.

use bytes::Bytes;
use cluster_nexus::{
    completion, link, operation, refusal,
    route::{Call, Route},
    token::CallbackToken,
};
use http::{HeaderName, HeaderValue, Request, Response};
use proto_messages::temporal::api::nexus::v1 as nexus;

use crate::{dice::Dice, texts::damaged};

const PATHS: [&str; 4] = [
    "/namespaces/a%20b/task-queues/q/nexus-services/s/o?callback=http%3A%2F%2Fa",
    "/nexus/endpoints/7/services/s/o/cancel?token=t",
    "/namespaces/n/nexus/callback",
    "/nexus/callback",
];
const HEADERS: &str = r#"content-type: application/json
nexus-operation-state: failed
nexus-operation-token: t
nexus-operation-start-time: Sat, 26 Dec 2026 10:00:00 GMT
nexus-operation-close-time: 2026-12-26T10:00:00.5Z
nexus-link: <temporal:///namespaces/n/workflows/w/r/history?eventID=1&eventType=WorkflowExecutionStarted&referenceType=EventReference>; type="temporal.api.common.v1.Link.WorkflowEvent"
nexus-callback-tenant: 7
nexus-request-retryable: true
request-timeout: 1.5s
temporal-nexus-failure-support: true
temporal-callback-token: {"v":1,"d":"CgFuEgF3GgFyKgFp"}"#;
const BODY: &str = r#"{
"message": "no", "token": "t", "state": "running",
"metadata": {"type": "nexus.HandlerError"},
"details": {"type": "INTERNAL", "retryableOverride": false, "state": "canceled"},
"cause": {
"message": "why",
"metadata": {"type": "temporal.api.failure.v1.Failure"},
"details": {"applicationFailureInfo": {"type": "T", "nonRetryable": true}}
}
}"#;

/// Reads so many damaged messages, each as a request and as an answer.
pub fn messages(seed: u64, count: usize) {
    let (mut dice, mut taken) = (Dice::new(seed), 0);
    for nth in 0..count {
        let mut parts = [PATHS[dice.below(PATHS.len())], HEADERS, BODY].map(str::to_owned);
        parts[nth % 3] = damaged(&mut dice, &parts[nth % 3]);
        let [path, headers, body] = parts;
        let Ok(mut request) = Request::post(path).body(Bytes::from(body)) else {
            continue;
        };
        request
            .headers_mut()
            .extend(headers.lines().filter_map(|line| {
                let (name, value) = line.split_once(": ")?;
                Some((
                    HeaderName::try_from(name).ok()?,
                    HeaderValue::try_from(value).ok()?,
                ))
            }));
        as_answer(&request, [200, 201, 202, 400, 424, 503][dice.below(6)]);
        taken += usize::from(as_request(request).is_some());
    }
    assert!(taken >= count / 4, "only {taken} of {count} were taken");
}

fn as_request(request: Request<Bytes>) -> Option<()> {
    let (head, body) = request.into_parts();
    let _ = cluster_nexus::read_duration(
        head.headers
            .get("request-timeout")
            .and_then(|value| value.to_str().ok())
            .unwrap_or_default(),
    );
    match Route::of(head.uri.path())?.read(&head, body).ok()? {
        Call::Dispatch(call) => drop(operation::write("http://a", call.request?)),
        Call::Complete(call) => {
            let (_, told) = (CallbackToken::read(&call.callback_token), call.completion?);
            drop(link::for_event(&told.links));
            drop(completion::write("http://a", &Default::default(), told));
        }
    }
    Some(())
}

fn as_answer(message: &Request<Bytes>, status: u16) {
    let mut response = Response::new(message.body().clone());
    *response.status_mut() = status.try_into().expect("a status");
    *response.headers_mut() = message.headers().clone();
    drop(refusal::text(&refusal::read(&response)));
    let start = nexus::Request {
        variant: Some(nexus::request::Variant::StartOperation(Default::default())),
        ..Default::default()
    };
    drop(operation::write_answer(
        operation::read_answer(&start, response),
        message.headers(),
    ));
}
