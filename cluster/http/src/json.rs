//! Messages as JSON, by their descriptors: protobuf's own mapping, and payloads in short (`payload`).

use base64::{Engine, prelude::BASE64_STANDARD};
use prost_reflect::{
    DynamicMessage, EnumDescriptor, Kind, MapKey, MessageDescriptor, ReflectMessage, Value,
};
use serde_json::{Map, Value as Json};

use crate::payload;

/// A message as JSON.
pub(crate) fn from_message(message: &DynamicMessage, is_short: bool) -> Json {
    let descriptor = message.descriptor();
    if descriptor.full_name().starts_with("google.protobuf.") {
        return serde_json::to_value(message).unwrap_or_else(|_| unknown_any(message));
    }
    if is_short && let Some(short) = payload::shorten(message) {
        return short;
    }
    let fields = message.fields().map(|(field, value)| {
        (
            field.json_name().to_owned(),
            from_value(value, &field.kind(), is_short),
        )
    });
    Json::Object(fields.collect())
}

fn from_value(value: &Value, kind: &Kind, is_short: bool) -> Json {
    match value {
        Value::Bool(v) => (*v).into(),
        Value::I32(v) => (*v).into(),
        Value::U32(v) => (*v).into(),
        // Numbers of 64 bits are texts, as many readers know no others than floating ones.
        Value::I64(v) => v.to_string().into(),
        Value::U64(v) => v.to_string().into(),
        Value::F32(v) => from_float(f64::from(*v)),
        Value::F64(v) => from_float(*v),
        Value::String(v) => v.as_str().into(),
        Value::Bytes(v) => BASE64_STANDARD.encode(v).into(),
        Value::EnumNumber(number) => {
            let named = kind.as_enum().and_then(|e| e.get_value(*number));
            named.map_or_else(|| (*number).into(), |value| value.name().into())
        }
        Value::Message(message) => from_message(message, is_short),
        Value::List(list) => list.iter().map(|v| from_value(v, kind, is_short)).collect(),
        Value::Map(map) => {
            let of = kind
                .as_message()
                .map(MessageDescriptor::map_entry_value_field);
            let kind = of.map_or(Kind::String, |field| field.kind());
            let entries = map
                .iter()
                .map(|(key, v)| (from_key(key), from_value(v, &kind, is_short)));
            Json::Object(entries.collect())
        }
    }
}

fn from_float(value: f64) -> Json {
    let number = serde_json::Number::from_f64(value).map(Json::Number);
    number.unwrap_or_else(|| match value {
        v if v.is_nan() => "NaN".into(),
        v if v > 0.0 => "Infinity".into(),
        _ => "-Infinity".into(),
    })
}

fn from_key(key: &MapKey) -> String {
    match key {
        MapKey::Bool(v) => v.to_string(),
        MapKey::I32(v) => v.to_string(),
        MapKey::I64(v) => v.to_string(),
        MapKey::U32(v) => v.to_string(),
        MapKey::U64(v) => v.to_string(),
        MapKey::String(v) => v.clone(),
    }
}

/// A detail of a type that this server does not know, for instance of a newer peer's error.
fn unknown_any(message: &DynamicMessage) -> Json {
    let field = |name: &str| {
        message
            .get_field_by_name(name)
            .map(|value| value.into_owned())
    };
    let mut map = Map::new();
    if let Some(Value::String(url)) = field("type_url") {
        map.insert("@type".to_owned(), url.into());
    }
    if let Some(Value::Bytes(value)) = field("value") {
        map.insert("value".to_owned(), BASE64_STANDARD.encode(value).into());
    }
    Json::Object(map)
}

/// The full name of a value of an enumeration, by its own name, in full or in short.
pub(crate) fn enum_value(text: &str, names: &EnumDescriptor) -> Option<String> {
    if names.get_value_by_name(text).is_some() {
        return Some(text.to_owned());
    }
    let bare = |name: &str| name.replace('_', "").to_ascii_lowercase();
    let (wanted, prefix) = (bare(text), bare(names.name()));
    let mut values = names.values();
    let found = values.find(|value| bare(value.name()).strip_prefix(&prefix) == Some(&wanted));
    found.map(|value| value.name().to_owned())
}
