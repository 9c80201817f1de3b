//! Makes a history host ask its peers before it acts, after a start or a long freeze.
//!
//! Another cluster may have become active meanwhile, or the database may have been replaced. The
//! wait is limited, because a dead peer must not cause an outage.

use std::{sync::Arc, time::Duration};

use cluster_runtime::{Key, Settings, TaskKind, Tasks};
use cluster_shard::Shards;
use futures::future::join_all;
use namespaces::Namespace;
use proto_ids::ClusterName;
use replication_peer::tally;
use tokio::time::{Instant, sleep, timeout};
use tonic::Status;

use super::RecoveryDeps;

pub(crate) static TIMEOUT: Key<Duration> = Key::new(
    "history.peerCheckTimeout",
    Duration::from_secs(2),
    "How long a history host waits for other clusters after a start or a freeze, before it writes \
     to replicated namespaces without their response. 0 disables the wait.",
);

/// A process that has not run for this long was frozen.
const FROZEN_AFTER: Duration = Duration::from_secs(5);
const RENEW_EVERY: Duration = Duration::from_secs(1);
const BACKOFF: Duration = Duration::from_millis(100);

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
    /// Returns when this host's registry has all that the peers have reported within `limit`.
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
        let retries = async {
            while let Err(status) = self.check_peer(peer, active).await {
                tracing::debug!(remote_cluster = %peer, %status, "cannot check the remote cluster");
                sleep(BACKOFF).await;
            }
        };
        if timeout(limit, retries).await.is_err() {
            tracing::warn!(remote_cluster = %peer, ?limit,
                "the remote cluster has not confirmed this cluster's state; continuing without it");
        }
    }

    async fn check_peer(
        &self,
        peer: &ClusterName,
        active: &[Arc<Namespace>],
    ) -> Result<(), Status> {
        let refresher = self.refresher();
        let (counted, refreshed) = tokio::join!(
            tally::check_own_database(&self.remotes, peer),
            refresher.refresh_all(peer, active),
        );
        counted.and(refreshed).map(drop)
    }
}
