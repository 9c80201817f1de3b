//! `meridian namespace switchover`: the planned way. The active cluster runs it; this only asks for it and
//! shows how it goes, so a terminal that dies changes nothing.

use std::{process::ExitCode, time::Duration};

use anyhow::Context;
use clap::Args;
use cluster_cli_connection::{DEFAULT_NAMESPACE, Flag};
use proto_failover::meridian::failover::v1::{
    Operation, OperationKind, OperationStep, Outcome, StartOperationRequest,
};
use proto_messages::time;
use proto_replication::meridian::replication::v1::{SwitchoverRequest, switchover_progress::Step};
use serde::Serialize;
use tonic::{Code, Status};

use crate::{
    Format, GlobalArgs, REFUSED, ROLLED_BACK, UNCONFIRMED, UNKNOWN,
    completeness::Found,
    connect::Server,
    grpc_error, inside,
    operations::follow::{self, OperationArgs, PREFLIGHT_STEP, StepShown},
    output,
    preflight::Preflight,
};
use protection::ProtectionAfter;

mod protection;

/// A planned failover.
#[derive(Clone, Debug, Args)]
pub struct SwitchoverArgs {
    /// Namespace name.
    #[arg(long, short, env = "TEMPORAL_NAMESPACE", default_value = DEFAULT_NAMESPACE)]
    pub namespace: Flag,
    /// Cluster to make active.
    #[arg(long)]
    pub to: String,
    /// Maximum write pause. If the target does not catch up in this time, the switchover is rolled
    /// back.
    #[arg(long, default_value = "5s", value_parser = proto_ids::duration_argument)]
    pub max_pause: Duration,
    /// Run the checks, print the expected write pause, and change nothing.
    #[arg(long)]
    pub dry_run: bool,
    /// Switch over even if the target cannot be verified.
    ///
    /// The switchover normally compares every run with the target, and refuses with exit code 3 if
    /// that is not possible, as with a Temporal cluster. With this flag it still drains
    /// replication, but reports the loss as unknown. A target that is known to be missing runs is
    /// still refused.
    #[arg(long)]
    pub accept_unknown: bool,
    /// How long to wait afterwards until a synchronous namespace has its configured protection. The
    /// result does not change the exit code. 0s skips this check.
    #[arg(long, value_name = "DURATION", default_value = "15s", value_parser = proto_ids::duration_argument)]
    pub wait: Duration,
    /// Guards against mistakes and repetition.
    #[command(flatten)]
    pub operation: OperationArgs,
    /// Where and how. Any cluster of the namespace can be asked.
    #[command(flatten)]
    pub global: GlobalArgs,
}

#[derive(Debug, Serialize)]
struct Report {
    namespace: String,
    to: String,
    switched: bool,
    pause_ms: u128,
    drained_tasks: i64,
    failover_version: i64,
    reason: String,
    /// Whether it was refused because nobody can tell what the target lacks.
    unknown: bool,
    /// Whether it was done without knowing what the target lacked.
    accepted_unknown: bool,
    /// Whether writes were held back and resumed.
    rolled_back: bool,
    /// The result of the comparison.
    completeness: Option<Found>,
    steps: Vec<StepShown>,
    /// Whether the target has not confirmed the change. Writes may then still be paused.
    unconfirmed: bool,
    /// Whether writes stay paused until the target learns of the change.
    #[serde(skip)]
    is_still_paused: bool,
    /// `None` for a dry run and with an older server.
    operation_id: Option<String>,
    preflight: Option<Preflight>,
    /// Only after a confirmed switchover of a synchronous namespace.
    protection: Option<ProtectionAfter>,
}

pub(super) async fn run(mut args: SwitchoverArgs) -> anyhow::Result<ExitCode> {
    args.global.connect.resolve_namespace(&mut args.namespace)?;
    let server = args.global.connect.connect().await?;
    let request = StartOperationRequest {
        namespace: args.namespace.to_string(),
        target_cluster: args.to.clone(),
        kind: OperationKind::Switchover.into(),
        reason: args.global.connect.reason.clone(),
        dry_run: args.dry_run,
        max_pause: Some(time::duration_to_proto(args.max_pause)),
        accept_unknown: args.accept_unknown,
        ..args.operation.request()
    };
    let action = format!("switch namespace {} over to {}", args.namespace, args.to);
    let print = |operation: &Operation, step: &OperationStep| {
        if args.global.output == Format::Text {
            let mut lines = vec![StepShown::from(step).line()];
            if let Some(report) = operation
                .preflight
                .as_ref()
                .filter(|_| step.name == PREFLIGHT_STEP)
            {
                lines.extend(Preflight::from(report.clone()).warnings());
            }
            inside::say(&lines);
        }
    };
    let operation = match follow::run(&server, &action, request.clone(), print).await? {
        Some(operation) => operation,
        None => run_on_older_server(&server, &action, request, print).await?,
    };
    let rejection = rejection(&operation);
    let mut report = Report::new(&args, operation);
    if report.switched && !report.unconfirmed && !args.wait.is_zero() {
        report.protection =
            ProtectionAfter::wait(&server, &args.namespace, &args.to, args.wait).await;
    }
    args.global
        .output
        .print(&report, |r| conclusion(r, args.dry_run))?;
    // Programs read the code of a rejected request from the JSON error.
    if let Some(status) = rejection.filter(|_| args.global.output == Format::Json) {
        return Err(status).context(server.cannot(&action));
    }
    Ok(match report {
        Report {
            unconfirmed: true, ..
        } => ExitCode::from(UNCONFIRMED),
        Report { switched: true, .. } => ExitCode::SUCCESS,
        Report { unknown: true, .. } => ExitCode::from(UNKNOWN),
        Report {
            rolled_back: true, ..
        } => ExitCode::from(ROLLED_BACK),
        Report { reason, .. } if args.dry_run && reason.is_empty() => ExitCode::SUCCESS,
        Report { .. } => ExitCode::from(REFUSED),
    })
}

