//! Advances the synchronous namespaces that are active in this cluster to their guarantee, after an
//! operator has turned synchronous replication on, after each forced failover, and when either
//! cluster's database has been replaced.
//!
//! Responses begin to wait only once the standby has caught up and confirms, so a standby that is
//! down causes no outage. Every step can be repeated, and its result is stored in the namespace.

use std::{sync::Arc, time::Duration};

use cluster_membership::{Membership, Role};
use cluster_runtime::{TaskKind, Tasks};
use futures::{StreamExt, TryStreamExt, stream};
use namespaces::{
    Clusters, DatabasePair, Namespace, PhaseRecord, SyncPhase,
    rules::{Expected, Update},
};
use proto_replication::meridian::replication::v1::AwaitConfirmationRequest;
use replication_verify::completeness::{self, Check, Purpose};

use crate::{context::FailoverDeps, switchover::Switchovers};

const RETRY_INTERVAL: Duration = Duration::from_secs(1);
const CONCURRENT_NAMESPACES: usize = 8;
const CONCURRENT_SHARDS: usize = 64;

/// Runs the job until `tasks` stops. The hash ring selects one frontend for each namespace.
pub(crate) fn start(deps: Arc<FailoverDeps>, membership: Membership, tasks: &Tasks) {
    tasks.spawn_restarting(TaskKind::Background, "synchronous-replication", move || {
        run(deps.clone(), membership.clone())
    });
}

async fn run(deps: Arc<FailoverDeps>, membership: Membership) {
    let registry = &deps.services().registry;
    let clusters = &deps.cluster().clusters;
    let (mut changes, mut directory) = (registry.watch(), clusters.watch());
    loop {
        let synchronous = registry.synchronous();
        let mut unfinished = Vec::from_iter(synchronous.values().cloned());
        unfinished.retain(|namespace| {
            deps.is_here(&namespace.active_cluster) && !is_verified(clusters, namespace)
        });
        if unfinished.is_empty() {
            tokio::select! {
                biased;
                Ok(()) = changes.changed() => continue,
                Ok(()) = directory.changed() => continue,
                else => return,
            }
        }
        let ring = membership.ring(Role::Frontend);
        unfinished.retain(|namespace| {
            let owner = ring.owner(&format!("durability/{}", namespace.id));
            !namespace.pause.is_on() && owner.is_some_and(|owner| membership.is_me(owner))
        });
        let attempts = Vec::from_iter(unfinished.into_iter().map(|n| attempt(deps.cluster(), n)));
        let attempts = stream::iter(attempts).buffer_unordered(CONCURRENT_NAMESPACES);
        attempts.collect::<()>().await;
        tokio::time::sleep(RETRY_INTERVAL).await;
    }
}

/// Whether the guarantee was reached with the databases that both clusters have now.
pub(crate) fn is_verified(clusters: &Clusters, namespace: &Namespace) -> bool {
    Databases::of(clusters, namespace).is_some_and(|ids| namespace.is_guaranteed_with(ids.pair()))
}

/// The ids of the databases of this cluster and of the standby.
struct Databases {
    own: String,
    standby: String,
}

impl Databases {
    /// Returns `None` if the namespace has no standby that is in the cluster directory.
    fn of(clusters: &Clusters, namespace: &Namespace) -> Option<Self> {
        let standby = clusters.get(namespace.synchronous()?.standby?)?;
        Some(Self {
            own: clusters.current().cluster_id.clone(),
            standby: standby.cluster_id.clone(),
        })
    }

    fn pair(&self) -> DatabasePair<'_> {
        DatabasePair::new(&self.own, &self.standby)
    }
}

async fn attempt(cluster: &Switchovers, namespace: Arc<Namespace>) {
    if let Err(cause) = try_advance(cluster, namespace.clone()).await {
        tracing::debug!(namespace = %namespace.name, cause,
            "the standby of a synchronous namespace has not caught up");
    }
}

