//! Makes the request of an RPC out of a path, a query and a body.

use prost_reflect::{
    DynamicMessage, FieldDescriptor, Kind, MessageDescriptor, ReflectMessage, Value,
};
use serde_json::Value as Json;
use tonic::Status;

use crate::{body, json, route::Fields};

/// Names in a query that are about the answer's form.
pub(crate) const PRETTY: &str = "pretty";
/// See [`PRETTY`].
pub(crate) const NOT_SHORT: &str = "noPayloadShorthand";

/// Temporal's routes ignore the query of a request with a body. For these messages, an ignored
/// `?dryRun=true` would start a real failover.
const FAILOVER_PACKAGE: &str = "meridian.failover.v1";

/// Makes the request: the body first, then what the query says, then what the path says.
pub(crate) fn read(
    descriptor: &MessageDescriptor,
    fields: &Fields,
    query: &str,
    body: Option<&[u8]>,
    is_short: bool,
) -> Result<DynamicMessage, Status> {
    let mut message = match body {
        Some(body) if !body.trim_ascii().is_empty() => {
            body::read(body, descriptor, is_short).map_err(Status::invalid_argument)?
        }
        _ => DynamicMessage::new(descriptor.clone()),
    };
    let parameters = form_urlencoded::parse(query.as_bytes());
    for (name, value) in parameters.filter(|(name, _)| name != PRETTY && name != NOT_SHORT) {
        if body.is_none() {
            set(&mut message, &name, &value)?;
        } else if descriptor.package_name() == FAILOVER_PACKAGE {
            return Err(Status::invalid_argument(format!(
                "pass {name} in the request body, not in the query"
            )));
        }
    }
    for (name, value) in fields {
        set(&mut message, name, value)?;
    }
    Ok(message)
}

/// Sets the field of a path like `execution.workflow_id`, in the API's spelling or that of JSON. What the request does not
/// have is passed over, as Temporal's gateway does.
fn set(message: &mut DynamicMessage, path: &str, text: &str) -> Result<(), Status> {
    let (name, rest) = match path.split_once('.') {
        Some((name, rest)) => (name, Some(rest)),
        None => (path, None),
    };
    let descriptor = message.descriptor();
    let field = descriptor.get_field_by_name(name);
    let Some(field) = field.or_else(|| descriptor.get_field_by_json_name(name)) else {
        return Ok(());
    };
    if let Some(rest) = rest {
        return match message.get_field_mut(&field) {
            Value::Message(inner) => set(inner, rest, text),
            _ => Err(wrong(path, text)),
        };
    }
    let value = parse(&field, text).ok_or_else(|| wrong(path, text))?;
    match message.get_field_mut(&field) {
        Value::List(list) => list.push(value),
        Value::Map(_) => return Err(wrong(path, text)),
        single => *single = value,
    }
    Ok(())
}

fn wrong(path: &str, text: &str) -> Status {
    Status::invalid_argument(format!("{text:?} is not a valid value for {path}"))
}

/// Reads one value as JSON would have it: texts without quotes, everything else as it is.
fn parse(field: &FieldDescriptor, text: &str) -> Option<Value> {
    let as_text = Json::String(text.to_owned());
    Some(match field.kind() {
        Kind::String => Value::String(text.to_owned()),
        Kind::Bool => Value::Bool(boolean(text)?),
        Kind::Int32 | Kind::Sint32 | Kind::Sfixed32 => Value::I32(text.parse().ok()?),
        Kind::Int64 | Kind::Sint64 | Kind::Sfixed64 => Value::I64(text.parse().ok()?),
        Kind::Uint32 | Kind::Fixed32 => Value::U32(text.parse().ok()?),
        Kind::Uint64 | Kind::Fixed64 => Value::U64(text.parse().ok()?),
        Kind::Float => Value::F32(text.parse().ok()?),
        Kind::Double => Value::F64(text.parse().ok()?),
        Kind::Bytes => Value::Bytes(base64(text)?.into()),
        Kind::Enum(names) => {
            let named = json::enum_value(text, &names);
            let named = named
                .and_then(|name| names.get_value_by_name(&name))
                .map(|v| v.number());
            Value::EnumNumber(named.or_else(|| text.parse().ok())?)
        }
        // Times and durations are texts.
        Kind::Message(message) => {
            Value::Message(DynamicMessage::deserialize(message, as_text).ok()?)
        }
    })
}

