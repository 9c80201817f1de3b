//! Where a row stands in the order of a list, and the page token made of it.

use std::cmp::Ordering;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use proto_ids::RunId;

use super::{
    VisibilityRecord,
    query::{Kind, Sort, Value},
};
use crate::error::StoreError;

/// A row's place: by the order that was asked for, if any; then open rows first, then the newest close, then the newest
/// start, then the run id.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Position {
    /// The keys of `ORDER BY`, each with the row's value.
    pub keys: Vec<(Sort, Option<Value>)>,
    /// Close time in nanoseconds; `i64::MAX` while open.
    pub close: i64,
    /// Start time in nanoseconds.
    pub start: i64,
    /// The run.
    pub run_id: RunId,
}

impl Position {
    /// Where the row stands in a list with this order.
    pub fn of(record: &VisibilityRecord, order: &[Sort]) -> Self {
        let close = record.close_time;
        Self {
            keys: order
                .iter()
                .map(|sort| (*sort, sort.column.of(record)))
                .collect(),
            close: if close.is_zero() {
                i64::MAX
            } else {
                close.nanos()
            },
            start: record.start_time.nanos(),
            run_id: record.run_id.clone(),
        }
    }

    /// As a page token.
    pub fn encode(&self) -> Bytes {
        let mut token = BytesMut::with_capacity(17 + self.run_id.as_str().len());
        token.put_u8(form(self.keys.len()));
        for (_, value) in &self.keys {
            token.put_u8(value.is_some().into());
            match value {
                None => {}
                Some(Value::Int(number)) => token.put_i64(*number),
                Some(Value::Text(text)) => {
                    token.put_u64(text.len() as u64);
                    token.put_slice(text.as_bytes());
                }
            }
        }
        token.put_i64(self.close);
        token.put_i64(self.start);
        token.put_slice(self.run_id.as_str().as_bytes());
        token.freeze()
    }

    /// From a page token, which came from outside, of a list with this order.
    pub fn decode(token: &[u8], order: &[Sort]) -> Result<Self, StoreError> {
        Self::read(token, order)
            .ok_or_else(|| StoreError::Invalid("invalid next page token".to_owned()))
    }

    fn read(mut token: &[u8], order: &[Sort]) -> Option<Self> {
        // No stored text has a NUL character, and PostgreSQL takes none.
        let text = |bytes| {
            str::from_utf8(bytes)
                .ok()
                .filter(|text| !text.contains('\0'))
        };
        if token.try_get_u8().ok()? != form(order.len()) {
            return None;
        }
        let mut keys = Vec::new();
        for sort in order {
            let value = match (token.try_get_u8().ok()?, sort.column.kind()) {
                (0, _) => None,
                (_, Kind::Keyword) => {
                    let length = usize::try_from(token.try_get_u64().ok()?).ok()?;
                    Some(Value::Text(text(token.split_off(..length)?)?.to_owned()))
                }
                _ => Some(Value::Int(token.try_get_i64().ok()?)),
            };
            keys.push((*sort, value));
        }
        Some(Self {
            keys,
            close: token.try_get_i64().ok()?,
            start: token.try_get_i64().ok()?,
            run_id: RunId::new(text(token)?),
        })
    }
}

/// The first byte of a token with so many keys.
fn form(keys: usize) -> u8 {
    u8::try_from(keys + 1).unwrap_or(u8::MAX)
}

impl Ord for Position {
    fn cmp(&self, other: &Self) -> Ordering {
        let by_keys = self
            .keys
            .iter()
            .zip(&other.keys)
            .map(|((sort, a), (_, b))| {
                let by_value = if sort.is_descending {
                    b.cmp(a)
                } else {
                    a.cmp(b)
                };
                a.is_none().cmp(&b.is_none()).then(by_value)
            });
        by_keys.fold(Ordering::Equal, Ordering::then).then_with(|| {
            (other.close, other.start, &self.run_id).cmp(&(self.close, self.start, &other.run_id))
        })
    }
}

impl PartialOrd for Position {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}
