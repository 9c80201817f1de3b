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
    Clusters, DURABILITY_KEY, Namespace, SYNC_PHASE_KEY, SyncPhase,
    rules::{ReplicationChange, Update},
};
use proto_replication::meridian::replication::v1::AwaitConfirmationRequest;
use replication_verify::completeness::{self, Check, Purpose};
use replication_witness_rules::POLICY_KEY;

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
            !namespace.handover && owner.is_some_and(|owner| membership.is_me(owner))
        });
        let attempts = Vec::from_iter(unfinished.into_iter().map(|n| attempt(deps.cluster(), n)));
        let attempts = stream::iter(attempts).buffer_unordered(CONCURRENT_NAMESPACES);
        attempts.collect::<()>().await;
        tokio::time::sleep(RETRY_INTERVAL).await;
    }
}

/// Whether the guarantee was reached with the databases that both clusters have now.
pub(crate) fn is_verified(clusters: &Clusters, namespace: &Namespace) -> bool {
    let phase = namespace.synchronous().map(|sync| sync.phase);
    let stored = namespace.data.get(SYNC_PHASE_KEY);
    phase == Some(SyncPhase::Guaranteed)
        && stored.is_some_and(|stored| stored.contains(&database_ids(clusters, namespace)))
}

/// The part of the stored phase that names the databases. It is the same after a switchover.
fn database_ids(clusters: &Clusters, namespace: &Namespace) -> String {
    let standby = namespace.synchronous().and_then(|sync| sync.standby);
    let standby = standby.and_then(|name| clusters.get(name));
    let mut ids = [
        clusters.current().cluster_id.clone(),
        standby.map(|s| s.cluster_id.clone()).unwrap_or_default(),
    ];
    ids.sort();
    format!(":{}", ids.join(":"))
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
    let databases = database_ids(&cluster.clusters, &namespace);
    if sync.phase == SyncPhase::Guaranteed {
        namespace = store_phase(cluster, &namespace, SyncPhase::Enforced, "").await?;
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
    databases: &str,
    check: &mut Check,
) -> Result<(), String> {
    compare(cluster, check).await?;
    let enforced = store_phase(cluster, namespace, SyncPhase::Enforced, "").await?;
    await_confirmation(cluster, &enforced).await?;
    check_complete(check).await?;
    let guaranteed = store_phase(cluster, &enforced, SyncPhase::Guaranteed, databases).await;
    guaranteed.map(drop)
}

/// Compares the runs of a guaranteed namespace again, and stores a new epoch with its phase.
pub(crate) async fn begin_epoch(
    cluster: &Switchovers,
    namespace: &Arc<Namespace>,
    epoch: &str,
) -> Result<Arc<Namespace>, String> {
    let standby = namespace.confirming_standby().ok_or("it has no standby")?;
    let suffix = format!("{}:{epoch}", database_ids(&cluster.clusters, namespace));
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
    store_phase(cluster, namespace, SyncPhase::Guaranteed, &suffix).await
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
    let keys = [DURABILITY_KEY, SYNC_PHASE_KEY, POLICY_KEY];
    let is_same = stored.failover_version == known.failover_version
        && keys
            .iter()
            .all(|key| stored.data.get(*key) == known.data.get(*key));
    (is_same.then_some(stored)).ok_or_else(|| "the namespace has changed".to_owned())
}

async fn store_phase(
    cluster: &Switchovers,
    known: &Namespace,
    phase: SyncPhase,
    suffix: &str,
) -> Result<Arc<Namespace>, String> {
    let stored = unchanged(cluster, known).await?;
    let wanted = Update {
        data: [(
            SYNC_PHASE_KEY.to_owned(),
            phase.stored(stored.failover_version) + suffix,
        )]
        .into(),
        replication: ReplicationChange {
            expected_version: Some(stored.notification_version),
            ..Default::default()
        },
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
