//! The list of checks, and the verdict. Pure.

use proto_failover::meridian::failover::v1::{
    CheckResult, CheckStatus, PreflightReport,
    Severity::{self, Blocker, Loss, Warning},
    Verdict,
};
use proto_messages::time;

use super::{
    evidence::{Evidence, TARGET_DATABASE},
    finding::Finding,
};

mod deployment;
mod replication;
mod serving;

pub(super) use deployment::{TASK_DLQ, WORKERS};
pub(super) use replication::REPLICATION_DLQ;
pub(crate) use serving::TARGET_SERVICES;

const RUNS: &str = "runs";

/// Returns `Err` if evidence is missing.
type Check = fn(&Evidence) -> Result<Finding, Finding>;

const CHECKS: &[(&str, Severity, Check)] = &[
    ("active-cluster", Loss, replication::source_responds),
    ("target-cluster", Blocker, replication::target_responds),
    (TARGET_DATABASE, Blocker, replication::target_database),
    (TARGET_SERVICES, Blocker, serving::workflow_services),
    ("target-worker-service", Warning, serving::worker_service),
    ("backfill", Blocker, replication::backfill),
    ("write-pause", Loss, replication::write_pause),
    ("streams", Loss, replication::streams),
    ("lag", Loss, replication::lag),
    (RUNS, Loss, replication::runs),
    (REPLICATION_DLQ, Warning, replication::dead_letters),
    (TASK_DLQ, Warning, deployment::dead_letters),
    (WORKERS, Warning, deployment::workers),
    ("certificates", Warning, deployment::certificates),
    ("clock-skew", Warning, deployment::clock_skew),
    ("versions", Warning, deployment::versions),
    ("settings", Warning, deployment::settings),
    ("nexus-endpoints", Warning, deployment::nexus_endpoints),
];

pub(crate) fn report(evidence: &Evidence, is_strict: bool) -> PreflightReport {
    let own = CHECKS.iter().map(|(name, severity, check)| {
        let (Ok(finding) | Err(finding)) = check(evidence);
        finding.into_result(name, *severity)
    });
    let of_target = evidence
        .target
        .facts
        .iter()
        .flat_map(|facts| facts.checks.clone());
    let checks: Vec<_> = own.chain(of_target).collect();
    let blocks = |c: &CheckResult| c.severity() == Blocker && c.status() == CheckStatus::Fail;
    // Only the comparison can rule out a loss. Older clusters leave other results unknown.
    let loses = |c: &CheckResult| match c.status() {
        CheckStatus::Pass => false,
        status => c.severity() == Loss && (status == CheckStatus::Fail || c.name == RUNS),
    };
    let verdict = if checks.iter().any(blocks)
        || is_strict && !strict_failures(evidence, &checks).is_empty()
    {
        Verdict::NoGo
    } else if checks.iter().any(loses) {
        Verdict::GoWithLoss
    } else {
        Verdict::Go
    };
    PreflightReport {
        namespace: evidence.namespace.to_string(),
        active_cluster: evidence.source.name.to_string(),
        target_cluster: evidence.target.name.to_string(),
        failover_version: evidence.failover_version,
        time: Some(time::to_proto(evidence.time)),
        verdict: verdict.into(),
        checks,
        forecast: Some(evidence.forecast.clone()),
    }
}

/// Returns the names of the checks for which strict mode refuses. While the active cluster is down,
/// some results are always unknown, so only failures count.
pub(crate) fn strict_failures<'a>(evidence: &Evidence, checks: &'a [CheckResult]) -> Vec<&'a str> {
    let counts = |check: &&CheckResult| match check.status() {
        CheckStatus::Pass => false,
        CheckStatus::Fail => true,
        CheckStatus::Unknown | CheckStatus::Unspecified => evidence.source.probe.is_ok(),
    };
    let failures = checks
        .iter()
        .filter(|check| check.severity() != Loss)
        .filter(counts);
    failures.map(|check| check.name.as_str()).collect()
}

#[cfg(test)]
mod tests;
