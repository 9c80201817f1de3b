//! The JSON form of a visibility record, in which every search attribute is a string.

use namespaces::Namespace;
use proto_messages::{
    Wire,
    attributes::{self, Aliases, SearchAttributeValue},
    temporal::api::{common::v1::Memo, enums::v1::WorkflowExecutionStatus},
    time,
};
use schema_store::visibility::VisibilityRecord;
use serde_json::{Map, Value, json};

use crate::{
    error::{ArchiveError, Result},
    json,
};

pub(super) fn encode(record: &VisibilityRecord, namespace: &Namespace) -> Result<Vec<u8>> {
    let attributes = record
        .search_attributes
        .iter()
        .map(|(name, value)| match value.to_json() {
            text @ Value::String(_) => (name.clone(), text),
            other => (name.clone(), other.to_string().into()),
        });
    let status = WorkflowExecutionStatus::try_from(record.status).unwrap_or_default();
    let duration = time::duration_to_proto(record.close_time.since(record.execution_time));
    let json = json!({
        "namespaceId": record.namespace_id.as_str(),
        "namespace": namespace.name.as_str(),
        "workflowId": record.workflow_id.as_str(),
        "runId": record.run_id.as_str(),
        "workflowTypeName": record.workflow_type,
        "startTime": time::to_proto(record.start_time).to_string(),
        "executionTime": time::to_proto(record.execution_time).to_string(),
        "closeTime": time::to_proto(record.close_time).to_string(),
        "executionDuration": duration.to_string(),
        "status": status.as_str_name(),
        "historyLength": record.history_length.to_string(),
        "memo": json::serializable::<Memo>(record.memo.clone())?,
        "searchAttributes": attributes.collect::<Map<_, _>>(),
        "historyArchivalUri": namespace.archival.history_uri,
    });
    serde_json::to_vec(&json).map_err(ArchiveError::invalid)
}

pub(super) fn decode(data: &[u8], aliases: &Aliases) -> Option<VisibilityRecord> {
    let json: Value = serde_json::from_slice(data).ok()?;
    let text = |field: &str| json[field].as_str().unwrap_or_default();
    let status = json::modern_enum_name("WorkflowExecutionStatus", text("status"));
    let attributes = json["searchAttributes"].as_object().into_iter().flatten();
    let attributes =
        attributes.filter_map(|(name, value)| Some(attribute(name, value.as_str()?, aliases)));
    let memo = match &json["memo"] {
        Value::Null => Memo::default(),
        memo => json::parse(memo.clone()).ok()?,
    };
    let start_time = time::from_rfc3339(text("startTime"))?;
    Some(VisibilityRecord {
        namespace_id: text("namespaceId").into(),
        workflow_id: text("workflowId").into(),
        run_id: text("runId").into(),
        workflow_type: text("workflowTypeName").to_owned(),
        start_time,
        execution_time: time::from_rfc3339(text("executionTime")).unwrap_or(start_time),
        close_time: time::from_rfc3339(text("closeTime"))?,
        status: WorkflowExecutionStatus::from_str_name(&status)
            .unwrap_or_default()
            .into(),
        history_length: text("historyLength").parse().unwrap_or_default(),
        memo: memo.to_wire(),
        search_attributes: attributes.collect(),
        ..Default::default()
    })
}

/// An attribute that was removed from the namespace, or changed its type, becomes a keyword.
fn attribute(name: &str, text: &str, aliases: &Aliases) -> (String, SearchAttributeValue) {
    let field = aliases.field(name).unwrap_or(name);
    let typed = attributes::type_of(field).and_then(|kind| {
        let parsed = || SearchAttributeValue::from_json(kind, serde_json::from_str(text).ok()?);
        match SearchAttributeValue::from_json(kind, text.into()) {
            literal @ (None | Some(SearchAttributeValue::KeywordList(_))) => parsed().or(literal),
            literal => literal,
        }
    });
    match typed {
        Some(value) => (field.to_owned(), value),
        None => (
            name.to_owned(),
            SearchAttributeValue::Keyword(text.to_owned()),
        ),
    }
}
