//! Visibility writes: locks the stored rows, then writes the newer ones with their attributes.
//!
//! An absent row cannot be locked. If two writers insert it, one fails and starts again.

use std::collections::{BTreeSet, HashMap};

use proto_messages::attributes::SearchAttributeValue;
use schema_store::{
    StoreError,
    visibility::{
        Position, VisibilityRecord, VisibilityWrite,
        query::{Column, Kind, Value},
        text::{phrase, words},
    },
};
use sqlx::mysql::MySqlRow;

use super::{
    Visibility,
    database::{ATTEMPTS, decode},
    error::{Failure, fail, fail_write},
    script::{Lock, Script},
};
use crate::{
    literal::{Literal, literals},
    search_attributes::to_column,
    text::Text,
    visibility_sql::{forgotten_before, removed},
};

const KEY: &str = "namespace_id, run_id";
const BY_KEY: &str = "namespace_id = ? AND run_id = ?";
const COLUMNS: &str = "version, workflow_id, workflow_type, task_queue, status, start_time, \
    execution_time, close_key, history_length, history_size, state_transition_count, \
    parent_workflow_id, parent_run_id, root_workflow_id, root_run_id, memo, search_attributes, \
    division";

/// A write deletes up to this many more expired tombstones than it adds.
const EXTRA_EXPIRIES: i64 = 500;

impl Visibility {
    pub(super) async fn write(&self, writes: Vec<VisibilityWrite>) -> Result<(), StoreError> {
        let mut records: Vec<_> = writes.into_iter().map(record_of).collect();
        records.sort_by(|a, b| (&a.namespace_id, &a.run_id).cmp(&(&b.namespace_id, &b.run_id)));
        let lock = |script: &mut Script| {
            let select = "SELECT namespace_id, run_id, version, search_attributes FROM visibility";
            script.lock(Lock::Exclusive, select, BY_KEY, records.iter().map(key));
        };
        let is_collision = |error: &sqlx::Error| {
            matches!(Failure::of(error), Failure::Duplicate | Failure::Deadlock)
        };
        for attempt in 1.. {
            let (tx, stored) = self.writes.begin_with("lock visibility", lock).await?;
            match tx.commit_with(changes(&records, &stored)?).await {
                Ok(()) => break,
                Err(error) if is_collision(&error) && attempt < ATTEMPTS => {}
                Err(error) => return Err(fail_write(error)),
            }
        }
        match records.iter().filter(|record| record.status == 0).count() {
            0 => Ok(()),
            added => self.expire_tombstones(added as i64 + EXTRA_EXPIRIES).await,
        }
    }

    async fn expire_tombstones(&self, limit: i64) -> Result<(), StoreError> {
        let select = |script: &mut Script| {
            script.push(
                "SELECT namespace_id, run_id, removed_at FROM visibility_removal
                 WHERE removed_at < ? ORDER BY removed_at LIMIT ? FOR UPDATE SKIP LOCKED",
                &literals![forgotten_before(), limit],
            );
        };
        let (tx, rows) = self.writes.begin_with("find tombstones", select).await?;
        let mut keys = Vec::new();
        for row in &rows {
            let (namespace, run, at) = decode(row)?;
            keys.push([
                Literal::Bytes(namespace),
                Literal::Bytes(run),
                Literal::Int(at),
            ]);
        }
        let mut script = Script::new("expire tombstones");
        let is_unchanged = format!("{BY_KEY} AND status = 0 AND start_time = ?");
        script.delete("visibility", &is_unchanged, keys.clone());
        script.delete(
            "visibility_removal",
            &format!("{BY_KEY} AND removed_at = ?"),
            keys,
        );
        tx.commit_with(script).await.map_err(fail)
    }
}

fn record_of(write: VisibilityWrite) -> VisibilityRecord {
    match write {
        VisibilityWrite::Put(record) => *record,
        VisibilityWrite::Delete {
            namespace_id,
            run_id,
            version,
        }
        | VisibilityWrite::Purge {
            namespace_id,
            run_id,
            version,
        } => removed(&namespace_id, &run_id, version),
    }
}

fn key(record: &VisibilityRecord) -> [Literal<'_>; 2] {
    literals![&record.namespace_id, &record.run_id]
}

