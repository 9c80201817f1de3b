//! What this cluster reports about itself. A fact that cannot be read affects only its own check.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::Display,
    sync::Arc,
    time::Duration,
};

use cluster_probe::Probe;
use cluster_runtime::settings::Published;
use futures::{StreamExt, future::join_all, stream};
use namespaces::{Namespace, rules::Endpoints};
use proto_failover::meridian::failover::v1::{
    CheckResult, ClusterFacts, ClusterRecord, Severity, TaskQueueFacts, Watermarks,
};
use proto_ids::ClusterName;
use proto_messages::{
    temporal::api::nexus::v1::{EndpointSpec, endpoint_target::Variant},
    time,
};
use proto_replication::meridian::replication::v1::{
    DeadLetterStatus, GetShardReplicationStatusRequest, ShardStatus,
};
use replication_peer::{dlq::NAMESPACE_DEAD_LETTERS, dropped_fields};
use schema_store::StoreError;
use tokio::time::{Instant, sleep};

use super::{
    durability::Standby,
    event_fields,
    evidence::TARGET_DATABASE,
    finding::Finding,
    names::{REPLICATION_DLQ, REVERSE_STREAMS, TASK_DLQ, WORKERS},
};
use crate::{context::FailoverDeps, records::fingerprint, watermark};

/// The dead-letter queues of namespace messages, and of transfer, timer and visibility tasks.
const TASK_DLQ_PREFIXES: [&str; 4] = [NAMESPACE_DEAD_LETTERS, "1_", "2_", "4_"];
/// How long a read may take while the probe finds the cluster stalled, and otherwise.
const WAIT_MIN: Duration = Duration::from_millis(600);
const WAIT_MAX: Duration = Duration::from_secs(3);
const STALL_POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The namespaces whose target checks run concurrently.
const CONCURRENCY: usize = 32;

/// A namespace to report on, and whether this cluster is the target of its move.
pub(crate) type Subject = (Arc<Namespace>, bool);

/// Why a fact is missing.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Unread {
    #[error(transparent)]
    Failed(#[from] StoreError),
    #[error("the database did not respond in time")]
    TimedOut,
}

/// Returns the current facts of one namespace.
pub(crate) async fn of(
    deps: &FailoverDeps,
    namespace: Arc<Namespace>,
    is_target: bool,
) -> ClusterFacts {
    let mut all = collect(deps, &[(namespace, is_target)], Duration::ZERO).await;
    all.pop().unwrap_or_default()
}

/// Returns the facts of each subject, from one read of each source. Target checks may reuse results
/// that are no older than `age_max`.
pub(crate) async fn collect(
    deps: &FailoverDeps,
    subjects: &[Subject],
    age_max: Duration,
) -> Vec<ClusterFacts> {
    let (probe, clusters) = (&deps.probe, &deps.cluster.clusters);
    let (serving, queues, replication, tasks, watermarks, streams, dropped, checks) = tokio::join!(
        probe.confirmed_report(),
        patiently(probe, deps.polled_queues.all()),
        patiently(probe, replication_dead_letters(deps)),
        patiently(probe, task_dead_letters(deps)),
        patiently(probe, watermarks(deps, subjects)),
        patiently(probe, reverse_streams(deps, subjects)),
        patiently(probe, dropped_fields::list(&*deps.records)),
        target_checks(deps, subjects, age_max),
    );
    let mut common = ClusterFacts {
        time: Some(time::to_proto(deps.now())),
        certificates: (deps.certificates)(),
        serving: Some(serving),
        ..Default::default()
    };
    if let (Err(Unread::Failed(_)), Err(Unread::Failed(error))) = (&replication, &tasks) {
        (common.errors).insert(TARGET_DATABASE.to_owned(), error.to_string());
    }
    let watermarks = watermarks.unwrap_or_else(|error| {
        tracing::debug!(%error, "cannot read the replication watermarks");
        BTreeMap::new()
    });
    let polled = or_note(&mut common, WORKERS, queues);
    common.gateways = polled.gateways;
    let queues = by_namespace(polled.task_queues);
    let replication = or_note(&mut common, REPLICATION_DLQ, replication.map(Some));
    let streams = or_note(&mut common, REVERSE_STREAMS, streams);
    common.task_dead_letters = or_note(&mut common, TASK_DLQ, tasks);
    let (published, all_endpoints) = (deps.cluster.settings.published(), all_endpoints(deps));
    let archival_failures = deps.archival_failures.borrow();
    let facts = subjects
        .iter()
        .zip(checks)
        .map(|((namespace, is_target), mut checks)| {
            let id = namespace.id.as_str();
            // A task that could not be decoded may belong to any namespace.
            let is_own =
                |queue: &&DeadLetterStatus| [id, ""].contains(&queue.namespace_id.as_str());
            let dead_letters = (replication.as_ref()).map(|queues| {
                queues
                    .iter()
                    .filter(is_own)
                    .map(|queue| queue.count)
                    .sum::<i64>()
            });
            let recovery = clusters.current().recovery([&**namespace]);
            // The watermark follows acknowledgements, which also cover dead letters and skip older runs.
            let has_no_gap =
                dead_letters == Some(0) && !namespace.is_partial() && recovery.is_none();
            let stored = watermarks.get(&namespace.active_cluster);
            let standby = Standby {
                clusters,
                namespace,
                rules_out_rollback: stored
                    .is_some_and(|stored| watermark::rules_out_rollback(stored, &deps.membership)),
            };
            if *is_target {
                checks.extend(standby.check());
                checks.extend(super::concurrency::check(namespace));
                checks.extend(event_fields::check(dropped.as_ref(), namespace, deps.now()));
            }
            let stored = stored.filter(|_| *is_target && has_no_gap);
            let pullers: &[ClusterName] = if *is_target { &namespace.clusters } else { &[] };
            ClusterFacts {
                is_in_handover: namespace.pause.is_on(),
                failover_version: Some(namespace.failover_version.get()),
                is_guaranteed: Some(
                    namespace
                        .synchronous()
                        .is_some_and(|sync| sync.phase == namespaces::SyncPhase::Guaranteed),
                ),
                guarantee: standby.guarantee().unwrap_or_default(),
                recovery,
                accepted_tokens: Some(deps.accepted_tokens(namespace.name.as_str())),
                task_queues: queues.get(id).cloned().unwrap_or_default(),
                replication_dead_letters: dead_letters.unwrap_or(0),
                settings: settings(&published, namespace).collect(),
                nexus_endpoints: endpoints(deps, &all_endpoints, namespace)
                    .into_iter()
                    .collect(),
                checks,
                window: stored.and_then(|stored| {
                    watermark::window(stored, id, namespace.failover_version.get(), deps.now())
                }),
                archival_failure: (archival_failures.get(&namespace.id).cloned())
                    .unwrap_or_default(),
                cluster_records: cluster_records(deps, namespace).collect(),
                connected_shards: pullers
                    .iter()
                    .map(|name| {
                        (
                            name.to_string(),
                            streams.get(name.as_str()).copied().unwrap_or(0),
                        )
                    })
                    .collect(),
                ..common.clone()
            }
        });
    facts.collect()
}

