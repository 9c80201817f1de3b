//! `meridian failover list|show`: the records of switchovers and forced failovers.

pub(crate) mod follow;

use std::process::ExitCode;

use clap::Subcommand;
use proto_failover::meridian::failover::v1::{
    GetOperationRequest, ListOperationsRequest, Operation, Outcome, StartOperationRequest,
};
use serde::Serialize;

use crate::{
    completeness::Found,
    connect::Server,
    namespaces::OneArgs,
    output::{self, enum_name},
    preflight::Preflight,
};
use follow::StepShown;

const SUCCESSORS_SEARCHED: usize = 200;

/// Commands on the records of failovers.
#[derive(Clone, Debug, Subcommand)]
pub enum FailoverCommand {
    /// List a namespace's switchovers and its forced and automatic failovers, newest first.
    List {
        /// Maximum number of operations.
        #[arg(long, default_value_t = 20)]
        limit: usize,
        /// The namespace.
        #[command(flatten)]
        args: OneArgs,
    },
    /// Show one operation: its actor, reason, preflight checks, forecast, steps and outcome.
    Show {
        /// Operation ID, from `meridian failover list`.
        id: String,
        /// The namespace.
        #[command(flatten)]
        args: OneArgs,
    },
}

#[derive(Debug, Serialize)]
struct OperationRecord {
    id: String,
    namespace: String,
    kind: String,
    from: String,
    to: String,
    coordinator: String,
    actor: String,
    reason: String,
    idempotency_key: String,
    /// The limits and overrides of the request, as flags.
    options: Vec<String>,
    outcome: String,
    /// For an `open` operation, the id of the later move that has made its confirmation irrelevant.
    superseded_by: Option<String>,
    detail: String,
    start_time: Option<String>,
    end_time: Option<String>,
    failover_version_before: i64,
    failover_version: Option<i64>,
    pause_ms: Option<u64>,
    preflight: Option<Preflight>,
    comparison: Option<Found>,
    steps: Vec<StepShown>,
    #[serde(skip)]
    wire_outcome: Outcome,
}

pub(crate) async fn run(command: FailoverCommand) -> anyhow::Result<ExitCode> {
    match command {
        FailoverCommand::List { limit, args } => list(args, limit).await?,
        FailoverCommand::Show { id, args } => show(args, id).await?,
    }
    Ok(ExitCode::SUCCESS)
}

async fn list(mut args: OneArgs, limit: usize) -> anyhow::Result<()> {
    args.global.connect.resolve_namespace(&mut args.namespace)?;
    let server = args.global.connect.connect().await?;
    let mut records = read_newest(&server, &args.namespace, limit).await?;
    for index in 0..records.len() {
        records[index].superseded_by = records[index].successor(&records);
    }
    args.global.output.print(&records, |records| {
        if records.is_empty() {
            return vec![format!(
                "namespace {} has no recorded failovers",
                args.namespace
            )];
        }
        let rows = records.iter().map(|r| {
            let started = r.start_time.clone().unwrap_or_default();
            [
                &r.id,
                &started,
                &r.kind,
                &r.from,
                &r.to,
                &r.outcome_text(),
                &r.actor,
                &r.reason,
            ]
            .map(String::clone)
            .into()
        });
        output::table(
            &[
                "id", "started", "kind", "from", "to", "outcome", "actor", "reason",
            ],
            rows,
        )
    })
}

async fn read_newest(
    server: &Server,
    namespace: &str,
    limit: usize,
) -> anyhow::Result<Vec<OperationRecord>> {
    let mut records = Vec::new();
    let mut next_page_token = String::new();
    while records.len() < limit {
        let request = ListOperationsRequest {
            namespace: namespace.to_owned(),
            page_size: i32::try_from(limit - records.len()).unwrap_or(i32::MAX),
            next_page_token,
        };
        let page = server.failover().list_operations(request).await;
        let page = page
            .map_err(|status| server.failover_error("list the failovers", status))?
            .into_inner();
        records.extend(page.operations.into_iter().map(OperationRecord::from));
        next_page_token = page.next_page_token;
        if next_page_token.is_empty() {
            break;
        }
    }
    Ok(records)
}

async fn show(mut args: OneArgs, id: String) -> anyhow::Result<()> {
    args.global.connect.resolve_namespace(&mut args.namespace)?;
    let server = args.global.connect.connect().await?;
    let request = GetOperationRequest {
        namespace: args.namespace.to_string(),
        id,
        wait_after_steps: None,
    };
    let response = server.failover().get_operation(request).await;
    let response =
        response.map_err(|status| server.failover_error("read the operation", status))?;
    let mut record = OperationRecord::from(response.into_inner().operation.unwrap_or_default());
    if record.wire_outcome == Outcome::Open {
        let newest = read_newest(&server, &args.namespace, SUCCESSORS_SEARCHED).await?;
        record.superseded_by = record.successor(&newest);
    }
    args.global.output.print(&record, OperationRecord::lines)
}

