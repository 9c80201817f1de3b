//! `meridian preflight`: prints the server's checks and its verdict.

use std::{collections::BTreeMap, process::ExitCode};

use clap::Args;
use cluster_cli_connection::{DEFAULT_NAMESPACE, Flag};
use proto_failover::meridian::failover::v1::{PreflightReport, PreflightRequest};
use serde::Serialize;

use crate::{
    GlobalArgs, REFUSED, UNKNOWN, grpc_error,
    loss_window::Window,
    output::{self, enum_name},
    readiness::Readiness,
};

/// The options of a preflight.
#[derive(Clone, Debug, Args)]
pub struct PreflightArgs {
    /// Namespace name.
    #[arg(long, short, env = "TEMPORAL_NAMESPACE", default_value = DEFAULT_NAMESPACE)]
    pub namespace: Flag,
    /// Cluster that would become active.
    #[arg(long)]
    pub to: String,
    /// Report NO GO if there are warnings.
    #[arg(long)]
    pub strict: bool,
    /// The server and the output format.
    #[command(flatten)]
    pub global: GlobalArgs,
}

#[derive(Debug, Serialize)]
pub(crate) struct Preflight {
    namespace: String,
    from: String,
    to: String,
    failover_version: i64,
    time: Option<String>,
    verdict: String,
    /// `None` with a server before 0.5.0.
    readiness: Option<Readiness>,
    checks: Vec<PreflightCheck>,
    pub loss_window: Option<Window>,
    /// For a synchronous namespace, the target's claim of no loss, with its condition.
    pub guarantee: Option<String>,
}

#[derive(Debug, Serialize)]
struct PreflightCheck {
    name: String,
    status: String,
    severity: String,
    detail: String,
    remedy: String,
    measurements: BTreeMap<String, i64>,
}

pub(crate) async fn run(mut args: PreflightArgs) -> anyhow::Result<ExitCode> {
    args.global.connect.resolve_namespace(&mut args.namespace)?;
    let server = args.global.connect.connect().await?;
    let request = PreflightRequest {
        namespace: args.namespace.to_string(),
        target_cluster: args.to,
        strict: args.strict,
    };
    let response = server.failover().preflight(request).await;
    let response =
        response.map_err(|status| server.failover_error("run the preflight checks", status))?;
    let report = Preflight::from(response.into_inner().report.unwrap_or_default());
    let (code, verdict) = match report.verdict.as_str() {
        "go" => (0, "GO  a switchover loses no writes"),
        "go_with_loss" if report.guarantee.is_some() => (
            UNKNOWN,
            "GO WITH LOSS  a forced failover loses no write if the durability check's condition holds",
        ),
        "go_with_loss" => (
            UNKNOWN,
            "GO WITH LOSS  a forced failover is possible, but may lose writes",
        ),
        _ => (REFUSED, "NO GO  fix the checks above first"),
    };
    args.global.output.print(&report, |report| {
        let reason = report.readiness.as_ref().and_then(Readiness::reason);
        [
            report.lines(),
            Vec::from_iter(reason),
            vec![verdict.to_owned()],
        ]
        .concat()
    })?;
    Ok(ExitCode::from(code))
}

impl From<PreflightReport> for Preflight {
    fn from(report: PreflightReport) -> Self {
        let verdict = enum_name(report.verdict().as_str_name(), "VERDICT_");
        let checks = report.checks.into_iter().map(|check| PreflightCheck {
            status: enum_name(check.status().as_str_name(), "CHECK_STATUS_"),
            severity: enum_name(check.severity().as_str_name(), "SEVERITY_"),
            name: check.name,
            detail: grpc_error::reword(&check.detail),
            remedy: check.remedy,
            measurements: check
                .measurements
                .into_iter()
                .map(|m| (m.name, m.value))
                .collect(),
        });
        Self {
            namespace: report.namespace,
            from: report.active_cluster,
            to: report.target_cluster,
            failover_version: report.failover_version,
            time: output::moment(report.time.as_ref()),
            verdict,
            readiness: report.readiness.map(Readiness::from),
            checks: checks.collect(),
            guarantee: (report.forecast.as_ref())
                .and_then(|forecast| forecast.claimed_guarantee())
                .map(|guarantee| guarantee.to_string()),
            loss_window: report.forecast.and_then(|f| f.window).map(Window::from),
        }
    }
}

impl Preflight {
    /// The table of checks, the remedies, and the loss window if writes may be lost.
    pub(crate) fn lines(&self) -> Vec<String> {
        let Self {
            namespace,
            from,
            to,
            failover_version,
            ..
        } = self;
        let mut lines = vec![format!(
            "{namespace}   active {from} (version {failover_version})   target {to}"
        )];
        let rows = self.checks.iter().map(|check| {
            let result = match check.status.as_str() {
                _ if check.is_warning() => "WARN",
                "fail" => "FAIL",
                other => other,
            };
            vec![check.name.clone(), result.to_owned(), check.detail.clone()]
        });
        lines.extend(output::table(&["check", "result", "detail"], rows));
        let mut remedies: Vec<(&str, Vec<&str>)> = Vec::new();
        for check in self.checks.iter().filter(|check| !check.remedy.is_empty()) {
            match remedies
                .iter_mut()
                .find(|(remedy, _)| *remedy == check.remedy)
            {
                Some((_, names)) => names.push(&check.name),
                None => remedies.push((&check.remedy, vec![&check.name])),
            }
        }
        lines.push(String::new());
        lines.extend(
            remedies
                .iter()
                .map(|(remedy, names)| format!("{}: {remedy}", names.join(", "))),
        );
        if self
            .checks
            .iter()
            .any(|check| check.name == "runs" && check.status == "unknown")
        {
            let condition = "if the durability check's condition does not hold:";
            lines.extend(self.guarantee.as_ref().map(|_| condition.to_owned()));
            lines.extend(self.window_lines());
        }
        lines
    }

    pub(crate) fn window_lines(&self) -> Vec<String> {
        match &self.loss_window {
            Some(window) => window.lines(&self.from, &self.to),
            None => vec![format!(
                "the loss window is unknown: {} reported no valid watermark",
                self.to
            )],
        }
    }

    /// The failed checks that do not stop a forced failover, and that its forecast does not show.
    pub(crate) fn warnings(&self) -> impl Iterator<Item = String> {
        let warnings = self.checks.iter().filter(|check| {
            check.is_warning()
                || (check.status == "fail"
                    && check.name.starts_with("target-")
                    && check.name != "target-database")
        });
        warnings.map(|check| {
            format!(
                "  WARNING   {}: {}. {}",
                check.name, check.detail, check.remedy
            )
        })
    }
}

impl PreflightCheck {
    fn is_warning(&self) -> bool {
        self.status == "fail" && self.severity == "warning"
    }
}
