//! Puts extreme values into a valid message. The descriptors select the fields, so a new field of
//! the API is covered without a change here.

use std::collections::HashMap;

use prost_reflect::{
    DynamicMessage, FieldDescriptor, Kind, MapKey, MessageDescriptor, ReflectMessage, Value,
};

use super::dice::Dice;

/// A request without these would test only that they are missing.
const FIXED: [&str; 4] = ["namespace", "task_token", "intermediate_page", "body"];
const INTEGERS: [i64; 10] = [
    0,
    -1,
    1,
    i64::MAX,
    i64::MIN,
    i32::MAX as i64,
    i32::MIN as i64,
    // The first seconds beyond 64 bits of nanoseconds, the year 9999, and 10,000 years.
    9_223_372_037,
    253_402_300_800,
    315_576_000_001,
];
const NANOS: [i32; 8] = [0, 0, 0, 1, -1, 999_999_999, i32::MAX, i32::MIN];
const FLOATS: [f64; 8] = [
    f64::NAN,
    f64::INFINITY,
    f64::NEG_INFINITY,
    f64::MAX,
    f32::MAX as f64,
    f32::MIN_POSITIVE as f64,
    -1.0,
    0.0,
];
const TEXTS: [&str; 8] = [
    "\0",
    " ",
    "\r\n",
    "/../..",
    "\u{202e}\u{10ffff}",
    "'\"\\%",
    "/_sys/",
    "@every 1ns",
];
/// Around the limits of a path segment, an id, a search attribute and an index term.
const TEXT_BYTES: [usize; 5] = [256, 950, 1_001, 2_049, 70_000];
/// The content of payloads, which the server parses if they are search attributes.
const DATA: [&[u8]; 12] = [
    b"",
    b"null",
    b"[]",
    b"NaN",
    b"1e999",
    b"-1.7976931348623157e308",
    b"-9223372036854775808",
    b"9223372036854775808",
    br#""0000-01-01T00:00:00+23:59""#,
    br#""9999-12-31T23:59:59.999999999Z""#,
    br#"["\u0000",""]"#,
    b"\xff\x00",
];
/// Around the kept length of a failure chain, and the decoders' recursion limit.
const DEPTHS: [usize; 8] = [63, 64, 65, 94, 96, 97, 98, 99];

/// Changes one value. Returns its path and a summary of the new value.
pub fn mutate(message: &mut DynamicMessage, dice: &mut Dice) -> String {
    let descriptor = message.descriptor();
    if is_time(&descriptor) {
        let (seconds, nanos) = (*dice.pick(&INTEGERS), *dice.pick(&NANOS));
        message.set_field_by_name("seconds", Value::I64(seconds));
        message.set_field_by_name("nanos", Value::I32(nanos));
        return format!(" = {seconds} s, {nanos} ns");
    }
    let candidates: Vec<_> = descriptor
        .fields()
        .flat_map(|field| vec![field.clone(); weight(message, &field)])
        .collect();
    if candidates.is_empty() {
        return String::new();
    }
    let field = dice.pick(&candidates);
    format!(".{}{}", field.name(), mutate_field(message, field, dice))
}

fn is_time(descriptor: &MessageDescriptor) -> bool {
    ["google.protobuf.Duration", "google.protobuf.Timestamp"].contains(&descriptor.full_name())
}

/// Numbers are rare among the fields, and the server computes with them.
fn weight(message: &DynamicMessage, field: &FieldDescriptor) -> usize {
    let is_set = message.has_field(field);
    let oneof = field.containing_oneof();
    let is_taken = oneof.is_some_and(|all| all.fields().any(|other| message.has_field(&other)));
    match field.kind() {
        _ if FIXED.contains(&field.name()) || (is_taken && !is_set) => 0,
        Kind::Message(_) if is_taken => 12,
        // Nearly every change of it names a run that does not exist.
        Kind::Message(of) if of.name() == "WorkflowExecution" => 1,
        Kind::Message(of) if is_time(&of) || of.name() == "Failure" => 4,
        Kind::Message(_) if is_set => 3,
        Kind::Message(_) | Kind::Enum(_) | Kind::Bytes => 2,
        Kind::String | Kind::Bool => 1,
        _ => 4,
    }
}

fn mutate_field(message: &mut DynamicMessage, field: &FieldDescriptor, dice: &mut Dice) -> String {
    let kind = field.kind();
    if message.has_field(field) && dice.once_in(16) {
        message.clear_field(field);
        return " cleared".into();
    }
    if kind.as_message() == Some(&message.descriptor()) && !field.is_list() {
        let (depth, link) = (*dice.pick(&DEPTHS), message.clone());
        for _ in 1..depth {
            let inner = std::mem::replace(message, link.clone());
            message.set_field(field, Value::Message(inner));
        }
        return format!(" nested {depth} deep");
    }
    if !message.has_field(field) {
        message.set_field(field, plausible_field(field, dice, 2));
    }
    match (message.get_field_mut(field), kind.as_message()) {
        (Value::List(items), _) if dice.once_in(4) => {
            let count = *dice.pick(&[2, 11, 101]);
            *items = vec![items[0].clone(); count];
            format!(" repeated {count} times")
        }
        (Value::List(items), _) => {
            let at = dice.below(items.len());
            format!("[{at}]{}", mutate_value(&mut items[at], &kind, dice))
        }
        (Value::Map(entries), Some(entry)) => mutate_map(entries, entry, dice),
        (value, _) => mutate_value(value, &kind, dice),
    }
}

