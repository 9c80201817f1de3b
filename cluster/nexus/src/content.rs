//! Payloads as the content of a request or an answer: in a media type of their own where there is one, and whole otherwise.

use std::collections::HashMap;

use bytes::Bytes;
use http::{HeaderMap, HeaderName, HeaderValue};
use prost::{
    Message,
    encoding::{DecodeContext, decode_key, skip_field},
};
use proto_messages::temporal::api::common::v1::Payload;

use crate::header;

const WHOLE: &str = "application/x-temporal-payload";
/// The encoding of content that no other stands for. Its headers are the payload's metadata.
const UNKNOWN: &str = "unknown/nexus-content";
/// So many of them it may have.
const TOLD_MAX: usize = 32;
/// The fields of a whole payload. A metadata entry is a few bytes on the wire, and hundreds in memory.
const FIELDS_MAX: usize = 100_000;
const TOO_MANY_FIELDS: &str =
    "a payload with more than 100,000 metadata entries or external payloads";

/// The payload that no content stands for.
pub fn nothing() -> Payload {
    Payload {
        metadata: [("encoding".to_owned(), "binary/null".into())].into(),
        ..Payload::default()
    }
}

/// The body; the headers are told what it is.
pub(crate) fn write(
    payload: Option<Payload>,
    headers: &mut HeaderMap,
) -> Result<Bytes, http::Error> {
    let Some(payload) = payload else {
        return Ok(Bytes::new());
    };
    let get = |key: &str| {
        let value = payload.metadata.get(key).map_or(&b""[..], |value| value);
        std::str::from_utf8(value).unwrap_or_default()
    };
    let message_type = get("messageType");
    let is_named = !message_type.is_empty()
        && message_type
            .bytes()
            .all(|b| b.is_ascii_alphanumeric() || b"._".contains(&b));
    let media_type = match (get("encoding"), payload.metadata.len()) {
        ("json/plain", 1) => "application/json".to_owned(),
        ("binary/plain", 1) => "application/octet-stream".to_owned(),
        ("binary/null", 1) => return Ok(payload.data),
        ("json/protobuf", 2) if is_named => {
            format!("application/json; format=protobuf; message-type={message_type:?}")
        }
        ("binary/protobuf", 2) if is_named => {
            format!("application/x-protobuf; message-type={message_type:?}")
        }
        (UNKNOWN, ..=TOLD_MAX) if payload.metadata.iter().all(is_header) => {
            for key in payload.metadata.keys().filter(|key| *key != "encoding") {
                header::set(headers, &format!("content-{key}"), get(key))?;
            }
            return Ok(payload.data);
        }
        _ => {
            header::set(headers, "content-type", WHOLE)?;
            return Ok(payload.encode_to_vec().into());
        }
    };
    header::set(headers, "content-type", &media_type)?;
    Ok(payload.data)
}

fn is_header((key, value): (&String, &Bytes)) -> bool {
    HeaderName::try_from(key).is_ok() && HeaderValue::from_bytes(value).is_ok()
}

/// Returns the payload. The error is `malformed` if content that claims to be a whole payload is not.
pub(crate) fn read(
    headers: &HeaderMap,
    data: Bytes,
    malformed: &'static str,
) -> Result<Payload, &'static str> {
    let told = headers.keys().filter_map(|name| {
        let key = name.as_str().strip_prefix("content-")?;
        (key != "length" && key != "encoding").then(|| (key, header::text(headers, name.as_str())))
    });
    let told: Vec<_> = told.collect();
    let known = match told[..] {
        [] if data.is_empty() => Some(vec![("encoding", "binary/null")]),
        [("type", WHOLE)] => {
            return match count_fields(&data) {
                Some(..=FIELDS_MAX) => Payload::decode(data).map_err(|_| malformed),
                Some(_) => Err(TOO_MANY_FIELDS),
                None => Err(malformed),
            };
        }
        [("type", media_type)] => metadata_of(media_type),
        _ => None,
    };
    let metadata = known.unwrap_or_else(|| [&told[..], &[("encoding", UNKNOWN)]].concat());
    let owned =
        |(key, value): (&str, &str)| (key.to_owned(), Bytes::copy_from_slice(value.as_bytes()));
    Ok(Payload {
        metadata: metadata.into_iter().map(owned).collect::<HashMap<_, _>>(),
        data,
        ..Payload::default()
    })
}

