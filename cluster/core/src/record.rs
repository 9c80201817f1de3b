//! The stored form of a run: a row with the small state that most decisions change, rewritten by every update, and
//! what the first event fixed, written once, beside one row per pending item. Each component has the form of its
//! items; the shard kernel puts the bytes into rows.

mod execution_info;
mod rows;

use proto_ids::RunKey;

pub use self::rows::RecordError;
pub(crate) use self::rows::{
    Marks, RowId, Rows, StateMachineKey, decode_message, map_bytes, nanos, read_nanos, rows,
};
use crate::{MutableState, component, component::start, item::ItemKey, transition::Delta};

/// A row of a run's pending item.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ItemRow {
    /// The kind of item; never reused for another one.
    pub kind: i16,
    /// Which of its kind.
    pub id: String,
    /// The record; `None` deletes the row.
    pub value: Option<Vec<u8>>,
}

impl MutableState {
    /// The record of the small state and of the history's branches.
    pub fn encode_execution_info(&self) -> Vec<u8> {
        execution_info::encode(self)
    }

    /// The record of what the first event fixed.
    pub fn encode_start(&self) -> Vec<u8> {
        start::encode(&self.start)
    }

    /// Whether the run has any rows of its own besides the run's row.
    pub fn has_items(&self) -> bool {
        0 < self.item_struct_bytes()
    }

    /// Estimates the memory of the pending items, without their strings and payloads.
    pub fn item_struct_bytes(&self) -> usize {
        let rows = component::all().iter().filter_map(|c| c.rows.as_ref());
        rows.map(|rows| (rows.bytes)(self)).sum()
    }

    /// Rows for the items a delta names: those that are gone are deletes. A replacing delta names all.
    pub fn encode_items(&self, delta: &Delta) -> Vec<ItemRow> {
        if !delta.replaced {
            return delta
                .items
                .iter()
                .map(|key| self.encode_item(key))
                .collect();
        }
        let mut keys = Vec::new();
        for rows in component::all().iter().filter_map(|c| c.rows.as_ref()) {
            (rows.keys)(self, &mut keys);
        }
        keys.sort_unstable();
        keys.iter().map(|key| self.encode_item(key)).collect()
    }

    fn encode_item(&self, key: &ItemKey) -> ItemRow {
        let rows = component::of_rows(key.kind);
        ItemRow {
            kind: key.kind,
            id: key.id.to_text(),
            value: rows.and_then(|rows| (rows.encode)(self, &key.id)),
        }
    }

    /// A run from its records. Items are the kind, the id and the record of each row.
    pub fn from_records(
        key: RunKey,
        execution_info: &[u8],
        start: &[u8],
        items: impl IntoIterator<Item = (i16, String, impl AsRef<[u8]>)>,
    ) -> Result<MutableState, RecordError> {
        let (execution_info, versions, transitions) = execution_info::decode(execution_info)?;
        let mut ms = MutableState {
            key,
            start: start::decode(start)?.into(),
            execution_info: execution_info.into(),
            versions,
            transitions,
            ..MutableState::default()
        };
        for (kind, id, record) in items {
            let Some(rows) = component::of_rows(kind) else {
                return Err(RecordError::Unknown("item kind", kind.to_string()));
            };
            (rows.decode)(&mut ms, id, record.as_ref())?;
        }
        Ok(ms)
    }
}