/// The error with which the active cluster rejected the request, before any check ran.
fn rejection(operation: &Operation) -> Option<Status> {
    let code = Some(Code::from(operation.rejection_code)).filter(|code| *code != Code::Ok)?;
    Some(Status::new(code, &operation.detail))
}

/// Follows the `Switchover` stream of releases before 0.4.0.
async fn run_on_older_server(
    server: &Server,
    action: &str,
    request: StartOperationRequest,
    on_step: impl Fn(&Operation, &OperationStep),
) -> anyhow::Result<Operation> {
    const REMEDY: &str = "run `meridian namespace describe` to see which cluster is active";
    let request = SwitchoverRequest {
        namespace: request.namespace,
        to_cluster: request.target_cluster,
        max_pause: request.max_pause,
        dry_run: request.dry_run,
        reason: request.reason,
        accept_unknown: request.accept_unknown,
        new_standby: request.new_standby,
    };
    let response = server.replication().switchover(request).await;
    let mut progress = response.context(server.cannot(action))?.into_inner();
    let interrupted = || format!("{}; {REMEDY}", server.cannot("follow the switchover"));
    let mut operation = Operation::default();
    while let Some(message) = progress.message().await.with_context(interrupted)? {
        if message.step() == Step::Rollback {
            operation.set_outcome(Outcome::RolledBack);
        }
        let step = OperationStep {
            name: output::enum_name(message.step().as_str_name(), "STEP_"),
            time: message.time,
            detail: message.detail,
        };
        on_step(&operation, &step);
        operation.steps.push(step);
        if let Some(result) = message.result {
            operation.detail.clone_from(&result.reason);
            operation.switchover = Some(result);
        }
    }
    anyhow::ensure!(
        operation.switchover.is_some(),
        "the server ended the switchover without a result; {REMEDY}"
    );
    Ok(operation)
}

impl Report {
    fn new(args: &SwitchoverArgs, operation: Operation) -> Self {
        let is_open = operation.outcome() == Outcome::Open;
        let is_rolled_back = operation.outcome() == Outcome::RolledBack;
        let result = operation.switchover.unwrap_or_default();
        let steps = operation
            .steps
            .iter()
            .filter(|step| step.name != PREFLIGHT_STEP);
        Self {
            namespace: args.namespace.to_string(),
            to: args.to.clone(),
            switched: result.switched,
            pause_ms: output::wire_span(result.pause.as_ref()).as_millis(),
            drained_tasks: result.drained_tasks,
            failover_version: result.failover_version,
            reason: grpc_error::reword(&operation.detail),
            unknown: result.unknown,
            accepted_unknown: result.switched && result.completeness.is_none(),
            rolled_back: is_rolled_back,
            completeness: result.completeness.map(Found::from),
            steps: steps.map(StepShown::from).collect(),
            unconfirmed: is_open || result.unconfirmed,
            is_still_paused: result.unconfirmed,
            operation_id: Some(operation.id).filter(|id| !id.is_empty()),
            preflight: operation.preflight.map(Preflight::from),
            protection: None,
        }
    }
}

fn conclusion(report: &Report, dry_run: bool) -> Vec<String> {
    let line = if report.unconfirmed {
        let pause = match report.pause_ms {
            ms @ 1.. if report.is_still_paused => {
                format!("writes were paused for at least {ms} ms; ")
            }
            _ => String::new(),
        };
        format!("OPEN  {pause}{}", report.reason)
    } else if report.switched {
        format!(
            "DONE  {} is active in {} (version {})   pause {} ms   loss {}   waited for {} runs",
            report.namespace,
            report.to,
            report.failover_version,
            report.pause_ms,
            if report.accepted_unknown {
                "unknown"
            } else {
                "0"
            },
            report.drained_tasks
        )
    } else if dry_run && report.reason.is_empty() {
        "GO    all required checks passed and nothing was changed; run the command without --dry-run to switch over".into()
    } else if dry_run || !report.rolled_back {
        let mut lines = vec![match dry_run {
            true => format!("NO-GO {}", report.reason),
            false => format!("REFUSED  {}; nothing was changed", report.reason),
        }];
        let found = report.completeness.iter();
        lines.extend(
            found
                .flat_map(Found::lines)
                .map(|line| format!("      {line}")),
        );
        return lines;
    } else {
        format!(
            "ROLLED BACK  {}; writes were paused for {} ms and the switchover did not take effect",
            report.reason, report.pause_ms
        )
    };
    let protection = report.protection.iter().map(ProtectionAfter::line);
    [line].into_iter().chain(protection).collect()
}
