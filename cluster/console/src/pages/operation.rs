//! A switchover or forced failover: its live timeline, its outcome and its record.

use maud::{Markup, html};
use proto_failover::meridian::failover::v1::{
    GetOperationRequest, Operation, OperationKind, Outcome, PreflightReport, StartOperationRequest,
};
use proto_messages::time;
use tonic::Status;

use super::{namespace, preflight};
use crate::{
    command::Command,
    format,
    layout::{Page, REFRESH_FAST, Section},
    url,
    visit::Visit,
    widgets::{self, Icon, Tone},
};

pub(crate) async fn page(visit: &Visit) -> Result<Page, Status> {
    let name = visit.required("namespace")?;
    let request = GetOperationRequest {
        namespace: name.to_owned(),
        id: visit.required("id")?.to_owned(),
        wait_after_steps: None,
    };
    let operation = visit.call(request).await?.operation.unwrap_or_default();
    let request = operation.request.clone().unwrap_or_default();
    let title = match request.kind() {
        OperationKind::ContinueAlone => kind(&request).to_owned(),
        _ => format!("{} to {}", kind(&request), request.target_cluster),
    };
    let is_forced = operation.failover_version != 0 && operation.switchover.is_none();
    let actions = html! {
        @if is_forced {
            a.button href=(url::page("/ledger", &[("namespace", name), ("operation", &operation.id)])) { "Open the ledger" }
        }
        a.button href=(url::namespace(name)) { "Back to the namespace" }
    };
    let body = html! {
        (namespace::subheading(name, html! { (title) " " (outcome(&operation)) }, actions))
        div.notices role="status" { (conclusion(&operation, &request)) }
        div.columns.wide-left {
            div.stack {
                (widgets::card("Timeline", html! {}, timeline(&operation)))
                @if let Some(report) = &operation.preflight {
                    @if request.kind() == OperationKind::Forced { (forecast(report)) }
                    (preflight::card(report))
                }
            }
            (widgets::card("Record", html! {}, record(&operation, &request)))
        }
        @if matches!(request.kind(), OperationKind::Switchover | OperationKind::Forced) { (command(visit, &request)) }
    };
    let refresh = (operation.outcome() == Outcome::Running).then_some(REFRESH_FAST);
    Ok(Page::new(title, Section::Overview, body).refreshed(refresh))
}

/// The command that makes the same request.
pub(crate) fn command(visit: &Visit, request: &StartOperationRequest) -> Command {
    let subcommand = match request.kind() {
        OperationKind::Forced => "namespace failover",
        _ => "namespace switchover",
    };
    let accepted_loss = request.accept_loss.map(|count| count.to_string());
    Command::new(visit, subcommand)
        .option("--namespace", &request.namespace)
        .option("--to", &request.target_cluster)
        .option("--expect-active", &request.expected_active_cluster)
        .option("--reason", &request.reason)
        .duration(
            "--max-pause",
            request
                .max_pause
                .as_ref()
                .filter(|_| request.kind() != OperationKind::Forced),
        )
        .option("--accept-loss", &accepted_loss.unwrap_or_default())
        .duration("--accept-loss-window", request.accept_loss_window.as_ref())
        .flag("--strict", request.strict)
        .flag("--accept-unknown", request.accept_unknown)
        .flag("--accept-partial", request.accept_partial)
}

pub(crate) fn table(name: &str, operations: &[Operation]) -> Markup {
    let rows = operations.iter().map(|operation| {
        let request = operation.request.clone().unwrap_or_default();
        [
            html! { a.name href=(url::operation(name, &operation.id)) { (kind(&request)) } },
            outcome(operation),
            widgets::route(&operation.source_cluster, &request.target_cluster),
            widgets::time(operation.start_time.as_ref()),
            html! { (operation.actor) @if !request.reason.is_empty() { small { (request.reason) } } },
        ]
    });
    widgets::table(
        ["Operation", "Outcome", "Move", "Started (UTC)", "By"],
        rows,
    )
}

/// What a forced failover leaves behind. Unknown figures are never shown as zero.
pub(crate) fn forecast(report: &PreflightReport) -> Markup {
    let forecast = report.forecast.clone().unwrap_or_default();
    let (from, to) = (&report.active_cluster, &report.target_cluster);
    let unknown = || html! { span.muted { "Unknown" } };
    let (window, writes) = match &forecast.window {
        Some(window) => (
            (
                html! { (format::wire_span(window.length.as_ref())) },
                format!(
                    "{to} has every write up to {} UTC",
                    format::moment(window.complete_through.as_ref())
                ),
            ),
            (
                match window.estimated_writes {
                    0 => html! { "Few or none" },
                    count => html! { "About " (format::number(count)) },
                },
                format!(
                    "Estimated from {:.1} writes a second; more if {from} kept running",
                    window.writes_per_second
                ),
            ),
        ),
        None => (
            (unknown(), format!("{to} has no valid watermark")),
            (unknown(), String::new()),
        ),
    };
    let runs = match forecast
        .comparison
        .filter(|comparison| comparison.failure().is_none())
    {
        Some(found) => (
            html! { (format::number(found.lacking_runs + found.buffered_runs)) },
            format!("With changes that {to} is missing"),
        ),
        None => (unknown(), "The clusters could not be compared".to_owned()),
    };
    let figures = widgets::figures([
        ("Loss window", window.0, window.1),
        ("Writes at risk", writes.0, writes.1),
        ("Workflows affected", runs.0, runs.1),
    ]);
    widgets::card("Loss forecast", html! {}, figures)
}

