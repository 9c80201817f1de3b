//! Finds unknown fields in encoded events. The scan skips strings and payload data by their length,
//! and allocates only when it finds an unknown field.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
    sync::LazyLock,
};

use prost::{
    Message,
    encoding::{DecodeContext, WireType, decode_key, decode_varint, skip_field},
};
use prost_types::{DescriptorProto, FileDescriptorSet};

/// The limit on names, because a peer can send any field numbers.
pub(super) const NAMES_MAX: usize = 16;

/// The nesting beyond which prost rejects a message.
const DEPTH_MAX: u32 = 100;

/// `History` first, then every message that it can contain.
static MESSAGES: LazyLock<Vec<KnownMessage>> = LazyLock::new(known_messages);

struct KnownMessage {
    name: String,
    fields: BTreeMap<u32, KnownField>,
    /// Fields that the API has removed. Old histories still have them, but no SDK reads them.
    reserved: Vec<Range<i32>>,
}

enum KnownField {
    Scalar,
    /// Holds the message with this index in [`MESSAGES`].
    Message(usize),
}

/// The unknown fields of some batches.
#[derive(Default)]
pub(super) struct UnknownFields {
    pub count: u64,
    /// The first distinct fields, such as `HistoryEvent.305`.
    pub names: BTreeSet<String>,
}

impl UnknownFields {
    /// Scans an encoded `History`, up to any malformed part. The decoder reports those.
    pub(super) fn scan_batch(&mut self, batch: &[u8]) {
        self.scan(&MESSAGES[0], batch, DEPTH_MAX);
    }

    fn scan(&mut self, message: &KnownMessage, mut encoded: &[u8], depth_left: u32) -> Option<()> {
        while !encoded.is_empty() {
            let (number, wire_type) = decode_key(&mut encoded).ok()?;
            let field = message.fields.get(&number);
            if let (Some(KnownField::Message(index)), WireType::LengthDelimited) =
                (field, wire_type)
            {
                let length = usize::try_from(decode_varint(&mut encoded).ok()?).ok()?;
                let nested = encoded.split_off(..length)?;
                self.scan(&MESSAGES[*index], nested, depth_left.checked_sub(1)?)?;
                continue;
            }
            skip_field(wire_type, number, &mut encoded, DecodeContext::default()).ok()?;
            let is_reserved = |range: &Range<i32>| range.contains(&number.cast_signed());
            if field.is_none() && !message.reserved.iter().any(is_reserved) {
                self.count += 1;
                if self.names.len() < NAMES_MAX {
                    self.names.insert(format!("{}.{number}", message.name));
                }
            }
        }
        Some(())
    }
}

fn known_messages() -> Vec<KnownMessage> {
    let files = FileDescriptorSet::decode(proto_messages::DESCRIPTORS)
        .expect("the build script encoded the descriptors");
    let mut by_name = BTreeMap::new();
    for file in &files.file {
        index_by_name(
            &format!(".{}", file.package()),
            &file.message_type,
            &mut by_name,
        );
    }
    // A breadth-first search. A message's position in `queue` is its index in the result.
    let mut queue = vec![".temporal.api.history.v1.History"];
    let mut messages = Vec::new();
    while let Some(message) = queue.get(messages.len()).map(|name| by_name[*name]) {
        let mut fields = BTreeMap::new();
        for field in &message.field {
            let name = field.type_name();
            let known = if !by_name.contains_key(name) {
                KnownField::Scalar
            } else if let Some(index) = queue.iter().position(|queued| *queued == name) {
                KnownField::Message(index)
            } else {
                queue.push(name);
                KnownField::Message(queue.len() - 1)
            };
            fields.insert(field.number().cast_unsigned(), known);
        }
        let reserved = message.reserved_range.iter();
        messages.push(KnownMessage {
            name: message.name().to_owned(),
            fields,
            reserved: reserved.map(|range| range.start()..range.end()).collect(),
        });
    }
    messages
}

fn index_by_name<'a>(
    scope: &str,
    messages: &'a [DescriptorProto],
    by_name: &mut BTreeMap<String, &'a DescriptorProto>,
) {
    for message in messages {
        let name = format!("{scope}.{}", message.name());
        index_by_name(&name, &message.nested_type, by_name);
        by_name.insert(name, message);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Encodes an empty field that is nested in the fields before it in `path`.
    fn nested(path: &[u32]) -> Vec<u8> {
        path.iter().rfold(Vec::new(), |inner, number| {
            let mut outer = Vec::new();
            prost::encoding::bytes::encode(*number, &inner, &mut outer);
            outer
        })
    }

    fn scanned(batch: &[u8]) -> UnknownFields {
        let mut found = UnknownFields::default();
        found.scan_batch(batch);
        found
    }

    #[test]
    fn unknown_fields_are_found_at_any_depth() {
        let found = scanned(&[nested(&[1, 900]), nested(&[1, 6, 1, 7])].concat());
        assert_eq!(
            Vec::from_iter(found.names),
            ["HistoryEvent.900", "WorkflowType.7"]
        );
    }

    #[test]
    fn known_and_reserved_fields_are_not_reported() {
        assert_eq!(scanned(&nested(&[1, 6, 44, 1])).count, 0);
        assert_eq!(scanned(&nested(&[1, 6, 36])).count, 0);
    }

    #[test]
    fn names_and_nesting_are_bounded() {
        let many = Vec::from_iter((900..1_000).flat_map(|number| nested(&[1, number])));
        let found = scanned(&many);
        assert_eq!((found.count, found.names.len()), (100, NAMES_MAX));
        assert_eq!(scanned(&many[..many.len() - 1]).count, 99);
        let causes = [&[1, 8, 1][..], &[4; 200], &[900]].concat();
        assert_eq!(scanned(&nested(&causes)).count, 0);
    }
}
