//! Drops the deepest causes of an update's failure, in encoded form.
//!
//! Protobuf decoders stop at a depth of 100, and an event is nested deeper than the message that it
//! came from. The frontend shortens all other failures; these arrive inside `Any`.

use std::borrow::Cow;

use bytes::Bytes;
use prost::encoding::{
    DecodeContext, WireType, decode_key, decode_varint, encode_key, encode_varint, skip_field,
};

/// The failures of one chain that are kept, as in the frontend.
const DEPTH_MAX: usize = 64;

/// `Failure.cause`.
const CAUSE: u32 = 4;
/// The field numbers that lead to the failure of an `update.v1.Rejection`.
pub(crate) const IN_REJECTION: &[u32] = &[4];
/// The same for an `update.v1.Response`.
pub(crate) const IN_RESPONSE: &[u32] = &[2, 2];
/// The same for the update-completed events of a `History`.
const IN_HISTORY: &[u32] = &[1, 48, 2, 2];

/// Makes a stored batch decodable. Releases before 0.5.0 stored update failures of any depth.
pub fn shorten_in_batch(batch: Bytes) -> Bytes {
    without_deep_causes(&batch, IN_HISTORY, DEPTH_MAX).map_or(batch, Bytes::from)
}

/// Shortens the failure at `path`.
pub(crate) fn shorten<'a>(encoded: &'a [u8], path: &[u32]) -> Cow<'a, [u8]> {
    without_deep_causes(encoded, path, DEPTH_MAX).map_or(encoded.into(), Cow::Owned)
}

/// Returns `None` if nothing changes. A malformed message is left to the decoder.
fn without_deep_causes(encoded: &[u8], path: &[u32], depth: usize) -> Option<Vec<u8>> {
    let (wanted, path, depth) = match path.split_first() {
        Some((first, rest)) => (*first, rest, depth),
        None => (CAUSE, path, depth - 1),
    };
    let (mut rest, mut shortened, mut copied) = (encoded, Vec::new(), 0);
    while !rest.is_empty() {
        let start = encoded.len() - rest.len();
        let (number, wire_type) = decode_key(&mut rest).ok()?;
        if (number, wire_type) != (wanted, WireType::LengthDelimited) {
            skip_field(wire_type, number, &mut rest, DecodeContext::default()).ok()?;
            continue;
        }
        let length = usize::try_from(decode_varint(&mut rest).ok()?).ok()?;
        let value = rest.split_off(..length)?;
        let replacement = match depth {
            0 => None,
            _ => match without_deep_causes(value, path, depth) {
                None => continue,
                changed => changed,
            },
        };
        shortened.extend_from_slice(&encoded[copied..start]);
        copied = encoded.len() - rest.len();
        if let Some(value) = replacement {
            encode_key(number, wire_type, &mut shortened);
            encode_varint(value.len() as u64, &mut shortened);
            shortened.extend(value);
        }
    }
    (copied > 0).then(|| [&shortened, &encoded[copied..]].concat())
}
