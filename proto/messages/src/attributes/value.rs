//! A value of a search attribute, and its JSON.

use serde_json::Value;

use super::DatetimeValue;
use crate::temporal::api::{common::v1::Payload, enums::v1::IndexedValueType};

/// A value of one of the types that search attributes have.
#[derive(Clone, Debug, PartialEq)]
pub enum SearchAttributeValue {
    /// True or false.
    Bool(bool),
    /// A time.
    Datetime(DatetimeValue),
    /// A number.
    Double(f64),
    /// A whole number.
    Int(i64),
    /// Text that is compared as a whole.
    Keyword(String),
    /// Any number of keywords.
    KeywordList(Vec<String>),
    /// Text that is searched for words.
    Text(String),
}

/// The payload is no value of the type.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WrongType;

impl SearchAttributeValue {
    /// Reads a payload. Null and an empty list are no value: they take the attribute away.
    pub fn from_payload(
        kind: IndexedValueType,
        payload: &Payload,
    ) -> Result<Option<Self>, WrongType> {
        match payload.metadata.get("encoding").map(|e| e.as_ref()) {
            Some(b"binary/null") => return Ok(None),
            Some(b"json/plain") => {}
            _ => return Err(WrongType),
        }
        let json = serde_json::from_slice(&payload.data).map_err(|_| WrongType)?;
        match json {
            Value::Null => Ok(None),
            Value::Array(list) if list.is_empty() => Ok(None),
            json => Self::from_json(kind, json).map(Some).ok_or(WrongType),
        }
    }

    /// Reads JSON. A value and a list of that value alone are the same.
    pub fn from_json(kind: IndexedValueType, json: Value) -> Option<Self> {
        use IndexedValueType as T;
        let json = match json {
            Value::Array(mut list) if kind != T::KeywordList && list.len() == 1 => list.remove(0),
            json => json,
        };
        match (kind, json) {
            (T::Bool, json) => json.as_bool().map(Self::Bool),
            (T::Datetime, json) => DatetimeValue::parse(json.as_str()?).map(Self::Datetime),
            (T::Double, json) => json.as_f64().map(Self::Double),
            (T::Int, json) => json.as_i64().map(Self::Int),
            (T::Keyword, json) => text(json).map(Self::Keyword),
            (T::KeywordList, Value::Array(list)) => {
                let list: Option<_> = list.into_iter().map(text).collect();
                list.map(Self::KeywordList)
            }
            (T::KeywordList, json) => Some(Self::KeywordList(vec![text(json)?])),
            (T::Text, json) => text(json).map(Self::Text),
            (T::Unspecified, _) => None,
        }
    }

    /// The JSON that clients read and write.
    pub fn to_json(&self) -> Value {
        match self {
            Self::Bool(truth) => (*truth).into(),
            Self::Datetime(at) => at.to_string().into(),
            Self::Double(number) => (*number).into(),
            Self::Int(number) => (*number).into(),
            Self::Keyword(text) | Self::Text(text) => text.as_str().into(),
            Self::KeywordList(list) => list.as_slice().into(),
        }
    }

    /// The name of its type, as payloads have it.
    pub fn type_name(&self) -> &'static str {
        match self {
            Self::Bool(_) => "Bool",
            Self::Datetime(_) => "Datetime",
            Self::Double(_) => "Double",
            Self::Int(_) => "Int",
            Self::Keyword(_) => "Keyword",
            Self::KeywordList(_) => "KeywordList",
            Self::Text(_) => "Text",
        }
    }

    /// The payload, which names the type.
    pub fn to_payload(&self) -> Payload {
        let metadata = [("encoding", "json/plain"), ("type", self.type_name())];
        Payload {
            metadata: metadata
                .map(|(name, value)| (name.into(), value.into()))
                .into(),
            data: self.to_json().to_string().into(),
            ..Default::default()
        }
    }
}

/// A payload as errors name it: the value as Go prints it, cut where it is long.
pub(super) fn shown(payload: &Payload) -> String {
    fn printed(json: &Value) -> String {
        match json {
            Value::Null => "<nil>".to_owned(),
            Value::String(text) => text.clone(),
            Value::Array(list) => {
                let list: Vec<String> = list.iter().map(printed).collect();
                format!("[{}]", list.join(" "))
            }
            json => json.to_string(),
        }
    }
    let json = serde_json::from_slice(&payload.data);
    let mut text = match json {
        Ok(json) => printed(&json),
        Err(_) => String::from_utf8_lossy(&payload.data).into_owned(),
    };
    text.truncate(text.floor_char_boundary(100));
    text
}

/// The type of this name.
pub fn type_named(name: &str) -> Option<IndexedValueType> {
    use IndexedValueType as T;
    let types = [
        ("Bool", T::Bool),
        ("Datetime", T::Datetime),
        ("Double", T::Double),
        ("Int", T::Int),
        ("Keyword", T::Keyword),
        ("KeywordList", T::KeywordList),
        ("Text", T::Text),
    ];
    let found = types.into_iter().find(|(known, _)| *known == name);
    found.map(|(_, kind)| kind)
}

/// No database keeps a NUL character in a text.
fn text(json: Value) -> Option<String> {
    match json {
        Value::String(text) if !text.contains('\0') => Some(text),
        _ => None,
    }
}