async fn try_advance(cluster: &Switchovers, mut namespace: Arc<Namespace>) -> Result<(), String> {
    let sync = namespace.synchronous().ok_or("it is asynchronous")?;
    let standby = sync.standby.ok_or("it has no standby")?.clone();
    let databases = Databases::of(&cluster.clusters, &namespace).ok_or("its standby is unknown")?;
    if sync.phase == SyncPhase::Guaranteed {
        namespace = store_enforced(cluster, &namespace).await?;
    }
    // Before the comparison, because it is cheap, and fails while the standby is down.
    await_confirmation(cluster, &namespace).await?;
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
) -> Result<(), String> {
    compare(cluster, check).await?;
    let enforced = store_enforced(cluster, namespace).await?;
    await_confirmation(cluster, &enforced).await?;
    check_complete(check).await?;
    let guaranteed = PhaseRecord::guaranteed(enforced.failover_version, databases.pair(), None);
    store_phase(cluster, &enforced, guaranteed).await.map(drop)
}

/// Compares the runs of a guaranteed namespace again, and stores a new epoch with its phase.
pub(crate) async fn begin_epoch(
    cluster: &Switchovers,
    namespace: &Arc<Namespace>,
    epoch: &str,
) -> Result<Arc<Namespace>, String> {
    let standby = namespace.confirming_standby().ok_or("it has no standby")?;
    let databases = Databases::of(&cluster.clusters, namespace).ok_or("its standby is unknown")?;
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
    compared?;
    let record = PhaseRecord::guaranteed(namespace.failover_version, databases.pair(), Some(epoch));
    store_phase(cluster, namespace, record).await
}

async fn compare(cluster: &Switchovers, check: &mut Check) -> Result<(), String> {
    let (store, settings) = (&cluster.verifications, &cluster.settings);
    let compared = check.since_verified(store, settings, Purpose::Switchover, |_| ());
    compared.await.map_err(|error| error.to_string())?;
    check_complete(check).await
}

/// Compares the runs that have changed, and fails if the standby is missing any run.
async fn check_complete(check: &mut Check) -> Result<(), String> {
    let lag = check
        .measure_lag()
        .await
        .map_err(|error| error.to_string())?;
    if let Some(recovery) = check.target_recovery() {
        return Err(recovery.to_owned());
    }
    let found = check.findings();
    match lag.is_some() && completeness::is_complete(&found) {
        true => Ok(()),
        false => Err(format!("it is missing {}", completeness::names(&found))),
    }
}

async fn await_confirmation(cluster: &Switchovers, namespace: &Namespace) -> Result<(), String> {
    let requests = (1..=cluster.shards.shard_count()).map(|shard_id| {
        Ok(AwaitConfirmationRequest {
            shard_id,
            namespace_id: namespace.id.to_string(),
        })
    });
    let call = |request| async move { cluster.shards.await_confirmation(request).await.map(drop) };
    let confirmed =
        stream::iter(Vec::from_iter(requests)).try_for_each_concurrent(CONCURRENT_SHARDS, call);
    confirmed.await.map_err(|error| error.message().to_owned())
}

/// Returns the stored namespace, unless its failover version, durability, phase or policy differs
/// from that of `known`.
pub(crate) async fn unchanged(
    cluster: &Switchovers,
    known: &Namespace,
) -> Result<Arc<Namespace>, String> {
    let stored = cluster.manager.get_by_id(&known.id).await;
    let stored = stored.map_err(|refusal| refusal.to_string())?;
    if stored.has_same_protection(known) {
        Ok(stored)
    } else {
        Err("the namespace has changed".to_owned())
    }
}

async fn store_enforced(
    cluster: &Switchovers,
    known: &Namespace,
) -> Result<Arc<Namespace>, String> {
    let record = PhaseRecord::new(SyncPhase::Enforced, known.failover_version);
    store_phase(cluster, known, record).await
}

async fn store_phase(
    cluster: &Switchovers,
    known: &Namespace,
    record: PhaseRecord<'_>,
) -> Result<Arc<Namespace>, String> {
    let phase = record.phase();
    let stored = unchanged(cluster, known).await?;
    let wanted = Update {
        data: record.to_data(),
        expected: Expected::Version(stored.notification_version),
        ..Default::default()
    };
    let why = format!("synchronous replication is {}", phase.name());
    let manager = cluster.manager.acting("AdvanceSynchronousReplication", why);
    let updated = manager.update(&stored.name, wanted).await;
    let updated = updated.map_err(|refusal| refusal.to_string())?;
    tracing::info!(namespace = %updated.name, phase = phase.name(), "synchronous replication advanced");
    Ok(updated)
}

/// Whether this cluster's copy is neither partial nor restored.
pub(crate) fn is_intact(clusters: &Clusters, namespace: &Namespace) -> bool {
    !namespace.is_partial() && clusters.current().recovery([namespace]).is_none()
}
