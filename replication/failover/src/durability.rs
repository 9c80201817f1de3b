//! Advances the synchronous namespaces that are active in this cluster to their guarantee, after an
//! operator has turned synchronous replication on, after each forced failover, and when either
//! cluster's database has been replaced.
//!
//! Responses begin to wait only once the standby has caught up and confirms, so a standby that is
//! down causes no outage. Every step can be repeated, and its result is stored in the namespace.

use std::{sync::Arc, time::Duration};

use cluster_jobs::{Job, Jobs, Next, Run, changed};
use futures::{StreamExt, TryStreamExt, stream};
use namespaces::{
    Clusters, DatabasePair, Namespace, PhaseRecord, Refusal, Registry, SyncPhase,
    rules::{Expected, Update},
};
use proto_ids::ClusterName;
use proto_replication::meridian::replication::v1::AwaitConfirmationRequest;
use replication_peer::releases;
use replication_verify::completeness::{self, Check, ComparisonError, Purpose};
use tokio::sync::watch;
use tonic::Status;

use crate::{peer, switchover::Switchovers};

const RETRY_INTERVAL: Duration = Duration::from_secs(1);
const DESCRIBE_TIMEOUT: Duration = Duration::from_secs(3);
const CONCURRENT_NAMESPACES: usize = 8;
const CONCURRENT_SHARDS: usize = 64;

