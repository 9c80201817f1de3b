//! Prints history events, as protobuf JSON or as a table.

use anyhow::Context;
use prost_reflect::{DescriptorPool, DynamicMessage};
use serde_json::Value;

use crate::output;

/// Converts an encoded message to protobuf JSON.
pub(crate) fn to_json(message_name: &str, data: &[u8]) -> anyhow::Result<Value> {
    let pool = DescriptorPool::decode(proto_failover::DESCRIPTORS)?;
    let descriptor = pool.get_message_by_name(message_name);
    let message = DynamicMessage::decode(descriptor.context("its type is unknown")?, data)?;
    Ok(serde_json::to_value(message)?)
}

/// Removes a repeated field from a message.
pub(crate) fn take_list(message: &mut Value, field: &str) -> Vec<Value> {
    let list = message.get_mut(field).and_then(Value::as_array_mut);
    list.map(std::mem::take).unwrap_or_default()
}

/// Returns one row for each event, without its attributes.
pub(crate) fn table(events: &[Value]) -> Vec<String> {
    let rows = events.iter().map(|event| {
        let cells = ["eventId", "version", "eventTime", "eventType"].map(|field| {
            let value = event[field].as_str().unwrap_or("-");
            value.trim_start_matches("EVENT_TYPE_").to_owned()
        });
        cells.to_vec()
    });
    output::table(&["event", "version", "time", "type"], rows)
}
