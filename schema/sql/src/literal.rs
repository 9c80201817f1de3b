//! Values in the text of a MySQL statement.
//!
//! Text and bytes are always hexadecimal, so no value needs escaping, whatever the session's
//! character set or SQL mode.

use std::fmt::{self, Write};

use bytes::Bytes;
use proto_ids::{NamespaceId, RunId, ShardId, TaskId, Timestamp, WorkflowId};
use schema_store::visibility::query::Value;

/// A value of a column.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Literal<'a> {
    Null,
    Int(i64),
    Bytes(&'a [u8]),
}

/// An array of literals from values of any supported types.
macro_rules! literals {
    ($($value:expr),* $(,)?) => { [$($crate::literal::Literal::from($value)),*] };
}
pub(crate) use literals;

impl Literal<'_> {
    pub(crate) fn append_to(self, sql: &mut String) {
        const DIGITS: &[u8; 16] = b"0123456789abcdef";
        match self {
            Self::Null => sql.push_str("NULL"),
            Self::Int(number) => {
                let _ = write!(sql, "{number}");
            }
            Self::Bytes(bytes) => {
                sql.reserve(2 * bytes.len() + 3);
                sql.push_str("X'");
                for byte in bytes {
                    sql.push(char::from(DIGITS[usize::from(byte >> 4)]));
                    sql.push(char::from(DIGITS[usize::from(byte & 15)]));
                }
                sql.push('\'');
            }
        }
    }
}

impl fmt::Display for Literal<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut sql = String::new();
        self.append_to(&mut sql);
        f.write_str(&sql)
    }
}

macro_rules! conversions {
    ($a:lifetime, $($value:ident: $type:ty => $literal:expr,)*) => {
        $(impl<$a> From<$type> for Literal<$a> {
            fn from($value: $type) -> Self {
                $literal
            }
        })*
    };
}

conversions! { 'a,
    number: i64 => Self::Int(number),
    number: i32 => Self::Int(number.into()),
    number: i16 => Self::Int(number.into()),
    shard: ShardId => shard.get().into(),
    id: TaskId => id.get().into(),
    time: Timestamp => time.nanos().into(),
    bytes: &'a Bytes => Self::Bytes(bytes),
    bytes: &'a Vec<u8> => Self::Bytes(bytes),
    text: &'a str => Self::Bytes(text.as_bytes()),
    text: &'a String => text.as_str().into(),
    id: &'a NamespaceId => id.as_str().into(),
    id: &'a WorkflowId => id.as_str().into(),
    id: &'a RunId => id.as_str().into(),
    value: &'a Value => match value {
        Value::Text(text) => text.into(),
        Value::Int(number) => Self::Int(*number),
    },
}

impl<T: Into<Self>> From<Option<T>> for Literal<'_> {
    fn from(value: Option<T>) -> Self {
        value.map_or(Self::Null, Into::into)
    }
}
