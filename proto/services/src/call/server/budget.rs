//! Rejects a request that would take too much memory, before it is decoded.
//!
//! An empty list element is two bytes on the wire, and can be a thousand in memory. The size limit
//! of a request therefore does not bound its cost. This scan adds up the allocations without making
//! them.

use prost::encoding::{DecodeContext, WireType, decode_key, decode_varint, skip_field};
use tonic::Status;

/// For each message, the fields that allocate or hold other messages.
pub type Allocations = &'static [&'static [Field]];

/// A generated table, and a message's index in it.
#[derive(Clone, Copy)]
pub struct MessageType(pub Allocations, pub usize);

/// The budget is this multiple of the server's limit on encoded requests.
const EXPANSION_MAX: usize = 16;
/// tonic's default limit.
const ENCODED_BYTES_DEFAULT: usize = 4 << 20;
/// No field allocates more for each encoded byte, so small requests need no scan.
const BYTES_PER_ENCODED_BYTE_MAX: usize = 2048;
/// Above prost's recursion limit of 100.
const DEPTH_MAX: usize = 128;
/// Includes the spare capacity of a small hash map.
pub const MAP_ENTRY_BYTES: usize = 256;
/// A string, or a well-known message, in a list.
pub const ELEMENT_BYTES: usize = 48;

/// A field that allocates or holds another message.
pub struct Field {
    pub number: u32,
    /// Allocated for each occurrence.
    pub bytes: usize,
    /// The index of the field's message type.
    pub message: Option<usize>,
}

struct Scan {
    table: Allocations,
    budget: usize,
    used: usize,
}

/// Returns INVALID_ARGUMENT, which SDKs do not retry, if the request exceeds the budget.
pub(super) fn check(
    MessageType(table, message): MessageType,
    encoded: &[u8],
    encoded_bytes_max: Option<usize>,
) -> Result<(), Status> {
    let budget = encoded_bytes_max
        .unwrap_or(ENCODED_BYTES_DEFAULT)
        .saturating_mul(EXPANSION_MAX);
    if encoded.len() <= budget / BYTES_PER_ENCODED_BYTE_MAX {
        return Ok(());
    }
    let mut scan = Scan {
        table,
        budget,
        used: 0,
    };
    match scan.message(message, encoded, 0) {
        Some(()) => Ok(()),
        None if budget < scan.used => Err(Status::invalid_argument(format!(
            "request has too many elements: decoding it would take more than {} MiB. Send fewer \
             commands, payloads or map entries in one request",
            budget >> 20
        ))),
        // The decoder cannot be left to report this: it reads past the end of a nested message
        // before it checks the length.
        None => Err(Status::invalid_argument(
            "request cannot be read: it is malformed, or the recursion limit was reached",
        )),
    }
}

impl MessageType {
    /// Returns the bytes that decoding would allocate for elements. Returns `None` if they exceed
    /// `budget`, or if the encoding is invalid.
    pub fn allocated_bytes(self, encoded: &[u8], budget: usize) -> Option<usize> {
        let Self(table, message) = self;
        let mut scan = Scan {
            table,
            budget,
            used: 0,
        };
        scan.message(message, encoded, 0).map(|()| scan.used)
    }
}

impl Scan {
    /// Returns `None` as soon as the budget is exceeded or the encoding is invalid.
    fn message(&mut self, message: usize, mut encoded: &[u8], depth: usize) -> Option<()> {
        while !encoded.is_empty() {
            let (number, wire_type) = decode_key(&mut encoded).ok()?;
            let field = self.table[message]
                .iter()
                .find(|field| field.number == number);
            let (Some(field), WireType::LengthDelimited) = (field, wire_type) else {
                skip_field(wire_type, number, &mut encoded, DecodeContext::default()).ok()?;
                continue;
            };
            let length = usize::try_from(decode_varint(&mut encoded).ok()?).ok()?;
            let value = encoded.split_off(..length)?;
            self.used += field.bytes;
            if self.budget < self.used || DEPTH_MAX < depth {
                return None;
            }
            if let Some(nested) = field.message {
                self.message(nested, value, depth + 1)?;
            }
        }
        Some(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_that_is_not_scanned_fits_the_budget() {
        let largest = crate::ALLOCATIONS
            .iter()
            .copied()
            .flatten()
            .map(|field| field.bytes)
            .max()
            .unwrap();
        // A field has at least a key and a length.
        assert!(largest <= 2 * BYTES_PER_ENCODED_BYTE_MAX, "{largest}");
    }
}