pub(super) fn kind(request: &StartOperationRequest) -> &'static str {
    match request.kind() {
        OperationKind::Switchover => "Switchover",
        OperationKind::Forced => "Forced failover",
        OperationKind::Automatic if request.dry_run => "Observed failover",
        OperationKind::Automatic => "Automatic failover",
        OperationKind::ContinueAlone if request.dry_run => "Observed loss of the standby",
        OperationKind::ContinueAlone => "Loss of the standby",
        OperationKind::NamespaceUpdate | OperationKind::Unspecified => "Namespace update",
    }
}

pub(super) fn outcome(operation: &Operation) -> Markup {
    let (tone, text) = match operation.outcome() {
        Outcome::Running => (Tone::Busy, "Running"),
        Outcome::Done | Outcome::Ready => (Tone::Good, "Done"),
        Outcome::Open => (Tone::Warn, "Not confirmed"),
        Outcome::Refused | Outcome::LossUnknown => (Tone::Bad, "Refused"),
        Outcome::RolledBack => (Tone::Warn, "Rolled back"),
        Outcome::Interrupted => (Tone::Bad, "Interrupted"),
        Outcome::Unspecified => (Tone::Unknown, "Unknown"),
    };
    widgets::badge(tone, text)
}

fn conclusion(operation: &Operation, request: &StartOperationRequest) -> Markup {
    let (from, to) = (&operation.source_cluster, &request.target_cluster);
    let (tone, title) = match operation.outcome() {
        Outcome::Running | Outcome::Ready | Outcome::Unspecified => return html! {},
        Outcome::Done if request.kind() == OperationKind::ContinueAlone => {
            (Tone::Warn, format!("{to} continued without its standby"))
        }
        Outcome::Done => (Tone::Good, format!("{to} became active")),
        Outcome::Open => (
            Tone::Warn,
            format!("{to} has not confirmed that it is active and working"),
        ),
        Outcome::Refused | Outcome::LossUnknown => (Tone::Bad, "Nothing changed".to_owned()),
        Outcome::RolledBack => (Tone::Warn, format!("Writes resumed in {from}")),
        Outcome::Interrupted => (Tone::Bad, "The operation was interrupted".to_owned()),
    };
    widgets::notice(
        tone,
        &title,
        html! {
            (widgets::sentence(&operation.detail))
            @if operation.outcome() == Outcome::Done {
                @match &operation.switchover {
                    Some(result) => { "Writes were paused for " (format::wire_span(result.pause.as_ref())) "." }
                    None if request.kind() == OperationKind::ContinueAlone => { "Its writes have one copy until the standby has caught up." }
                    None if request.kind() == OperationKind::Automatic => { "The witness showed that " (to) " had every acknowledged write." }
                    None => { "Point clients and workers at " (to) ". Read the ledger once " (from) " has returned." }
                }
            }
        },
    )
}

fn timeline(operation: &Operation) -> Markup {
    let start = time::from_proto(&operation.start_time.unwrap_or_default());
    html! {
        ol.timeline {
            @for step in &operation.steps {
                @let tone = if step.name == "rollback" { Tone::Warn } else { Tone::Good };
                li.(tone.class()) {
                    (tone.icon())
                    div { strong { (step_title(&step.name)) } p.muted { (widgets::sentence(&step.detail)) } }
                    span.time { "+" (format::span(time::from_proto(&step.time.unwrap_or_default()).since(start))) }
                }
            }
            @if operation.outcome() == Outcome::Running {
                li.busy {
                    (Icon::Spinner) div { strong { "In progress" } p.muted { "It continues if you close this page." } }
                }
            } @else if operation.steps.is_empty() {
                li.neutral { (Icon::Dash) div { strong { "No step was taken" } } }
            }
        }
    }
}

fn step_title(name: &str) -> String {
    match name {
        "hold" => "Handover".to_owned(),
        "drain" => "Replication drained".to_owned(),
        "flip" => "Active cluster changed".to_owned(),
        "announce" => "Target informed".to_owned(),
        other => format::capitalized(other),
    }
}

fn record(operation: &Operation, request: &StartOperationRequest) -> Markup {
    let ends = operation.start_time.zip(operation.end_time);
    let took = ends
        .map(|(start, end)| format::span(time::from_proto(&end).since(time::from_proto(&start))));
    let version = match operation.failover_version {
        0 => format!("{}, unchanged", operation.source_version),
        version => format!("{} → {version}", operation.source_version),
    };
    widgets::facts(&[
        (
            "Move",
            format!("{} → {}", operation.source_cluster, request.target_cluster),
        ),
        ("Failover version", version),
        (
            "Started (UTC)",
            format::moment(operation.start_time.as_ref()),
        ),
        ("Duration", took.unwrap_or_default()),
        ("By", operation.actor.clone()),
        ("Reason", request.reason.clone()),
        ("Coordinator", operation.coordinator.clone()),
        ("Operation id", operation.id.clone()),
    ])
}
