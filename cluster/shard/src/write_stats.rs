//! Counts each namespace's writes, and tracks its oldest buffered event.
//!
//! A buffered event is acknowledged but not yet in the history. It has a replication task, but not
//! every standby stores it (an older release does not), so a standby's watermark stays before it.
//! Tracking starts with the first request; until then a commit only reads a flag.

use std::sync::atomic::{AtomicBool, Ordering};

use cluster_shard_state::{RunProgress, RunWrite};
use parking_lot::Mutex;
use proto_ids::{NamespaceId, RunKey, Timestamp, maps::HashMap};

mod scan;

/// A namespace's writes on one shard.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct NamespaceWriteStats {
    /// The writes since tracking started.
    pub count: i64,
    /// The time of the oldest buffered event.
    pub oldest_buffered: Option<Timestamp>,
}

#[derive(Default)]
pub(crate) struct WriteStats {
    is_tracking: AtomicBool,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    counts: HashMap<NamespaceId, i64>,
    buffered: HashMap<RunKey, Timestamp>,
    /// Whether `buffered` includes the events from before tracking started.
    is_scanned: bool,
}

impl WriteStats {
    /// Call this after the write's replication tasks are published, and before it is acknowledged.
    pub(crate) fn committed(&self, write: &RunWrite, progress: &RunProgress) {
        if !self.is_tracking.load(Ordering::SeqCst) {
            return;
        }
        let (mut state, key) = (self.state.lock(), &write.key);
        match state.counts.get_mut(&key.namespace_id) {
            Some(count) => *count += 1,
            None => state.counts.extend([(key.namespace_id.clone(), 1)]),
        }
        match progress.oldest_buffered {
            // With time skipping, an event's time is ahead of the clock.
            Some(at) if write.at < at => {
                state.buffered.entry(key.clone()).or_insert(write.at);
            }
            Some(at) => state.buffered.extend([(key.clone(), at)]),
            None if state.buffered.is_empty() => {}
            None => {
                state.buffered.remove(key);
            }
        }
    }
}
