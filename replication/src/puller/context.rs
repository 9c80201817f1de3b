//! What the reconciler shares with each stream: the dependencies and the stream's status.

use std::collections::BTreeSet;

use cluster_membership::Membership;
use cluster_rpc::ReplicationClient;
use cluster_runtime::{Metrics, Settings, SharedClock, Tasks};
use namespaces::Registry;
use proto_ids::ClusterName;
use replication_peer::{dlq::ReplicationDlq, remotes::Remotes, route::StreamKey};
use tokio::sync::watch;

use crate::watermark::Mark;

/// The dependencies of pullers.
#[derive(Clone)]
pub struct PullerDeps {
    /// Clients of remote clusters, and the directory.
    pub remotes: Remotes,
    /// The namespaces of this cluster.
    pub registry: Registry,
    /// The membership of this cluster.
    pub membership: Membership,
    /// Ids of worker hosts that take no connections, though they are members still. Their streams are the others' meanwhile.
    pub unreachable: watch::Receiver<BTreeSet<String>>,
    /// The applying side, on the hosts that own the shards.
    pub replication: ReplicationClient,
    /// Where tasks go that cannot be applied.
    pub dead_letters: ReplicationDlq,
    /// The time.
    pub clock: SharedClock,
    /// Live settings.
    pub settings: Settings,
    /// Where metrics are registered.
    pub metrics: Metrics,
    /// The group whose tasks the streams are.
    pub tasks: Tasks,
}

/// How one stream stands, for status and tests.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PullStatus {
    /// The remote cluster.
    pub cluster: ClusterName,
    /// Both ends.
    pub key: StreamKey,
    /// Whether messages have come over the connection of the moment.
    pub connected: bool,
    /// Everything below is done here.
    pub low: Option<Mark>,
    /// Everything below was sent.
    pub high: Option<Mark>,
    /// Tasks waiting or being applied.
    pub pending: usize,
    /// Why the last connection ended.
    pub last_error: Option<String>,
    /// Whether that was a failure, and neither a renewal nor a move of the shard.
    pub has_failed: bool,
}
