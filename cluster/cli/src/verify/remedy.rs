//! The next step for each kind of verification result.

use cluster_runtime::terminal::shell_option;

use crate::verification::{RunFinding, Verification, VerificationState};

/// Returns the next steps. `active` is the namespace's active cluster, if known.
pub(super) fn of(result: &Verification, active: Option<&str>) -> Vec<String> {
    let namespace = shell_option("--namespace", &result.namespace);
    let mut remedies = match result.state {
        VerificationState::Verified => Vec::new(),
        VerificationState::Different => of_differences(result, active),
        VerificationState::Pending => vec![format!(
            "wait for the first full pass, or run `meridian verify {namespace} --full`"
        )],
        VerificationState::Stale if result.is_catching_up => {
            vec!["wait for the comparison to finish".to_owned()]
        }
        VerificationState::Stale | VerificationState::Unknown => vec![
            "see the cause above; `meridian replication status` shows the state of both clusters"
                .to_owned(),
        ],
    };
    // A replay fails again while its run is damaged, so it comes last.
    if result.dead_letters > 0 {
        remedies.push(
            "run `meridian dlq list` on both clusters, fix the cause, and replay the dead letters"
                .to_owned(),
        );
    }
    remedies
}

fn of_differences(result: &Verification, active: Option<&str>) -> Vec<String> {
    let namespace = shell_option("--namespace", &result.namespace);
    // Replacements come first: a run that is resent to a damaged copy becomes a dead letter.
    let damaged = result.findings.iter().filter(|f| f.needs_replacement());
    let mut remedies = Vec::from_iter(damaged.map(|finding| replacement(result, finding, active)));
    if !result.differing_settings.is_empty() {
        remedies.push(format!(
            "if these settings stay different, set them again in the active cluster: {}",
            result.differing_settings.join(", ")
        ));
    }
    // A backfill counts its runs without listing them.
    let has_unlisted = result.differing_runs > Some(result.findings.len() as i64);
    if has_unlisted || !result.findings.iter().all(RunFinding::needs_replacement) {
        let is_handled = |finding: &RunFinding| finding.is_resent || finding.needs_replacement();
        let advice = match !has_unlisted && result.findings.iter().all(is_handled) {
            true => {
                "the runs were resent; repeat `meridian verify` in a few seconds. If they still differ, resend them"
            }
            false => "resend the runs",
        };
        remedies.push(format!(
            "{advice} with `meridian replication repair {namespace} {} {}`",
            shell_option("--from", &result.from),
            shell_option("--to", &result.to)
        ));
    }
    remedies
}

fn replacement(result: &Verification, finding: &RunFinding, active: Option<&str>) -> String {
    let other = match finding.cluster == result.from {
        true => &result.to,
        false => &result.from,
    };
    let command = |source: &str, target: &str| {
        format!(
            "run `meridian verify --repair {} {} {} {}` with --address set to cluster {target}",
            shell_option("--namespace", &result.namespace),
            shell_option("--workflow-id", &finding.workflow_id),
            shell_option("--run-id", &finding.run_id),
            shell_option("--from", source),
        )
    };
    let cluster = finding.cluster.as_str();
    let active = active.filter(|active| *active != cluster);
    let source = active.unwrap_or(other);
    let replace = command(source, cluster);
    if finding.kind == "diverged" {
        format!(
            "if the finding remains, compare both histories. To keep the copy in {source}, \
             {replace}. To keep the copy in {cluster}, {}",
            command(cluster, source)
        )
    } else if active.is_some() {
        format!("a standby's copy is replaced automatically; if the finding remains, {replace}")
    } else {
        replace
    }
}
