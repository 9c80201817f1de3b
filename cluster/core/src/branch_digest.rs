//! The running digest of a branch's events.
//!
//! The digest is stored and sent to peers, so its value for a given history must never change. It
//! depends only on the content of the events: not on their batches, their task ids, the order of
//! map entries or the encoder that wrote them. It detects accidents, not forgery.

use std::borrow::Cow;

use proto_messages::temporal::api::history::v1::{HistoryEvent, history_event::Attributes};

mod event_hash;

/// Odd, so that multiplication by it can be undone.
const MULTIPLIER: u128 = 0x2360_ed05_1fc6_5da4_4385_df64_9fcc_f645;

/// The inverse of [`MULTIPLIER`] modulo 2^128.
const INVERSE: u128 = 0x07dd_a22b_9397_9860_98ab_c8b0_716e_ac8d;

/// An order-sensitive digest of the events of a branch, from the first event on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct BranchDigest([u8; 16]);

impl BranchDigest {
    /// The digest of a branch without events.
    pub const EMPTY: Self = Self([0; 16]);

    /// Returns the digest of the branch after `event` is appended.
    #[must_use]
    pub fn extend(self, event: &HistoryEvent) -> Self {
        let before = u128::from_be_bytes(self.0).wrapping_mul(MULTIPLIER);
        Self(before.wrapping_add(event_hash::of(event)).to_be_bytes())
    }

    /// Returns the digest of the branch after all of `events` are appended.
    #[must_use]
    pub fn extend_all<'a>(self, events: impl IntoIterator<Item = &'a HistoryEvent>) -> Self {
        events.into_iter().fold(self, Self::extend)
    }

    /// Returns the digest of the branch before its last event, `event`, was appended.
    #[must_use]
    pub fn retract(self, event: &HistoryEvent) -> Self {
        let before = u128::from_be_bytes(self.0).wrapping_sub(event_hash::of(event));
        Self(before.wrapping_mul(INVERSE).to_be_bytes())
    }

    /// Whether two events are equal in everything that a digest covers, except for the fields that
    /// Temporal rewrites. The digests of such events differ.
    pub fn is_same_event(one: &HistoryEvent, other: &HistoryEvent) -> bool {
        let hash = |event| event_hash::of(&without_rewritten_fields(event));
        hash(one) == hash(other)
    }

    /// Reads a stored or received digest. Returns `None` unless `bytes` has a digest's length.
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        bytes.try_into().ok().map(Self)
    }

    /// The digest as it is stored and sent.
    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }
}

/// When a Temporal standby applies the first event of a continued run, it recomputes the expiry of
/// the inherited reset points from the current retention, and stores the changed event.
fn without_rewritten_fields(event: &HistoryEvent) -> Cow<'_, HistoryEvent> {
    let mut event = Cow::Borrowed(event);
    if event.event_id == 1
        && let Some(Attributes::WorkflowExecutionStartedEventAttributes(started)) =
            &mut event.to_mut().attributes
        && let Some(inherited) = &mut started.prev_auto_reset_points
    {
        for point in &mut inherited.points {
            point.expire_time = None;
        }
    }
    event
}
