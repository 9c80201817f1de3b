//! The stored form of a standalone activity: `proto/internal/meridian/record/v1/standalone.proto`.

use prost::Message;

use crate::{
    item::ItemKey,
    record::{Rows, decode_message},
};

/// The number under which standalone activities are stored.
const KIND: i16 = 13;

/// A run is one standalone activity at most.
pub(super) const ROWS: Rows = Rows {
    kind: KIND,
    bytes: |run| run.standalone.0.as_deref().map_or(0, size_of_val),
    keys: |run, keys| keys.extend(run.standalone.is_some().then(item_key)),
    encode: |run, _| run.standalone.as_ref().map(|own| own.encode_to_vec()),
    decode: |run, _, data| {
        run.standalone.0 = Some(Box::new(decode_message("standalone activity", data)?));
        Ok(())
    },
    marks: None,
};

/// The key of the standalone activity in a change of state.
pub(super) fn item_key() -> ItemKey {
    ItemKey::text(KIND, "")
}
