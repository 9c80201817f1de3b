//! The peer of a stream. A cluster is identified by its number, and its store by the cluster id
//! (UUID) that it was given when it was created: what was acknowledged for another store does not count. A
//! client of this kind tells the id with the stream. One of Temporal Server does not; it is asked to describe
//! itself.

use std::time::Duration;

use cluster_shard::Shard;
use futures::future::BoxFuture;
use proto_ids::{ClusterName, TaskId};
use proto_replication::temporal::server::api::adminservice::v1::DescribeClusterRequest;
use replication_peer::{
    remotes::{self, CLIENT_STORE},
    route::{self, StreamKey},
    tally::{self, Doubt, ID_LENGTH_MAX},
};
use tokio::time::Instant;
use tonic::{Status, metadata::MetadataMap};

use super::ReplicationHost;
use crate::{apply::status, sender::Peer};

/// How long an id counts that a cluster was asked for. All its streams come at the same time.
const ASKED_FOR: Duration = Duration::from_secs(10);

impl ReplicationHost {
    /// Checks both ends of a stream, and learns whose they are.
    pub(super) async fn peer(
        &self,
        key: &StreamKey,
        headers: &MetadataMap,
    ) -> Result<Peer, Status> {
        let own = self.deps.clusters.current();
        if i64::from(key.server.cluster) != own.initial_failover_version {
            return Err(Status::invalid_argument(format!(
                "this cluster has initial failover version {}, but the request is for {}; check the \
                 address in `meridian cluster list`",
                own.initial_failover_version, key.server.cluster
            )));
        }
        let number = i64::from(key.client.cluster);
        let client = self.deps.clusters.resolve_id(number).await;
        let Some(client) = client.filter(|c| c.name != own.name) else {
            return Err(Status::invalid_argument(format!(
                "the source cluster knows no cluster with initial failover version {}; add it there \
                 with `meridian cluster upsert`",
                key.client.cluster
            )));
        };
        if !remotes::may_replicate(&client, &self.deps.settings) {
            return Err(Status::failed_precondition(format!(
                "replication with cluster {} is disabled in the source cluster",
                client.name
            )));
        }
        let (ours, theirs) = (own.shard_count, client.shard_count);
        if !route::is_joined(key.client.shard, theirs, key.server.shard, ours) {
            return Err(Status::invalid_argument(format!(
                "shard {} of {theirs} does not map to shard {} of {ours}",
                key.client.shard, key.server.shard
            )));
        }
        let store_id = headers.get(CLIENT_STORE).and_then(|id| id.to_str().ok());
        let incarnation = match store_id.filter(|id| !id.is_empty()) {
            Some(id) if id.len() > ID_LENGTH_MAX => {
                return Err(Status::invalid_argument(format!(
                    "header {CLIENT_STORE} has {} characters; the limit is {ID_LENGTH_MAX}",
                    id.len()
                )));
            }
            Some(id) => id.to_owned(),
            None => self.look_up(&client.name).await,
        };
        // What an old copy is sent does no harm, so one that cannot be asked is not kept waiting.
        if store_id.is_some()
            && let Some(copy) = Box::pin(tally::glance(&self.deps.remotes, &client.name)).await
        {
            return Err(Doubt::OldCopy(copy).into());
        }
        self.note(&client.name, &incarnation, &client.cluster_id);
        Ok(Peer {
            name: client.name.clone(),
            incarnation,
            shard_count: theirs,
            is_temporal: store_id.is_none(),
            announced: Default::default(),
        })
    }

    /// Reports a database rollback if the shard has lost a task that the peer has received.
    ///
    /// The stream must not open after an error: its tasks would replace the peer's evidence.
    pub(super) async fn check_last_task(
        &self,
        shard: &Shard,
        peer: &Peer,
        own_id: &str,
        task_id: TaskId,
    ) -> Result<(), Status> {
        let is_lost = shard.replication_has_lost(task_id).await;
        if !is_lost.map_err(status::shard)? {
            return Ok(());
        }
        let evidence = format!("cluster {} has seen writes that are missing", peer.name);
        let reported = self.deps.clusters.report_rollback(own_id, &evidence).await;
        reported.map_err(|error| {
            Status::unavailable(format!("cannot record a database rollback: {error}"))
        })
    }

    /// Resolves when the peer's database turns out to be stale.
    pub(super) fn until_stale(&self, peer: &Peer) -> BoxFuture<'static, ()> {
        let (remotes, name) = (self.deps.remotes.clone(), peer.name.clone());
        Box::pin(async move {
            while !matches!(
                tally::until_rejected(&remotes, &name).await,
                Doubt::OldCopy(_)
            ) {}
        })
    }

    /// The cluster id that a cluster describes itself with; empty when it does not answer, which says nothing.
    async fn look_up(&self, cluster: &ClusterName) -> String {
        let mut looked_up = self.stores.looked_up.lock().await;
        if let Some((at, id)) = looked_up.get(cluster)
            && at.elapsed() < ASKED_FOR
        {
            return id.clone();
        }
        let answer = match self.deps.remotes.admin(cluster) {
            Ok(mut admin) => {
                let wanted = remotes::request(DescribeClusterRequest::default());
                admin.describe_cluster(wanted).await
            }
            Err(status) => Err(status),
        };
        let id = match answer {
            Ok(said) => said.into_inner().cluster_id,
            Err(status) => {
                tracing::info!(remote_cluster = %cluster, status = %cluster_rpc::status::summary(&status),
                    "cannot fetch the remote cluster's ID; assuming that its database is unchanged");
                String::new()
            }
        };
        looked_up.insert(cluster.clone(), (Instant::now(), id.clone()));
        id
    }

    /// Says once when the store is another one than before.
    fn note(&self, cluster: &ClusterName, incarnation: &str, listed: &str) {
        if incarnation.is_empty() {
            return;
        }
        let mut known = self.stores.known.lock();
        let before = known.insert(cluster.clone(), incarnation.to_owned());
        let before = before.unwrap_or_else(|| listed.to_owned());
        if !before.is_empty() && before != incarnation {
            tracing::warn!(
                remote_cluster = %cluster,
                cluster_id = incarnation,
                before,
                "the remote cluster has a new database and needs a resync; ignoring its earlier acknowledgements"
            );
        }
    }
}