fn mutate_map(
    entries: &mut HashMap<MapKey, Value>,
    entry: &MessageDescriptor,
    dice: &mut Dice,
) -> String {
    let mut keys: Vec<_> = entries.keys().cloned().collect();
    keys.sort();
    let key = dice.pick(&keys).clone();
    let mut value = entries[&key].clone();
    match dice.below(8) {
        0 if key.as_str().is_some() => {
            entries.extend((0..300).map(|n| (MapKey::String(format!("k{n}")), value.clone())));
            " with 300 more entries".into()
        }
        1 | 2 => {
            let mut key = Value::from(key);
            let summary = mutate_value(&mut key, &entry.map_entry_key_field().kind(), dice);
            entries.insert(key.into_map_key().unwrap(), value);
            format!(" with a key{summary}")
        }
        _ => {
            let summary = mutate_value(&mut value, &entry.map_entry_value_field().kind(), dice);
            entries.insert(key.clone(), value);
            format!("[{:.40}]{summary}", format!("{key:?}"))
        }
    }
}

fn mutate_value(value: &mut Value, kind: &Kind, dice: &mut Dice) -> String {
    match value {
        Value::Message(inner) => return mutate(inner, dice),
        // An id keeps its start, so that it stays distinct from those of other cases.
        Value::String(text) if dice.once_in(2) => text.push_str(dice.pick::<&str>(&TEXTS)),
        Value::String(text) => text.push_str(&"x".repeat(*dice.pick(&TEXT_BYTES))),
        Value::Bytes(data) => {
            let mut new = data.to_vec();
            match dice.below(16) {
                0 => new = vec![b'1'; (2 << 20) + 1],
                1 | 2 => new = vec![b'['; *dice.pick(&TEXT_BYTES)],
                3 | 4 => dice.spoil(&mut new),
                _ => new = dice.pick(&DATA).to_vec(),
            }
            *data = new.into();
        }
        Value::EnumNumber(number) => {
            let known = kind.as_enum().unwrap().values().map(|value| value.number());
            let numbers: Vec<_> = known.chain([-1, 99, i32::MAX, i32::MIN]).collect();
            *number = *dice.pick(&numbers);
        }
        Value::Bool(flag) => *flag = !*flag,
        Value::F64(number) => *number = *dice.pick(&FLOATS),
        Value::F32(number) => *number = *dice.pick(&FLOATS) as f32,
        Value::I64(number) => *number = *dice.pick(&INTEGERS),
        Value::U64(number) => *number = *dice.pick(&INTEGERS) as u64,
        Value::I32(number) => *number = *dice.pick(&INTEGERS) as i32,
        Value::U32(number) => *number = *dice.pick(&INTEGERS) as u32,
        Value::List(_) | Value::Map(_) => unreachable!("lists and maps do not nest"),
    }
    match value {
        Value::String(text) => format!(" = {:?} ({} bytes)", format!("{text:.40}"), text.len()),
        Value::Bytes(data) => {
            let start = data.slice(..data.len().min(40));
            format!(" = {start:?} ({} bytes)", data.len())
        }
        other => format!(" = {other:?}"),
    }
}

/// An ordinary value. A list or map gets one element.
fn plausible_field(field: &FieldDescriptor, dice: &mut Dice, depth: usize) -> Value {
    match field.kind() {
        Kind::Message(entry) if field.is_map() => {
            let key = plausible(&entry.map_entry_key_field().kind(), dice, depth);
            let value = plausible(&entry.map_entry_value_field().kind(), dice, depth);
            Value::Map([(key.into_map_key().unwrap(), value)].into())
        }
        kind if field.is_list() => Value::List(vec![plausible(&kind, dice, depth)]),
        kind => plausible(&kind, dice, depth),
    }
}

fn plausible(kind: &Kind, dice: &mut Dice, depth: usize) -> Value {
    match kind {
        Kind::String => Value::String("a".into()),
        Kind::Bytes => Value::Bytes("1".into()),
        Kind::Message(of) => {
            let mut message = DynamicMessage::new(of.clone());
            for field in of.fields().filter(|_| 0 < depth) {
                if field.kind() == Kind::String || dice.once_in(2) {
                    message.set_field(&field, plausible_field(&field, dice, depth - 1));
                }
            }
            Value::Message(message)
        }
        other => Value::default_value(other),
    }
}
