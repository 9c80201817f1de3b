//! Converts API messages to and from protobuf JSON.

use std::sync::LazyLock;

use bytes::Bytes;
use prost::{Message, Name};
use prost_reflect::{DescriptorPool, DeserializeOptions, DynamicMessage, Kind, MessageDescriptor};
use proto_messages::Wire;
use serde_json::Value;

use crate::error::{ArchiveError, Result};

fn descriptor<M: Name>() -> Result<MessageDescriptor> {
    static POOL: LazyLock<DescriptorPool> =
        LazyLock::new(|| DescriptorPool::decode(proto_messages::DESCRIPTORS).unwrap_or_default());
    let name = M::full_name();
    POOL.get_message_by_name(&name)
        .ok_or_else(|| ArchiveError::Invalid(format!("no descriptor of {name}")))
}

/// Returns an encoded `M` in a form that serializes as protobuf JSON.
pub(crate) fn serializable<M: Name>(encoded: Bytes) -> Result<DynamicMessage> {
    DynamicMessage::decode(descriptor::<M>()?, encoded).map_err(ArchiveError::invalid)
}

/// Ignores unknown fields, and accepts the enum names of old Temporal releases.
pub(crate) fn parse<M: Name + Wire>(mut json: Value) -> Result<M> {
    let descriptor = descriptor::<M>()?;
    modernize_enums(&mut json, &Kind::Message(descriptor.clone()));
    let options = DeserializeOptions::new().deny_unknown_fields(false);
    let message = DynamicMessage::deserialize_with_options(descriptor, json, &options)
        .map_err(ArchiveError::damaged)?;
    M::from_wire(message.encode_to_vec().into()).map_err(ArchiveError::damaged)
}

/// Turns `TimedOut` of the enum `RetryState` into `RETRY_STATE_TIMED_OUT`.
pub(crate) fn modern_enum_name(enum_name: &str, value: &str) -> String {
    if !value.contains(char::is_lowercase) {
        return value.to_owned();
    }
    let mut name = String::new();
    for c in enum_name.chars().chain(value.chars()) {
        if c.is_ascii_uppercase() && !name.is_empty() {
            name.push('_');
        }
        name.push(c.to_ascii_uppercase());
    }
    name
}

fn modernize_enums(json: &mut Value, kind: &Kind) {
    match (json, kind) {
        (Value::String(value), Kind::Enum(values)) => {
            *value = modern_enum_name(values.name(), value)
        }
        (Value::Array(items), _) => items
            .iter_mut()
            .for_each(|item| modernize_enums(item, kind)),
        (Value::Object(fields), Kind::Message(message)) if !message.is_map_entry() => {
            for (name, value) in fields {
                if let Some(field) = message.get_field_by_json_name(name) {
                    modernize_enums(value, &field.kind());
                }
            }
        }
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use proto_messages::temporal::api::{enums::v1::EventType, history::v1::History};

    #[test]
    fn old_enum_names_and_unknown_fields_are_read() {
        let json = serde_json::json!({ "events": [{ "eventType": "WorkflowExecutionTimedOut", "later": 1 }] });
        let history: History = super::parse(json).unwrap();
        assert_eq!(
            history.events[0].event_type(),
            EventType::WorkflowExecutionTimedOut
        );
    }
}
