//! Checks what the target's probe has observed.

use proto_failover::meridian::failover::v1::ServingState;

use crate::preflight::{
    evidence::{Evidence, Side},
    finding::Finding,
};

pub(crate) const TARGET_SERVICES: &str = "target-services";

/// The services without which no workflow runs.
pub(super) fn workflow_services(evidence: &Evidence) -> Result<Finding, Finding> {
    let target = &evidence.target;
    let passed = format!("{} commits and dispatches tasks", target.name);
    check(target, &["history", "matching"], passed)
}

/// The service that pulls replication and runs background jobs.
pub(super) fn worker_service(evidence: &Evidence) -> Result<Finding, Finding> {
    let target = &evidence.target;
    check(target, &["worker"], format!("{} runs it", target.name))
}

fn check(target: &Side, services: &[&str], passed: String) -> Result<Finding, Finding> {
    target.facts_for(TARGET_SERVICES)?;
    let reports = services.iter().filter_map(|name| target.service(name));
    let Some(worst) = reports.rev().max_by_key(|report| report.state()) else {
        let name = &target.name;
        return Err(target.unknown(&format!(
            "{name} does not report this; it needs Meridian 0.5.0 or later"
        )));
    };
    let cause = format!("in {}, {}", target.name, worst.cause);
    Ok(match worst.state() {
        ServingState::Serving => Finding::pass(passed),
        ServingState::Slow => Finding::pass(cause),
        ServingState::Degraded | ServingState::Down | ServingState::Unspecified => Finding::fail(
            cause,
            format!(
                "Repeat when the {} service of {} works again",
                worst.service, target.name
            ),
        ),
    })
}
