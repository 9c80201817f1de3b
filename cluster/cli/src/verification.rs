//! The stored verification result of one namespace and direction, as commands read and show it.

use std::{collections::BTreeSet, time::Duration};

use cluster_runtime::terminal::{counted, shell_option};
use proto_replication::meridian::replication::v1::{self as api, GetVerificationRequest};
use serde::Serialize;
use tonic::{Code, Status};

use crate::{connect::Server, grpc_error, output};

/// The server may wait for other clusters, each for up to 10 s.
const READ_TIMEOUT: Duration = Duration::from_secs(15);

/// The server counts replaced copies up to this number.
const REPLACED_COUNT_MAX: i64 = 1_000;

/// Why a server returns no results.
#[derive(Debug)]
pub(crate) enum ReadError {
    /// The server does not implement verification.
    Unsupported,
    /// The call failed.
    Failed(Status),
}

/// The state that determines the exit code. A later variant takes precedence over an earlier one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum VerificationState {
    /// No difference was found, and the result is current.
    Verified,
    /// No difference was found, but the result is not current.
    Stale,
    /// The first full pass has not finished.
    Pending,
    /// There is no result.
    Unknown,
    /// Runs or settings differ, or a copy is damaged.
    Different,
}

/// Whether `to` has everything that `from` has of a namespace.
#[derive(Debug, Serialize)]
pub(crate) struct Verification {
    pub namespace: String,
    pub from: String,
    pub to: String,
    pub state: VerificationState,
    /// Why there is no result, or why it has stopped advancing.
    pub detail: String,
    /// Every write before this time was compared.
    pub verified_time: Option<String>,
    pub age_ms: Option<u64>,
    /// When the last finished full pass began.
    pub full_pass_time: Option<String>,
    /// The runs that the last finished full pass read. `None` before the first one.
    pub checked_runs: Option<i64>,
    /// The runs that the full pass in progress has read.
    pub pass_checked_runs: i64,
    /// `None` if nothing was compared yet.
    pub differing_runs: Option<i64>,
    pub differing_settings: Vec<String>,
    pub dead_letters: i64,
    pub repaired_runs: i64,
    /// The replaced copies that `from` keeps, counted up to 1,000.
    pub replaced_copies: i64,
    /// The first of the differing runs.
    pub findings: Vec<RunFinding>,
    /// Whether a stale result will become current without intervention.
    #[serde(skip)]
    pub is_catching_up: bool,
}

/// A run whose copies differ.
#[derive(Debug, Serialize)]
pub(crate) struct RunFinding {
    pub workflow_id: String,
    pub run_id: String,
    /// The cluster whose copy is missing, behind or damaged.
    pub cluster: String,
    pub kind: String,
    pub detail: String,
    /// Whether the run was resent after this difference was found.
    pub is_resent: bool,
}

impl RunFinding {
    /// Whether resending cannot repair the copy.
    pub(crate) fn needs_replacement(&self) -> bool {
        matches!(self.kind.as_str(), "damaged" | "diverged")
    }
}

impl Verification {
    /// A direction without a result.
    pub(crate) fn unknown(namespace: &str, from: &str, to: &str, detail: String) -> Self {
        Self::from(api::Verification {
            namespace: namespace.to_owned(),
            from_cluster: from.to_owned(),
            to_cluster: to.to_owned(),
            detail,
            ..Default::default()
        })
    }

    fn summary(&self) -> String {
        let runs = counted(self.checked_runs.unwrap_or_default(), "run");
        match self.state {
            // Runs that started after the last full pass were compared as they changed.
            VerificationState::Verified if self.checked_runs == Some(0) => {
                format!("verified{}", self.differences())
            }
            VerificationState::Verified => format!(
                "verified ({runs} at the last full pass){}",
                self.differences()
            ),
            VerificationState::Stale => format!("stale{}", self.differences()),
            VerificationState::Pending => {
                format!("pending ({} read)", counted(self.pass_checked_runs, "run"))
            }
            VerificationState::Unknown => "unknown".to_owned(),
            VerificationState::Different => format!("DIFFERENT{}", self.differences()),
        }
    }

    fn differences(&self) -> String {
        let mut parts = Vec::new();
        if let Some(runs) = self.differing_runs.filter(|runs| *runs > 0) {
            parts.push(counted(runs, "run"));
        }
        if self.dead_letters > 0 {
            parts.push(counted(self.dead_letters, "dead letter"));
        }
        if !self.differing_settings.is_empty() {
            parts.push(format!("settings {}", self.differing_settings.join(", ")));
        }
        match parts.is_empty() {
            true => String::new(),
            false => format!(": {}", parts.join("; ")),
        }
    }
}

