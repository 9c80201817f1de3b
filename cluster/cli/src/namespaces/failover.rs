//! `meridian namespace failover`: requests a forced failover and prints its forecast and outcome.

use std::{process::ExitCode, time::Duration};

use clap::Args;
use cluster_cli_connection::{DEFAULT_NAMESPACE, Flag};
use proto_failover::meridian::failover::v1::{
    LossForecast, Operation, OperationKind, OperationStep, Outcome, StartOperationRequest,
};
use proto_messages::time;
use serde::Serialize;

use super::view;
use crate::{
    Format, GlobalArgs, REFUSED, UNCONFIRMED, UNKNOWN,
    completeness::Found,
    grpc_error, inside,
    last_contact::LastContact,
    operations::follow::{self, OperationArgs, PREFLIGHT_STEP, StepShown},
    preflight::Preflight,
    recovery::Recovery,
};

mod client_side;
mod confirm;
mod tail;
mod third;

use tail::Tail;
use third::Third;

/// How long the comparison of both sides may take.
const COMPARE_WITHIN: Duration = Duration::from_secs(8);
/// Runs of the tail that are listed.
const TAIL_SHOWN: usize = 10;

/// A forced failover.
#[derive(Clone, Debug, Args)]
pub struct FailoverArgs {
    /// Namespace name.
    #[arg(long, short, env = "TEMPORAL_NAMESPACE", default_value = DEFAULT_NAMESPACE)]
    pub namespace: Flag,
    /// Cluster to make active.
    #[arg(long)]
    pub to: String,
    /// Print the expected loss and change nothing. Exits with 3 if the loss is unknown, unless you
    /// pass --accept-unknown.
    #[arg(long)]
    pub dry_run: bool,
    /// Refuse if more than this many workflows have changes that the target is missing. Without
    /// this option there is no limit.
    ///
    /// With 0 and a reachable active cluster, the command pauses writes and drains replication, as
    /// a switchover does.
    #[arg(long)]
    pub accept_loss: Option<usize>,
    /// Refuse if the target may be missing writes that are older than this. Works while the active
    /// cluster is down.
    ///
    /// The window lasts until now, because a cluster that is only cut off still accepts writes.
    #[arg(long, value_name = "DURATION", value_parser = proto_ids::duration_argument)]
    pub accept_loss_window: Option<Duration>,
    /// Fail over even if the loss cannot be measured.
    ///
    /// The loss is unknown when the active cluster is down, and --accept-loss then refuses with
    /// exit code 3 unless you pass this flag. A loss that is known to exceed the limit is still
    /// refused.
    ///
    /// The flag is also required to end a handover (write pause) by making the current active
    /// cluster active again.
    #[arg(long)]
    pub accept_unknown: bool,
    /// Fail over even if the target is a partial replica: it was added or replaced later and
    /// may be missing any number of older workflows.
    #[arg(long)]
    pub accept_partial: bool,
    /// Guards against mistakes and repetition.
    #[command(flatten)]
    pub operation: OperationArgs,
    /// Where and how. Name a frontend of the target, or of any cluster that still answers.
    #[command(flatten)]
    pub global: GlobalArgs,
}

#[derive(Debug, Serialize)]
struct Report {
    namespace: String,
    from: String,
    to: String,
    failover_version_before: i64,
    failover_version: Option<i64>,
    /// Whether the target says that it is active.
    confirmed: bool,
    /// Whether the target may lack runs from before it had the namespace; none when it cannot be asked.
    partial: Option<bool>,
    /// The tail: what the target has not acknowledged and lacks at least.
    tail: Tail,
    /// The runs that the target lacks, by comparison.
    lacking: Found,
    /// Other clusters that answer, while the active one does not.
    thirds: Vec<Third>,
    /// When the active cluster last responded to the addressed one. Read only if the loss is unknown.
    last_contact: Option<LastContact>,
    /// Set if the target's database went back in time.
    target_recovery: Option<Recovery>,
    /// `None` for a dry run and with an older server.
    operation_id: Option<String>,
    preflight: Option<Preflight>,
}

pub(super) async fn run(mut args: FailoverArgs) -> anyhow::Result<ExitCode> {
    args.global.connect.resolve_namespace(&mut args.namespace)?;
    let server = args.global.connect.connect().await?;
    if !confirm::may_force(&args, &server).await? {
        tell!("nothing was changed");
        return Ok(ExitCode::from(REFUSED));
    }
    let request = StartOperationRequest {
        namespace: args.namespace.to_string(),
        target_cluster: args.to.clone(),
        kind: OperationKind::Forced.into(),
        reason: args.global.connect.reason.clone(),
        dry_run: args.dry_run,
        accept_loss: args
            .accept_loss
            .map(|limit| i64::try_from(limit).unwrap_or(i64::MAX)),
        accept_loss_window: args.accept_loss_window.map(time::duration_to_proto),
        accept_unknown: args.accept_unknown,
        accept_partial: args.accept_partial,
        ..args.operation.request()
    };
    let action = format!("make {} active for namespace {}", args.to, args.namespace);
    let print = |operation: &Operation, step: &OperationStep| match step.name.as_str() {
        _ if args.global.output != Format::Text => {}
        PREFLIGHT_STEP => inside::say(&forecast(&Report::from(operation.clone()))),
        _ => say!("{}", StepShown::from(step).line()),
    };
    let Some(operation) = follow::run(&server, &action, request, print).await? else {
        return client_side::run(args, server).await;
    };
    let (outcome, detail) = (operation.outcome(), grpc_error::reword(&operation.detail));
    conclude(&args, &Report::from(operation), outcome, &detail)
}

