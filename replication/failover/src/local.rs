//! The parts of this cluster that moves and comparisons use.

use cluster_rpc::ReplicationClient;
use cluster_runtime::{Env, Settings};
use namespaces::{Clusters, Manager};
use replication_peer::remotes::Remotes;
use replication_verify::results::VerificationStore;

use crate::monitor::Monitor;

/// This cluster's namespaces and shards, and its connections to the others. Cheap to clone.
#[derive(Clone)]
pub struct LocalCluster {
    /// Changes namespaces.
    pub manager: Manager,
    /// The cluster directory.
    pub clusters: Clusters,
    /// The shards of this cluster.
    pub shards: ReplicationClient,
    /// Calls the other clusters.
    pub remotes: Remotes,
    /// Observes whether each cluster is up.
    pub monitor: Monitor,
    /// The results of the continuous verification.
    pub verifications: VerificationStore,
    /// Live settings.
    pub settings: Settings,
    /// The wall clock and ids.
    pub env: Env,
}
