//! The queue positions that a shard hands to its commit lane.

use bytes::Bytes;
use cluster_shard_state::SpillKey;
use proto_ids::{TaskId, Timestamp};

/// The acknowledgement levels, encoded, and the trims that a shard's queues allow to be written.
#[derive(Default)]
pub(crate) struct Advance {
    pub(crate) state: Bytes,
    /// The change log's id in `state`.
    pub(crate) log_id: Option<u64>,
    pub(crate) trim_outbox: Option<TaskId>,
    pub(crate) trim_timers: Option<(Timestamp, TaskId)>,
    pub(crate) trim_spill: Vec<(SpillKey, i64)>,
}