fn cluster_records(
    deps: &FailoverDeps,
    namespace: &Namespace,
) -> impl Iterator<Item = (String, ClusterRecord)> {
    namespace.clusters.iter().filter_map(|name| {
        let known = deps.cluster.clusters.get(name)?;
        let record = ClusterRecord {
            database_id: known.database_id().to_owned(),
            shard_count: known.shard_count,
            initial_failover_version: known.initial_failover_version,
            failover_version_increment: known.failover_version_increment,
        };
        Some((name.to_string(), record))
    })
}

/// Reads the [`connected_shards`] of this cluster, if it is the target of any subject.
async fn reverse_streams(
    deps: &FailoverDeps,
    subjects: &[Subject],
) -> Result<BTreeMap<String, i32>, StoreError> {
    if !subjects.iter().any(|(_, is_target)| *is_target) {
        return Ok(BTreeMap::new());
    }
    let request = GetShardReplicationStatusRequest::default();
    let status = deps.cluster.shards.get_shard_replication_status(request);
    Ok(connected_shards(status.await.shards))
}

/// Counts the shards from which each remote cluster pulls.
pub(crate) fn connected_shards(shards: Vec<ShardStatus>) -> BTreeMap<String, i32> {
    let mut counts = BTreeMap::new();
    for shard in shards {
        let connected = shard.remotes.into_iter().filter(|remote| remote.connected);
        for cluster in BTreeSet::from_iter(connected.map(|remote| remote.cluster)) {
            *counts.entry(cluster).or_default() += 1;
        }
    }
    counts
}

/// Waits for a slow read, but not for one that hangs with the rest of the cluster.
pub(crate) async fn patiently<T>(
    probe: &Probe,
    read: impl Future<Output = Result<T, StoreError>>,
) -> Result<T, Unread> {
    tokio::select! {
        biased;
        result = read => Ok(result?),
        () = patience(probe) => Err(Unread::TimedOut),
    }
}

async fn patience(probe: &Probe) {
    let deadline = Instant::now() + WAIT_MAX;
    sleep(WAIT_MIN).await;
    while Instant::now() < deadline && cluster_probe::stall(&probe.report()).is_none() {
        sleep(STALL_POLL_INTERVAL).await;
    }
}

fn or_note<T: Default>(facts: &mut ClusterFacts, check: &str, read: Result<T, impl Display>) -> T {
    read.unwrap_or_else(|error| {
        facts.errors.insert(check.to_owned(), error.to_string());
        T::default()
    })
}

fn by_namespace(queues: Vec<TaskQueueFacts>) -> BTreeMap<String, Vec<TaskQueueFacts>> {
    let mut grouped: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for queue in queues {
        grouped
            .entry(queue.namespace_id.clone())
            .or_default()
            .push(queue);
    }
    grouped
}

