//! Makes a history host ask its peers before it acts, after a start or a long freeze.
//!
//! Another cluster may have become active meanwhile, or the database may have been replaced. The
//! wait is limited, because a dead peer must not cause an outage.

use std::{sync::Arc, time::Duration};

use cluster_runtime::{Key, Settings, TaskKind, Tasks};
use cluster_shard::Shards;
use futures::future::{join_all, try_join_all};
use namespaces::Namespace;
use proto_ids::ClusterName;
use proto_replication::{
    meridian::replication::v1::{CompareNamespacesRequest, compare_namespaces_request::Known},
    temporal::server::api::replication::v1::NamespaceTaskAttributes,
};
use replication_peer::{remotes, tally};
use tokio::time::{Instant, error::Elapsed, sleep, timeout};
use tonic::{Code, Status};

use super::RecoveryDeps;

pub(crate) static TIMEOUT: Key<Duration> = Key::new(
    "history.peerCheckTimeout",
    Duration::from_secs(2),
    "How long a history host waits for a silent cluster after a start or a freeze, before it writes \
     to replicated namespaces without its response. 0 disables the wait.",
);

/// A process that has not run for this long was frozen.
const FROZEN_AFTER: Duration = Duration::from_secs(5);
const RENEW_EVERY: Duration = Duration::from_secs(1);
const BACKOFF: Duration = Duration::from_millis(100);
const MERGE_ATTEMPTS: usize = 20;
/// Namespaces that are fetched concurrently from a peer that cannot compare them in one call.
const PARALLEL: usize = 64;

/// Blocks the shards' replicated namespaces immediately, and unblocks them in a task of the group.
pub fn start(deps: RecoveryDeps, shards: Shards, settings: Settings, tasks: &Tasks) {
    shards.act_until(Instant::now());
    tasks.spawn_restarting(TaskKind::Background, "peer-check", move || {
        let (deps, shards, settings) = (deps.clone(), shards.clone(), settings.clone());
        async move {
            loop {
                deps.check_peers(settings.get(&TIMEOUT)).await;
                renew_until_frozen(&shards).await;
                tracing::info!("the process was frozen; checking the remote clusters");
            }
        }
    });
}

async fn renew_until_frozen(shards: &Shards) {
    let mut now = Instant::now();
    loop {
        let until = now + FROZEN_AFTER;
        shards.act_until(until);
        sleep(RENEW_EVERY).await;
        now = Instant::now();
        if until <= now {
            return;
        }
    }
}

impl RecoveryDeps {
    /// Returns when this host's registry has all that the peers have reported. A peer that is silent
    /// for `limit` is left out.
    async fn check_peers(&self, limit: Duration) {
        let (guard, (mut active, mut peers)) = (&self.guard, self.shared_namespaces());
        active.retain(|namespace| namespace.is_active_in(&guard.clusters.current_name()));
        peers.retain(|peer| {
            guard
                .clusters
                .get(peer)
                .is_some_and(|c| c.connection_enabled)
        });
        if peers.is_empty() || limit.is_zero() {
            return;
        }
        join_all(
            peers
                .iter()
                .map(|peer| self.wait_for_peer(peer, &active, limit)),
        )
        .await;
        // The health check reports an unavailable store.
        while guard.sync().await.is_err() || guard.registry.catch_up().await.is_err() {
            sleep(BACKOFF).await;
        }
    }

    async fn wait_for_peer(&self, peer: &ClusterName, active: &[Arc<Namespace>], limit: Duration) {
        let check = PeerCheck {
            deps: self,
            peer,
            limit,
        };
        let (counted, merged) = tokio::join!(
            check.ask(|| tally::check_own_database(&self.remotes, peer)),
            check.merge_namespaces(active),
        );
        if counted.is_err() || merged.is_err() {
            tracing::warn!(remote_cluster = %peer, ?limit,
                "the remote cluster has not confirmed this cluster's state; continuing without it");
        }
    }
}

/// The check with one peer. Only the peer's silence ends it early, however much there is to merge.
struct PeerCheck<'a> {
    deps: &'a RecoveryDeps,
    peer: &'a ClusterName,
    limit: Duration,
}

impl PeerCheck<'_> {
    /// Repeats the call until it succeeds, or until the limit has passed.
    async fn ask<T, F>(&self, call: impl Fn() -> F) -> Result<T, Elapsed>
    where
        F: Future<Output = Result<T, Status>>,
    {
        let retries = async {
            loop {
                match call().await {
                    Ok(response) => return response,
                    Err(status) => {
                        tracing::debug!(remote_cluster = %self.peer, %status, "cannot check the remote cluster");
                    }
                }
                sleep(BACKOFF).await;
            }
        };
        timeout(self.limit, retries).await
    }

    async fn merge_namespaces(&self, active: &[Arc<Namespace>]) -> Result<(), Elapsed> {
        let shared = active.iter().filter(|n| n.lives_in(self.peer));
        let shared = Vec::from_iter(shared.cloned());
        if let Some(changed) = self.ask(|| self.compare(&shared)).await? {
            for namespace in &changed {
                self.merge(namespace).await;
            }
            return Ok(());
        }
        let refresher = self.deps.refresher();
        for some in shared.chunks(PARALLEL) {
            let refresher = &refresher;
            let calls = some
                .iter()
                .map(|n| self.ask(move || refresher.fetch_one(self.peer, &n.id)));
            for namespace in try_join_all(calls).await?.iter().flatten() {
                self.merge(namespace).await;
            }
        }
        Ok(())
    }

    /// Returns the namespaces that differ; `None` if the peer has to be asked for each one.
    async fn compare(
        &self,
        shared: &[Arc<Namespace>],
    ) -> Result<Option<Vec<NamespaceTaskAttributes>>, Status> {
        if shared.is_empty() {
            return Ok(Some(Vec::new()));
        }
        let known = shared.iter().map(|namespace| Known {
            namespace_id: namespace.id.to_string(),
            failover_version: namespace.failover_version.get(),
            config_version: namespace.config_version,
        });
        let remotes = &self.deps.remotes;
        let question = remotes::request(CompareNamespacesRequest {
            cluster_name: remotes.clusters().current_name().to_string(),
            namespaces: known.collect(),
        });
        match (remotes.extension(self.peer)?.compare_namespaces(question)).await {
            Ok(response) => Ok(Some(response.into_inner().namespaces)),
            Err(status) if tally::is_passing(&status) => Err(status),
            // Older releases and proxies refuse an unknown RPC with various codes.
            Err(_) => Ok(None),
        }
    }

    /// A namespace that cannot be merged is left to the pull loop, which reports it.
    async fn merge(&self, namespace: &NamespaceTaskAttributes) {
        let refresher = self.deps.refresher();
        for _ in 0..MERGE_ATTEMPTS {
            match refresher.merge(self.peer, namespace).await {
                Err(status) if status.code() == Code::Unavailable => sleep(BACKOFF).await,
                _ => return,
            }
        }
    }
}
