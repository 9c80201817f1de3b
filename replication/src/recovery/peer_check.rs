//! Makes a history host ask its peers before it acts, after a start or a long freeze.
//!
//! Another cluster may have become active meanwhile, or the database may have been replaced. The
//! wait is limited, because a dead peer must not cause an outage. A namespace that a peer has
//! changed stays blocked until the change is merged; the others wait only briefly.

use std::{collections::VecDeque, sync::Arc, time::Duration};

use cluster_runtime::{Beat, Key, Settings, TaskKind, Tasks};
use cluster_shard::Shards;
use futures::future::{join_all, try_join_all};
use namespaces::Namespace;
use proto_ids::{ClusterName, NamespaceId};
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
/// A merge that has failed this often is logged.
const ATTEMPTS_LOGGED: usize = 20;
/// How long unchanged namespaces wait for the merges of the others.
const MERGE_WAIT: Duration = Duration::from_secs(2);
/// Merges between two updates of the registry.
const MERGE_BATCH: usize = 32;
/// Namespaces that are fetched concurrently from a peer that cannot compare them in one call.
const PARALLEL: usize = 64;

/// Blocks the shards' replicated namespaces immediately, and unblocks them in a task of the group.
pub fn start(deps: RecoveryDeps, shards: Shards, settings: Settings, tasks: &Tasks) {
    shards.act_until(Instant::now());
    let beat = tasks.beat();
    tasks.spawn_restarting(TaskKind::Background, "peer-check", move || {
        let (deps, shards, settings) = (deps.clone(), shards.clone(), settings.clone());
        async move {
            let mut changes = VecDeque::new();
            loop {
                changes.extend(deps.check_peers(settings.get(&TIMEOUT)).await);
                shards.block_only(changes.iter().map(Change::namespace_id));
                // A change can also show that the database went back in time, which pauses all.
                let _ = timeout(MERGE_WAIT, deps.merge_all(&mut changes, &shards)).await;
                let merge = async {
                    deps.merge_all(&mut changes, &shards).await;
                    std::future::pending::<()>().await;
                };
                tokio::select! {
                    biased;
                    () = renew_until_frozen(&shards, beat) => {}
                    () = merge => {}
                }
                tracing::info!("the process was frozen; checking the remote clusters");
            }
        }
    });
}

/// A peer's version of a namespace, which differs from this cluster's.
struct Change {
    peer: ClusterName,
    namespace: NamespaceTaskAttributes,
    attempts: usize,
}

impl Change {
    fn namespace_id(&self) -> NamespaceId {
        NamespaceId::new(&self.namespace.id)
    }
}

async fn renew_until_frozen(shards: &Shards, beat: Beat) {
    let mut now = Instant::now();
    loop {
        let until = now + FROZEN_AFTER;
        shards.act_until(until);
        beat.sleep(RENEW_EVERY).await;
        now = Instant::now();
        if until <= now {
            return;
        }
    }
}

impl RecoveryDeps {
    /// Returns the peers' changes. A peer that is silent for `limit` is left out.
    async fn check_peers(&self, limit: Duration) -> Vec<Change> {
        let (guard, (mut active, mut peers)) = (&self.guard, self.shared_namespaces());
        active.retain(|namespace| namespace.is_active_in(&guard.clusters.current_name()));
        peers.retain(|peer| {
            guard
                .clusters
                .get(peer)
                .is_some_and(|c| c.connection_enabled)
        });
        if peers.is_empty() || limit.is_zero() {
            return Vec::new();
        }
        let changes = join_all(
            peers
                .iter()
                .map(|peer| self.wait_for_peer(peer, &active, limit)),
        )
        .await;
        self.catch_up().await;
        changes.into_iter().flatten().collect()
    }

    /// Merges the changes, and unblocks each namespace once the registry has its result. Can be
    /// cancelled: a change stays in the queue until then.
    async fn merge_all(&self, changes: &mut VecDeque<Change>, shards: &Shards) {
        let refresher = self.refresher();
        while !changes.is_empty() {
            let mut is_settled = Vec::new();
            for change in changes.iter_mut().take(MERGE_BATCH) {
                // The pull loop reports a change that can never be merged.
                let failure = refresher.merge(&change.peer, &change.namespace).await.err();
                let failure = failure.filter(|status| status.code() == Code::Unavailable);
                change.attempts += 1;
                if let Some(status) = &failure
                    && change.attempts == ATTEMPTS_LOGGED
                {
                    tracing::warn!(remote_cluster = %change.peer, namespace_id = change.namespace.id, %status,
                        "cannot merge the remote cluster's change; the namespace stays blocked");
                }
                is_settled.push(failure.is_none());
            }
            self.catch_up().await;
            for is_settled in &is_settled {
                let change = changes.pop_front();
                changes.extend(change.filter(|_| !is_settled));
            }
            shards.block_only(changes.iter().map(Change::namespace_id));
            if is_settled.contains(&false) {
                sleep(BACKOFF).await;
            }
        }
    }

    async fn catch_up(&self) {
        let guard = &self.guard;
        // The health check reports an unavailable store.
        while guard.sync().await.is_err() || guard.registry.catch_up().await.is_err() {
            sleep(BACKOFF).await;
        }
    }

    async fn wait_for_peer(
        &self,
        peer: &ClusterName,
        active: &[Arc<Namespace>],
        limit: Duration,
    ) -> Vec<Change> {
        let check = PeerCheck {
            deps: self,
            peer,
            limit,
        };
        let mut changed = Vec::new();
        let (counted, compared) = tokio::join!(
            check.ask(|| tally::check_own_database(&self.remotes, peer)),
            check.find_changes(active, &mut changed),
        );
        if counted.is_err() || compared.is_err() {
            tracing::warn!(remote_cluster = %peer, ?limit,
                "the remote cluster has not confirmed this cluster's state; continuing without it");
        }
        let changes = changed.into_iter().map(|namespace| Change {
            peer: peer.clone(),
            namespace,
            attempts: 0,
        });
        changes.collect()
    }
}

/// The check with one peer. Only the peer's silence ends it early.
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

    async fn find_changes(
        &self,
        active: &[Arc<Namespace>],
        found: &mut Vec<NamespaceTaskAttributes>,
    ) -> Result<(), Elapsed> {
        let shared = active.iter().filter(|n| n.lives_in(self.peer));
        let shared = Vec::from_iter(shared.cloned());
        if let Some(changed) = self.ask(|| self.compare(&shared)).await? {
            found.extend(changed);
            return Ok(());
        }
        let refresher = self.deps.refresher();
        for some in shared.chunks(PARALLEL) {
            let refresher = &refresher;
            let calls = some
                .iter()
                .map(|n| self.ask(move || refresher.fetch_one(self.peer, &n.id)));
            found.extend(try_join_all(calls).await?.into_iter().flatten());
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
}
