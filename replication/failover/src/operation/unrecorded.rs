//! Completes the records of forced failovers whose coordinator stopped before it stored them.
//!
//! The namespace's row commits the failover together with its version, its time and the fact that it
//! was forced, and the target already has the watermark. The operation and the ledger's coverage
//! follow from those, so no crash can lose them. Every frontend runs this; each step can be repeated.

use std::{collections::BTreeMap, time::Duration};

use cluster_jobs::{Job, Jobs, Next, Run};
use namespaces::{Clusters, Namespace, Registry};
use proto_failover::meridian::failover::v1::{
    Operation, OperationKind, Outcome, StartOperationRequest,
};
use proto_ids::{FailoverVersion, NamespaceId, Timestamp};
use proto_messages::time;
use tokio::time::Instant;

use super::{log::OperationLog, store::new_id};
use crate::{
    error::FailoverError,
    peer,
    watermark::{self, WatermarkStore},
};

const INTERVAL: Duration = Duration::from_secs(2);
/// How long a coordinator, here or in another cluster, has to deliver its own record.
const GRACE: Duration = Duration::from_secs(4);
/// How many of the newest operations are searched.
const OPERATIONS_MAX: usize = 50;

#[derive(Clone)]
pub(crate) struct UnrecordedDeps {
    pub operations: OperationLog,
    pub watermarks: WatermarkStore,
    pub registry: Registry,
    pub clusters: Clusters,
}

struct UnrecordedFailovers {
    deps: UnrecordedDeps,
    known: BTreeMap<(NamespaceId, FailoverVersion), Progress>,
}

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

pub(crate) fn start(deps: UnrecordedDeps, jobs: &Jobs) {
    jobs.spawn(move || UnrecordedFailovers {
        deps: deps.clone(),
        known: BTreeMap::new(),
    });
}

impl Job for UnrecordedFailovers {
    const NAME: &'static str = "unrecorded-failovers";

    fn first_run(&self) -> Next {
        Next::After(INTERVAL)
    }

    async fn run(&mut self, run: &Run) -> Next {
        let mut before = std::mem::take(&mut self.known);
        for namespace in self.deps.registry.all() {
            let Some(forced) = forced_to_here(&self.deps, &namespace) else {
                continue;
            };
            let key = (namespace.id.clone(), forced.version);
            let mut progress = before
                .remove(&key)
                .unwrap_or(Progress::SeenAt(Instant::now()));
            if matches!(progress, Progress::SeenAt(at) if GRACE <= at.elapsed()) {
                match record(&self.deps, &namespace, &forced).await {
                    Ok(()) => progress = Progress::Recorded,
                    Err(error) => run.failed(format!("namespace {}: {error}", namespace.name)),
                }
            }
            self.known.insert(key, progress);
        }
        Next::After(INTERVAL)
    }
}

fn forced_to_here(deps: &UnrecordedDeps, namespace: &Namespace) -> Option<Forced> {
    let (history, version) = (&namespace.failover_history, namespace.rewind_version);
    let index = history
        .iter()
        .position(|(_, reached)| *reached == version)?;
    let clusters = &deps.clusters;
    if namespace.is_deleted() || clusters.cluster_of(version) != clusters.current_name() {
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
    deps: &UnrecordedDeps,
    namespace: &Namespace,
    forced: &Forced,
) -> Result<Option<FailoverVersion>, FailoverError> {
    if forced.previous.is_some() {
        return Ok(forced.previous);
    }
    let clusters = &deps.clusters;
    let others = namespace
        .clusters
        .iter()
        .filter(|cluster| **cluster != clusters.current_name());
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
    deps: &UnrecordedDeps,
    namespace: &Namespace,
    forced: &Forced,
) -> Result<(), FailoverError> {
    let (log, id) = (&deps.operations, namespace.id.as_str());
    let (here, version) = (deps.clusters.current_name(), forced.version.get());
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
    let clusters = &deps.clusters;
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
                matches!(
                    r.kind(),
                    OperationKind::Forced
                        | OperationKind::Automatic
                        | OperationKind::NamespaceUpdate
                ) && r.target_cluster == here.as_str()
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

/// Omits each derived record whose failover also has its coordinator's record, which arrives late if
/// the target was down. The derived one stays stored, because the ledger refers to it.
pub(crate) fn without_superseded(operations: &[Operation]) -> Vec<Operation> {
    let is_superseded = |derived: &Operation| {
        let version = derived.failover_version;
        let time = time::from_proto(&derived.start_time.unwrap_or_default());
        let is_original =
            |other: &Operation| other.failover_version == version && other.id != derived.id;
        derived.id == derived_id(time, version) && operations.iter().any(is_original)
    };
    operations
        .iter()
        .filter(|operation| !is_superseded(operation))
        .cloned()
        .collect()
}

/// The id depends only on the namespace's row, so every frontend stores the same record.
fn derived_id(time: Timestamp, version: i64) -> String {
    new_id(time, version.unsigned_abs())
}

fn reconstruct(
    deps: &UnrecordedDeps,
    namespace: &Namespace,
    forced: &Forced,
    ended: FailoverVersion,
) -> Operation {
    let clusters = &deps.clusters;
    let here = clusters.current_name().to_string();
    Operation {
        id: derived_id(forced.time, forced.version.get()),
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
