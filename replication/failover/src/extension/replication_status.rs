//! Builds the response of `GetReplicationStatus`.

use proto_ids::ClusterName;
use proto_replication::meridian::replication::v1::{
    DatabaseRecovery, GetReplicationStatusRequest, GetReplicationStatusResponse,
    GetShardReplicationStatusRequest, PeerStatus, ShardStatus,
};
use replication_peer::releases;
use tonic::Request;

use super::{Extension, forwarded::limited_cluster, passed_on, peers};
use crate::local::LocalCluster;

/// Asks for the write counters in `ShardStatus.writes`, which cost a second call to each history host.
const INCLUDE_WRITES_HEADER: &str = "meridian-include-writes";

impl Extension {
    pub(super) async fn replication_status(
        &self,
        request: &Request<GetReplicationStatusRequest>,
    ) -> GetReplicationStatusResponse {
        if request.get_ref().last_contact_only {
            return GetReplicationStatusResponse {
                cluster: self.0.cluster.clusters.current_name().to_string(),
                peers: self.peers(request).await,
                recovery: self.recovery(request),
                ..Default::default()
            };
        }
        if limited_cluster(request).is_some() {
            return self.link_status(request).await;
        }
        let (outgoing, peers, mut old_copies) = tokio::join!(
            self.outgoing_status(request),
            self.peers(request),
            self.old_copies(),
        );
        let recovery = self.recovery(request);
        let of_peers = peers.iter().filter_map(|peer| peer.recovery.as_ref());
        old_copies.extend(
            recovery
                .iter()
                .chain(of_peers)
                .map(|r| r.description.clone()),
        );
        GetReplicationStatusResponse {
            peers,
            old_copies,
            recovery,
            ..outgoing
        }
    }

    /// Omits everything about third clusters, and about namespaces that the caller may not share.
    async fn link_status(
        &self,
        request: &Request<GetReplicationStatusRequest>,
    ) -> GetReplicationStatusResponse {
        let mut status = self.outgoing_status(request).await;
        // The clusters of a deleted namespace are no longer known.
        let is_shared = |id: &str| {
            let known = self.0.registry.by_id(&id.into());
            known.is_some_and(|known| self.access().check_peer(request, Some(&known)).is_ok())
        };
        status.namespaces.retain(|one| is_shared(&one.namespace_id));
        for shard in &mut status.shards {
            shard.frozen.retain(|one| is_shared(&one.namespace_id));
            shard.writes.retain(|one| is_shared(&one.namespace_id));
        }
        GetReplicationStatusResponse {
            cluster: status.cluster,
            shards: status.shards,
            shard_count: status.shard_count,
            namespaces: status.namespaces,
            database_error: status.database_error,
            recovery: self.recovery(request),
            ..Default::default()
        }
    }

    /// Names only the namespaces that the caller may see.
    fn recovery(&self, request: &Request<GetReplicationStatusRequest>) -> Option<DatabaseRecovery> {
        let mut paused = self.0.registry.all();
        paused.retain(|n| n.pause.is_on() && self.access().check_peer(request, Some(n)).is_ok());
        let own = self.0.cluster.clusters.current();
        own.recovery(paused.iter().map(AsRef::as_ref))
    }

    async fn outgoing_status(
        &self,
        request: &Request<GetReplicationStatusRequest>,
    ) -> GetReplicationStatusResponse {
        let status_request = GetShardReplicationStatusRequest {
            remote_clusters: request.get_ref().remote_clusters.clone(),
            ..Default::default()
        };
        let shards = &self.0.cluster.shards;
        let mut status = shards.get_shard_replication_status(status_request).await;
        status.namespaces.retain(|n| {
            let known = self.0.registry.by_id(&n.namespace_id.as_str().into());
            self.access().check_peer(request, known.as_deref()).is_ok()
        });
        if request.metadata().contains_key(INCLUDE_WRITES_HEADER) {
            self.add_writes(request, &mut status.shards).await;
        }
        let mut dlq = self.0.cluster.dead_letters.count().await;
        if dlq.is_err() {
            // One broken connection does not mean that the database is down.
            dlq = self.0.cluster.dead_letters.count().await;
        }
        let database_error = match &dlq {
            Err(error) => error.to_string(),
            Ok(_) => String::new(),
        };
        let dlq = dlq.unwrap_or_else(|error| {
            tracing::warn!(%error, "cannot count the dead-letter queue entries");
            None
        });
        let LocalCluster { clusters, env, .. } = &self.0.cluster;
        let hosts = match self.access().is_from_other_cluster(request) {
            true => Vec::new(),
            false => releases::of_hosts(&self.0.roster).await,
        };
        GetReplicationStatusResponse {
            releases: releases::of_clusters(clusters, &env.release),
            hosts,
            database_error,
            cluster: clusters.current_name().to_string(),
            shards: status.shards,
            shard_count: shards.shard_count(),
            namespaces: match request.get_ref().by_namespace {
                true => status.namespaces,
                false => Vec::new(),
            },
            dead_letters_known: dlq.is_some(),
            dead_letters: dlq.unwrap_or_default(),
            ..Default::default()
        }
    }

    /// Adds the write counters of the namespaces that the caller may see.
    async fn add_writes(
        &self,
        request: &Request<GetReplicationStatusRequest>,
        shards: &mut [ShardStatus],
    ) {
        let counters = GetShardReplicationStatusRequest {
            streams_only: true,
            ..Default::default()
        };
        let client = &self.0.cluster.shards;
        for mut counted in client.get_shard_replication_status(counters).await.shards {
            let Some(shard) = shards.iter_mut().find(|s| s.shard_id == counted.shard_id) else {
                continue;
            };
            counted.writes.retain(|writes| {
                let known = self.0.registry.by_id(&writes.namespace_id.as_str().into());
                known.is_some_and(|known| self.access().check_peer(request, Some(&known)).is_ok())
            });
            shard.writes = counted.writes;
            shard.buffered_events_known = counted.buffered_events_known;
        }
    }

    /// Only operators receive these. A remote cluster must not make this one call third clusters.
    async fn peers(&self, request: &Request<GetReplicationStatusRequest>) -> Vec<PeerStatus> {
        let (remotes, options) = (&self.0.cluster.remotes, request.get_ref());
        if self.access().is_from_other_cluster(request) {
            return Vec::new();
        }
        if options.last_contact_only {
            return peers::last_contacts(remotes, options).await;
        }
        if !options.include_peers {
            return Vec::new();
        }
        let here = self.0.cluster.clusters.current_name();
        let outgoing = |cluster: ClusterName| {
            let request = passed_on(peers::outgoing_request(request, &here));
            async move {
                let response = self
                    .0
                    .cluster
                    .forwarding_client(&cluster)?
                    .get_replication_status(request)
                    .await;
                response.map(tonic::Response::into_inner)
            }
        };
        peers::probe(&self.0.cluster, options, outgoing).await
    }
}
