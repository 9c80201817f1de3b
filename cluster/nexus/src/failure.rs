//! Failures as Nexus has them: in JSON, a cause within the other. What Nexus knows of a failure stands in fields of its own; the rest,
//! for those who know Temporal's, in the details.

use std::sync::LazyLock;

use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use prost::{Message, Name};
use prost_reflect::{DescriptorPool, DeserializeOptions, DynamicMessage};
use proto_messages::temporal::api::{
    common::v1::{Payload, Payloads},
    enums::v1::NexusHandlerErrorRetryBehavior as Retry,
    failure::v1::{ApplicationFailureInfo, Failure, NexusHandlerFailureInfo, failure::FailureInfo},
    nexus::v1 as nexus,
};
use serde_json::{Value as Json, json};

use crate::bounded_json;

/// Types that a failure's metadata may name.
const TEMPORAL: &str = "temporal.api.failure.v1.Failure";
const HANDLER_ERROR: &str = "nexus.HandlerError";
const OPERATION_ERROR: &str = "nexus.OperationError";

/// In the metadata of an operation error that says nothing but its state: its cause is the failure.
const UNWRAP: &str = "unwrap-error";

/// Failures within one another that are kept. An event with a hundred could not be read again.
const DEPTH_MAX: usize = 20;

/// Read for the first failure that crosses; few servers see any.
static POOL: LazyLock<Option<DescriptorPool>> =
    LazyLock::new(|| DescriptorPool::decode(proto_messages::DESCRIPTORS).ok());

/// The failure of an operation in the state `failed` or `canceled`. Its state can be told from it.
pub fn in_state(state: &str, mut failure: Failure) -> Failure {
    match (state == "canceled", is_canceled(&failure)) {
        (true, false) => {
            failure.failure_info = Some(FailureInfo::CanceledFailureInfo(Default::default()))
        }
        (false, true) => {
            return Failure {
                message: failure.message.clone(),
                failure_info: Some(operation_error()),
                cause: Some(Box::new(failure)),
                ..Failure::default()
            };
        }
        _ => {}
    }
    failure
}

/// Whether it says that its operation was canceled.
pub fn is_canceled(failure: &Failure) -> bool {
    matches!(
        failure.failure_info,
        Some(FailureInfo::CanceledFailureInfo(_))
    )
}

pub(crate) fn state_of(failure: &Failure) -> &'static str {
    if is_canceled(failure) {
        "canceled"
    } else {
        "failed"
    }
}

/// Reads a failure in the form that older workers answer in; `None` when its details are no JSON.
pub fn of_older_worker(told: &nexus::Failure) -> Option<Failure> {
    fn to_json(told: &nexus::Failure) -> Option<Json> {
        let mut json = json!({ "message": told.message, "stackTrace": told.stack_trace });
        if !told.metadata.is_empty() {
            json["metadata"] = json!(told.metadata);
        }
        if !told.details.is_empty() {
            json["details"] = bounded_json::parse(&told.details).ok()?;
        }
        if let Some(cause) = &told.cause {
            json["cause"] = to_json(cause)?;
        }
        Some(json)
    }
    to_json(told).map(|json| read(&json))
}

/// The body that tells of an operation's failure, to a caller that reads causes.
pub(crate) fn write_wrapped(failure: Failure) -> Json {
    json!({
        "message": "operation error",
        "metadata": { "type": OPERATION_ERROR, UNWRAP: "true" },
        "details": { "state": state_of(&failure) },
        "cause": write(failure),
    })
}

/// Reads the body that tells of an operation's failure. The state is what the headers say.
pub(crate) fn read_of_operation(json: &Json, state: &str) -> Failure {
    let is_typed = json["metadata"]["type"] == OPERATION_ERROR;
    let state = json["details"]["state"]
        .as_str()
        .filter(|_| is_typed)
        .unwrap_or(state);
    let is_wrapped = json["metadata"][UNWRAP] == "true" && json["cause"].is_object();
    in_state(state, read(if is_wrapped { &json["cause"] } else { json }))
}

