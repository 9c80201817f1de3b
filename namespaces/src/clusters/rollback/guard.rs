//! Every host's reaction to a rollback: record it, pause writes, fence the shard owners, reload.
//!
//! The order makes the pause hold on all hosts. Namespaces are held before the shards are fenced,
//! and a host that acquires a shard again reloads the namespaces first.

use std::{collections::BTreeSet, time::Duration};

use bytes::Bytes;
use cluster_runtime::{Env, Metrics, TaskKind, Tasks};
use proto_ids::{NamespaceId, Timestamp};
use proto_messages::temporal::server::api::enums::v1::NamespaceOperation;
use proto_replication::meridian::replication::v1::DatabaseRecovery;
use schema_store::{Store, StoreError};

use super::{Rollback, Stage, pause, timeline};
use crate::{
    ClusterInfo, Clusters, Namespace, QUEUE, Refusal, Registry, SYSTEM_NAMESPACE_ID,
    clusters::{adopt::decode, read, record},
    message,
    rules::Stamp,
};

/// How often a host reads the stored state of rollbacks.
const CHECK_EVERY: Duration = Duration::from_secs(2);

/// The least number of range ids and message ids that are skipped. It exceeds what the lost seconds
/// can have used. A random part keeps two rollbacks from reaching the same ids.
const SKIPPED_IDS: i64 = 1_024;

/// Attempts of a step whose write conflicts with those of other hosts.
const ATTEMPTS: usize = 20;

/// Namespaces read at once.
const PAGE: usize = 100;

/// Keeps one host consistent with the stored state of rollbacks. Cheap to clone.
#[derive(Clone)]
pub struct RollbackGuard {
    /// The store.
    pub store: Store,
    /// The cluster directory.
    pub clusters: Clusters,
    /// The namespaces, and the host's epoch.
    pub registry: Registry,
    /// The clock and randomness.
    pub env: Env,
}

impl RollbackGuard {
    /// Synchronizes once, and then continuously in a task of the group.
    pub async fn start(&self, metrics: &Metrics, tasks: &Tasks) -> Result<(), Refusal> {
        let rollbacks = metrics.counter(
            "meridian_database_rollbacks_total",
            "Times that this process reloaded its state because the database went back in time.",
        );
        let pending = metrics.gauge(
            "meridian_database_rollback_pending",
            "1 while the cluster has not recovered from a database that went back in time, otherwise 0.",
        );
        self.sync().await?;
        let guard = self.clone();
        let beat = tasks.beat();
        tasks.spawn_restarting(TaskKind::Background, "rollback-guard", move || {
            let (guard, rollbacks, pending) = (guard.clone(), rollbacks.clone(), pending.clone());
            let (mut directory, mut counted) =
                (guard.clusters.watch(), guard.registry.epoch().get());
            async move {
                let host = guard.registry.epoch();
                loop {
                    let epoch = host.get();
                    rollbacks.inc_by(u64::from(std::mem::replace(&mut counted, epoch) != epoch));
                    pending.set(i64::from(guard.recovery().is_some()));
                    tokio::select! {
                        biased;
                        () = host.suspected.notified() => {}
                        _ = directory.changed() => {}
                        () = beat.sleep(CHECK_EVERY) => {}
                    }
                    // The health check reports an unavailable store.
                    if let Err(error) = guard.sync().await {
                        tracing::debug!(%error, "cannot check the database for a rollback");
                    }
                }
            }
        });
        Ok(())
    }

    /// Describes the recovery, until it has ended and no namespace is paused.
    pub fn recovery(&self) -> Option<DatabaseRecovery> {
        let all = self.registry.all();
        self.clusters
            .current()
            .recovery(all.iter().map(AsRef::as_ref))
    }

    /// Records this host's evidence, completes the pause of a recorded rollback, and reloads the
    /// registry if the epoch has changed. Returns the host's epoch.
    pub async fn sync(&self) -> Result<i64, Refusal> {
        let host = self.registry.epoch();
        if let Some((own, _)) = self.read_own().await? {
            let is_known = own.rollback == self.clusters.current().rollback;
            let is_held = (own.rollback.as_ref()).is_none_or(|r| r.stage != Stage::Detected);
            let epoch = epoch_of(&own);
            if is_known && is_held && epoch == host.get() && host.evidence().is_none() {
                return Ok(epoch);
            }
        }
        let _syncing = host.syncing.lock().await;
        for _ in 0..ATTEMPTS {
            if self.sync_step().await? {
                return Ok(host.get());
            }
        }
        Err(Refusal::Contended)
    }

    /// Returns true if nothing is left to do.
    async fn sync_step(&self) -> Result<bool, Refusal> {
        let host = self.registry.epoch();
        let Some((mut own, secret)) = self.read_own().await? else {
            // A fixed directory has no row in which to record anything.
            if host.evidence().is_some() {
                host.advance(host.get() + 1);
            }
            return Ok(true);
        };
        let stored = epoch_of(&own);
        if let Some(detected) = own.rollback.clone().filter(|r| r.stage == Stage::Detected) {
            own.rollback = Some(self.pause(detected).await?);
            self.write_own(&own, secret).await?;
            return Ok(false);
        }
        if stored > host.get() {
            self.clusters.refresh().await?;
            self.registry.refresh().await?;
            host.advance(stored);
            return Ok(false);
        }
        if stored < host.get() {
            host.suspect(
                host.get(),
                "the record of an earlier rollback is missing".to_owned(),
            );
        }
        let Some(evidence) = host.evidence() else {
            self.clusters.refresh().await?;
            return Ok(true);
        };
        own.rollback = Some(Rollback::detected(own.rollback.as_ref(), &evidence));
        self.write_own(&own, secret).await?;
        Ok(false)
    }

