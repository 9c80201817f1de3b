//! Advances the synchronous namespaces that are active in this cluster to their guarantee, after an
//! operator has turned synchronous replication on, and after each forced failover.
//!
//! Responses begin to wait only once the standby has caught up and confirms, so a standby that is
//! down causes no outage. Every step can be repeated, and its result is stored in the namespace.

use std::{sync::Arc, time::Duration};

use cluster_membership::{Membership, Role};
use cluster_runtime::{TaskKind, Tasks, terminal::shell_option};
use futures::{StreamExt, TryStreamExt, stream};
use namespaces::{
    Clusters, DURABILITY_KEY, Namespace, SYNC_PHASE_KEY, SyncPhase,
    rules::{ReplicationChange, Update},
};
use proto_failover::meridian::failover::v1::Severity;
use proto_replication::meridian::replication::v1::AwaitConfirmationRequest;
use replication_verify::completeness::{self, Check, Purpose};

use crate::{
    context::{FailoverDeps, TargetCheck},
    preflight::finding::Finding,
    switchover::Switchovers,
};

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
    let mut changes = registry.watch();
    loop {
        let synchronous = registry.synchronous();
        let mut unfinished = Vec::from_iter(synchronous.values().cloned());
        unfinished.retain(|namespace| {
            let sync = namespace.synchronous();
            deps.is_here(&namespace.active_cluster)
                && sync.is_some_and(|sync| sync.phase != SyncPhase::Guaranteed)
        });
        if unfinished.is_empty() {
            // The registry outlives this task.
            let _ = changes.changed().await;
            continue;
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

async fn attempt(cluster: &Switchovers, namespace: Arc<Namespace>) {
    let Some(standby) = namespace.synchronous().and_then(|sync| sync.standby) else {
        return;
    };
    let (shards, remotes) = (cluster.shards.clone(), cluster.remotes.clone());
    let random = &cluster.env.random;
    // First, because it is cheap, and fails while the standby is down.
    let mut result = await_confirmation(cluster, &namespace).await;
    if result.is_ok() {
        let mut check = Check::new(shards, remotes, &namespace, standby.clone(), random);
        result = advance(cluster, &namespace, &mut check).await;
        check.end().await;
    }
    if let Err(cause) = result {
        tracing::debug!(namespace = %namespace.name, %standby, cause,
            "the standby of a synchronous namespace has not caught up");
    }
}

async fn advance(
    cluster: &Switchovers,
    namespace: &Arc<Namespace>,
    check: &mut Check,
) -> Result<(), String> {
    let (store, settings) = (&cluster.verifications, &cluster.settings);
    let compared = check.since_verified(store, settings, Purpose::Switchover, |_| ());
    compared.await.map_err(|error| error.to_string())?;
    check_complete(check).await?;
    let enforced = store_phase(cluster, namespace, SyncPhase::Enforced).await?;
    await_confirmation(cluster, &enforced).await?;
    check_complete(check).await?;
    let guaranteed = store_phase(cluster, &enforced, SyncPhase::Guaranteed).await;
    guaranteed.map(drop)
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

/// Stores the phase, unless the durability or the failover version differs from those of `known`.
async fn store_phase(
    cluster: &Switchovers,
    known: &Namespace,
    phase: SyncPhase,
) -> Result<Arc<Namespace>, String> {
    let stored = cluster.manager.get_by_id(&known.id).await;
    let stored = stored.map_err(|refusal| refusal.to_string())?;
    let is_same = |key| stored.data.get(key) == known.data.get(key);
    if stored.failover_version != known.failover_version
        || !is_same(DURABILITY_KEY)
        || !is_same(SYNC_PHASE_KEY)
    {
        return Err("the namespace has changed".to_owned());
    }
    let wanted = Update {
        data: [(
            SYNC_PHASE_KEY.to_owned(),
            phase.stored(stored.failover_version),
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

/// Returns this cluster's claim that it has every acknowledged write, if it may make one.
pub(crate) fn guarantee(clusters: &Clusters, namespace: &Namespace) -> Option<String> {
    let (sync, here) = (namespace.synchronous()?, clusters.current());
    let is_intact = !namespace.is_partial() && here.recovery([namespace]).is_none();
    (sync.standby == Some(&here.name) && sync.phase == SyncPhase::Guaranteed && is_intact).then(|| {
        format!(
            "{} has every acknowledged write, unless an operator has turned synchronous replication \
             off, or forced a failover, since it last heard from {}",
            here.name, namespace.active_cluster
        )
    })
}

/// Returns this cluster's `durability` check. It applies to synchronous namespaces.
pub fn durability_check(clusters: Clusters) -> TargetCheck {
    Box::new(move |namespace, _| {
        let found = finding(&clusters, &namespace);
        let result = found.map(|f| f.into_result("durability", Severity::Warning));
        Box::pin(std::future::ready(result))
    })
}

fn finding(clusters: &Clusters, namespace: &Namespace) -> Option<Finding> {
    let (sync, here) = (namespace.synchronous()?, clusters.current_name());
    if let Some(guarantee) = guarantee(clusters, namespace) {
        return Some(Finding::pass(guarantee));
    }
    let name_standby = format!(
        "Run `meridian namespace update {} --durability sync {}`",
        shell_option("--namespace", namespace.name.as_str()),
        shell_option("--standby", here.as_str())
    );
    Some(match sync.standby {
        None => Finding::fail(
            "the namespace is synchronous, but has no standby",
            name_standby,
        ),
        Some(standby) if *standby != here => Finding::fail(
            format!("{standby} confirms writes, not {here}"),
            name_standby,
        ),
        Some(_) => Finding::fail(
            format!("the namespace is synchronous, but {here} may be missing acknowledged writes"),
            "Wait until the standby has caught up; see `meridian replication status`",
        ),
    })
}