pub(crate) fn write(mut failure: Failure) -> Json {
    let mut nexus = json!({ "message": std::mem::take(&mut failure.message) });
    if !failure.stack_trace.is_empty() {
        nexus["stackTrace"] = std::mem::take(&mut failure.stack_trace).into();
    }
    if let Some(cause) = failure.cause.take() {
        nexus["cause"] = write(*cause);
    }
    let Some(FailureInfo::NexusHandlerFailureInfo(info)) = &failure.failure_info else {
        nexus["metadata"] = json!({ "type": TEMPORAL });
        nexus["details"] = message_to_json(&failure).unwrap_or_default();
        return nexus;
    };
    nexus["metadata"] = json!({ "type": HANDLER_ERROR });
    nexus["details"] = json!({ "type": info.r#type });
    if info.retry_behavior() != Retry::Unspecified {
        nexus["details"]["retryableOverride"] = (info.retry_behavior() == Retry::Retryable).into();
    }
    if let Some(attributes) = failure
        .encoded_attributes
        .as_ref()
        .and_then(message_to_json)
    {
        nexus["details"]["encodedAttributes"] =
            URL_SAFE_NO_PAD.encode(attributes.to_string()).into();
    }
    nexus
}

/// Whatever the JSON is, it makes a failure: what is not understood goes into the details of an application's.
pub(crate) fn read(json: &Json) -> Failure {
    let mut failure = read_chain(json);
    let mut last = Some(&mut failure);
    for _ in 1..DEPTH_MAX {
        last = last.and_then(|failure| failure.cause.as_deref_mut());
    }
    if let Some(last) = last {
        last.cause = None;
    }
    failure
}

fn read_chain(json: &Json) -> Failure {
    let (text, details) = (
        |of: &Json| of.as_str().unwrap_or_default().to_owned(),
        &json["details"],
    );
    let of_info = |info| Failure {
        failure_info: Some(info),
        ..Failure::default()
    };
    let known = match json["metadata"]["type"].as_str() {
        Some(TEMPORAL) => message_from_json(details),
        Some(OPERATION_ERROR) if details["state"] == "canceled" => Some(of_info(
            FailureInfo::CanceledFailureInfo(Default::default()),
        )),
        Some(OPERATION_ERROR) => Some(of_info(operation_error())),
        Some(HANDLER_ERROR) => Some(Failure {
            encoded_attributes: encoded_attributes(&details["encodedAttributes"]),
            ..of_info(handler_error(
                text(&details["type"]),
                details["retryableOverride"].as_bool(),
            ))
        }),
        _ if json["metadata"].is_null() && details.is_null() => Some(Failure::default()),
        _ => None,
    };
    let mut failure = known.unwrap_or_else(|| of_info(foreign(json)));
    (failure.message, failure.stack_trace) = (text(&json["message"]), text(&json["stackTrace"]));
    if json["cause"].is_object() {
        failure.cause = Some(Box::new(read_chain(&json["cause"])));
    }
    failure
}

pub(crate) fn handler_error(kind: String, is_retryable: Option<bool>) -> FailureInfo {
    let retry = match is_retryable {
        Some(true) => Retry::Retryable,
        Some(false) => Retry::NonRetryable,
        None => Retry::Unspecified,
    };
    FailureInfo::NexusHandlerFailureInfo(NexusHandlerFailureInfo {
        r#type: kind,
        retry_behavior: retry.into(),
    })
}

fn operation_error() -> FailureInfo {
    FailureInfo::ApplicationFailureInfo(ApplicationFailureInfo {
        r#type: "OperationError".to_owned(),
        non_retryable: true,
        ..Default::default()
    })
}

/// Of a failure that no Temporal SDK has made.
fn foreign(json: &Json) -> FailureInfo {
    let told = json!({ "metadata": json["metadata"], "details": json["details"] });
    let payload = Payload {
        metadata: [("encoding".to_owned(), "json/plain".into())].into(),
        data: told.to_string().into(),
        ..Payload::default()
    };
    FailureInfo::ApplicationFailureInfo(ApplicationFailureInfo {
        r#type: "NexusFailure".to_owned(),
        details: Some(Payloads {
            payloads: vec![payload],
        }),
        ..Default::default()
    })
}

fn encoded_attributes(encoded: &Json) -> Option<Payload> {
    let text = URL_SAFE_NO_PAD.decode(encoded.as_str()?).ok()?;
    message_from_json(&bounded_json::parse(&text).ok()?)
}

fn message_to_json<M: Message + Name>(message: &M) -> Option<Json> {
    let mut dynamic = DynamicMessage::new(POOL.as_ref()?.get_message_by_name(&M::full_name())?);
    dynamic.transcode_from(message).ok()?;
    serde_json::to_value(&dynamic).ok()
}

fn message_from_json<M: Message + Name + Default>(json: &Json) -> Option<M> {
    let descriptor = POOL.as_ref()?.get_message_by_name(&M::full_name())?;
    let options = DeserializeOptions::new().deny_unknown_fields(false);
    let dynamic = DynamicMessage::deserialize_with_options(descriptor, json, &options);
    dynamic.ok()?.transcode_to().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failure_comes_back_with_its_types_and_causes() {
        let application = Failure {
            message: "no funds".into(),
            stack_trace: "here".into(),
            source: "GoSDK".into(),
            failure_info: Some(operation_error()),
            ..Failure::default()
        };
        let handler = Failure {
            message: "busy".into(),
            encoded_attributes: Some(Payload {
                data: "secret".into(),
                ..Payload::default()
            }),
            failure_info: Some(handler_error("CONFLICT".into(), Some(true))),
            cause: Some(Box::new(application.clone())),
            ..Failure::default()
        };
        assert_eq!(read(&write(handler.clone())), handler);
        let canceled = in_state("canceled", application.clone());
        for failure in [application, canceled] {
            assert_eq!(
                read_of_operation(&write_wrapped(failure.clone()), ""),
                failure
            );
            assert_eq!(
                read_of_operation(&write(failure.clone()), state_of(&failure)),
                failure
            );
        }
    }

    #[test]
    fn a_chain_of_causes_is_cut_where_it_could_not_be_stored() {
        let deep = (0..120).fold(
            json!({}),
            |cause, _| json!({ "message": "m", "cause": cause }),
        );
        let failure = read(&deep);
        let chain = std::iter::successors(Some(&failure), |failure| failure.cause.as_deref());
        assert_eq!(chain.count(), DEPTH_MAX);
    }
}
