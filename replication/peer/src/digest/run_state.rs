//! The digest of a run's state that two clusters compare beside the digest of its history.
//!
//! It covers only what replication makes equal. Either cluster may be ahead, so a difference is
//! meaningful only between copies that have made the same progress. The caller checks that.
//!
//! Schedules, batch jobs and standalone activities keep their own state in events, so the history's
//! digest covers it.

use cluster_core::{MutableState, component::activity::ActivityInfo};
use prost::Message;
use proto_ids::EventId;
use xxhash_rust::xxh3::xxh3_64_with_seed as hash;

/// The first byte of an encoded digest. Change it whenever the digest's value changes.
const FORMAT: u8 = 1;

/// The digest of a run's state, in two parts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StateDigest {
    /// The status and the ids of the pending items. Equal in copies that end at the same event
    /// and have no buffered events.
    pub pending: u64,
    /// The pauses, heartbeat details and changed options of the pending activities. Equal in copies
    /// whose activities have the same attempts, heartbeat times and numbers of changes.
    pub activities: u64,
}

impl StateDigest {
    /// Computes the digest of `run`.
    pub fn of(run: &MutableState) -> Self {
        let mut pending = number(run.execution_info.status as i64, 0);
        let mut activities = 0;
        // A closed run keeps items that are no longer replicated.
        if run.is_running() {
            pending = ids(run.activities.keys(), pending);
            pending = ids(run.timers.values().map(|t| &t.started_event_id), pending);
            pending = ids(run.children.keys(), pending);
            pending = ids(run.external_cancels.keys(), pending);
            pending = ids(run.external_signals.keys(), pending);
            pending = ids(run.nexus_operations.keys(), pending);
            activities = run.activities.values().fold(0, activity);
        }
        Self {
            pending,
            activities,
        }
    }

    /// Encodes the digest for a peer.
    pub fn to_bytes(self) -> Vec<u8> {
        let (pending, activities) = (self.pending.to_be_bytes(), self.activities.to_be_bytes());
        [&[FORMAT][..], &pending, &activities].concat()
    }

    /// Decodes a peer's digest. Returns `None` if the peer sent none or uses another format.
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let (pending, activities) = bytes.strip_prefix(&[FORMAT])?.split_first_chunk()?;
        Some(Self {
            pending: u64::from_be_bytes(*pending),
            activities: u64::from_be_bytes(activities.try_into().ok()?),
        })
    }
}

fn number(value: i64, digest: u64) -> u64 {
    hash(&value.to_be_bytes(), digest)
}

/// Adds a list of ids, and a separator after it.
fn ids<'a>(ids: impl Iterator<Item = &'a EventId>, digest: u64) -> u64 {
    number(-1, ids.fold(digest, |digest, id| number(id.get(), digest)))
}

fn activity(digest: u64, activity: &ActivityInfo) -> u64 {
    let mut digest = number(i64::from(activity.pause.is_some()), digest);
    // Payload metadata is a map, whose encoding has no fixed order.
    for payload in activity.heartbeat_details.iter().flat_map(|d| &d.payloads) {
        digest = hash(&payload.data, digest);
    }
    // Options are replicated only after an operator has changed the activity.
    if activity.changes > 0 {
        digest = hash(&activity.options().encode_to_vec(), digest);
    }
    digest
}
