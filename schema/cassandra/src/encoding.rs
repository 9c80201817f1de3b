//! The byte format of keys and values: a sequence of fields whose bytes sort like the fields.
//!
//! This is a stored format, so it must never change.

use std::ops::Range;

use bytes::{Buf, Bytes};
use schema_store::StoreError;

/// Follows a zero byte that belongs to a text.
const ESCAPED_ZERO: u8 = 0xff;
/// Follows the zero byte that ends a text.
const TEXT_END: u8 = 0x01;
const SIGN_BIT: u64 = 1 << 63;

/// Encoded fields.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Tuple(Vec<u8>);

/// Decodes the fields of a [`Tuple`] in order.
pub(crate) struct Fields(Bytes);

impl Tuple {
    /// Starts a key with the kind of its row, which must be below 0xff.
    pub(crate) fn of(kind: u8) -> Self {
        Self(vec![kind])
    }

    /// Starts a value.
    pub(crate) fn new() -> Self {
        Self::default()
    }

    pub(crate) fn kind(self, kind: u8) -> Self {
        self.tail(&[kind])
    }

    pub(crate) fn int(self, number: i64) -> Self {
        self.tail(&(number.cast_unsigned() ^ SIGN_BIT).to_be_bytes())
    }

    pub(crate) fn text(mut self, text: &str) -> Self {
        for byte in text.bytes() {
            self.0.push(byte);
            if byte == 0 {
                self.0.push(ESCAPED_ZERO);
            }
        }
        self.tail(&[0, TEXT_END])
    }

    /// Appends bytes without a terminator, so no field can follow.
    pub(crate) fn tail(mut self, bytes: &[u8]) -> Self {
        self.0.extend_from_slice(bytes);
        self
    }

    /// Returns the lowest key above all keys that start with this one.
    pub(crate) fn prefix_end(mut self) -> Self {
        while self.0.pop_if(|byte| *byte == 0xff).is_some() {}
        if let Some(last) = self.0.last_mut() {
            *last += 1;
        }
        self
    }

    /// Returns the range of all keys that start with this one.
    pub(crate) fn prefix_range(self) -> Range<Self> {
        self.clone()..self.prefix_end()
    }

    /// Returns the lowest key above this one.
    pub(crate) fn successor(self) -> Self {
        self.tail(&[0])
    }

    pub(crate) fn as_bytes(&self) -> &[u8] {
        &self.0
    }

    /// Returns the fields of a key that follow `prefix`.
    pub(crate) fn fields_after(&self, prefix: &Self) -> Fields {
        let rest = self.0.get(prefix.0.len()..).unwrap_or_default();
        Fields(Bytes::copy_from_slice(rest))
    }
}

impl From<Vec<u8>> for Tuple {
    fn from(bytes: Vec<u8>) -> Self {
        Self(bytes)
    }
}

impl From<Tuple> for Bytes {
    fn from(tuple: Tuple) -> Self {
        tuple.0.into()
    }
}

impl Fields {
    pub(crate) fn of(value: Bytes) -> Self {
        Self(value)
    }

    pub(crate) fn int(&mut self) -> Result<i64, StoreError> {
        let bits = self.0.try_get_u64().map_err(|_| malformed())?;
        Ok((bits ^ SIGN_BIT).cast_signed())
    }

    /// Reads an integer that was widened for [`Tuple::int`].
    pub(crate) fn narrow<T: TryFrom<i64>>(&mut self) -> Result<T, StoreError> {
        T::try_from(self.int()?).map_err(|_| malformed())
    }

    pub(crate) fn text(&mut self) -> Result<String, StoreError> {
        let mut text = Vec::new();
        loop {
            match self.byte()? {
                0 => match self.byte()? {
                    ESCAPED_ZERO => text.push(0),
                    TEXT_END => return String::from_utf8(text).map_err(|_| malformed()),
                    _ => return Err(malformed()),
                },
                byte => text.push(byte),
            }
        }
    }

    pub(crate) fn tail(self) -> Bytes {
        self.0
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    fn byte(&mut self) -> Result<u8, StoreError> {
        self.0.try_get_u8().map_err(|_| malformed())
    }
}

/// Encodes a value that is one integer.
pub(crate) fn int_value(number: i64) -> Bytes {
    Tuple::new().int(number).into()
}

/// Decodes the first integer of a row that may be missing.
pub(crate) fn int_of(value: Option<&Bytes>) -> Result<Option<i64>, StoreError> {
    value
        .map(|value| Fields::of(value.clone()).int())
        .transpose()
}

pub(crate) fn malformed() -> StoreError {
    StoreError::Corrupt("a row in Cassandra cannot be decoded".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_stored_format_is_frozen() {
        let key = Tuple::of(7).text("a\0").int(-2).tail(b"z");
        let expected = b"\x07a\x00\xff\x00\x01\x7f\xff\xff\xff\xff\xff\xff\xfez";
        assert_eq!(key.as_bytes(), expected);
    }

    #[test]
    fn keys_sort_like_their_fields_and_decode() {
        let mut previous = Tuple::of(1);
        for text in ["", "\0", "\0\0", "\u{1}", "a", "a\0", "a\0b", "ab", "é"] {
            for number in [i64::MIN, -1, 0, 255, 256, i64::MAX] {
                let key = Tuple::of(1).text(text).int(number);
                assert!(previous < key, "{text:?} {number}");
                assert!(Tuple::of(1).text(text).prefix_range().contains(&key));
                assert!(key.clone().prefix_range().contains(&key));
                let mut fields = key.fields_after(&Tuple::of(1));
                assert_eq!(fields.text().expect("text"), text);
                assert_eq!(fields.int().expect("number"), number);
                assert!(fields.int().is_err());
                previous = key;
            }
        }
    }
}