/// Prints the outcome, after the forecast, and returns its exit code.
fn conclude(
    args: &FailoverArgs,
    report: &Report,
    outcome: Outcome,
    detail: &str,
) -> anyhow::Result<ExitCode> {
    args.global.output.print(report, |report| match outcome {
        Outcome::Done => vec![done(report)],
        Outcome::Open => vec![format!("OPEN  {detail}")],
        _ => Vec::new(),
    })?;
    let code = match outcome {
        Outcome::Done | Outcome::Ready => return Ok(ExitCode::SUCCESS),
        Outcome::Open => return Ok(ExitCode::from(UNCONFIRMED)),
        Outcome::LossUnknown => UNKNOWN,
        _ => REFUSED,
    };
    if !detail.is_empty() {
        tell!("refused: {detail}");
    }
    Ok(ExitCode::from(code))
}

impl From<Operation> for Report {
    fn from(operation: Operation) -> Self {
        const NOT_MEASURED: &str = "the loss was not measured";
        let confirmed = operation.outcome() == Outcome::Done;
        let request = operation.request.unwrap_or_default();
        let forecast = operation
            .preflight
            .as_ref()
            .and_then(|report| report.forecast.clone());
        let forecast = forecast.unwrap_or_else(|| LossForecast {
            unreplicated_error: NOT_MEASURED.into(),
            ..Default::default()
        });
        Self {
            namespace: request.namespace,
            from: operation.source_cluster,
            failover_version_before: operation.source_version,
            failover_version: Some(operation.failover_version).filter(|version| *version != 0),
            confirmed,
            partial: forecast.target_is_partial,
            tail: Tail::from(&forecast),
            lacking: forecast
                .comparison
                .map_or_else(|| Found::unknown(NOT_MEASURED.into()), Found::from),
            thirds: third::from_forecast(forecast.other_replicas),
            last_contact: forecast.last_contact.as_ref().and_then(LastContact::of),
            target_recovery: forecast
                .target_recovery
                .map(|r| Recovery::new(&request.target_cluster, r)),
            to: request.target_cluster,
            operation_id: Some(operation.id).filter(|id| !id.is_empty()),
            preflight: operation.preflight.map(Preflight::from),
        }
    }
}

fn forecast(report: &Report) -> Vec<String> {
    let mut lines = vec![format!(
        "{}   active {} (version {})   target {}",
        report.namespace, report.from, report.failover_version_before, report.to
    )];
    lines.extend(report.preflight.iter().flat_map(Preflight::warnings));
    if let Some(recovery) = &report.target_recovery {
        lines.push(format!("  WARNING   {}", recovery.description));
        lines.push(format!(
            "            {} may be missing writes that it had already received",
            report.to
        ));
    }
    if report.partial == Some(true) {
        lines.push(format!(
            "  partial   {} was restored or added to the namespace later, and its backfill has \
             not been verified as complete",
            report.to
        ));
    }
    lines.extend(third::lines(&report.thirds, &report.namespace, &report.to));
    let (tail, lacking) = (&report.tail, &report.lacking);
    if lacking.known {
        let Some(loss) = lacking.loss() else {
            lines.push(format!(
                "  missing   nothing as of now: {} has every write that {} acknowledged ({})",
                report.to,
                report.from,
                lacking.compared()
            ));
            return lines;
        };
        lines.push(format!("  missing   {loss} in {}:", report.to));
        lines.extend(lacking.lines().iter().map(|l| format!("            {l}")));
        return lines;
    }
    if let Some(guarantee) = report.preflight.as_ref().and_then(|p| p.guarantee.as_ref()) {
        lines.push(format!("  missing   nothing: {guarantee}"));
        return lines;
    }
    lines.push(format!("  missing   unknown: {}", lacking.reason));
    let window = report.preflight.iter().flat_map(Preflight::window_lines);
    lines.extend(window.map(|line| format!("            {line}")));
    let has_window = report
        .preflight
        .as_ref()
        .is_some_and(|p| p.loss_window.is_some());
    if let Some(contact) = report.last_contact.as_ref().filter(|_| !has_window) {
        lines.push(format!(
            "            last contact with {}: {contact}; later writes, and the backlog at that \
             time, may be missing",
            report.from
        ));
    }
    lines.push(format!(
        "            writes that {} acknowledged but did not replicate to {} stay in {} and go \
         through conflict resolution when it returns.",
        report.from, report.to, report.from
    ));
    lines.push("            If its database is lost, these writes are lost".to_owned());
    if tail.workflows == Some(0) {
        lines.push(format!(
            "            {} reports no events that {} has not acknowledged, but this does not rule out a loss",
            report.from, report.to
        ));
    } else if let Some((workflows, events)) = tail.workflows.zip(tail.events) {
        lines.push(format!(
            "            at least {workflows} workflows have {events} events that {} has not acknowledged",
            report.to
        ));
        for run in tail.runs.iter().take(TAIL_SHOWN) {
            lines.push(format!(
                "            {} ({}) events {}..{}",
                run.workflow_id,
                run.run_id,
                run.first_event_id,
                run.next_event_id - 1
            ));
        }
        if tail.runs.len() > TAIL_SHOWN {
            lines.push(format!(
                "            and {} more (--dry-run --output json lists all)",
                workflows.saturating_sub(TAIL_SHOWN)
            ));
        }
    }
    lines
}

fn done(report: &Report) -> String {
    let version = report.failover_version.unwrap_or_default();
    format!(
        "DONE  {} is active in {} (version {version})",
        report.namespace, report.to
    )
}