impl From<api::Verification> for Verification {
    fn from(result: api::Verification) -> Self {
        use api::verification::State;
        let state = match result.state() {
            State::Verified if result.is_current => VerificationState::Verified,
            State::Verified => VerificationState::Stale,
            State::Different => VerificationState::Different,
            State::Pending => VerificationState::Pending,
            State::Unknown | State::Unspecified => VerificationState::Unknown,
        };
        let has_result = result.verified_time.is_some();
        let findings = result.findings.into_iter().map(|finding| {
            let run = finding.execution.unwrap_or_default();
            RunFinding {
                workflow_id: run.workflow_id,
                run_id: run.run_id,
                cluster: finding.cluster,
                kind: finding.kind,
                detail: finding.detail,
                is_resent: finding.is_resent,
            }
        });
        Self {
            namespace: result.namespace,
            from: result.from_cluster,
            to: result.to_cluster,
            state,
            detail: grpc_error::reword(&result.detail),
            verified_time: output::moment(result.verified_time.as_ref()),
            age_ms: output::wire_millis(result.age.as_ref()).filter(|_| has_result),
            full_pass_time: output::moment(result.full_pass_time.as_ref()),
            checked_runs: result.full_pass_time.map(|_| result.checked_runs),
            pass_checked_runs: result.pass_checked_runs,
            differing_runs: Some(result.differing_runs).filter(|runs| has_result || *runs > 0),
            differing_settings: result.differing_settings,
            dead_letters: result.dead_letters,
            repaired_runs: result.repaired_runs,
            replaced_copies: result.replaced_copies,
            findings: findings.collect(),
            is_catching_up: result.is_catching_up,
        }
    }
}

impl ReadError {
    pub(crate) fn of(status: Status) -> Self {
        match status.code() {
            Code::Unimplemented => Self::Unsupported,
            _ => Self::Failed(status),
        }
    }
}

impl std::fmt::Display for ReadError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Unsupported => f.write_str(
                "the server does not support verification, which requires Meridian 0.3.0 or later",
            ),
            Self::Failed(status) => f.write_str(&grpc_error::cause(status)),
        }
    }
}

/// Reads the stored results, sorted by namespace and direction.
pub(crate) async fn read(
    server: &Server,
    request: GetVerificationRequest,
) -> Result<Vec<Verification>, ReadError> {
    let mut client = server.replication();
    let response = tokio::time::timeout(READ_TIMEOUT, client.get_verification(request)).await;
    let response = response.unwrap_or_else(|_| {
        let message = format!("no response within {}", output::span(READ_TIMEOUT));
        Err(Status::unavailable(message))
    });
    let results = response.map_err(ReadError::of)?.into_inner().verifications;
    let mut results: Vec<_> = results.into_iter().map(Verification::from).collect();
    sort(&mut results);
    Ok(results)
}

pub(crate) fn sort(results: &mut [Verification]) {
    results.sort_by(|a, b| (&a.namespace, &a.from, &a.to).cmp(&(&b.namespace, &b.from, &b.to)));
}

/// One row for each namespace and direction, followed by a line for each set of replaced copies.
pub(crate) fn table<'a>(results: impl IntoIterator<Item = &'a Verification>) -> Vec<String> {
    let results = Vec::from_iter(results);
    let rows = results.iter().map(|result| {
        vec![
            result.namespace.clone(),
            result.from.clone(),
            result.to.clone(),
            result.summary(),
            result.age_ms.map_or_else(|| "-".to_owned(), output::age),
        ]
    });
    let mut lines = output::table(&["namespace", "from", "to", "verification", "age"], rows);
    let replaced = results.iter().filter(|result| result.replaced_copies > 0);
    lines.extend(BTreeSet::from_iter(replaced.map(|result| {
        let copies = match result.replaced_copies {
            1 => "1 replaced copy".to_owned(),
            count @ ..REPLACED_COUNT_MAX => format!("{count} replaced copies"),
            count => format!("at least {count} replaced copies"),
        };
        format!(
            "  {} keeps {copies}; run `meridian replaced list {}` there",
            result.from,
            shell_option("--namespace", &result.namespace)
        )
    })));
    lines
}
