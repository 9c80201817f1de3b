//! The stored form of a run's clock: `proto/internal/meridian/record/v1/time_skipping.proto`.

use prost::Message;

use crate::{
    item::ItemKey,
    record::{Rows, decode_message},
};

/// The number under which clocks are stored.
const KIND: i16 = 14;

/// A run has one row at most.
pub(super) const ROWS: Rows = Rows {
    kind: KIND,
    bytes: |run| run.time_skipping.0.as_deref().map_or(0, size_of_val),
    keys: |run, keys| keys.extend(run.time_skipping.0.is_some().then(item_key)),
    encode: |run, _| run.time_skipping.0.as_ref().map(|own| own.encode_to_vec()),
    decode: |run, _, data| {
        run.time_skipping.0 = Some(Box::new(decode_message("time skipping", data)?));
        Ok(())
    },
    marks: None,
};

/// The key of the clock in a change of state.
pub(super) fn item_key() -> ItemKey {
    ItemKey::text(KIND, "")
}
