//! `meridian verify`: shows the stored verification results, forces a full pass, or replaces a
//! damaged run.

use std::{collections::BTreeMap, fmt, process::ExitCode};

use cluster_runtime::terminal::counted;
use proto_replication::meridian::replication::v1::GetVerificationRequest;
use serde::Serialize;

use crate::{
    GlobalArgs, REFUSED, UNKNOWN,
    connect::Server,
    namespaces,
    verification::{self, ReadError, RunFinding, Verification, VerificationState},
};

mod full_pass;
mod remedy;
pub(crate) mod replace;

/// Findings of one direction that are listed as text.
const FINDINGS_SHOWN: usize = 10;

/// The arguments of `meridian verify`.
#[derive(Clone, Debug, clap::Args)]
pub struct VerifyArgs {
    /// Only this namespace. Defaults to all replicated namespaces.
    #[arg(long, short, value_parser = clap::builder::NonEmptyStringValueParser::new())]
    pub namespace: Option<String>,
    /// Run a full pass now and wait for it. A full pass reads every run and checks its stored
    /// bytes.
    #[arg(long)]
    pub full: bool,
    /// Only the directions that start at the cluster at --address. Use this if the other cluster is
    /// a Temporal cluster or runs 0.2.0.
    #[arg(long)]
    pub outgoing_only: bool,
    /// Replace one damaged or diverged run in the cluster at --address with the copy in the
    /// cluster --from. Without --yes, only prints what may be lost.
    #[arg(
        long,
        requires_all = ["namespace", "workflow_id", "run_id", "from"],
        conflicts_with_all = ["full", "outgoing_only"]
    )]
    pub repair: bool,
    /// Workflow of the run to replace.
    #[arg(long, short, requires = "repair")]
    pub workflow_id: Option<String>,
    /// Run to replace.
    #[arg(long, short, requires = "repair")]
    pub run_id: Option<String>,
    /// Cluster that has an intact copy of the run.
    #[arg(long, requires = "repair")]
    pub from: Option<String>,
    /// Confirm the replacement.
    #[arg(long, requires = "repair")]
    pub yes: bool,
    /// The server and the output format.
    #[command(flatten)]
    pub global: GlobalArgs,
}

/// The error for a server without verification. The command exits with [`UNKNOWN`].
#[derive(Debug)]
pub(crate) struct Unsupported;

#[derive(Debug, Serialize)]
struct VerifyReport {
    /// The state of the direction that takes precedence. Unknown if there is no direction.
    state: VerificationState,
    verifications: Vec<Direction>,
}

#[derive(Debug, Serialize)]
struct Direction {
    #[serde(flatten)]
    result: Verification,
    /// The next steps. Empty if the direction is verified and has no dead letters.
    remedies: Vec<String>,
}

pub(crate) async fn run(args: VerifyArgs) -> anyhow::Result<ExitCode> {
    let server = args.global.connect.connect().await?;
    if args.repair {
        return replace::run(&server, &args).await;
    }
    let request = GetVerificationRequest {
        namespace: args.namespace.clone().unwrap_or_default(),
        local_only: args.outgoing_only,
    };
    let results = verification::read(&server, request).await;
    let mut results = results.map_err(|e| failure(&server, "read the verification results", e))?;
    if args.full {
        results = full_pass::run(&server, results, args.outgoing_only).await;
    }
    let active = active_clusters(&server, &results).await;
    let states = results.iter().map(|result| result.state);
    let state = states.max().unwrap_or(VerificationState::Unknown);
    let directions = results.into_iter().map(|result| Direction {
        remedies: remedy::of(&result, active.get(&result.namespace).map(String::as_str)),
        result,
    });
    let report = VerifyReport {
        state,
        verifications: directions.collect(),
    };
    let text = |report: &VerifyReport| text(report, args.namespace.as_deref());
    args.global.output.print(&report, text)?;
    Ok(match state {
        VerificationState::Verified => ExitCode::SUCCESS,
        VerificationState::Different => ExitCode::from(REFUSED),
        _ => ExitCode::from(UNKNOWN),
    })
}

fn failure(server: &Server, action: &str, error: ReadError) -> anyhow::Error {
    let error = match error {
        ReadError::Unsupported => anyhow::Error::new(Unsupported),
        ReadError::Failed(status) => anyhow::Error::new(status),
    };
    error.context(server.cannot(action))
}

/// The active cluster of each namespace with a run to replace, if the server returns it.
async fn active_clusters(server: &Server, results: &[Verification]) -> BTreeMap<String, String> {
    let mut active = BTreeMap::new();
    for result in results {
        if result.findings.iter().any(RunFinding::needs_replacement)
            && !active.contains_key(&result.namespace)
            && let Ok(described) = namespaces::described(server, &result.namespace).await
        {
            let replication = described.replication_config.unwrap_or_default();
            active.insert(result.namespace.clone(), replication.active_cluster_name);
        }
    }
    active
}

fn text(report: &VerifyReport, namespace: Option<&str>) -> Vec<String> {
    if report.verifications.is_empty() {
        let subject = match namespace {
            Some(name) => format!("namespace {name} is not replicated"),
            None => "no namespace is replicated".to_owned(),
        };
        return vec![format!(
            "nothing to verify: {subject}; see `meridian namespace list`"
        )];
    }
    let mut lines = verification::table(report.verifications.iter().map(|d| &d.result));
    for Direction { result, remedies } in &report.verifications {
        let details = details(result);
        if details.is_empty() && remedies.is_empty() {
            continue;
        }
        lines.push(String::new());
        lines.push(format!(
            "{}, from {} to {}:",
            result.namespace, result.from, result.to
        ));
        lines.extend(details.iter().map(|line| format!("  {line}")));
        let shown = remedies.iter().take(FINDINGS_SHOWN);
        lines.extend(shown.map(|line| format!("  next: {line}")));
    }
    lines
}

fn details(result: &Verification) -> Vec<String> {
    let mut lines = Vec::new();
    if !result.detail.is_empty() {
        lines.push(result.detail.clone());
    }
    for finding in result.findings.iter().take(FINDINGS_SHOWN) {
        let (is, has, repair) = match finding.is_resent {
            true => ("was", "had", ", and has been resent"),
            false => ("is", "has", ""),
        };
        let problem = match finding.kind.as_str() {
            "activity" => format!("{has} outdated activity state"),
            "diverged" => "has different events".to_owned(),
            kind => format!("{is} {}", kind.replace('_', " ")),
        };
        let separator = if finding.detail.is_empty() { "" } else { ": " };
        lines.push(format!(
            "{} ({}) {problem} in {}{repair}{separator}{}",
            finding.workflow_id, finding.run_id, finding.cluster, finding.detail
        ));
    }
    let shown = result.findings.len().min(FINDINGS_SHOWN) as i64;
    let more = result.differing_runs.unwrap_or_default() - shown;
    if more > 0 && shown > 0 {
        lines.push(match result.findings.len() {
            listed if listed > FINDINGS_SHOWN => {
                format!("and {more} more (--output json lists {listed})")
            }
            _ => format!("and {more} more"),
        });
    }
    if result.repaired_runs > 0 {
        lines.push(format!(
            "{} repaired since the last full pass began",
            counted(result.repaired_runs, "run")
        ));
    }
    lines
}

impl fmt::Display for Unsupported {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{}. On Meridian 0.2.0, `meridian replication status` compares the runs. If the server \
             is a Temporal cluster, point --address at its Meridian peer",
            ReadError::Unsupported
        )
    }
}

impl std::error::Error for Unsupported {}
