//! Search attributes as a column has them: a JSON object of the names and values of each type, as in
//! `{"Keyword":{"BatcherUser":"ann"}}`. So an expression names one attribute of one type, and may have an index. Times and
//! doubles are stored as integers of the same order.
//!
//! `Words` holds what is derived from values: the word list and the phrase of each Text, and each
//! time that its integer rounds. Release 0.2.0 skips that key and rejects any other new one.

use std::collections::BTreeSet;

use proto_messages::{
    attributes::{DatetimeValue, SearchAttributeValue, TypedSearchAttributes, type_named},
    temporal::api::enums::v1::IndexedValueType::{Datetime, Double},
};
use schema_store::{
    StoreError,
    visibility::{
        query::{double_of_key, key_of_double},
        text::{phrase, words},
    },
};
use serde_json::Value;

/// Where the words of texts stand.
pub(crate) const WORDS: &str = "Words";

/// Returns the key in [`WORDS`] of a Text attribute's phrase.
pub(crate) fn phrase_key(name: &str) -> String {
    format!("{name}_phrase")
}

/// Returns the key in [`WORDS`] of a Datetime attribute's exact value.
fn exact_key(name: &str) -> String {
    format!("{name}_exact")
}

/// Returns the words that release 0.2.0 stores and searches for. They keep their accents.
pub(crate) fn unfolded_words(text: &str) -> impl Iterator<Item = String> {
    let parts = text.split(|c: char| !c.is_alphanumeric());
    parts.filter(|part| !part.is_empty()).map(str::to_lowercase)
}

/// The column; null when there are none.
pub(crate) fn to_column(attributes: &TypedSearchAttributes) -> Option<String> {
    if attributes.is_empty() {
        return None;
    }
    let mut column = Value::Null;
    for (name, value) in attributes {
        column[value.type_name()][name] = match value {
            SearchAttributeValue::Datetime(at) => at.key().into(),
            SearchAttributeValue::Double(number) => key_of_double(*number).into(),
            value => value.to_json(),
        };
        match value {
            SearchAttributeValue::Text(text) => {
                let all: BTreeSet<_> = unfolded_words(text).chain(words(text)).collect();
                column[WORDS][name] = all.into_iter().collect();
                column[WORDS][phrase_key(name)] = phrase(text).into();
            }
            SearchAttributeValue::Datetime(at) if DatetimeValue::from_key(at.key()) != *at => {
                column[WORDS][exact_key(name)] = value.to_json();
            }
            _ => {}
        }
    }
    Some(column.to_string())
}

/// The attributes of a column.
pub(crate) fn from_column(column: Option<&str>) -> Result<TypedSearchAttributes, StoreError> {
    let mut attributes = TypedSearchAttributes::new();
    let Some(column) = column else {
        return Ok(attributes);
    };
    let corrupt = || StoreError::Corrupt(format!("search attributes of a run: {column}"));
    let Ok(Value::Object(mut types)) = serde_json::from_str(column) else {
        return Err(corrupt());
    };
    let derived = types.remove(WORDS).unwrap_or_default();
    for (kind, values) in types {
        let (Some(kind), Value::Object(values)) = (type_named(&kind), values) else {
            return Err(corrupt());
        };
        for (name, value) in values {
            let value = match value.as_i64() {
                Some(key) if kind == Datetime => {
                    let exact = derived[exact_key(&name)]
                        .as_str()
                        .and_then(DatetimeValue::parse);
                    let at = exact.unwrap_or_else(|| DatetimeValue::from_key(key));
                    Some(SearchAttributeValue::Datetime(at))
                }
                Some(key) if kind == Double => {
                    Some(SearchAttributeValue::Double(double_of_key(key)))
                }
                _ => SearchAttributeValue::from_json(kind, value),
            };
            attributes.insert(name, value.ok_or_else(corrupt)?);
        }
    }
    Ok(attributes)
}
