//! The stored form of a schedule: `proto/internal/meridian/record/v1/schedule.proto`.

use prost::Message;

use crate::{
    item::ItemKey,
    record::{Rows, decode_message},
};

/// The number under which schedules are stored.
const KIND: i16 = 9;

/// A run is one schedule at most.
pub(super) const ROWS: Rows = Rows {
    kind: KIND,
    bytes: |run| run.schedule.0.as_deref().map_or(0, size_of_val),
    keys: |run, keys| keys.extend(run.schedule.is_some().then(item_key)),
    encode: |run, _| run.schedule.as_ref().map(|s| s.encode_to_vec()),
    decode: |run, _, data| {
        run.schedule.0 = Some(Box::new(decode_message("schedule", data)?));
        Ok(())
    },
    marks: None,
};

/// The key of the schedule in a change of state.
pub(super) fn item_key() -> ItemKey {
    ItemKey::text(KIND, "")
}
