//! Turns the evidence and the results of the checks into the verdict that every surface shows. Pure.

use cluster_probe::{failure, is_failing, outage};
use proto_failover::meridian::failover::v1::{
    CheckResult, CheckStatus, Readiness, ReadinessState, ServiceReport, ServingReport,
    Severity::{Blocker, Loss},
    Verdict,
};

use super::{
    evidence::{Evidence, Side, TARGET_DATABASE},
    names::{
        ACTIVE_CLUSTER, ARCHIVAL_BACKLOG, BACKFILL, CLUSTER_RECORDS, LAG, REPLICATION_DLQ,
        REVERSE_STREAMS, RUNS, STREAMS, TARGET_CLUSTER, TARGET_SERVICES, TARGET_VISIBILITY,
        TARGET_WORKER_SERVICE, WRITE_PAUSE,
    },
};

/// A cause and its remedy.
type Reason = (String, String);

pub(super) fn of(evidence: &Evidence, checks: &[CheckResult], is_strict: bool) -> Readiness {
    let (state, (mut cause, remedy)) = main_reason(evidence, checks);
    if state == ReadinessState::ActiveDown
        && let Some(guarantee) = evidence.forecast.claimed_guarantee()
    {
        cause = format!("{cause}; {guarantee}");
    }
    Readiness {
        namespace: evidence.namespace.to_string(),
        namespace_id: evidence.namespace_id.to_string(),
        active_cluster: evidence.source.name.to_string(),
        standby_cluster: evidence.target.name.to_string(),
        verdict: verdict(evidence, checks, is_strict).into(),
        state: state.into(),
        cause,
        remedy,
        window: evidence.forecast.window,
    }
}

fn verdict(evidence: &Evidence, checks: &[CheckResult], is_strict: bool) -> Verdict {
    let blocks = |c: &CheckResult| c.severity() == Blocker && c.status() == CheckStatus::Fail;
    // Only the comparison can rule out a loss. Older clusters leave other results unknown.
    let loses = |c: &CheckResult| match c.status() {
        CheckStatus::Pass => false,
        status => c.severity() == Loss && (status == CheckStatus::Fail || c.name == RUNS),
    };
    // A link that is down in both directions is one fault, which `streams` reports as a loss.
    let is_link_down = checks
        .iter()
        .any(|c| c.name == STREAMS && c.status() == CheckStatus::Fail);
    let is_own_fault = |name: &&str| !(is_link_down && *name == REVERSE_STREAMS);
    if checks.iter().any(blocks)
        || is_strict && strict_failures(evidence, checks).iter().any(is_own_fault)
    {
        Verdict::NoGo
    } else if checks.iter().any(loses) {
        Verdict::GoWithLoss
    } else {
        Verdict::Go
    }
}

/// Returns the names of the checks for which strict mode refuses. While the active cluster is down,
/// some results are always unknown, so only failures count.
pub(crate) fn strict_failures<'a>(evidence: &Evidence, checks: &'a [CheckResult]) -> Vec<&'a str> {
    let is_source_failing = evidence.source.serving().and_then(any_failure).is_some();
    let counts = |check: &&CheckResult| match check.status() {
        CheckStatus::Pass => false,
        // A fault of the active cluster must not prevent leaving it.
        CheckStatus::Fail if check.name == REVERSE_STREAMS => !is_source_failing,
        CheckStatus::Fail => true,
        CheckStatus::Unknown | CheckStatus::Unspecified => {
            evidence.source.probe.is_ok() && evidence.source.commit_outage().is_none()
        }
    };
    let failures = checks.iter().filter(|check| check.severity() != Loss);
    failures
        .filter(counts)
        .map(|check| check.name.as_str())
        .collect()
}

/// A fault usually fails several checks. The order puts causes before their effects.
fn main_reason(evidence: &Evidence, checks: &[CheckResult]) -> (ReadinessState, Reason) {
    use ReadinessState::*;
    let (source, target) = (&evidence.source, &evidence.target);
    let find = |is_match: &dyn Fn(&CheckResult) -> bool| {
        let check = checks.iter().find(|check| is_match(check))?;
        Some((check.detail.clone(), check.remedy.clone()))
    };
    let failed = |name| find(&|c| c.name == name && c.status() == CheckStatus::Fail);
    let titled = |name, title: &str| {
        failed(name).map(|(cause, remedy)| (format!("{title}: {cause}"), remedy))
    };
    let is_stale = evidence
        .forecast
        .comparison
        .iter()
        .any(|found| found.old_copy);
    let is_restored = is_stale || target.is_recovering();
    let named = |status| {
        let check = checks.iter().find(|check| check.status() == status)?;
        Some((
            format!("{}: {}", check.name, check.detail),
            check.remedy.clone(),
        ))
    };
    let reasons = [
        (ActiveDown, failed(ACTIVE_CLUSTER)),
        (ActiveDown, service(source, outage)),
        (
            Restored,
            failed(WRITE_PAUSE).filter(|_| source.is_recovering()),
        ),
        (Restored, failed(TARGET_DATABASE).filter(|_| is_restored)),
        (StandbyDown, failed(TARGET_CLUSTER)),
        (StandbyDown, service(target, outage)),
        (StandbyFailing, failed(TARGET_SERVICES)),
        (
            StandbyFailing,
            titled(TARGET_DATABASE, "the standby's database"),
        ),
        (ActiveFailing, service(source, failure)),
        (Partial, failed(BACKFILL)),
        (Disconnected, failed(TARGET_WORKER_SERVICE)),
        (Disconnected, failed(STREAMS).and(failed(CLUSTER_RECORDS))),
        (Disconnected, failed(STREAMS)),
        (Differs, failed(RUNS)),
        (DeadLetters, titled(REPLICATION_DLQ, "dead letters")),
        (WritesPaused, failed(WRITE_PAUSE)),
        (Lagging, titled(LAG, "replication lag")),
        (
            Unverified,
            find(&|c| c.name == RUNS && c.status() != CheckStatus::Pass),
        ),
        (Degraded, failed(TARGET_VISIBILITY)),
        (Degraded, failed(ARCHIVAL_BACKLOG)),
        (Degraded, service(source, any_failure)),
        (Degraded, archival(source)),
        (Warning, named(CheckStatus::Fail)),
        (Warning, named(CheckStatus::Unknown)),
    ];
    let first = reasons
        .into_iter()
        .find_map(|(state, reason)| Some((state, reason?)));
    first.unwrap_or((Ready, Reason::default()))
}

fn service(side: &Side, select: fn(&ServingReport) -> Option<&ServiceReport>) -> Option<Reason> {
    let report = select(side.serving()?)?;
    let remedy = format!("Restore the {} service of {}", report.service, side.name);
    Some((side.describe(report), remedy))
}

fn any_failure(report: &ServingReport) -> Option<&ServiceReport> {
    report.services.iter().find(|service| is_failing(service))
}

fn archival(side: &Side) -> Option<Reason> {
    let name = &side.name;
    let cause = proto_replication::stated(&side.facts.as_ref().ok()?.archival_failure)?;
    let remedy = format!("Restore the access of {name} to the archive");
    Some((format!("in {name}, {cause}"), remedy))
}