/// Why a phase was not stored. The caller retries from the current row.
#[derive(Debug, thiserror::Error)]
pub(crate) enum PhaseError {
    #[error("the namespace has changed")]
    Changed,
    #[error("the namespace has no standby that is in the cluster directory")]
    NoStandby,
    #[error("the standby is missing {0}")]
    Missing(String),
    #[error("{0}")]
    StandbyRecovers(String),
    #[error("{}", .0.message())]
    Call(#[from] Status),
    #[error(transparent)]
    Comparison(#[from] ComparisonError),
    #[error(transparent)]
    Refused(#[from] Refusal),
}

struct Phases {
    cluster: Switchovers,
    registry: Registry,
    namespace_changes: watch::Receiver<u64>,
    directory_changes: watch::Receiver<u64>,
}

/// Starts the job. The hash ring selects one frontend for each namespace.
pub(crate) fn start(cluster: Switchovers, registry: Registry, jobs: &Jobs) {
    jobs.spawn(move || Phases {
        cluster: cluster.clone(),
        registry: registry.clone(),
        namespace_changes: registry.watch(),
        directory_changes: cluster.clusters.watch(),
    });
}

impl Job for Phases {
    const NAME: &'static str = "synchronous-replication";

    async fn run(&mut self, run: &Run) -> Next {
        let clusters = &self.cluster.clusters;
        let here = clusters.current_name();
        let mut unfinished = Vec::from_iter(self.registry.synchronous().values().cloned());
        unfinished.retain(|n| n.is_active_in(&here) && !is_verified(clusters, n));
        if unfinished.is_empty() {
            return Next::WhenWoken;
        }
        unfinished.retain(|n| !n.pause.is_on() && run.owns(&format!("durability/{}", n.id)));
        let attempts = Vec::from_iter(
            unfinished
                .into_iter()
                .map(|n| attempt(&self.cluster, n, run)),
        );
        let attempts = stream::iter(attempts).buffer_unordered(CONCURRENT_NAMESPACES);
        attempts.collect::<()>().await;
        Next::After(RETRY_INTERVAL)
    }

    async fn woken(&mut self) {
        tokio::select! {
            biased;
            () = changed(&mut self.namespace_changes) => {}
            () = changed(&mut self.directory_changes) => {}
        }
    }
}

/// Whether the guarantee was reached with the databases that both clusters have now.
pub(crate) fn is_verified(clusters: &Clusters, namespace: &Namespace) -> bool {
    Databases::of(clusters, namespace).is_some_and(|ids| namespace.is_guaranteed_with(ids.pair()))
}

/// The ids of the databases of this cluster and of the standby.
pub(crate) struct Databases {
    own: String,
    standby: String,
}

impl Databases {
    /// Returns `None` if the namespace has no standby that is in the cluster directory.
    fn of(clusters: &Clusters, namespace: &Namespace) -> Option<Self> {
        let standby = clusters.get(namespace.synchronous()?.standby?)?;
        Some(Self {
            own: clusters.current().cluster_id.clone(),
            standby: standby.database_id().to_owned(),
        })
    }

    /// Like [`Self::of`], but first requests the standby's id.
    async fn refreshed(
        cluster: &Switchovers,
        namespace: &Namespace,
        standby: &ClusterName,
    ) -> Result<Self, PhaseError> {
        let described = releases::describe(&cluster.remotes, standby);
        let id = peer::within(DESCRIBE_TIMEOUT, standby, described)
            .await?
            .cluster_id;
        cluster.clusters.record_database_id(standby, &id).await?;
        Self::of(&cluster.clusters, namespace).ok_or(PhaseError::NoStandby)
    }

    fn pair(&self) -> DatabasePair<'_> {
        DatabasePair::new(&self.own, &self.standby)
    }
}

async fn attempt(cluster: &Switchovers, namespace: Arc<Namespace>, run: &Run) {
    if let Err(error) = try_advance(cluster, namespace.clone()).await {
        run.failed(format!("namespace {}: {error}", namespace.name));
    }
}

async fn try_advance(
    cluster: &Switchovers,
    mut namespace: Arc<Namespace>,
) -> Result<(), PhaseError> {
    let sync = namespace.synchronous().ok_or(PhaseError::NoStandby)?;
    let standby = sync.standby.ok_or(PhaseError::NoStandby)?.clone();
    if sync.phase == SyncPhase::Guaranteed {
        // The standby's id may be outdated only in this host's directory, as just after a switchover.
        let databases = Databases::refreshed(cluster, &namespace, &standby).await;
        if databases.is_ok_and(|ids| namespace.is_guaranteed_with(ids.pair())) {
            return Ok(());
        }
        namespace = store_enforced(cluster, &namespace).await?;
    }
    // Before the comparison, because it is cheap, and fails while the standby is down.
    await_confirmation(cluster, &namespace).await?;
    // After a switchover, the standby keeps only a guarantee that names its real database.
    let databases = Databases::refreshed(cluster, &namespace, &standby).await?;
    let (shards, remotes) = (cluster.shards.clone(), cluster.remotes.clone());
    let mut check = Check::new(shards, remotes, &namespace, standby, &cluster.env.random);
    let result = advance(cluster, &namespace, &databases, &mut check).await;
    check.end().await;
    result
}

async fn advance(
    cluster: &Switchovers,
    namespace: &Arc<Namespace>,
    databases: &Databases,
    check: &mut Check,
) -> Result<(), PhaseError> {
    compare(cluster, check).await?;
    let enforced = store_enforced(cluster, namespace).await?;
    await_confirmation(cluster, &enforced).await?;
    check_complete(check).await?;
    let guaranteed = PhaseRecord::guaranteed(enforced.failover_version, databases.pair(), None);
    store_phase(cluster, &enforced, guaranteed).await.map(drop)
}

/// Compares the runs of a guaranteed namespace again, and returns the databases that it compared.
pub(crate) async fn compare_again(
    cluster: &Switchovers,
    namespace: &Arc<Namespace>,
) -> Result<Databases, PhaseError> {
    let standby = namespace
        .confirming_standby()
        .ok_or(PhaseError::NoStandby)?;
    let databases = Databases::of(&cluster.clusters, namespace).ok_or(PhaseError::NoStandby)?;
    unchanged(cluster, namespace).await?;
    await_confirmation(cluster, namespace).await?;
    let (shards, remotes) = (cluster.shards.clone(), cluster.remotes.clone());
    let mut check = Check::new(
        shards,
        remotes,
        namespace,
        standby.clone(),
        &cluster.env.random,
    );
    let compared = compare(cluster, &mut check).await;
    check.end().await;
    compared.map(|()| databases)
}

/// Replaces the epoch of a namespace that has not changed since [`compare_again`].
pub(crate) async fn store_epoch(
    cluster: &Switchovers,
    namespace: &Namespace,
    databases: &Databases,
    epoch: &str,
) -> Result<Arc<Namespace>, PhaseError> {
    let record = PhaseRecord::guaranteed(namespace.failover_version, databases.pair(), Some(epoch));
    store_phase(cluster, namespace, record).await
}

async fn compare(cluster: &Switchovers, check: &mut Check) -> Result<(), PhaseError> {
    let (store, settings) = (&cluster.verifications, &cluster.settings);
    let compared = check.since_verified(store, settings, Purpose::Switchover, |_| ());
    compared.await?;
    check_complete(check).await
}

/// Compares the runs that have changed, and fails if the standby is missing any run.
async fn check_complete(check: &mut Check) -> Result<(), PhaseError> {
    let lag = check.measure_lag().await?;
    if let Some(recovery) = check.target_recovery() {
        return Err(PhaseError::StandbyRecovers(recovery.to_owned()));
    }
    let found = check.findings();
    if lag.is_some() && completeness::is_complete(&found) {
        Ok(())
    } else {
        Err(PhaseError::Missing(completeness::names(&found)))
    }
}

async fn await_confirmation(
    cluster: &Switchovers,
    namespace: &Namespace,
) -> Result<(), PhaseError> {
    let requests = (1..=cluster.shards.shard_count()).map(|shard_id| {
        Ok(AwaitConfirmationRequest {
            shard_id,
            namespace_id: namespace.id.to_string(),
        })
    });
    let call = |request| async move { cluster.shards.await_confirmation(request).await.map(drop) };
    let confirmed =
        stream::iter(Vec::from_iter(requests)).try_for_each_concurrent(CONCURRENT_SHARDS, call);
    Ok(confirmed.await?)
}

/// Returns the stored namespace, unless its failover version, durability, phase or policy differs
/// from that of `known`.
pub(crate) async fn unchanged(
    cluster: &Switchovers,
    known: &Namespace,
) -> Result<Arc<Namespace>, PhaseError> {
    let stored = cluster.manager.get_by_id(&known.id).await?;
    if stored.has_same_protection(known) {
        Ok(stored)
    } else {
        Err(PhaseError::Changed)
    }
}

async fn store_enforced(
    cluster: &Switchovers,
    known: &Namespace,
) -> Result<Arc<Namespace>, PhaseError> {
    let record = PhaseRecord::new(SyncPhase::Enforced, known.failover_version);
    store_phase(cluster, known, record).await
}

async fn store_phase(
    cluster: &Switchovers,
    known: &Namespace,
    record: PhaseRecord<'_>,
) -> Result<Arc<Namespace>, PhaseError> {
    let phase = record.phase();
    let stored = unchanged(cluster, known).await?;
    let wanted = Update {
        data: record.to_data(),
        expected: Expected::Version(stored.notification_version),
        ..Default::default()
    };
    let why = format!("synchronous replication is {}", phase.name());
    let manager = cluster.manager.acting("AdvanceSynchronousReplication", why);
    let updated = manager.update(&stored.name, wanted).await?;
    tracing::info!(namespace = %updated.name, phase = phase.name(), "synchronous replication advanced");
    Ok(updated)
}

/// Whether this cluster's copy is neither partial nor restored.
pub(crate) fn is_intact(clusters: &Clusters, namespace: &Namespace) -> bool {
    !namespace.is_partial() && clusters.current().recovery([namespace]).is_none()
}