pub(crate) fn kind_name(request: &StartOperationRequest) -> String {
    // The only dry runs that are stored are those of `auto enable --observe`.
    let prefix = if request.dry_run { "observed_" } else { "" };
    format!(
        "{prefix}{}",
        enum_name(request.kind().as_str_name(), "OPERATION_KIND_")
    )
}

impl From<Operation> for OperationRecord {
    fn from(operation: Operation) -> Self {
        let wire_outcome = operation.outcome();
        let outcome = enum_name(wire_outcome.as_str_name(), "OUTCOME_");
        let request = operation.request.unwrap_or_default();
        let span = |duration| output::wire_span(Some(&duration));
        let expected = &request.expected_active_cluster;
        let options = [
            (!expected.is_empty()).then(|| format!("--expect-active {expected}")),
            request.strict.then(|| "--strict".into()),
            request
                .max_pause
                .map(|pause| format!("--max-pause {:?}", span(pause))),
            request
                .accept_loss
                .map(|limit| format!("--accept-loss {limit}")),
            request
                .accept_loss_window
                .map(|limit| format!("--accept-loss-window {:?}", span(limit))),
            request.accept_unknown.then(|| "--accept-unknown".into()),
            request.accept_partial.then(|| "--accept-partial".into()),
        ];
        let forecast = operation
            .preflight
            .as_ref()
            .and_then(|report| report.forecast.as_ref());
        Self {
            id: operation.id,
            kind: kind_name(&request),
            namespace: request.namespace,
            from: operation.source_cluster,
            to: request.target_cluster,
            coordinator: operation.coordinator,
            actor: operation.actor,
            reason: request.reason,
            idempotency_key: request.idempotency_key,
            options: options.into_iter().flatten().collect(),
            outcome,
            wire_outcome,
            superseded_by: None,
            detail: operation.detail,
            start_time: output::moment(operation.start_time.as_ref()),
            end_time: output::moment(operation.end_time.as_ref()),
            failover_version_before: operation.source_version,
            failover_version: Some(operation.failover_version).filter(|version| *version != 0),
            pause_ms: operation
                .switchover
                .and_then(|result| output::wire_millis(result.pause.as_ref())),
            comparison: forecast.and_then(|f| f.comparison.clone()).map(Found::from),
            preflight: operation.preflight.map(Preflight::from),
            steps: operation.steps.iter().map(StepShown::from).collect(),
        }
    }
}

impl OperationRecord {
    /// A finished record never changes, so only a later one can show that `open` no longer matters.
    fn successor(&self, others: &[Self]) -> Option<String> {
        if self.wire_outcome != Outcome::Open {
            return None;
        }
        let version = self.failover_version?;
        let later = others
            .iter()
            .filter(|other| Some(version) < other.failover_version);
        Some(later.min_by_key(|other| other.failover_version)?.id.clone())
    }

    fn outcome_text(&self) -> String {
        match self.superseded_by {
            Some(_) => "superseded".to_owned(),
            None => self.outcome.clone(),
        }
    }

    /// The remedy in the stored detail would undo the later move.
    fn detail_text(&self) -> String {
        match &self.superseded_by {
            Some(id) => format!(
                "{} did not confirm it, and operation {id} has since moved the namespace",
                self.to
            ),
            None => self.detail.clone(),
        }
    }

    fn lines(&self) -> Vec<String> {
        let fields = [
            ("id", self.id.clone()),
            (
                "operation",
                format!(
                    "{}: {} from {} to {}",
                    self.kind, self.namespace, self.from, self.to
                ),
            ),
            ("outcome", self.outcome_text()),
            ("detail", self.detail_text()),
            ("started", self.start_time.clone().unwrap_or_default()),
            ("ended", self.end_time.clone().unwrap_or_default()),
            (
                "write pause",
                self.pause_ms
                    .map(|ms| format!("{ms} ms"))
                    .unwrap_or_default(),
            ),
            ("actor", self.actor.clone()),
            ("reason", self.reason.clone()),
            ("options", self.options.join(" ")),
            ("coordinator", self.coordinator.clone()),
        ];
        let fields = fields.iter().filter(|(_, value)| !value.is_empty());
        let mut lines: Vec<_> = fields
            .map(|(name, value)| format!("{name:<12} {value}"))
            .collect();
        lines.push(String::new());
        lines.extend(self.steps.iter().map(StepShown::line));
        if let Some(preflight) = &self.preflight {
            lines.push(String::new());
            lines.extend(preflight.lines());
        }
        lines.extend(self.comparison.iter().flat_map(Found::lines));
        lines
    }
}
