//! A run's document, which is a stored format.
//!
//! Each column is indexed in the unit that filters compare, so times and doubles are exact integers.
//! The field `row` is not indexed, and holds the record that reads return.

use std::collections::BTreeMap;

use base64::{Engine, prelude::BASE64_STANDARD};
use proto_ids::{NamespaceId, RunId, Timestamp};
use proto_messages::attributes::{SearchAttributeValue, type_named};
use schema_store::{
    StoreError,
    visibility::{
        Position, VisibilityRecord,
        query::{Column, Kind, Value},
        text::words,
    },
};
use serde::{Deserialize, Serialize};
use serde_json::{Value as Json, json};

/// Lucene rejects longer terms, so only this much of a keyword is indexed.
const TERM_BYTES_MAX: usize = 32_000;
/// The servers split a word after this many UTF-16 code units.
const WORD_LENGTH_MAX: usize = 255;

#[derive(Serialize, Deserialize)]
struct Row {
    workflow_id: String,
    run_id: String,
    namespace_id: String,
    version: i64,
    workflow_type: String,
    task_queue: String,
    status: i32,
    start_time: i64,
    execution_time: i64,
    close_time: i64,
    history_length: i64,
    history_size: i64,
    state_transition_count: i64,
    parent_workflow_id: String,
    parent_run_id: String,
    root_workflow_id: String,
    root_run_id: String,
    /// Base64.
    memo: String,
    /// The type and the JSON text of each attribute. The server would reformat a bare number.
    search_attributes: BTreeMap<String, (String, String)>,
}

pub(crate) fn id(namespace_id: &NamespaceId, run_id: &RunId) -> String {
    format!("{namespace_id}~{run_id}")
}

/// Returns the path of the column's indexed field.
pub(crate) fn field(column: Column) -> String {
    format!("{}.{}", section(column), column.name())
}

/// Returns a number or keyword as it is indexed.
pub(crate) fn term(value: &Value) -> Json {
    match value {
        Value::Int(number) => json!(number),
        Value::Text(text) => json!(text[..text.floor_char_boundary(TERM_BYTES_MAX)]),
    }
}

pub(crate) fn encode(record: &VisibilityRecord) -> Json {
    let mut document = json!({
        "namespace": record.namespace_id.as_str(),
        "close": Position::of(record, &[]).close,
        "row": Row::of(record),
    });
    let mut attributes = Vec::new();
    for column in Column::all_of(record) {
        let indexed = |value: &Value| match (column.kind(), value) {
            (Kind::Text, Value::Text(text)) => indexed_words(text).into(),
            _ => term(value),
        };
        let values = column.values(record);
        if !values.is_empty() {
            document[section(column)][column.name()] = values.iter().map(indexed).collect();
        }
        if let Column::Attribute(name, _) = column {
            attributes.push(name);
        }
    }
    document["attributes"] = attributes.into();
    document
}

/// Reads the record from a search hit, or from the response to a get.
pub(crate) fn decode(hit: &Json) -> Result<VisibilityRecord, StoreError> {
    let row = Row::deserialize(&hit["_source"]["row"]).ok();
    row.and_then(Row::into_record)
        .ok_or_else(|| StoreError::Corrupt(format!("the visibility document {}", hit["_id"])))
}

/// Whether a word of a text is too long to be indexed.
pub(crate) fn is_long_word(word: &str) -> bool {
    WORD_LENGTH_MAX < word.encode_utf16().count()
}

/// Replaces a long word by a token that no filter contains, so that its pieces match nothing.
fn indexed_words(text: &str) -> String {
    let words = words(text);
    let tokens = words.iter().map(|word| match is_long_word(word) {
        true => "-",
        false => word.as_str(),
    });
    Vec::from_iter(tokens).join(" ")
}

fn section(column: Column) -> &'static str {
    match column.kind() {
        Kind::Keyword | Kind::KeywordList => "keyword",
        Kind::Text => "text",
        Kind::Int | Kind::Datetime | Kind::Duration | Kind::Status | Kind::Bool | Kind::Double => {
            "number"
        }
    }
}

impl Row {
    fn of(record: &VisibilityRecord) -> Self {
        let attributes = record.search_attributes.iter().map(|(name, value)| {
            let typed = (value.type_name().to_owned(), value.to_json().to_string());
            (name.clone(), typed)
        });
        Self {
            workflow_id: record.workflow_id.to_string(),
            run_id: record.run_id.to_string(),
            namespace_id: record.namespace_id.to_string(),
            version: record.version,
            workflow_type: record.workflow_type.clone(),
            task_queue: record.task_queue.clone(),
            status: record.status,
            start_time: record.start_time.nanos(),
            execution_time: record.execution_time.nanos(),
            close_time: record.close_time.nanos(),
            history_length: record.history_length,
            history_size: record.history_size,
            state_transition_count: record.state_transition_count,
            parent_workflow_id: record.parent_workflow_id.clone(),
            parent_run_id: record.parent_run_id.clone(),
            root_workflow_id: record.root_workflow_id.clone(),
            root_run_id: record.root_run_id.clone(),
            memo: BASE64_STANDARD.encode(&record.memo),
            search_attributes: attributes.collect(),
        }
    }

    fn into_record(self) -> Option<VisibilityRecord> {
        let attribute = |(name, (kind, text)): (String, (String, String))| {
            let json = serde_json::from_str(&text).ok()?;
            Some((
                name,
                SearchAttributeValue::from_json(type_named(&kind)?, json)?,
            ))
        };
        let attributes = self.search_attributes.into_iter().map(attribute);
        Some(VisibilityRecord {
            workflow_id: self.workflow_id.into(),
            run_id: self.run_id.into(),
            namespace_id: self.namespace_id.into(),
            version: self.version,
            workflow_type: self.workflow_type,
            task_queue: self.task_queue,
            status: self.status,
            start_time: Timestamp::from_nanos(self.start_time),
            execution_time: Timestamp::from_nanos(self.execution_time),
            close_time: Timestamp::from_nanos(self.close_time),
            history_length: self.history_length,
            history_size: self.history_size,
            state_transition_count: self.state_transition_count,
            parent_workflow_id: self.parent_workflow_id,
            parent_run_id: self.parent_run_id,
            root_workflow_id: self.root_workflow_id,
            root_run_id: self.root_run_id,
            memo: BASE64_STANDARD.decode(self.memo).ok()?.into(),
            search_attributes: attributes.collect::<Option<_>>()?,
        })
    }
}