/// Counts the fields of a message, up to one above the limit. Returns `None` if it is malformed.
fn count_fields(mut encoded: &[u8]) -> Option<usize> {
    let mut count = 0;
    while !encoded.is_empty() && count <= FIELDS_MAX {
        let (number, wire_type) = decode_key(&mut encoded).ok()?;
        skip_field(wire_type, number, &mut encoded, DecodeContext::default()).ok()?;
        count += 1;
    }
    Some(count)
}

fn metadata_of(media_type: &str) -> Option<Vec<(&str, &str)>> {
    let mut parts = media_type.split(';').map(str::trim);
    let kind = parts.next()?.to_ascii_lowercase();
    let parameters = parts.map(|part| {
        part.split_once('=')
            .map(|(name, value)| (name, value.trim_matches('"')))
    });
    let mut parameters: Vec<_> = parameters.collect::<Option<_>>()?;
    parameters.sort_unstable();
    Some(match (kind.as_str(), &parameters[..]) {
        ("application/json", []) => vec![("encoding", "json/plain")],
        ("application/octet-stream", []) => vec![("encoding", "binary/plain")],
        ("application/json", &[("format", "protobuf"), ("message-type", name)]) => {
            vec![("encoding", "json/protobuf"), ("messageType", name)]
        }
        ("application/x-protobuf", &[("message-type", name)]) => {
            vec![("encoding", "binary/protobuf"), ("messageType", name)]
        }
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_payload_comes_back_as_it_went() {
        for (metadata, data, media_type) in [
            (&[("encoding", "json/plain")][..], "1", "application/json"),
            (
                &[("encoding", "binary/plain")],
                "x",
                "application/octet-stream",
            ),
            (&[("encoding", "binary/null")], "", ""),
            (
                &[("encoding", "json/protobuf"), ("messageType", "a.B")],
                "{}",
                "application/json; format=protobuf; message-type=\"a.B\"",
            ),
            (
                &[("encoding", "binary/protobuf"), ("messageType", "a.B")],
                "x",
                "application/x-protobuf; message-type=\"a.B\"",
            ),
            (
                &[("encoding", "binary/protobuf"), ("messageType", "a\n;")],
                "x",
                WHOLE,
            ),
            (
                &[("encoding", "binary/encrypted"), ("key", "7")],
                "x",
                WHOLE,
            ),
            (
                &[
                    ("encoding", UNKNOWN),
                    ("type", "text/plain"),
                    ("language", "de"),
                ],
                "x",
                "text/plain",
            ),
            (&[("encoding", UNKNOWN), ("no header", "x")], "x", WHOLE),
            (&[], "x", WHOLE),
        ] {
            let payload = Payload {
                metadata: metadata
                    .iter()
                    .map(|&(key, value)| (key.to_owned(), value.into()))
                    .collect(),
                data: data.into(),
                ..Payload::default()
            };
            let mut headers = HeaderMap::new();
            let body = write(Some(payload.clone()), &mut headers).expect("is written");
            assert_eq!(header::text(&headers, "content-type"), media_type);
            assert_eq!(read(&headers, body, ""), Ok(payload));
        }
    }

    #[test]
    fn a_whole_payload_has_at_most_100_000_fields() {
        let mut headers = HeaderMap::new();
        header::set(&mut headers, "content-type", WHOLE).expect("is set");
        let read = |body: Vec<u8>| read(&headers, body.into(), "malformed").map(drop);
        let empty_entry = [0x0a, 0];
        assert_eq!(read(empty_entry.repeat(FIELDS_MAX)), Ok(()));
        assert_eq!(
            read(empty_entry.repeat(FIELDS_MAX + 1)),
            Err(TOO_MANY_FIELDS)
        );
        assert_eq!(read(vec![0x0a, 5]), Err("malformed"));
    }

    #[test]
    fn a_payload_with_more_metadata_than_there_can_be_headers_goes_whole() {
        let many = (0..40_000).map(|n| (n.to_string(), Bytes::new()));
        let payload = Payload {
            metadata: many.chain([("encoding".into(), UNKNOWN.into())]).collect(),
            ..Payload::default()
        };
        let mut headers = HeaderMap::new();
        let body = write(Some(payload.clone()), &mut headers).expect("is written");
        assert_eq!(read(&headers, body, ""), Ok(payload));
    }
}
