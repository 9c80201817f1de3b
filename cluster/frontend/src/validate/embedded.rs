//! Bounds the messages that a completion carries inside `Any` and `bytes`.
//!
//! The decoding budget of a request sees them as plain bytes, and the history service decodes them
//! later. An empty list element is two bytes on the wire, and hundreds in memory.

use std::sync::LazyLock;

use prost::{
    Name,
    encoding::{DecodeContext, WireType, decode_key, decode_varint, skip_field},
};
use prost_reflect::{DescriptorPool, Kind, MessageDescriptor};
use proto_messages::{
    nexus::SYSTEM_ENDPOINT,
    temporal::api::{
        command::v1::command::Attributes,
        workflowservice::v1::{
            RespondWorkflowTaskCompletedRequest, SignalWithStartWorkflowExecutionRequest,
        },
    },
};

use super::{Checked, refuse};

/// List elements and map entries in all embedded messages of one request.
const ELEMENTS_MAX: usize = 100_000;
/// Above the decoder's recursion limit, so that nothing deeper is ever allocated.
const DEPTH_MAX: usize = 128;

static POOL: LazyLock<DescriptorPool> =
    LazyLock::new(|| DescriptorPool::decode(proto_messages::DESCRIPTORS).unwrap_or_default());

/// Checks the bodies of protocol messages, and the inputs of operations on the system endpoint.
pub(crate) fn embedded_messages(request: &RespondWorkflowTaskCompletedRequest) -> Checked {
    let bodies = request.messages.iter().filter_map(|message| {
        let body = message.body.as_ref()?;
        Some((body.type_url.rsplit('/').next()?, &body.value[..]))
    });
    let inputs = request
        .commands
        .iter()
        .filter_map(|command| match &command.attributes {
            Some(Attributes::ScheduleNexusOperationCommandAttributes(a))
                if a.endpoint == SYSTEM_ENDPOINT =>
            {
                Some(&a.input.as_ref()?.data[..])
            }
            _ => None,
        });
    let bytes = bodies.clone().map(|(_, body)| body).chain(inputs.clone());
    // An element has at least a key and a length.
    if bytes.map(<[u8]>::len).sum::<usize>() <= 2 * ELEMENTS_MAX {
        return Ok(());
    }
    let input_type = SignalWithStartWorkflowExecutionRequest::full_name();
    let mut elements = 0;
    for (name, encoded) in bodies.chain(inputs.map(|input| (input_type.as_str(), input))) {
        // The history service decodes no message of an unknown type.
        let Some(message) = POOL.get_message_by_name(name) else {
            continue;
        };
        if count(&message, encoded, 0, &mut elements).is_none() {
            return refuse(match ELEMENTS_MAX < elements {
                true => format!(
                    "request has too many elements: its updates and system operations have more than \
                     {ELEMENTS_MAX} payloads, links or map entries"
                ),
                false => format!("request cannot be read: an embedded {name} is malformed"),
            });
        }
    }
    Ok(())
}

/// Returns `None` as soon as the limit is exceeded or the encoding is invalid.
fn count(
    message: &MessageDescriptor,
    mut encoded: &[u8],
    depth: usize,
    elements: &mut usize,
) -> Option<()> {
    while !encoded.is_empty() && depth <= DEPTH_MAX {
        let (number, wire_type) = decode_key(&mut encoded).ok()?;
        let (Some(field), WireType::LengthDelimited) = (message.get_field(number), wire_type)
        else {
            skip_field(wire_type, number, &mut encoded, DecodeContext::default()).ok()?;
            continue;
        };
        let length = usize::try_from(decode_varint(&mut encoded).ok()?).ok()?;
        let value = encoded.split_off(..length)?;
        *elements += usize::from(field.is_list() || field.is_map());
        if ELEMENTS_MAX < *elements {
            return None;
        }
        if let Kind::Message(nested) = field.kind() {
            count(&nested, value, depth + 1, elements)?;
        }
    }
    Some(())
}
