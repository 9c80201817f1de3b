//! The canonical hash of one event.
//!
//! The event is encoded by this build, which removes differences between encoders, such as explicit
//! default values. The hash of a message is the sum of the hashes of its fields. Each field is
//! seeded with its number and, unless it is a map entry, with its position among its repetitions.
//!
//! Only the fields listed in `fields.txt` count. A cluster drops the fields that its API version
//! does not define, so a later release has to ignore them to compute the same hash.

use std::sync::LazyLock;

use prost::encoding::decode_varint;
use proto_messages::{Wire, temporal::api::history::v1::HistoryEvent};
use xxhash_rust::xxh3::xxh3_128_with_seed;

/// Spreads the field number and position over all bits of a seed.
const SEED_MULTIPLIER: u64 = 0x9e37_79b9_7f4a_7c15;

/// How each field is hashed, by message and field number. Message 0 is `HistoryEvent`.
static MESSAGES: LazyLock<Vec<Vec<Field>>> = LazyLock::new(|| parse(include_str!("fields.txt")));

#[derive(Clone, Copy, Default)]
enum Field {
    #[default]
    Ignored,
    /// Hashed as it is encoded.
    Scalar,
    /// Holds the message with this index.
    Message(u16),
    /// A map whose entries are the message with this index.
    Map(u16),
}

/// Returns the hash of an event.
pub(super) fn of(event: &HistoryEvent) -> u128 {
    let sum = sum_of_fields(&MESSAGES, 0, &event.to_wire());
    xxh3_128_with_seed(&sum.to_be_bytes(), 0)
}

/// `encoded` comes from prost, so it is well formed and the repetitions of a field are adjacent.
fn sum_of_fields(messages: &[Vec<Field>], message: u16, mut encoded: &[u8]) -> u128 {
    let fields = &messages[usize::from(message)];
    let (mut sum, mut previous, mut position) = (0_u128, 0, 0);
    while let Some((number, value)) = next_field(&mut encoded) {
        position = if number == previous { position + 1 } else { 0 };
        previous = number;
        let hash = |bytes: &[u8], position: u64| {
            let seed = ((number << 32) | position).wrapping_mul(SEED_MULTIPLIER);
            xxh3_128_with_seed(bytes, seed)
        };
        let nested = |message| sum_of_fields(messages, message, value).to_be_bytes();
        let field = fields.get(number as usize).copied().unwrap_or_default();
        sum = sum.wrapping_add(match field {
            Field::Ignored => 0,
            Field::Scalar => hash(value, position),
            Field::Message(message) => hash(&nested(message), position),
            Field::Map(entry) => hash(&nested(entry), 0),
        });
    }
    sum
}

/// Splits off the next field and returns its number and encoded value.
fn next_field<'a>(encoded: &mut &'a [u8]) -> Option<(u64, &'a [u8])> {
    if encoded.is_empty() {
        return None;
    }
    let key = decode_varint(encoded).ok()?;
    let len = match key & 7 {
        0 => encoded.iter().position(|byte| byte & 0x80 == 0)? + 1,
        1 => 8,
        2 => usize::try_from(decode_varint(encoded).ok()?).ok()?,
        5 => 4,
        _ => return None,
    };
    let (value, rest) = encoded.split_at_checked(len)?;
    *encoded = rest;
    Some((key >> 3, value))
}

fn parse(table: &str) -> Vec<Vec<Field>> {
    let lines = || table.lines().filter(|line| !line.starts_with('#'));
    let names: Vec<_> = lines().filter_map(|line| line.split(' ').next()).collect();
    let index = |name: &str| {
        let found = names.iter().position(|listed| *listed == name);
        found.expect("fields.txt lists every message that it refers to") as u16
    };
    let message = |line: &str| {
        let mut fields = Vec::new();
        for word in line.split(' ').skip(1) {
            let (number, field) = match (word.split_once('='), word.split_once('*')) {
                (Some((number, name)), _) => (number, Field::Message(index(name))),
                (_, Some((number, name))) => (number, Field::Map(index(name))),
                _ => (word, Field::Scalar),
            };
            let number: usize = number.parse().expect("fields.txt has field numbers");
            fields.resize(fields.len().max(number + 1), Field::Ignored);
            fields[number] = field;
        }
        fields
    };
    lines().map(message).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fields_of_a_later_api_version_are_ignored() {
        let known = [0x08, 0x07, 0x1a, 0x02, 0x08, 0x01];
        // The same with a new field 9 in the nested message and a new field 2 beside it.
        let later = [0x08, 0x07, 0x10, 0x05, 0x1a, 0x04, 0x08, 0x01, 0x48, 0x03];
        let frozen = parse("Outer 1 3=Inner\nInner 1");
        let sum = |encoded: &[u8]| sum_of_fields(&frozen, 0, encoded);
        assert_eq!(sum(&known), sum(&later));
        assert_ne!(sum(&known), sum(&known[..2]));
    }
}
