//! The next step for each kind of verification result.

use cluster_runtime::terminal::shell_option;

use crate::verification::{RunFinding, Verification, VerificationState};

/// Returns the next steps. `active` is the namespace's active cluster, if known.
pub(super) fn of(result: &Verification, active: Option<&str>) -> Vec<String> {
    let namespace = shell_option("--namespace", &result.namespace);
    let from = &result.from;
    let remedy = match result.state {
        VerificationState::Verified => return Vec::new(),
        VerificationState::Different => return of_differences(result, active),
        VerificationState::Pending => {
            format!("wait for the first full pass, or run `meridian verify {namespace} --full`")
        }
        VerificationState::Stale => format!(
            "check that the worker service of {from} is running and can reach {}, or run \
             `meridian verify {namespace} --full`",
            result.to
        ),
        VerificationState::Unknown => format!(
            "check with `meridian replication status` that {from} is reachable and runs Meridian \
             0.3.0 or later"
        ),
    };
    vec![remedy]
}

fn of_differences(result: &Verification, active: Option<&str>) -> Vec<String> {
    let namespace = shell_option("--namespace", &result.namespace);
    let mut remedies = Vec::new();
    if result.dead_letters > 0 {
        remedies.push(
            "run `meridian dlq list` on both clusters, fix the cause, and replay the dead letters"
                .to_owned(),
        );
    }
    if !result.differing_settings.is_empty() {
        remedies.push(format!(
            "if these settings stay different, set them again in the active cluster: {}",
            result.differing_settings.join(", ")
        ));
    }
    // A backfill counts its runs without listing them.
    let has_unlisted = result.differing_runs > Some(result.findings.len() as i64);
    if has_unlisted || !result.findings.iter().all(RunFinding::needs_replacement) {
        remedies.push(format!(
            "resend the runs with `meridian replication repair {namespace} {} {}`",
            shell_option("--from", &result.from),
            shell_option("--to", &result.to)
        ));
    }
    let damaged = result.findings.iter().filter(|f| f.needs_replacement());
    remedies.extend(damaged.map(|finding| replacement(result, finding, active)));
    remedies
}

fn replacement(result: &Verification, finding: &RunFinding, active: Option<&str>) -> String {
    let other = match finding.cluster == result.from {
        true => &result.to,
        false => &result.from,
    };
    let (prefix, source) = match active {
        Some(active) if active != finding.cluster => (
            "a standby's copy is replaced automatically; if the finding remains, ",
            active,
        ),
        _ => ("", other.as_str()),
    };
    format!(
        "{prefix}run `meridian verify --repair {} {} {} {}` with --address set to cluster {}",
        shell_option("--namespace", &result.namespace),
        shell_option("--workflow-id", &finding.workflow_id),
        shell_option("--run-id", &finding.run_id),
        shell_option("--from", source),
        finding.cluster
    )
}
