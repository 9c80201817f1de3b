//! The state of the stale-database check: where its counters are stored, and its last result for
//! each remote cluster.

use std::sync::Arc;

use cluster_runtime::Beat;
use parking_lot::Mutex;
use proto_ids::{ClusterName, maps::HashMap};
use schema_store::queue::QueueStore;
use tokio::time::Instant;
use tonic::Status;

/// A cluster has forgotten what it once told this one.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "cluster {cluster} is refused: its database is stale (counter {count}, expected at least {heard}), \
     probably restored from a backup. Stop it, run `meridian schema restored --config FILE`, then restart it; \
     the missing runs are then resent. See docs/runbooks/restored-database.md"
)]
pub struct OldCopy {
    pub(super) cluster: ClusterName,
    pub(super) count: i64,
    pub(super) heard: i64,
}

/// Why a cluster is not admitted.
#[derive(Clone, Debug, thiserror::Error)]
pub enum Doubt {
    /// Its database is stale.
    #[error(transparent)]
    OldCopy(OldCopy),
    /// It, or the store here, cannot tell now.
    #[error("{}", cluster_rpc::status::summary(.0))]
    Unknown(#[from] Status),
}

/// This cluster's side of the tallies. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Tallies {
    pub(crate) store: Arc<dyn QueueStore>,
    pub(super) beat: Beat,
    /// The inner lock is held while a cluster is asked.
    pub(super) asked: ByCluster<Asked>,
    /// The inner lock is held by the one stream that repeats the check for all.
    pub(super) watching: ByCluster<()>,
}

type ByCluster<T> = Arc<Mutex<HashMap<ClusterName, Arc<tokio::sync::Mutex<T>>>>>;

/// The last question to a cluster. Its streams all come at once, and share answers.
#[derive(Default)]
pub(super) struct Asked {
    /// When it was begun, and what came of it.
    pub(super) last: Option<(Instant, Result<(), Doubt>)>,
}

impl From<Doubt> for Status {
    fn from(doubt: Doubt) -> Self {
        match doubt {
            Doubt::OldCopy(copy) => Self::failed_precondition(copy.to_string()),
            Doubt::Unknown(status) => status,
        }
    }
}

impl Tallies {
    pub(crate) fn new(store: Arc<dyn QueueStore>) -> Self {
        Self {
            store,
            beat: Beat::start(),
            asked: Arc::default(),
            watching: Arc::default(),
        }
    }
}
