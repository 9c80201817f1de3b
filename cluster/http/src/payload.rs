//! Payloads in short: what is plain JSON stands in a message as it is, instead of encoded within it.
//!
//! A payload is `null`, any JSON value, or an object with `_protoMessageType` beside the fields of a message; a list of
//! payloads is an array of these. Whatever has other metadata keeps its full form, which is understood as well.

use base64::{Engine, prelude::BASE64_STANDARD};
use prost_reflect::{DynamicMessage, MapKey, MessageDescriptor, ReflectMessage};
use serde_json::{Value as Json, json};

use crate::compact::CompactJson;

/// The field of `Payloads` that holds the list.
pub(crate) const LIST_FIELD: &str = "payloads";

/// Where the type of a message stands in the short form.
const MESSAGE_TYPE: &str = "_protoMessageType";

/// A message that has a short form.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Part {
    One,
    List,
}

impl Part {
    pub(crate) fn of(descriptor: &MessageDescriptor) -> Option<Self> {
        match descriptor.full_name() {
            "temporal.api.common.v1.Payload" => Some(Self::One),
            "temporal.api.common.v1.Payloads" => Some(Self::List),
            _ => None,
        }
    }
}

/// The short form of a payload or a list of them, if all of it has one.
pub(crate) fn shorten(message: &DynamicMessage) -> Option<Json> {
    match Part::of(&message.descriptor())? {
        Part::One => shorten_one(message),
        Part::List => {
            let payloads = message.get_field_by_name("payloads")?;
            let payloads = payloads.as_list()?.iter();
            payloads
                .map(|payload| shorten_one(payload.as_message()?))
                .collect()
        }
    }
}

fn shorten_one(payload: &DynamicMessage) -> Option<Json> {
    let (metadata, data) = (
        payload.get_field_by_name("metadata")?,
        payload.get_field_by_name("data")?,
    );
    let (metadata, data) = (metadata.as_map()?, data.as_bytes()?);
    let of = |key: &str| metadata.get(&MapKey::String(key.to_owned()))?.as_bytes();
    match (of("encoding")?.as_ref(), metadata.len()) {
        (b"binary/null", _) => Some(Json::Null),
        (b"json/plain", 1) => serde_json::from_slice(data).ok(),
        (b"json/protobuf", 2) => {
            let kind = std::str::from_utf8(of("messageType")?).ok()?;
            let mut message: serde_json::Map<_, _> = serde_json::from_slice(data).ok()?;
            message.insert(MESSAGE_TYPE.to_owned(), kind.into());
            Some(Json::Object(message))
        }
        _ => None,
    }
}

/// Returns the full form of a payload that is given in the short form.
pub(crate) fn expand(content: &CompactJson) -> Json {
    let encode = |bytes: &[u8]| Json::String(BASE64_STANDARD.encode(bytes));
    let message_type = content
        .entries()
        .find(|(key, _)| *key == MESSAGE_TYPE.as_bytes())
        .and_then(|(_, value)| serde_json::from_slice::<String>(value).ok());
    let (encoding, data) = match (content.text(), &message_type) {
        (b"null", _) => ("binary/null", encode(b"")),
        (_, Some(_)) => ("json/protobuf", encode(&content.without(MESSAGE_TYPE))),
        (plain, None) => ("json/plain", encode(plain)),
    };
    let mut payload = json!({ "metadata": { "encoding": encode(encoding.as_bytes()) } });
    if let Some(name) = message_type {
        payload["metadata"]["messageType"] = encode(name.as_bytes());
    }
    payload["data"] = data;
    payload
}

/// Returns false if the text alone shows that [`is_complete`] would be false.
pub(crate) fn may_be_full_form(content: &CompactJson) -> bool {
    let has = |value: &[u8], text: &[u8]| value.windows(text.len()).any(|part| part == text);
    let is_flat = |value: &[u8]| !has(value, b"\":[") && !has(value, b"\":{");
    content.entries().any(|(key, _)| key == b"metadata")
        && content.entries().all(|(key, value)| match key {
            b"metadata" => {
                value.starts_with(b"{") && has(value, br#""encoding":""#) && is_flat(value)
            }
            b"data" => value.starts_with(b"\""),
            _ => false,
        })
}

/// Whether it is the full form: metadata with an encoding, and nothing but data beside it, all in base64.
pub(crate) fn is_complete(json: &Json) -> bool {
    let Some(object) = json.as_object() else {
        return false;
    };
    let Some(metadata) = object.get("metadata").and_then(Json::as_object) else {
        return false;
    };
    let is_encoded = |value: &Json| {
        value
            .as_str()
            .is_some_and(|text| BASE64_STANDARD.decode(text).is_ok())
    };
    metadata.contains_key("encoding")
        && metadata.values().all(is_encoded)
        && object.keys().all(|key| key == "metadata" || key == "data")
        && object.get("data").is_none_or(is_encoded)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{api::Api, body, json};

    fn round(short: &Json) -> (Json, Json) {
        let payloads = Api::get()
            .message("temporal.api.common.v1.Payloads")
            .expect("a type");
        let message = body::read(short.to_string().as_bytes(), &payloads, true).expect("payloads");
        (
            json::from_message(&message, true),
            json::from_message(&message, false),
        )
    }

    #[test]
    fn short_and_full_forms_mean_the_same() {
        let short = json!([null, "text", 4, { "metadata": "mine" }, { "_protoMessageType": "a.B", "x": [1] }]);
        let (again, full) = round(&short);
        assert_eq!(again, short);
        assert_eq!(
            full["payloads"][1],
            json!({ "metadata": { "encoding": "anNvbi9wbGFpbg==" }, "data": "InRleHQi" })
        );
        assert_eq!(round(&full).0, short);
    }

    #[test]
    fn what_has_other_metadata_keeps_its_full_form() {
        let own = json!({ "payloads": [{ "metadata": { "encoding": "YmluYXJ5L3BsYWlu" }, "data": "AQI=" }] });
        assert_eq!(round(&own).0, own);
    }
}