/// Accepts the spellings that Temporal's gateway accepts.
fn boolean(text: &str) -> Option<bool> {
    match text {
        "1" | "t" | "T" | "true" | "True" | "TRUE" => Some(true),
        "0" | "f" | "F" | "false" | "False" | "FALSE" => Some(false),
        _ => None,
    }
}

/// Page tokens come back as they were given, or in the alphabet for addresses.
fn base64(text: &str) -> Option<Vec<u8>> {
    use base64::{
        Engine, alphabet,
        engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig},
    };
    let lenient =
        GeneralPurposeConfig::new().with_decode_padding_mode(DecodePaddingMode::Indifferent);
    let alphabet = match text.contains(['-', '_']) {
        true => &alphabet::URL_SAFE,
        false => &alphabet::STANDARD,
    };
    GeneralPurpose::new(alphabet, lenient).decode(text).ok()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::api::Api;

    fn made(name: &str, fields: &Fields, query: &str, body: Option<&str>) -> Result<Json, Status> {
        let descriptor = Api::get()
            .message(&format!("temporal.api.workflowservice.v1.{name}"))
            .expect(name);
        let message = read(&descriptor, fields, query, body.map(str::as_bytes), true)?;
        Ok(json::from_message(&message, true))
    }

    #[test]
    fn a_query_reaches_fields_of_every_kind() {
        let fields = vec![
            ("namespace", "n".to_owned()),
            ("execution.workflow_id", "w".to_owned()),
        ];
        let query = "maximumPageSize=7&waitNewEvent=true&execution.runId=r%201&nextPageToken=_-8&pretty&unknown=1\
                     &historyEventFilterType=CloseEvent";
        let made = made("GetWorkflowExecutionHistoryRequest", &fields, query, None).unwrap();
        let wanted = json!({
            "namespace": "n",
            "execution": { "workflowId": "w", "runId": "r 1" },
            "maximumPageSize": 7,
            "waitNewEvent": true,
            "nextPageToken": "/+8=",
            "historyEventFilterType": "HISTORY_EVENT_FILTER_TYPE_CLOSE_EVENT",
        });
        assert_eq!(made, wanted);
    }

    #[test]
    fn a_query_accepts_every_spelling_of_a_boolean() {
        let wait = |text: &str| {
            let query = format!("waitNewEvent={text}");
            made("GetWorkflowExecutionHistoryRequest", &vec![], &query, None)
        };
        for text in ["True", "TRUE", "1", "t"] {
            assert_eq!(wait(text).unwrap(), json!({ "waitNewEvent": true }));
        }
        for text in ["False", "0", "F"] {
            assert_eq!(wait(text).unwrap(), json!({}));
        }
        wait("yes").unwrap_err();
    }

    #[test]
    fn a_body_holds_the_rest() {
        let fields = vec![
            ("namespace", "n".to_owned()),
            ("workflow_id", "w".to_owned()),
        ];
        let body = r#"{ "workflowType": { "name": "t" }, "input": [1, "two"], "workflowRunTimeout": "90s", "workflowIdReusePolicy": "RejectDuplicate" }"#;
        let given = made("StartWorkflowExecutionRequest", &fields, "", Some(body)).unwrap();
        assert_eq!(given["input"], json!([1, "two"]));
        assert_eq!(given["workflowRunTimeout"], "90s");
        assert_eq!(
            given["workflowIdReusePolicy"],
            "WORKFLOW_ID_REUSE_POLICY_REJECT_DUPLICATE"
        );
        assert_eq!(given["workflowId"], "w");
        for wrong in ["{", r#"{ "workflowTyp": 1 }"#, "[]"] {
            made("StartWorkflowExecutionRequest", &fields, "", Some(wrong)).unwrap_err();
        }
    }
}
