//! A namespace's unfinished move to other clusters.
//!
//! The record is a key of the namespace's data, so it replicates and merges like any other setting.

use namespaces_keys::{MOVE_KEY, Move};
use proto_ids::ClusterName;

use crate::{error::Refusal, namespace::Namespace};

impl Namespace {
    /// Returns its unfinished move. A value that this release would refuse counts as none.
    pub fn unfinished_move(&self) -> Option<Move> {
        Move::read(&self.data).ok().flatten()
    }

    /// Whether `cluster` has a copy only for a move: the namespace has not arrived there yet, or has
    /// left. Its protection does not depend on that copy.
    pub fn is_spare_in(&self, cluster: &ClusterName) -> bool {
        let is_separated = |it: Move| it.separates(cluster.as_str(), self.active_cluster.as_str());
        self.unfinished_move().is_some_and(is_separated)
            && self.synchronous().and_then(|sync| sync.standby) != Some(cluster)
    }
}

/// Validates a change of the record. `before` is `None` for a new namespace.
pub(crate) fn check(before: Option<&Namespace>, after: &Namespace) -> Result<(), Refusal> {
    if after.data.get(MOVE_KEY) == before.and_then(|before| before.data.get(MOVE_KEY)) {
        return Ok(());
    }
    let read = Move::read(&after.data);
    read.map(drop)
        .map_err(|error| Refusal::Invalid(error.to_string()))
}
