//! Branch digests on the wire. They travel in `RunState`, which Temporal clusters ignore.

use bytes::Bytes;
use cluster_core::{BranchDigest, VersionHistory};
use proto_ids::EventId;
use proto_replication::meridian::replication::v1::{DigestCheckpoint, RunState};

use super::Malformed;

/// Checkpoints in one message: one before its events and one at the end of their branch.
const CHECKPOINTS_MAX: usize = 2;

/// The digest of a branch's events up to and including `event_id`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Checkpoint {
    /// The last event that the digest covers; 0 for none.
    pub event_id: EventId,
    /// The digest.
    pub digest: BranchDigest,
}

/// How incoming events are checked against the local copy of their run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum EventCheck {
    /// Events that are already stored are compared, and the branch must match these checkpoints.
    /// A Temporal cluster or an earlier release sends none.
    Compare(Vec<Checkpoint>),
    /// This cluster derived the events from a state, so there is no other copy of them.
    Derived,
}

impl Checkpoint {
    /// The checkpoint after the last event of a branch, if its digest has been computed.
    pub fn at_end(history: &VersionHistory) -> Option<Self> {
        Some(Self {
            event_id: history.last()?.event_id,
            digest: history.digest?,
        })
    }

    /// Adds checkpoints to the state that is sent with events.
    pub fn attach(
        checkpoints: impl IntoIterator<Item = Self>,
        mut state: Option<RunState>,
    ) -> Option<RunState> {
        for checkpoint in checkpoints {
            let sent = DigestCheckpoint {
                event_id: checkpoint.event_id.get(),
                digest: Bytes::copy_from_slice(checkpoint.digest.as_bytes()),
            };
            state.get_or_insert_default().checkpoints.push(sent);
        }
        state
    }

    /// Reads the checkpoints that came with events. An invalid one is an error, because ignoring
    /// it would skip the check.
    pub fn read(state: Option<&RunState>) -> Result<Vec<Self>, Malformed> {
        let sent = state.map_or(&[][..], |state| &state.checkpoints);
        if sent.len() > CHECKPOINTS_MAX {
            return Err(Malformed(format!(
                "the events have {} digests; the limit is {CHECKPOINTS_MAX}",
                sent.len()
            )));
        }
        let read = |sent: &DigestCheckpoint| match BranchDigest::from_bytes(&sent.digest) {
            Some(digest) if (0..i64::MAX / 2).contains(&sent.event_id) => Ok(Self {
                event_id: sent.event_id.into(),
                digest,
            }),
            _ => Err(Malformed(format!(
                "the digest at event {} is invalid",
                sent.event_id
            ))),
        };
        sent.iter().map(read).collect()
    }
}

impl EventCheck {
    /// The check for events that came with `state`.
    pub fn read(state: Option<&RunState>) -> Result<Self, Malformed> {
        Checkpoint::read(state).map(Self::Compare)
    }
}

impl Default for EventCheck {
    fn default() -> Self {
        Self::Compare(Vec::new())
    }
}
