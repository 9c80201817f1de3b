//! Collects the records of the next segment. Pure.

use prost::Message;
use proto_ids::maps::HashSet;
use proto_replication::meridian::replication::v1::{CopiedSettings, RunRecord};

/// A segment is full at this size, before compression. It bounds the memory of a restore.
const SEGMENT_BYTES: usize = 4 << 20;

#[derive(Default)]
pub(super) struct SegmentBuffer {
    pub records: Vec<RunRecord>,
    pub settings: Option<CopiedSettings>,
    runs: HashSet<(String, String)>,
    bytes: usize,
}

impl SegmentBuffer {
    pub fn is_empty(&self) -> bool {
        self.records.is_empty() && self.settings.is_none()
    }

    /// A restore applies the records of a segment concurrently, so a run can have only one.
    pub fn has_room_for(&self, record: &RunRecord) -> bool {
        self.bytes < SEGMENT_BYTES && !self.runs.contains(&key_of(record))
    }

    pub fn push(&mut self, record: RunRecord) {
        self.bytes += record.encoded_len();
        self.runs.insert(key_of(&record));
        self.records.push(record);
    }
}

pub(super) fn key_of(record: &RunRecord) -> (String, String) {
    (record.workflow_id.clone(), record.run_id.clone())
}
