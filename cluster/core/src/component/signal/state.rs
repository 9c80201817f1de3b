//! The request ids that a run remembers.

use std::collections::BTreeMap;

use proto_ids::EventId;

/// Request ids of signals already taken, and of starts that attached themselves. A start has its event beside it, a signal 0.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct SignalRequestIds(pub(super) BTreeMap<String, EventId>);

impl SignalRequestIds {
    /// Whether the run has taken a request with this id.
    pub fn contains(&self, id: &str) -> bool {
        self.0.contains_key(id)
    }

    /// Returns the ids, in no particular order.
    pub fn iter(&self) -> impl Iterator<Item = &str> {
        self.0.keys().map(String::as_str)
    }
}

impl FromIterator<String> for SignalRequestIds {
    fn from_iter<I: IntoIterator<Item = String>>(ids: I) -> Self {
        Self(ids.into_iter().map(|id| (id, EventId::default())).collect())
    }
}
