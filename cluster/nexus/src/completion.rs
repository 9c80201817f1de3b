//! The request that tells a caller how an operation has ended.

use std::collections::HashMap;

use bytes::Bytes;
use http::{HeaderMap, Request};
use jiff::fmt::rfc2822;
use proto_ids::Timestamp;
use proto_messages::{meridian::nexus::v1::Completion, time};

use crate::{
    content, failure,
    header::{self, text},
    link,
};

const START_TIME: &str = "nexus-operation-start-time";
const CLOSE_TIME: &str = "nexus-operation-close-time";

/// The request to a callback that has this address and these headers, which go before those that the completion would set.
pub fn write(
    address: &str,
    own: &HashMap<String, String>,
    completion: Completion,
) -> Result<Request<Bytes>, http::Error> {
    let mut request = Request::post(address).body(Bytes::new())?;
    let headers = request.headers_mut();
    header::set(
        headers,
        header::STATE,
        completion
            .failure
            .as_ref()
            .map_or("succeeded", failure::state_of),
    )?;
    let body = match completion.failure {
        Some(failed) => {
            header::set(headers, "content-type", "application/json")?;
            failure::write(failed).to_string().into()
        }
        None => content::write(completion.result, headers)?,
    };
    if !completion.operation_token.is_empty() {
        header::set(
            headers,
            header::OPERATION_TOKEN,
            &completion.operation_token,
        )?;
    }
    if let Some(started) = completion.start_time.map(instant) {
        header::set(
            headers,
            START_TIME,
            &started.strftime("%a, %d %b %Y %H:%M:%S GMT").to_string(),
        )?;
    }
    if let Some(closed) = completion.close_time.map(instant) {
        header::set(headers, CLOSE_TIME, &closed.to_string())?;
    }
    for (name, value) in own {
        header::set(headers, name, value)?;
    }
    link::write(&completion.links, headers)?;
    header::introduce(headers);
    *request.body_mut() = body;
    Ok(request)
}

fn instant(at: prost_types::Timestamp) -> jiff::Timestamp {
    jiff::Timestamp::from_nanosecond(time::from_proto(&at).nanos().into()).unwrap_or_default()
}

/// Reads one; the error says what is wrong with it.
pub fn read(headers: &HeaderMap, body: Bytes) -> Result<Completion, String> {
    let moment =
        |name, parse: fn(&str) -> Result<jiff::Timestamp, jiff::Error>| match text(headers, name) {
            "" => Ok(None),
            told => {
                let nanos = parse(told)
                    .ok()
                    .and_then(|at| i64::try_from(at.as_nanosecond()).ok());
                let nanos = nanos.ok_or_else(|| format!("failed to parse the header {name}"))?;
                Ok::<_, String>(Some(time::to_proto(Timestamp::from_nanos(nanos))))
            }
        };
    let mut completion = Completion {
        operation_token: text(headers, header::OPERATION_TOKEN).to_owned(),
        start_time: moment(START_TIME, |told| {
            rfc2822::DateTimeParser::new().parse_timestamp(told)
        })?,
        close_time: moment(CLOSE_TIME, str::parse)?,
        links: link::read(headers).ok_or("failed to decode links from request headers")?,
        ..Completion::default()
    };
    match text(headers, header::STATE) {
        "succeeded" => {
            completion.result = Some(content::read(headers, body, "invalid result content")?)
        }
        "failed" | "canceled" if !header::is_json(headers) => {
            return Err(format!(
                "invalid request content type: {:?}",
                text(headers, "content-type")
            ));
        }
        state @ ("failed" | "canceled") => {
            let json = crate::bounded_json::parse(&body)
                .map_err(|_| "failed to decode Failure from request body")?;
            completion.failure = Some(failure::read_of_operation(&json, state));
        }
        other => return Err(format!("invalid request operation state: {other:?}")),
    }
    Ok(completion)
}
