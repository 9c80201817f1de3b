//! Converts API messages to and from protobuf JSON.

use std::sync::LazyLock;

use bytes::Bytes;
use prost::{Message, Name};
use prost_reflect::{
    DescriptorPool, DeserializeOptions, DynamicMessage, Kind, MessageDescriptor, ReflectMessage,
    Value as Field,
};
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
    let mut message =
        DynamicMessage::decode(descriptor::<M>()?, encoded).map_err(ArchiveError::invalid)?;
    clamp_times(&mut message);
    Ok(message)
}

/// Replaces each duration and timestamp that JSON cannot show by the nearest that it can. Earlier
/// releases stored such values, and one of them would keep its run out of the archive.
fn clamp_times(message: &mut DynamicMessage) {
    const SECOND: i128 = 1_000_000_000;
    let (min, max) = match message.descriptor().full_name() {
        // 10,000 years.
        "google.protobuf.Duration" => (-315_576_000_000, 315_576_000_000),
        // The years 1 to 9999.
        "google.protobuf.Timestamp" => (-62_135_596_800, 253_402_300_799),
        _ => {
            return message
                .fields_mut()
                .for_each(|(_, value)| clamp_times_in(value));
        }
    };
    let seconds = message
        .get_field_by_name("seconds")
        .and_then(|v| v.as_i64());
    let nanos = message.get_field_by_name("nanos").and_then(|v| v.as_i32());
    let total = i128::from(seconds.unwrap_or(0)) * SECOND + i128::from(nanos.unwrap_or(0));
    let total = total.clamp(min * SECOND, (max + 1) * SECOND - 1);
    // Both parts of a duration have the same sign. The nanoseconds of a timestamp count forward.
    let (seconds, nanos) = match message.descriptor().name() {
        "Duration" => (total / SECOND, total % SECOND),
        _ => (total.div_euclid(SECOND), total.rem_euclid(SECOND)),
    };
    message.set_field_by_name("seconds", Field::I64(seconds as i64));
    message.set_field_by_name("nanos", Field::I32(nanos as i32));
}

fn clamp_times_in(value: &mut Field) {
    match value {
        Field::Message(message) => clamp_times(message),
        Field::List(items) => items.iter_mut().for_each(clamp_times_in),
        Field::Map(entries) => entries.values_mut().for_each(clamp_times_in),
        _ => {}
    }
}

/// Ignores unknown fields, and accepts the enum names of old Temporal releases.
pub(crate) fn parse<M: Name + Wire>(mut json: Value) -> Result<M> {
    let descriptor = descriptor::<M>()?;
    normalize(&mut json, &Kind::Message(descriptor.clone()));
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

/// Rewrites the values that the protobuf JSON parser would refuse.
fn normalize(json: &mut Value, kind: &Kind) {
    match (json, kind) {
        (Value::String(value), Kind::Enum(values)) => {
            *value = modern_enum_name(values.name(), value)
        }
        // The shortest text of the largest float is above that float when it is read as a double.
        (json @ Value::Number(_), Kind::Float) => {
            let number = json.as_f64().unwrap_or_default();
            *json = number.clamp(f32::MIN.into(), f32::MAX.into()).into();
        }
        (Value::Array(items), _) => items.iter_mut().for_each(|item| normalize(item, kind)),
        (Value::Object(fields), Kind::Message(message)) if !message.is_map_entry() => {
            for (name, value) in fields {
                if let Some(field) = message.get_field_by_json_name(name) {
                    normalize(value, &field.kind());
                }
            }
        }
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use prost_types::{Duration, Timestamp};
    use proto_messages::temporal::api::{
        common::v1::Priority,
        enums::v1::EventType,
        history::v1::{
            History, HistoryEvent, WorkflowExecutionStartedEventAttributes as Started,
            history_event::Attributes,
        },
    };

    use super::*;

    fn through_json(event: HistoryEvent) -> HistoryEvent {
        let batch = History {
            events: vec![event],
        }
        .to_wire();
        let json = serde_json::to_vec(&serializable::<History>(batch).unwrap()).unwrap();
        let mut read: History = parse(serde_json::from_slice(&json).unwrap()).unwrap();
        read.events.remove(0)
    }

    fn event(start: Started) -> HistoryEvent {
        HistoryEvent {
            attributes: Some(Attributes::WorkflowExecutionStartedEventAttributes(
                Box::new(start),
            )),
            ..Default::default()
        }
    }

    #[test]
    fn the_largest_floats_are_read_back() {
        for fairness_weight in [f32::MAX, f32::MIN, f32::INFINITY, 0.1] {
            let started = event(Started {
                priority: Some(Priority {
                    fairness_weight,
                    ..Default::default()
                }),
                ..Default::default()
            });
            assert_eq!(through_json(started.clone()), started);
        }
    }

    #[test]
    fn malformed_times_are_archived_as_the_nearest_valid_ones() {
        let with_timeout = |(seconds, nanos)| {
            event(Started {
                workflow_run_timeout: Some(Duration { seconds, nanos }),
                ..Default::default()
            })
        };
        for (stored, archived) in [
            ((-1, -5), (-1, -5)),
            ((-1, i32::MAX), (1, 147_483_647)),
            ((i64::MIN, 0), (-315_576_000_000, 0)),
            ((i64::MAX, -1), (315_576_000_000, 999_999_999)),
        ] {
            assert_eq!(through_json(with_timeout(stored)), with_timeout(archived));
        }
        let at = |(seconds, nanos)| HistoryEvent {
            event_time: Some(Timestamp { seconds, nanos }),
            ..Default::default()
        };
        for (stored, archived) in [
            ((5, -1), (4, 999_999_999)),
            ((i64::MAX, 0), (253_402_300_799, 999_999_999)),
        ] {
            assert_eq!(through_json(at(stored)), at(archived));
        }
    }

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
