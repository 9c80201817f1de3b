//! gRPC's encoding: single fields of a request, and the gateway's own responses.
//!
//! It skips all other fields, so it never decodes a payload.

use std::{borrow::Cow, future::ready, io::Read};

use bytes::Bytes;
use cluster_rpc::PUBLIC_MESSAGE_BYTES_MAX;
use flate2::bufread::GzDecoder;
use futures::{Stream, StreamExt, stream};
use http::{HeaderMap, HeaderValue, Response, header::CONTENT_TYPE};
use http_body_util::{BodyExt, StreamBody};
use hyper::body::Frame;
use prost::{
    Message,
    encoding::{DecodeContext, WireType, decode_key, decode_varint, skip_field},
};
use tonic::{Status, body::Body};

/// gRPC puts a compression flag and the length before each message.
pub(crate) const PREFIX_BYTES: usize = 5;

/// Returns the length that the beginning of a body announces for the whole.
pub(crate) fn body_bytes(start: &[u8]) -> Option<usize> {
    let [_, length @ ..] = start.first_chunk::<PREFIX_BYTES>()?;
    Some(PREFIX_BYTES + u32::from_be_bytes(*length) as usize)
}

/// Returns the message in a request's body, or `None` if the body is malformed.
pub(crate) fn message(body: &[u8]) -> Option<Cow<'_, [u8]>> {
    let ([compression, length @ ..], rest) = body.split_first_chunk::<PREFIX_BYTES>()?;
    let message = rest.get(..u32::from_be_bytes(*length) as usize)?;
    if *compression == 0 {
        return Some(message.into());
    }
    let mut plain = Vec::new();
    let mut decoder = GzDecoder::new(message).take(PUBLIC_MESSAGE_BYTES_MAX as u64);
    decoder.read_to_end(&mut plain).ok()?;
    Some(plain.into())
}

/// Returns a successful response.
pub(crate) fn response<M: Message + Clone + 'static>(message: &M) -> Response<Body> {
    stream(stream::iter([message.clone()]))
}

/// Returns a response with these messages, which then succeeds.
pub(crate) fn stream(
    messages: impl Stream<Item = impl Message> + Send + 'static,
) -> Response<Body> {
    let frames = messages.map(|message| {
        let encoded = message.encode_to_vec();
        let body = [&[0][..], &(encoded.len() as u32).to_be_bytes(), &encoded].concat();
        Ok::<_, Status>(Frame::data(Bytes::from(body)))
    });
    let mut trailers = HeaderMap::new();
    trailers.insert("grpc-status", HeaderValue::from_static("0"));
    let body = StreamBody::new(frames).with_trailers(ready(Some(Ok(trailers))));
    let mut response = Response::new(Body::new(body));
    response
        .headers_mut()
        .insert(CONTENT_TYPE, HeaderValue::from_static("application/grpc"));
    response
}

/// Returns the bytes of the field at this path of field numbers, unless it is absent or empty.
pub(crate) fn field<'a>(message: &'a [u8], path: &[u32]) -> Option<&'a [u8]> {
    last_value(message, path).filter(|value| !value.is_empty())
}

/// If a field appears twice, protobuf takes the last value, and so will the cluster.
fn last_value<'a>(mut message: &'a [u8], path: &[u32]) -> Option<&'a [u8]> {
    let Some((wanted, inner)) = path.split_first() else {
        return Some(message);
    };
    let mut found = None;
    while !message.is_empty() {
        let (number, kind) = decode_key(&mut message).ok()?;
        let start = message;
        skip_field(kind, number, &mut message, DecodeContext::default()).ok()?;
        if number == *wanted {
            let mut value = &start[..start.len() - message.len()];
            if kind == WireType::LengthDelimited {
                decode_varint(&mut value).ok()?;
            }
            found = last_value(value, inner).or(found);
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_value_of_a_field_applies() {
        assert_eq!(field(b"\x0a\x01a\x10\x07\x0a\x01b", &[1]), Some(&b"b"[..]));
        assert_eq!(field(b"\x0a\x01a\x0a\x00", &[1]), None);
    }

    #[test]
    fn a_truncated_request_has_no_fields() {
        let body = b"\0\0\0\0\x05\x12\x03\x0a\x01a";
        let whole = message(body).unwrap();
        assert_eq!(field(&whole, &[2, 1]), Some(&b"a"[..]));
        assert!((0..body.len()).all(|end| message(&body[..end]).is_none()));
        assert!((0..whole.len()).all(|end| field(&whole[..end], &[2, 1]).is_none()));
    }
}
