//! The list of checks. Pure.

use proto_failover::meridian::failover::v1::{
    CheckResult, PreflightReport,
    Severity::{self, Blocker, Loss, Warning},
};
use proto_messages::time;

use super::{
    durability,
    evidence::{Evidence, TARGET_DATABASE},
    finding::Finding,
    names::{
        ACTIVE_CLUSTER, ARCHIVAL_BACKLOG, BACKFILL, CLUSTER_RECORDS, LAG, REPLICATION_DLQ,
        REVERSE_STREAMS, RUNS, STREAMS, TARGET_CLUSTER, TARGET_SERVICES, TARGET_VISIBILITY,
        TARGET_WORKER_SERVICE, TASK_DLQ, WORKERS, WRITE_PAUSE,
    },
    verdict,
};

mod deployment;
mod peers;
mod replication;
mod serving;
mod tokens;

/// Returns `Err` if evidence is missing.
type Check = fn(&Evidence) -> Result<Finding, Finding>;

const CHECKS: &[(&str, Severity, Check)] = &[
    (ACTIVE_CLUSTER, Loss, replication::source_responds),
    (TARGET_CLUSTER, Blocker, replication::target_responds),
    (TARGET_DATABASE, Blocker, replication::target_database),
    (TARGET_SERVICES, Blocker, serving::workflow_services),
    (TARGET_WORKER_SERVICE, Loss, serving::worker_service),
    (TARGET_VISIBILITY, Warning, serving::visibility),
    (ARCHIVAL_BACKLOG, Warning, serving::archival_backlog),
    (BACKFILL, Blocker, replication::backfill),
    (WRITE_PAUSE, Loss, replication::write_pause),
    (STREAMS, Loss, replication::streams),
    (LAG, Loss, replication::lag),
    (RUNS, Loss, replication::runs),
    (REPLICATION_DLQ, Warning, replication::dead_letters),
    (CLUSTER_RECORDS, Warning, peers::cluster_records),
    (REVERSE_STREAMS, Warning, peers::reverse_streams),
    (TASK_DLQ, Warning, deployment::dead_letters),
    (WORKERS, Warning, deployment::workers),
    ("certificates", Warning, deployment::certificates),
    ("clock-skew", Warning, deployment::clock_skew),
    ("versions", Warning, deployment::versions),
    ("settings", Warning, deployment::settings),
    ("nexus-endpoints", Warning, deployment::nexus_endpoints),
];

/// Runs one check. Returns `None` if it needs something that was not measured.
pub(super) fn run(evidence: &Evidence, name: &str) -> Option<CheckResult> {
    let (name, severity, check) = CHECKS.iter().find(|(known, ..)| *known == name)?;
    let (Ok(finding) | Err(finding)) = check(evidence);
    (finding.is_measured()).then(|| finding.into_result(name, *severity))
}

pub(crate) fn report(evidence: &Evidence, is_strict: bool) -> PreflightReport {
    let own = CHECKS.iter().map(|(name, severity, check)| {
        let (Ok(finding) | Err(finding)) = check(evidence);
        finding.into_result(name, *severity)
    });
    let of_target = evidence
        .target
        .facts
        .iter()
        .flat_map(|facts| facts.checks.clone())
        .map(|check| durability::with_active_cluster(check, evidence));
    let tokens = tokens::check(evidence).map(|it| it.into_result("worker-tokens", Warning));
    let checks: Vec<_> = own.chain(tokens).chain(of_target).collect();
    let readiness = verdict::of(evidence, &checks, is_strict);
    PreflightReport {
        namespace: evidence.namespace.to_string(),
        active_cluster: evidence.source.name.to_string(),
        target_cluster: evidence.target.name.to_string(),
        failover_version: evidence.failover_version,
        time: Some(time::to_proto(evidence.time)),
        verdict: readiness.verdict,
        readiness: Some(readiness),
        checks,
        forecast: Some(evidence.forecast.clone()),
    }
}

#[cfg(test)]
mod tests;
