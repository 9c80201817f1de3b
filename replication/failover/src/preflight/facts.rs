//! What this cluster reports about itself. A fact that cannot be read affects only its own check.

use std::sync::Arc;

use futures::future::join_all;
use namespaces::{Namespace, rules::Endpoints};
use proto_failover::meridian::failover::v1::ClusterFacts;
use proto_messages::{
    temporal::api::nexus::v1::{EndpointSpec, endpoint_target::Variant},
    time,
};
use replication_peer::dlq::NAMESPACE_DEAD_LETTERS;
use schema_store::StoreError;

use super::{
    checks::{REPLICATION_DLQ, TASK_DLQ, WORKERS},
    evidence::TARGET_DATABASE,
};
use crate::{context::FailoverDeps, records::fingerprint};

/// The dead-letter queues of namespace messages, and of transfer, timer and visibility tasks.
const TASK_DLQ_PREFIXES: [&str; 4] = [NAMESPACE_DEAD_LETTERS, "1_", "2_", "4_"];

pub(crate) async fn collect(
    deps: &FailoverDeps,
    namespace: &Arc<Namespace>,
    is_target: bool,
) -> ClusterFacts {
    let clusters = &deps.cluster().clusters;
    let mut facts = ClusterFacts {
        time: Some(time::to_proto(deps.now())),
        is_in_handover: namespace.handover,
        recovery: clusters.current().recovery([&**namespace]),
        certificates: (deps.certificates)(),
        settings: settings(deps, namespace).collect(),
        nexus_endpoints: endpoints(deps, namespace).into_iter().collect(),
        ..Default::default()
    };
    let checks = if is_target {
        &deps.target_checks[..]
    } else {
        &[]
    };
    let checks: Vec<_> = checks
        .iter()
        .map(|check| check(namespace.clone()))
        .collect();
    let (serving, queues, replication, tasks, checks) = tokio::join!(
        deps.probe.confirmed_report(),
        deps.polled_queues.list(&namespace.id),
        replication_dead_letters(deps, namespace),
        task_dead_letters(deps),
        join_all(checks),
    );
    // The watermark follows acknowledgements, which also cover dead letters and skip older runs.
    let has_no_gap =
        matches!(replication, Ok(0)) && !namespace.is_partial() && facts.recovery.is_none();
    if is_target && has_no_gap {
        match deps
            .watermarks
            .window(clusters, namespace, deps.now())
            .await
        {
            Ok(window) => facts.window = window,
            Err(error) => tracing::warn!(%error, "cannot read the replication watermarks"),
        }
    }
    if let (Err(_), Err(error)) = (&replication, &tasks) {
        facts
            .errors
            .insert(TARGET_DATABASE.to_owned(), error.to_string());
    }
    facts.task_queues = or_note(&mut facts, WORKERS, queues);
    facts.replication_dead_letters = or_note(&mut facts, REPLICATION_DLQ, replication);
    facts.task_dead_letters = or_note(&mut facts, TASK_DLQ, tasks);
    facts.serving = Some(serving);
    facts.checks = checks.into_iter().flatten().collect();
    facts
}

fn or_note<T: Default>(facts: &mut ClusterFacts, check: &str, read: Result<T, StoreError>) -> T {
    read.unwrap_or_else(|error| {
        facts.errors.insert(check.to_owned(), error.to_string());
        T::default()
    })
}

/// Counts the tasks that this cluster could not send or apply.
async fn replication_dead_letters(
    deps: &FailoverDeps,
    namespace: &Namespace,
) -> Result<i64, StoreError> {
    let counts = deps.services().dead_letters.count().await?;
    let counts =
        counts.ok_or_else(|| StoreError::Invalid("too many dead letters to count".into()))?;
    // A task that could not be decoded may belong to any namespace.
    let ids = [namespace.id.as_str(), ""];
    let own = counts
        .iter()
        .filter(|c| ids.contains(&c.namespace_id.as_str()));
    Ok(own.map(|c| c.count).sum())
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
fn settings(deps: &FailoverDeps, namespace: &Namespace) -> impl Iterator<Item = (String, String)> {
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
    for (key, mut values) in deps.cluster().settings.published() {
        values.retain(|v| {
            v.scope
                .namespace
                .as_deref()
                .is_none_or(|name| name == namespace.name.as_str())
        });
        let mut values: Vec<_> = values.iter().map(|value| format!("{value:?}")).collect();
        values.sort_unstable();
        // A callback URL names its own cluster, so it is meant to differ.
        if !values.is_empty() && !key.ends_with("callback.endpoint.template") {
            all.push((key, values.concat()));
        }
    }
    all.into_iter()
        .map(|(key, value)| (key, fingerprint(&value)))
}

/// Digests the endpoints that every cluster of the namespace can serve: those with an external URL,
/// and those whose target namespace is replicated to all these clusters. A peer must not see others.
fn endpoints(deps: &FailoverDeps, namespace: &Namespace) -> Vec<(String, String)> {
    let registry = &deps.services().registry;
    let is_shared =
        |spec: &&EndpointSpec| match spec.target.as_ref().and_then(|t| t.variant.as_ref()) {
            Some(Variant::Worker(worker)) => registry
                .by_name(&worker.namespace.as_str().into())
                .is_some_and(|target| {
                    target.is_global && namespace.clusters.iter().all(|c| target.lives_in(c))
                }),
            _ => true,
        };
    let here = deps.cluster().clusters.current_name();
    let endpoints = Endpoints::of(registry.all(), &here);
    let specs = endpoints.all().into_values().map(|endpoint| endpoint.spec);
    specs
        .filter(is_shared)
        .map(|spec| {
            (
                spec.name.clone(),
                fingerprint(&format!("{:?}", spec.target)),
            )
        })
        .collect()
}
