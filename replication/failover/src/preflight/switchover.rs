//! The checks whose failure refuses a switchover, and the words of each refusal. Pure.

use std::time::Duration;

use cluster_runtime::terminal::{counted, shell_option};
use proto_failover::meridian::failover::v1::{CheckResult, CheckStatus, Outcome, PreflightReport};
use proto_replication::{
    LAG_MAX,
    meridian::replication::v1::{Completeness, run_difference::Kind},
};
use replication_verify::completeness;

use super::{
    checks,
    evidence::{Evidence, Streams, TARGET_DATABASE},
    names::{LAG, RUNS, STREAMS, TARGET_CLUSTER, TARGET_SERVICES},
};
use crate::operation::conclusion::Conclusion;

/// Causes come before their effects. A target that recovers from a rollback could not distinguish the
/// switchover from one that it has forgotten, and would pause writes.
const REQUIRED: [&str; 6] = [
    TARGET_CLUSTER,
    TARGET_DATABASE,
    STREAMS,
    RUNS,
    LAG,
    TARGET_SERVICES,
];

/// Refuses for the first required check that fails, and for a comparison that has no result.
/// `replication_pause` describes a pause of the namespace's replication.
pub(crate) fn check(
    evidence: &Evidence,
    replication_pause: Option<&str>,
) -> Result<(), Conclusion> {
    let mut results = REQUIRED
        .iter()
        .filter_map(|name| checks::run(evidence, name));
    if let Some(check) = results.find(|check| check.status() == CheckStatus::Fail) {
        return Err(Conclusion::refused(explain(
            &check,
            evidence,
            replication_pause,
        )));
    }
    let Some(cause) = evidence
        .forecast
        .comparison
        .as_ref()
        .and_then(Completeness::failure)
    else {
        return Ok(());
    };
    let detail = format!(
        "cannot verify that {} has every run: {cause}; fix the cause, or pass --accept-unknown to \
         switch over without verification",
        evidence.target.name
    );
    Err(Conclusion::new(Outcome::LossUnknown, detail))
}

/// Refuses if a required check has not run. [`check`] skips those, because a handover measures in steps.
pub(crate) fn check_all_measured(evidence: &Evidence) -> Result<(), Conclusion> {
    let mut required = REQUIRED.iter();
    match required.find(|name| checks::run(evidence, name).is_none()) {
        Some(name) => Err(Conclusion::refused(format!("the check {name} has not run"))),
        None => Ok(()),
    }
}

/// The coordinator requires this check too, because an older active cluster does not run it.
pub(crate) fn check_target_services(report: &PreflightReport) -> Result<(), Conclusion> {
    match failed(report, TARGET_SERVICES) {
        Some(check) => Err(Conclusion::refused(explain_services(check))),
        None => Ok(()),
    }
}

/// Refuses if the expected write pause exceeds the operator's limit.
pub(crate) fn check_pause(expected: Duration, limit: Duration) -> Result<(), Conclusion> {
    if expected <= limit {
        return Ok(());
    }
    Err(Conclusion::refused(format!(
        "writes would pause for about {} ms, but the limit is {} ms; raise --max-pause, or retry under less load",
        expected.as_millis(),
        limit.as_millis()
    )))
}

fn failed<'a>(report: &'a PreflightReport, name: &str) -> Option<&'a CheckResult> {
    let mut checks = report.checks.iter();
    checks.find(|check| check.name == name && check.status() == CheckStatus::Fail)
}

fn explain(check: &CheckResult, evidence: &Evidence, replication_pause: Option<&str>) -> String {
    let to = &evidence.target.name;
    match (
        check.name.as_str(),
        &evidence.streams,
        &evidence.forecast.comparison,
    ) {
        (TARGET_CLUSTER, ..) => format!("cannot probe cluster {to}: {}", check.detail),
        (STREAMS, Ok(streams), _) => format!(
            "{} of {} shards have no stream to {to}; see `meridian replication status`",
            streams.shards - streams.connected,
            streams.shards
        ),
        (RUNS, _, Some(found)) => match replication_pause {
            Some(pause) => format!(
                "{to} is missing data of {}, and {pause}; retry after the pause",
                completeness::names(found)
            ),
            None => explain_incomplete(found, evidence.namespace.as_str(), to.as_str()),
        },
        (LAG, Ok(Streams { lag: Ok(lag), .. }), _) => {
            format!("{to} is {lag:?} behind; retry when the replication lag is below {LAG_MAX:?}")
        }
        (TARGET_SERVICES, ..) => explain_services(check),
        _ => check.detail.clone(),
    }
}

fn explain_services(check: &CheckResult) -> String {
    format!(
        "the target cannot run workflows: {}. {}",
        check.detail, check.remedy
    )
}

/// Why a comparison blocks the switchover to `to`, and the remedies in order.
fn explain_incomplete(found: &Completeness, namespace: &str, to: &str) -> String {
    let names = completeness::names(found);
    let source_damage = format!(
        "{} has {}; run `meridian verify` and the `meridian verify --repair` commands that it prints",
        found.source_cluster,
        counted(found.source_damaged_runs, "damaged run")
    );
    if found.source_damaged_runs == found.lacking_runs && found.dead_letters == 0 {
        return format!("{source_damage}. Affected: {names}");
    }
    let entries = match found.dead_letters {
        0 => "",
        _ => ", and replay the target's DLQ with `meridian dlq replay`",
    };
    let missing = format!(
        "{to} is incomplete: missing data of {names}; resend the data with `meridian replication repair {} {}`{entries}",
        shell_option("--namespace", namespace),
        shell_option("--to", to)
    );
    let mut kinds = found.differences.iter().map(|difference| difference.kind());
    if found.source_damaged_runs > 0 {
        format!("{source_damage}. Also, {missing}")
    } else if kinds.any(|kind| matches!(kind, Kind::Damaged | Kind::Diverged)) {
        format!("{missing}; some runs are damaged or diverged, see `meridian verify`")
    } else {
        missing
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn damage_in_the_active_cluster_is_not_blamed_on_the_target() {
        let explain = |lacking_runs| {
            let found = Completeness {
                source_cluster: "west".to_owned(),
                source_damaged_runs: 8,
                lacking_runs,
                ..Default::default()
            };
            explain_incomplete(&found, "orders", "east")
        };
        assert!(explain(8).starts_with("west has 8 damaged runs"));
        assert!(!explain(8).contains("east"));
        assert!(explain(9).starts_with("west has 8 damaged runs"));
        assert!(explain(9).contains("east is incomplete"));
    }
}
