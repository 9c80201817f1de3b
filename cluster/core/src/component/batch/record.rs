//! The stored form of a batch job: `proto/internal/meridian/record/v1/batch.proto`.

use prost::Message;

use crate::{
    item::ItemKey,
    record::{Rows, decode_message},
};

/// The number under which batch jobs are stored.
const KIND: i16 = 10;

/// A run is one batch job at most.
pub(super) const ROWS: Rows = Rows {
    kind: KIND,
    bytes: |run| run.batch.0.as_deref().map_or(0, size_of_val),
    keys: |run, keys| keys.extend(run.batch.is_some().then(item_key)),
    encode: |run, _| run.batch.as_ref().map(|batch| batch.encode_to_vec()),
    decode: |run, _, data| {
        run.batch.0 = Some(Box::new(decode_message("batch job", data)?));
        Ok(())
    },
    marks: None,
};

/// The key of the batch job in a change of state.
pub(super) fn item_key() -> ItemKey {
    ItemKey::text(KIND, "")
}