    /// Takes a rollback from [`Stage::Detected`] to [`Stage::Held`]. The caller stores the result.
    async fn pause(&self, detected: Rollback) -> Result<Rollback, Refusal> {
        tracing::error!(
            evidence = detected.evidence,
            "the database went back in time or may have lost writes; reloading all state and \
             pausing writes to replicated namespaces"
        );
        let current = self.store.cluster.cluster_timeline().await?;
        self.pause_namespaces(&detected).await?;
        let skipped = SKIPPED_IDS + (self.env.random.part() * SKIPPED_IDS as f64) as i64;
        self.store.cluster.cluster_skip_ids(QUEUE, skipped).await?;
        if let Some(current) = current {
            timeline::accept_for_all(self.store.queue.as_ref(), &current).await?;
        }
        // The time exceeds epochs that other hosts know and that the database has lost.
        let known = detected.epoch.max(self.registry.epoch().get());
        Ok(Rollback {
            epoch: self.env.clock.now_nanos().max(known + 1),
            stage: Stage::Held,
            ..detected
        })
    }

    /// Prepares the namespaces for the step from `stored` to `next`, at which replication resumes.
    /// Sends the suspect versions of the namespaces in `on_peers`; a message about any other
    /// namespace could undo its deletion.
    pub async fn rejoin_namespaces(
        &self,
        stored: &Rollback,
        next: &Rollback,
        on_peers: &BTreeSet<NamespaceId>,
    ) -> Result<(), Refusal> {
        let topology = self.clusters.topology();
        for id in self.global_namespaces().await? {
            let rejoin = |namespace: &mut Namespace, stamp| {
                let version = namespace.failover_version;
                pause::rejoin(&topology, next, namespace, stamp)?;
                Ok(on_peers.contains(&id) || version != namespace.failover_version)
            };
            self.change_namespace(&id, stored, rejoin).await?;
        }
        Ok(self.registry.catch_up().await?)
    }

    async fn pause_namespaces(&self, stored: &Rollback) -> Result<(), Refusal> {
        self.clusters.refresh().await?;
        let topology = self.clusters.topology();
        let pause = |namespace: &mut Namespace, _| {
            pause::pause(&topology, stored, namespace);
            Ok(false)
        };
        // Any write fails a concurrent merge that has not seen the rollback, which then retries.
        self.change_namespace(&SYSTEM_NAMESPACE_ID.into(), stored, pause)
            .await?;
        for id in self.global_namespaces().await? {
            self.change_namespace(&id, stored, pause).await?;
        }
        Ok(())
    }

    async fn global_namespaces(&self) -> Result<Vec<NamespaceId>, Refusal> {
        let (mut ids, mut after) = (Vec::new(), None);
        loop {
            let page = self.store.namespace.namespace_list(after, PAGE).await?;
            // An unreadable namespace accepts no writes.
            let readable = page.iter().filter_map(|record| decode(record).ok());
            ids.extend(
                readable
                    .filter(|n| n.is_global && !n.is_deleted())
                    .map(|n| n.id),
            );
            if page.len() < PAGE {
                return Ok(ids);
            }
            after = page.last().map(|record| record.name.clone());
        }
    }

    /// Applies `change` while `rollback` is the stored state. `change` returns whether to send the
    /// result to the peers.
    async fn change_namespace(
        &self,
        id: &NamespaceId,
        rollback: &Rollback,
        change: impl Fn(&mut Namespace, Stamp) -> Result<bool, Refusal>,
    ) -> Result<(), Refusal> {
        let store = &self.store.namespace;
        for _ in 0..ATTEMPTS {
            let version = store.namespace_version().await?;
            // A slow host must not hold a namespace again after the recovery has released it.
            let stored = self.read_own().await?.and_then(|(own, _)| own.rollback);
            let record = store.namespace_get(id).await?;
            let Some(record) = record.filter(|_| stored.as_ref() == Some(rollback)) else {
                return Ok(());
            };
            let before = self.registry.load(record).await?;
            let mut namespace = before.clone();
            let now = Timestamp::from_nanos(self.env.clock.now_nanos());
            let is_sent = change(
                &mut namespace,
                Stamp {
                    now,
                    notification_version: version,
                    bounds: crate::rules::Bounds::DEFAULT,
                },
            )?;
            if namespace == before && !is_sent && id.as_str() != SYSTEM_NAMESPACE_ID {
                return Ok(());
            }
            namespace.notification_version = version;
            let message = is_sent.then(|| {
                let task_queues = namespace.task_queues_message();
                message::encode(&namespace, NamespaceOperation::Update, task_queues, now)
            });
            match store
                .namespace_update(namespace.to_record(), version, message)
                .await
            {
                Err(StoreError::Conflict(_)) => {}
                written => return Ok(written?),
            }
        }
        Err(Refusal::Contended)
    }

    async fn read_own(&self) -> Result<Option<(ClusterInfo, Bytes)>, Refusal> {
        let name = self.clusters.current_name();
        let directory = read(name.clone(), self.store.cluster.as_ref()).await?;
        let secret = directory.keys_of(&name).map(|keys| keys.to_stored());
        let own = directory.topology.clusters.get(&name);
        Ok(own.map(|own| (ClusterInfo::clone(own), secret.unwrap_or_default())))
    }

    /// Ignores a conflict: the caller reads the row again.
    async fn write_own(&self, own: &ClusterInfo, secret: Bytes) -> Result<(), Refusal> {
        match self
            .store
            .cluster
            .cluster_put(record::encode(own, secret))
            .await
        {
            Ok(()) | Err(StoreError::Conflict(_)) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }
}

fn epoch_of(own: &ClusterInfo) -> i64 {
    own.rollback.as_ref().map_or(0, |rollback| rollback.epoch)
}