/// Returns the statements that write the records that are newer than the stored rows.
fn changes(records: &[VisibilityRecord], rows: &[MySqlRow]) -> Result<Script, StoreError> {
    let mut stored = HashMap::new();
    for row in rows {
        let (namespace, run, version, json): (&[u8], &[u8], i64, Option<Text>) = decode(row)?;
        stored.insert((namespace, run), (version, json.map(|text| text.0)));
    }
    let columns: Vec<_> = records
        .iter()
        .map(|record| to_column(&record.search_attributes))
        .collect();
    let (mut inserted, mut updated) = (Vec::new(), Vec::new());
    let (mut cleared, mut indexed, mut tombstones) = (Vec::new(), Vec::new(), Vec::new());
    for (record, json) in records.iter().zip(&columns) {
        let (namespace, run) = (record.namespace_id.as_str(), record.run_id.as_str());
        let is_removal = record.status == 0;
        let (rows, old_json) = match stored.get(&(namespace.as_bytes(), run.as_bytes())) {
            None => (&mut inserted, &None),
            Some((version, json))
                if *version < record.version || (*version == record.version && is_removal) =>
            {
                (&mut updated, json)
            }
            Some(_) => continue,
        };
        rows.push(row_of(record, json.as_deref()));
        if json != old_json {
            cleared.extend(old_json.is_some().then(|| key(record)));
            indexed.push(record);
        }
        if is_removal {
            tombstones.push(literals![namespace, run, record.start_time]);
        }
    }
    let mut script = Script::new("write visibility");
    script.insert("visibility", &format!("{KEY}, {COLUMNS}"), "", inserted);
    script.upsert("visibility", KEY, COLUMNS, updated);
    script.delete("visibility_attribute", BY_KEY, cleared);
    insert_attributes(&mut script, &indexed);
    script.upsert("visibility_removal", KEY, "removed_at", tombstones);
    Ok(script)
}

fn row_of<'a>(record: &'a VisibilityRecord, json: Option<&'a str>) -> [Literal<'a>; 20] {
    let division = match record.search_attributes.get(Column::DIVISION.name()) {
        Some(SearchAttributeValue::Keyword(division)) => Some(division),
        _ => None,
    };
    literals![
        &record.namespace_id,
        &record.run_id,
        record.version,
        &record.workflow_id,
        &record.workflow_type,
        &record.task_queue,
        record.status,
        record.start_time,
        record.execution_time,
        Position::of(record, &[]).close,
        record.history_length,
        record.history_size,
        record.state_transition_count,
        &record.parent_workflow_id,
        &record.parent_run_id,
        &record.root_workflow_id,
        &record.root_run_id,
        &record.memo,
        json,
        division,
    ]
}

fn insert_attributes(script: &mut Script, records: &[&VisibilityRecord]) {
    let mut values = Vec::new();
    for record in records {
        for column in Column::all_of(record) {
            let value = record.search_attributes.get(column.name());
            if value.is_some_and(|value| value.type_name() == column.type_name()) {
                let numbered = (0i64..).zip(indexed_values(column, record));
                values.extend(numbered.map(|(ordinal, value)| (record, column, ordinal, value)));
            }
        }
    }
    let rows = values.iter().map(|(record, column, ordinal, value)| {
        let [namespace, run] = key(record);
        let (number, text) = match value {
            Value::Int(number) => (Some(*number), None),
            Value::Text(text) => (None, Some(text)),
        };
        literals![namespace, run, column.name(), *ordinal, number, text]
    });
    let columns = "namespace_id, run_id, field, ordinal, int_value, text_value";
    script.insert("visibility_attribute", columns, "", rows);
}

/// Returns an attribute's rows in `visibility_attribute`, by ordinal.
fn indexed_values(column: Column, record: &VisibilityRecord) -> Vec<Value> {
    let values = column.values(record);
    match (column.kind(), values.as_slice()) {
        (Kind::Text, [Value::Text(text)]) => {
            let distinct = BTreeSet::from_iter(words(text));
            [phrase(text)]
                .into_iter()
                .chain(distinct)
                .map(Value::Text)
                .collect()
        }
        (Kind::KeywordList, _) => [Value::Int(0)].into_iter().chain(values).collect(),
        _ => values,
    }
}
