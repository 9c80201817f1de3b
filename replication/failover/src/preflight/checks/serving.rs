//! Checks what the target's probe has observed.

use proto_failover::meridian::failover::v1::ServiceReport;
use replication_peer::tally;

use crate::preflight::{
    evidence::{Evidence, Missing, Side},
    finding::Finding,
    names::TARGET_SERVICES,
};

/// The services without which no workflow runs.
pub(super) fn workflow_services(evidence: &Evidence) -> Result<Finding, Finding> {
    let target = &evidence.target;
    if let Err(Missing::Failed(error)) = &target.serving
        && target.has_probe()
        && tally::is_passing(error)
    {
        let detail = format!(
            "{} did not report on its services: {}",
            target.name,
            error.message()
        );
        return Ok(Finding::fail(detail, "Repeat when the target is less busy"));
    }
    let reports = [report(target, "history")?, report(target, "matching")?];
    if let Some(failure) = target.serving().and_then(cluster_probe::failure) {
        return Ok(failed(target, failure));
    }
    let caveat = reports.into_iter().find(|report| !report.cause.is_empty());
    Ok(Finding::pass(match caveat {
        Some(report) => target.describe(report),
        None => format!("{} commits and dispatches tasks", target.name),
    }))
}

/// The service that pulls replication and runs background jobs.
pub(super) fn worker_service(evidence: &Evidence) -> Result<Finding, Finding> {
    check(&evidence.target, "worker", "runs it")
}

pub(super) fn visibility(evidence: &Evidence) -> Result<Finding, Finding> {
    check(&evidence.target, "visibility", "can list workflows")
}

pub(super) fn archival_backlog(evidence: &Evidence) -> Result<Finding, Finding> {
    let target = &evidence.target;
    report(target, "history")?;
    Ok(
        match target.facts_for(TARGET_SERVICES)?.archival_failure.as_str() {
            "" => Finding::pass(format!(
                "no run waits for a failing archive in {}",
                target.name
            )),
            cause => Finding::fail(
                format!("in {}, {cause}", target.name),
                "Restore the target's access to the archive",
            ),
        },
    )
}

fn check(target: &Side, service: &str, passed: &str) -> Result<Finding, Finding> {
    let report = report(target, service)?;
    Ok(match cluster_probe::is_failing(report) {
        true => failed(target, report),
        false => Finding::pass(format!("{} {passed}", target.name)),
    })
}

fn report<'a>(target: &'a Side, service: &str) -> Result<&'a ServiceReport, Finding> {
    target.need(&target.serving)?;
    target.service(service).ok_or_else(|| {
        let name = &target.name;
        target.unknown(&format!(
            "{name} does not report this; it needs Meridian 0.5.0 or later"
        ))
    })
}

fn failed(target: &Side, report: &ServiceReport) -> Finding {
    let (service, name) = (&report.service, &target.name);
    let remedy = format!("Repeat when the {service} service of {name} works again");
    Finding::fail(target.describe(report), remedy)
}
