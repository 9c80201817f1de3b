//! A cache of the cluster ids that remote clusters have reported.

use parking_lot::Mutex;
use proto_ids::{ClusterName, maps::HashMap};
use tokio::time::Instant;

/// The stores at the other ends, as far as they were learned.
#[derive(Default)]
pub(super) struct Stores {
    pub(super) known: Mutex<HashMap<ClusterName, String>>,
    /// Held while one asks; the others of the same cluster wait for its answer.
    pub(super) looked_up: tokio::sync::Mutex<HashMap<ClusterName, (Instant, String)>>,
}
