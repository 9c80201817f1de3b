//! The requests that a deleted run has taken, so that a gateway's repeat has no second effect.

use cluster_core::MutableState;
use prost::Message;
use proto_ids::{
    Timestamp,
    mutant::{self, Mutant},
    timeouts::RECEIPT_LIFETIME,
};
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// Bounds a tombstone at 2 KiB.
const IDS_MAX: usize = 256;

/// The kinds of ids. Their values are stored.
#[derive(Clone, Copy)]
pub(crate) enum IdKind {
    Start = 1,
    Signal = 2,
    Cancel = 3,
    Update = 4,
}

impl IdKind {
    pub(crate) fn fingerprint(self, id: &str) -> u64 {
        xxh3_64_with_seed(id.as_bytes(), self as u64)
    }
}

/// The part of a tombstone that only repeats read.
#[derive(Clone, Message)]
pub(crate) struct Taken {
    /// The time of the deletion, in nanoseconds since the Unix epoch.
    #[prost(int64, tag = "1")]
    pub time: i64,
    /// The run that had the workflow id before. Empty if there was none.
    #[prost(string, tag = "2")]
    pub predecessor: String,
    /// The ids of calls, and the fingerprints of request and update ids.
    #[prost(fixed64, repeated, tag = "3")]
    ids: Vec<u64>,
}

impl Taken {
    /// Returns `None` if the run has not changed for so long that no call can be repeated.
    pub(crate) fn by(run: &MutableState, now: Timestamp) -> Option<Self> {
        let info = &run.execution_info;
        let is_recent = now.since(run.wall_time(info.last_update_time)) <= RECEIPT_LIFETIME;
        if !is_recent && info.receipts.is_empty() {
            return None;
        }
        let start = [IdKind::Start.fingerprint(&run.start.request_id)];
        let cancel = (info.cancel_request.iter()).map(|id| IdKind::Cancel.fingerprint(id));
        let calls = info.receipts.iter().rev().map(|receipt| receipt.call_id);
        let updates = run.updates.keys().map(|id| IdKind::Update.fingerprint(id));
        let signals = (run.signal_request_ids.iter()).map(|id| IdKind::Signal.fingerprint(id));
        let ids = start.into_iter().chain(cancel).chain(calls);
        Some(Self {
            time: now.nanos(),
            predecessor: (run.start.predecessor()).map_or_else(String::new, ToString::to_string),
            ids: ids.chain(signals).chain(updates).take(IDS_MAX).collect(),
        })
    }

    pub(crate) fn has(&self, id: u64) -> bool {
        self.ids.contains(&id) && !mutant::is(Mutant::ReceiptIgnored)
    }
}
