//! The stored form of the buffered events.

use prost::Message;
use proto_messages::temporal::api::history::v1::History;

use crate::{
    item::ItemKey,
    record::{Rows, decode_message},
};

/// The number under which the buffer is stored.
const KIND: i16 = 7;

/// All buffered events are one row.
pub(super) const ROWS: Rows = Rows {
    kind: KIND,
    bytes: |run| size_of_val(&*run.buffered),
    keys: |run, keys| keys.extend((!run.buffered.is_empty()).then(item_key)),
    encode: |run, _| {
        let events = || History {
            events: run.buffered.to_vec(),
        };
        (!run.buffered.is_empty()).then(|| events().encode_to_vec())
    },
    decode: |run, _, data| {
        run.buffered.0 = decode_message::<History>("buffered events", data)?.events;
        Ok(())
    },
    marks: None,
};

/// The key of the buffer in a change of state.
pub(crate) fn item_key() -> ItemKey {
    ItemKey::text(KIND, "")
}
