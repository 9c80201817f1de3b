//! Completes the records of forced failovers whose coordinator stopped before it stored them.
//!
//! The namespace's row commits the failover together with its version, its time and the fact that it
//! was forced, and the target already has the watermark. The operation and the ledger's coverage
//! follow from those, so no crash can lose them. Every frontend runs this; each step can be repeated.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use cluster_runtime::{TaskKind, Tasks};
use namespaces::Namespace;
use proto_failover::meridian::failover::v1::{
    Operation, OperationKind, Outcome, StartOperationRequest,
};
use proto_ids::{FailoverVersion, NamespaceId, Timestamp};
use proto_messages::time;
use tokio::time::{Instant, sleep};

use super::store::new_id;
use crate::{context::FailoverDeps, error::FailoverError, peer, watermark};

const INTERVAL: Duration = Duration::from_secs(2);
/// How long a coordinator, here or in another cluster, has to deliver its own record.
const GRACE: Duration = Duration::from_secs(4);
/// How many of the newest operations are searched.
const OPERATIONS_MAX: usize = 50;

/// The last forced failover of a namespace.
struct Forced {
    time: Timestamp,
    previous: Option<FailoverVersion>,
    version: FailoverVersion,
}

enum Progress {
    SeenAt(Instant),
    Recorded,
}

pub(crate) fn start(deps: Arc<FailoverDeps>, tasks: &Tasks) {
    tasks.spawn_restarting(TaskKind::Background, "unrecorded-failovers", move || {
        run(deps.clone())
    });
}

async fn run(deps: Arc<FailoverDeps>) {
    let mut known = BTreeMap::<(NamespaceId, FailoverVersion), Progress>::new();
    loop {
        sleep(INTERVAL).await;
        let mut before = std::mem::take(&mut known);
        for namespace in deps.services().registry.all() {
            let Some(forced) = forced_to_here(&deps, &namespace) else {
                continue;
            };
            let key = (namespace.id.clone(), forced.version);
            let mut progress = before
                .remove(&key)
                .unwrap_or(Progress::SeenAt(Instant::now()));
            if matches!(progress, Progress::SeenAt(at) if GRACE <= at.elapsed()) {
                match record(&deps, &namespace, &forced).await {
                    Ok(()) => progress = Progress::Recorded,
                    Err(error) => {
                        tracing::debug!(namespace = %namespace.name, %error, "cannot record a forced failover")
                    }
                }
            }
            known.insert(key, progress);
        }
    }
}

fn forced_to_here(deps: &FailoverDeps, namespace: &Namespace) -> Option<Forced> {
    let (history, version) = (&namespace.failover_history, namespace.rewind_version);
    let index = history
        .iter()
        .position(|(_, reached)| *reached == version)?;
    let clusters = &deps.cluster().clusters;
    if namespace.is_deleted() || !deps.is_here(&clusters.cluster_of(version)) {
        return None;
    }
    Some(Forced {
        time: history[index].0,
        previous: history[..index].last().map(|(_, version)| *version),
        version,
    })
}

/// Returns the version that the failover ended. The history omits a namespace's first version, which
/// is the initial version of one of its other clusters.
async fn source_version(
    deps: &FailoverDeps,
    namespace: &Namespace,
    forced: &Forced,
) -> Result<Option<FailoverVersion>, FailoverError> {
    if forced.previous.is_some() {
        return Ok(forced.previous);
    }
    let clusters = &deps.cluster().clusters;
    let others = namespace
        .clusters
        .iter()
        .filter(|cluster| !deps.is_here(cluster));
    let others = Vec::from_iter(others.filter_map(|cluster| clusters.get(cluster)));
    for other in &others {
        let version = FailoverVersion::from(other.initial_failover_version);
        let stored = deps.watermarks.read(clusters, &other.name).await?;
        let window = stored.and_then(|stored| {
            watermark::window(&stored, namespace.id.as_str(), version.get(), forced.time)
        });
        if others.len() == 1 || window.is_some() {
            return Ok(Some(version));
        }
    }
    Ok(None)
}

async fn record(
    deps: &FailoverDeps,
    namespace: &Namespace,
    forced: &Forced,
) -> Result<(), FailoverError> {
    let (log, id) = (&deps.services().operations, namespace.id.as_str());
    let (here, version) = (deps.cluster().clusters.current_name(), forced.version.get());
    if log
        .coverage
        .list(id)
        .await?
        .iter()
        .any(|c| c.failover_version == version)
    {
        return Ok(());
    }
    let recent = log.store.list(id, None, OPERATIONS_MAX).await?;
    if let Some(operation) = recent.iter().find(|o| o.failover_version == version) {
        return Ok(log.track(operation).await?);
    }
    let Some(ended) = source_version(deps, namespace, forced).await? else {
        return Ok(());
    };
    let clusters = &deps.cluster().clusters;
    let source = clusters.get(&clusters.cluster_of(ended));
    // Every failover of an older release looks forced.
    if !source.is_some_and(|source| source.name != here && peer::has_probe(source.release.as_ref()))
    {
        return Ok(());
    }
    let is_cause = |operation: &Operation| {
        matches!(operation.outcome(), Outcome::Running | Outcome::Interrupted)
            && operation.source_version == ended.get()
            && (operation.request.iter()).any(|r| {
                matches!(r.kind(), OperationKind::Forced | OperationKind::Automatic)
                    && r.target_cluster == here.as_str()
            })
    };
    let started = recent.into_iter().find(is_cause);
    let operation = Operation {
        failover_version: version,
        outcome: Outcome::Open.into(),
        detail: format!("{here} became active, but the coordinator did not record the outcome"),
        end_time: Some(time::to_proto(forced.time)),
        ..started.unwrap_or_else(|| reconstruct(deps, namespace, forced, ended))
    };
    log.store.update(&operation).await?;
    log.track(&operation).await?;
    log.copy_to(&namespace.clusters, &operation);
    Ok(())
}

/// The id depends only on the namespace's row, so every frontend stores the same record.
fn reconstruct(
    deps: &FailoverDeps,
    namespace: &Namespace,
    forced: &Forced,
    ended: FailoverVersion,
) -> Operation {
    let clusters = &deps.cluster().clusters;
    let here = clusters.current_name().to_string();
    Operation {
        id: new_id(forced.time, forced.version.get().unsigned_abs()),
        namespace_id: namespace.id.to_string(),
        request: Some(StartOperationRequest {
            namespace: namespace.name.to_string(),
            target_cluster: here.clone(),
            kind: OperationKind::NamespaceUpdate.into(),
            ..Default::default()
        }),
        coordinator: here,
        source_cluster: clusters.cluster_of(ended).to_string(),
        source_version: ended.get(),
        start_time: Some(time::to_proto(forced.time)),
        ..Default::default()
    }
}
