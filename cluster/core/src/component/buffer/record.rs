//! The stored form of the buffered events.

use prost::Message;
use proto_messages::temporal::api::history::v1::History;

use super::state::{Buffer, Row};
use crate::{
    Delta,
    item::{ItemId, ItemKey},
    record::{RecordError, Rows, decode_message},
};

/// The numbers under which this cluster's and another cluster's buffer are stored.
const KIND: i16 = 7;
const REMOTE_KIND: i16 = 15;

pub(super) const ROWS: Rows = Rows {
    kind: KIND,
    bytes: |run| size_of_val(&*run.buffered),
    keys: |run, keys| keys.extend(run.buffered.rows().map(item_key)),
    encode: |run, id| encode(&run.buffered, id),
    decode: |run, id, data| decode(&mut run.buffered, id, data),
    marks: None,
};

pub(super) const REMOTE_ROWS: Rows = Rows {
    kind: REMOTE_KIND,
    bytes: |run| size_of_val(&*run.execution_info.remote_buffer),
    keys: |run, keys| {
        let rows = run.execution_info.remote_buffer.rows();
        keys.extend(rows.filter_map(remote_item_key));
    },
    encode: |run, id| encode(&run.execution_info.remote_buffer, id),
    decode: |run, id, data| decode(&mut run.execution_info.0.remote_buffer, id, data),
    marks: None,
};

/// The key of a row of this cluster's buffer in a change of state.
pub(crate) fn item_key(row: Row) -> ItemKey {
    ItemKey::text(KIND, id_of(row))
}

/// The key of a row of the remote buffer. Its shared row has none: it is in the execution info.
pub(crate) fn remote_item_key(row: Row) -> Option<ItemKey> {
    (row != Row::SHARED).then(|| ItemKey::text(REMOTE_KIND, id_of(row)))
}

/// Whether the change includes this cluster's buffer.
pub(crate) fn has_changed(delta: &Delta) -> bool {
    delta.items.iter().any(|key| key.kind == KIND)
}

fn id_of(row: Row) -> String {
    if row == Row::SHARED {
        String::new()
    } else {
        row.0.to_string()
    }
}

fn row_of(id: &str) -> Option<Row> {
    if id.is_empty() {
        Some(Row::SHARED)
    } else {
        id.parse().ok().map(Row)
    }
}

fn encode(buffer: &Buffer, id: &ItemId) -> Option<Vec<u8>> {
    let events = buffer.events_in(row_of(&id.to_text())?).to_vec();
    (!events.is_empty()).then(|| History { events }.encode_to_vec())
}

fn decode(buffer: &mut Buffer, id: String, data: &[u8]) -> Result<(), RecordError> {
    let Some(row) = row_of(&id) else {
        return Err(RecordError::Unknown("row of buffered events", id));
    };
    let stored: History = decode_message("buffered events", data)?;
    buffer.insert_row(row, stored.events);
    Ok(())
}
