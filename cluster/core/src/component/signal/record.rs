//! The stored form of the request ids.

use prost::Message;
use proto_ids::{
    EventId,
    mutant::{self, Mutant},
};

use crate::{
    item::{ItemId, ItemKey},
    record::{Marks, Rows, decode_message},
};

/// The number under which request ids are stored.
pub(super) const KIND: i16 = 6;

/// A row's key is the id, its content the event as an `Int64Value`: empty for 0.
pub(super) const ROWS: Rows = Rows {
    kind: KIND,
    bytes: |run| crate::record::map_bytes(&run.signal_request_ids.0),
    keys: |run, keys| {
        let ids = run.signal_request_ids.0.keys();
        keys.extend(ids.map(|id| ItemKey::text(KIND, id)))
    },
    encode: |run, id| match id {
        ItemId::Text(id) => Some(run.signal_request_ids.0.get(id)?.get().encode_to_vec()),
        ItemId::Event(_) => None,
    },
    decode: |run, id, data| {
        let event = EventId::new(decode_message("request id", data)?);
        if !mutant::is(Mutant::RequestIdForgotten) {
            run.signal_request_ids.0.insert(id, event);
        }
        Ok(())
    },
    // All of them have one mark.
    marks: Some(Marks {
        mark: |run, _, transition| {
            run.transitions.signal_request_ids_changed(transition);
            true
        },
        tombstone: |_| None,
    }),
};