/// Returns the results for each subject.
async fn target_checks(
    deps: &FailoverDeps,
    subjects: &[Subject],
    age_max: Duration,
) -> Vec<Vec<CheckResult>> {
    let started = subjects.iter().map(|(namespace, is_target)| {
        let checks = deps.target_checks.iter().filter(|_| *is_target);
        join_all(checks.map(|check| check(namespace.clone(), age_max)))
    });
    let results = stream::iter(Vec::from_iter(started)).buffered(CONCURRENCY);
    let results: Vec<_> = results.take_until(patience(&deps.probe)).collect().await;
    let mut results = Vec::from_iter(
        results
            .into_iter()
            .map(|found| Vec::from_iter(found.into_iter().flatten())),
    );
    let unfinished = Finding::unknown("the target's own checks timed out", "Repeat the check");
    let unfinished = unfinished.into_result("target-checks", Severity::Warning);
    results.resize(subjects.len(), vec![unfinished]);
    results
}

/// Reads the watermarks of the subjects' active clusters.
async fn watermarks(
    deps: &FailoverDeps,
    subjects: &[Subject],
) -> Result<BTreeMap<ClusterName, Watermarks>, StoreError> {
    let (clusters, mut all) = (&deps.cluster.clusters, BTreeMap::new());
    for source in clusters.remotes() {
        let is_needed = |(namespace, is_target): &Subject| {
            *is_target && namespace.active_cluster == source.name
        };
        if subjects.iter().any(is_needed)
            && let Some(stored) = deps.watermarks.read(clusters, &source.name).await?
        {
            all.insert(source.name.clone(), stored);
        }
    }
    Ok(all)
}

/// Counts the tasks that this cluster could not send or apply.
async fn replication_dead_letters(
    deps: &FailoverDeps,
) -> Result<Vec<DeadLetterStatus>, StoreError> {
    let counts = deps.cluster.dead_letters.count().await?;
    counts.ok_or_else(|| StoreError::Invalid("too many dead letters to count".into()))
}

async fn task_dead_letters(deps: &FailoverDeps) -> Result<i64, StoreError> {
    let mut count = 0;
    for prefix in TASK_DLQ_PREFIXES {
        let queues = deps.queues.queue_list(prefix).await?;
        count += queues.iter().map(|queue| queue.len).sum::<i64>();
    }
    Ok(count)
}

/// Digests the live settings that apply to the namespace, and its own main settings.
fn settings(
    published: &Published,
    namespace: &Namespace,
) -> impl Iterator<Item = (String, String)> + use<> {
    let mut aliases: Vec<_> = namespace
        .custom_search_attribute_aliases
        .iter()
        .map(|(_, name)| name)
        .collect();
    aliases.sort_unstable();
    let mut all = vec![
        (
            "retention".to_owned(),
            namespace.retention.as_secs().to_string(),
        ),
        ("search attributes".to_owned(), format!("{aliases:?}")),
    ];
    for (key, values) in published {
        let mut values = Vec::from_iter(values);
        values.retain(|v| {
            v.scope
                .namespace
                .as_deref()
                .is_none_or(|name| name == namespace.name.as_str())
        });
        let mut values: Vec<_> = values.iter().map(|value| format!("{value:?}")).collect();
        values.sort_unstable();
        // A callback URL names its own cluster, so it is meant to differ.
        let is_own = key.ends_with("callback.endpoint.template");
        // So is the witness of another pair.
        let is_of_pair = key.eq_ignore_ascii_case("system.witnessAddress")
            && namespace.unfinished_move().is_some();
        if !values.is_empty() && !is_own && !is_of_pair {
            all.push((key.clone(), values.concat()));
        }
    }
    all.into_iter()
        .map(|(key, value)| (key, fingerprint(&value)))
}

fn all_endpoints(deps: &FailoverDeps) -> Vec<EndpointSpec> {
    let here = deps.cluster.clusters.current_name();
    let endpoints = Endpoints::of(deps.registry.all(), &here);
    let all = endpoints.all().into_values();
    all.map(|endpoint| endpoint.spec.clone()).collect()
}

/// Digests the endpoints that every cluster of the namespace can serve: those with an external URL,
/// and those whose target namespace is replicated to all these clusters. A peer must not see others.
fn endpoints(
    deps: &FailoverDeps,
    all: &[EndpointSpec],
    namespace: &Namespace,
) -> Vec<(String, String)> {
    let registry = &deps.registry;
    let is_shared =
        |spec: &&EndpointSpec| match spec.target.as_ref().and_then(|t| t.variant.as_ref()) {
            Some(Variant::Worker(worker)) => registry
                .by_name(&worker.namespace.as_str().into())
                .is_some_and(|target| {
                    target.is_global && namespace.clusters.iter().all(|c| target.lives_in(c))
                }),
            _ => true,
        };
    all.iter()
        .filter(is_shared)
        .map(|spec| {
            (
                spec.name.clone(),
                fingerprint(&format!("{:?}", spec.target)),
            )
        })
        .collect()
}
