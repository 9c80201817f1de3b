//! A checksum over the stored rows of a run: its key, its two records and its items.
//!
//! The checksum is the first field of the execution info record, which every write replaces. A
//! host of an earlier release drops the unknown field when it rewrites the record, so a record
//! either has a current checksum or none.
//!
//! The checksum is a sum of one hash per row, so a write hashes only the rows that it changes.

use bytes::Bytes;
use proto_ids::{RunKey, maps::HashMap};
use schema_store::execution::{ItemRowKey, ItemWrite, RunRecord};
use xxhash_rust::xxh3::xxh3_64_with_seed as hash;

/// The protobuf key of field 45 with wire type fixed64. Encoders write fields in ascending order,
/// so a record without a checksum never begins with it.
const FIELD: [u8; 2] = [0xe9, 0x02];

/// The hashes of a run's rows, other than the execution info.
pub(crate) struct RunChecksum {
    /// The hash of the run's key.
    seed: u64,
    start: u64,
    /// The hash of each item, by the hash of its key.
    items: HashMap<u64, u64>,
    items_sum: u64,
    /// The stored checksum minus the computed one when the run was loaded. Later writes keep this
    /// difference, so that rewriting a damaged run does not make it look intact.
    mismatch: u64,
}

impl RunChecksum {
    /// The checksum of a run that has no rows yet.
    pub(crate) fn new(key: &RunKey) -> Self {
        let seed = hash(key.namespace_id.as_str().as_bytes(), 0);
        let seed = hash(key.workflow_id.as_str().as_bytes(), seed);
        Self {
            seed: hash(key.run_id.as_str().as_bytes(), seed),
            start: 0,
            items: HashMap::default(),
            items_sum: 0,
            mismatch: 0,
        }
    }

    /// Hashes the stored rows and compares the result with their stored checksum, if any.
    pub(crate) fn of_stored(key: &RunKey, stored: &RunRecord) -> Self {
        let mut checksum = Self::new(key);
        checksum.set_start(&stored.start);
        for (key, value) in &stored.items {
            checksum.set_item(key, Some(value));
        }
        if let Some((expected, info)) = split(&stored.hot) {
            checksum.mismatch = expected.wrapping_sub(checksum.value(info));
        }
        checksum
    }

    /// Returns true if the record has a checksum.
    pub(crate) fn is_stored_in(stored: &RunRecord) -> bool {
        split(&stored.hot).is_some()
    }

    /// Returns false if the loaded rows did not match their checksum.
    pub(crate) fn is_intact(&self) -> bool {
        self.mismatch == 0
    }

    /// Accounts for one write, and returns its execution info record with the new checksum.
    pub(crate) fn seal(
        &mut self,
        info: &[u8],
        start: Option<&Bytes>,
        items: &[ItemWrite],
        items_replaced: bool,
    ) -> Bytes {
        if let Some(start) = start {
            self.set_start(start);
        }
        if items_replaced {
            self.items.clear();
            self.items_sum = 0;
        }
        for item in items {
            self.set_item(&item.key, item.value.as_ref());
        }
        let value = self.value(info).wrapping_add(self.mismatch).to_le_bytes();
        [&FIELD[..], &value[..], info].concat().into()
    }

    /// An estimate of the heap memory in use.
    pub(crate) fn bytes(&self) -> usize {
        32 * self.items.len()
    }

    fn set_start(&mut self, start: &[u8]) {
        self.start = hash(start, !self.seed);
    }

    fn set_item(&mut self, key: &ItemRowKey, value: Option<&Bytes>) {
        let key = hash(key.id.as_bytes(), u64::from(key.kind.cast_unsigned()));
        let value = value.map(|value| hash(value, key));
        let before = match value {
            Some(value) => self.items.insert(key, value),
            None => self.items.remove(&key),
        };
        let others = self.items_sum.wrapping_sub(before.unwrap_or(0));
        self.items_sum = others.wrapping_add(value.unwrap_or(0));
    }

    fn value(&self, info: &[u8]) -> u64 {
        let others = self.start.wrapping_add(self.items_sum);
        hash(info, self.seed).wrapping_add(others)
    }
}

/// Splits an execution info record into its checksum and its other fields.
fn split(record: &[u8]) -> Option<(u64, &[u8])> {
    let (value, info) = record.strip_prefix(&FIELD)?.split_first_chunk()?;
    Some((u64::from_le_bytes(*value), info))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key() -> RunKey {
        RunKey::new("namespace", "workflow", "run")
    }

    fn item(id: &str, value: Option<&'static str>) -> ItemWrite {
        ItemWrite {
            key: ItemRowKey {
                kind: 1,
                id: id.to_owned(),
            },
            value: value.map(Bytes::from),
        }
    }

    /// The rows after two writes: the second changes one item and deletes another.
    fn written() -> RunRecord {
        let (mut checksum, start) = (RunChecksum::new(&key()), Bytes::from("start"));
        let first = [item("a", Some("old")), item("b", Some("deleted"))];
        checksum.seal(b"first", Some(&start), &first, true);
        let second = [item("a", Some("new")), item("b", None)];
        RunRecord {
            version: 2,
            hot: checksum.seal(b"second", None, &second, false),
            start,
            items: vec![(item("a", None).key, Bytes::from("new"))],
        }
    }

    #[test]
    fn incremental_writes_match_the_stored_rows() {
        assert!(RunChecksum::is_stored_in(&written()));
        assert!(RunChecksum::of_stored(&key(), &written()).is_intact());
        let other = RunKey::new("namespace", "workflow", "other");
        assert!(!RunChecksum::of_stored(&other, &written()).is_intact());
    }

    #[test]
    fn mismatch_survives_a_rewrite() {
        let mut stored = written();
        stored.items.clear();
        let mut loaded = RunChecksum::of_stored(&key(), &stored);
        assert!(!loaded.is_intact());
        stored.hot = loaded.seal(b"third", None, &[], false);
        assert!(!RunChecksum::of_stored(&key(), &stored).is_intact());
    }

    #[test]
    fn record_without_a_checksum_is_intact() {
        let stored = RunRecord {
            hot: Bytes::from("rewritten by an earlier release"),
            ..written()
        };
        assert!(!RunChecksum::is_stored_in(&stored));
        assert!(RunChecksum::of_stored(&key(), &stored).is_intact());
    }
}
