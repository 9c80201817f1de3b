//! The running digest of a branch's events.

use proto_messages::{Wire, temporal::api::history::v1::HistoryEvent};
use xxhash_rust::xxh3::Xxh3;

/// An order-sensitive digest of the events of a branch, from the first event on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BranchDigest([u8; 16]);

impl BranchDigest {
    /// The digest of a branch without events.
    pub const EMPTY: Self = Self([0; 16]);

    /// Returns the digest of the branch after `event` is appended.
    #[must_use]
    pub fn extend(self, event: &HistoryEvent) -> Self {
        let mut hasher = Xxh3::new();
        hasher.update(&self.0);
        hasher.update(&event.to_wire());
        Self(hasher.digest128().to_be_bytes())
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
