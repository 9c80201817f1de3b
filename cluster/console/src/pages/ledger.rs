//! The ledger: what became of each write that a forced failover left behind.

use maud::{Markup, html};
use proto_failover::meridian::failover::v1::{
    AcceptLedgerRequest, CoverageState, Disposition, GetLedgerRequest, GetLedgerResponse,
    LedgerCoverage, LedgerEntry, SideEffect,
};
use proto_messages::temporal::api::enums::v1::EventType;
use replication_ndc::ledger::is_write;
use tonic::Status;

use super::namespace;
use crate::{
    command::Command,
    format,
    layout::{Page, REFRESH, Reply, Section},
    url,
    visit::Visit,
    widgets::{self, Icon, REASON, Tone},
};

/// Reading stops after the stored page that reaches this many entries.
const ENTRIES_WANTED: usize = 100;
/// Bounds the time of a filter that matches little.
const PAGES_MAX: usize = 40;

pub(crate) async fn page(visit: &Visit) -> Result<Page, Status> {
    let name = visit.required("namespace")?;
    let (operation, workflow) = (visit.param("operation"), visit.param("workflow_id"));
    let ledger = read(visit, name).await?;
    let is_waiting = ledger
        .coverage
        .iter()
        .any(|c| c.state() == CoverageState::Waiting)
        || ledger
            .entries
            .iter()
            .any(|entry| entry.disposition() == Disposition::Pending);
    let is_first = visit.param("after").is_empty();
    let is_whole = is_first && ledger.next_page_token.is_empty();
    let filter = html! {
        @if !operation.is_empty() { a href=(url::page("/ledger", &[("namespace", name)])) { "Show all failovers" } }
        form role="search" action=(url::page("/ledger", &[])) {
            input type="hidden" name="namespace" value=(name);
            input type="hidden" name="operation" value=(operation);
            input #filter type="search" name="workflow_id" value=(workflow)
                placeholder="Exact workflow id" aria-label="Workflow id";
        }
    };
    let next = [
        ("namespace", name),
        ("operation", operation),
        ("workflow_id", workflow),
        ("after", &ledger.next_page_token),
    ];
    let entries = html! {
        @if !ledger.entries.is_empty() {
            (table(name, &ledger.entries))
        } @else if !workflow.is_empty() || !is_whole {
            (widgets::empty(Icon::List, "No entry matches",
                "Writes that were replicated before the failover have no entry."))
        } @else if is_waiting {
            (widgets::empty(Icon::Unknown, "No entries yet",
                "They appear when the old active cluster returns and sends its remaining writes."))
        } @else {
            (widgets::empty(Icon::List, "No entries", "The ledger lists the writes that arrive after a forced failover."))
        }
        @if !ledger.next_page_token.is_empty() {
            footer.pager { a.button href=(url::page("/ledger", &next)) { "Next" } }
        }
    };
    let body = html! {
        (namespace::heading(name, html! {}))
        (namespace::tabs(name, "/ledger"))
        div.notices {
            @for failover in &ledger.coverage { (coverage(visit, name, failover)) }
            @if ledger.coverage.is_empty() && is_first {
                p.muted {
                    "Only the target of a forced failover knows whether its ledger is complete. " (visit.cluster()) " has no such record."
                }
            }
        }
        div.notices { @if !ledger.entries.is_empty() { (totals(&ledger.entries, is_whole)) } }
        (widgets::card("Late writes and repeated work", filter, entries))
        (Command::new(visit, "ledger show").option("--namespace", name)
            .option("--operation", operation).option("--workflow-id", workflow))
    };
    Ok(
        Page::new(format!("Ledger of {name}"), Section::Overview, body)
            .refreshed(is_waiting.then_some(REFRESH)),
    )
}

pub(crate) async fn accept(visit: &Visit) -> Result<Reply, Status> {
    let name = visit.required("namespace")?;
    let request = AcceptLedgerRequest {
        namespace: name.to_owned(),
        operation_id: visit.required("operation")?.to_owned(),
    };
    visit.act(request).await?;
    Ok(Reply::redirect(url::page(
        "/ledger",
        &[("namespace", name)],
    )))
}

async fn read(visit: &Visit, name: &str) -> Result<GetLedgerResponse, Status> {
    let mut ledger = GetLedgerResponse {
        next_page_token: visit.param("after").to_owned(),
        ..Default::default()
    };
    for _ in 0..PAGES_MAX {
        let request = GetLedgerRequest {
            namespace: name.to_owned(),
            operation_id: visit.param("operation").to_owned(),
            workflow_id: visit.param("workflow_id").to_owned(),
            next_page_token: ledger.next_page_token,
            ..Default::default()
        };
        let page = visit.call(request).await?;
        ledger.coverage.extend(page.coverage);
        ledger.entries.extend(page.entries);
        ledger.next_page_token = page.next_page_token;
        if ledger.next_page_token.is_empty() || ENTRIES_WANTED <= ledger.entries.len() {
            break;
        }
    }
    Ok(ledger)
}

fn coverage(visit: &Visit, name: &str, coverage: &LedgerCoverage) -> Markup {
    if coverage.is_lossless {
        return lossless(name, coverage);
    }
    let source = &coverage.source_cluster;
    let (tone, title) = match coverage.state() {
        CoverageState::Complete => (
            Tone::Good,
            format!("Complete: {source} has delivered every write"),
        ),
        CoverageState::SourceLost => (
            Tone::Bad,
            format!("Incomplete: the database of {source} was lost or restored"),
        ),
        CoverageState::Expired => (
            Tone::Neutral,
            "Expired: the entries were deleted".to_owned(),
        ),
        _ => (Tone::Warn, format!("Incomplete: waiting for {source}")),
    };
    widgets::notice(
        tone,
        &title,
        html! {
            p {
                a href=(url::operation(name, &coverage.operation_id)) { "Forced failover" }
                " at " (format::moment(coverage.failover_time.as_ref())) " UTC. "
                @if tone != Tone::Good {
                    @if let Some(guarantee) = coverage.claimed_guarantee() { "At the failover: " (guarantee) ". Otherwise: " }
                    @match &coverage.window {
                        Some(window) => {
                            "Writes after " (format::moment(window.complete_through.as_ref())) " UTC may be missing."
                        }
                        None => { "Any write may be missing." }
                    }
                }
            }
            @if !coverage.accepted_by.is_empty() {
                p.muted { "Accepted by " (coverage.accepted_by) "." }
            } @else if tone != Tone::Good && !visit.is_read_only() {
                details {
                    summary { "Accept the incomplete ledger" }
                    form.form method="post" action=(url::page("/ledger/accept", &[])) {
                        p { "This ends the warning. First reconcile that period with your clients' records." }
                        input type="hidden" name="namespace" value=(name);
                        input type="hidden" name="operation" value=(coverage.operation_id);
                        (REASON.text(visit, ""))
                        div.actions { button.button { "Accept" } }
                        (Command::new(visit, "ledger accept").option("--namespace", name)
                            .option("--operation", &coverage.operation_id))
                    }
                }
            }
        },
    )
}

fn lossless(name: &str, coverage: &LedgerCoverage) -> Markup {
    let source = &coverage.source_cluster;
    let body = html! {
        p {
            a href=(url::operation(name, &coverage.operation_id)) { "Automatic failover" }
            " at " (format::moment(coverage.failover_time.as_ref())) " UTC. " (widgets::sentence(&coverage.guarantee))
        }
        p.muted {
            "Unacknowledged writes and repeated work: "
            @match coverage.state() {
                CoverageState::Complete => { (source) " has reported all of them." }
                CoverageState::SourceLost => { (source) " can no longer report them." }
                CoverageState::Expired => { "the entries have expired." }
                _ => { (source) " has yet to report them." }
            }
        }
    };
    widgets::notice(Tone::Good, "No acknowledged write was lost", body)
}

/// The server cannot know whether such a task has run local activities.
fn is_unfinished_task(entry: &LedgerEntry) -> bool {
    entry.event_type() == EventType::WorkflowTaskScheduled
        && entry.side_effect() == SideEffect::ActivityMayRunTwice
}

fn totals(entries: &[LedgerEntry], is_whole: bool) -> Markup {
    let figure = |label, note: &str, holds: &dyn Fn(&LedgerEntry) -> bool| {
        let count = format::number(entries.iter().filter(|entry| holds(entry)).count());
        (
            label,
            html! { (count) @if !is_whole { small { " on this page" } } },
            note.to_owned(),
        )
    };
    widgets::figures([
        figure("Discarded", "Send again if they still apply", &|e| {
            is_write(e.event_type()) && e.disposition() == Disposition::Discarded
        }),
        figure("Side effects", "Check each one", &|e| {
            e.side_effect() != SideEffect::Unspecified && !is_unfinished_task(e)
        }),
        figure("Superseded", "The workflow went on without them", &|e| {
            is_write(e.event_type()) && e.disposition() == Disposition::Superseded
        }),
        figure("Unconfirmed", "No caller saw them succeed", &|e| {
            e.disposition() == Disposition::Unconfirmed
        }),
        figure("Kept or reapplied", "In the surviving history", &|e| {
            is_write(e.event_type())
                && matches!(e.disposition(), Disposition::Kept | Disposition::Reapplied)
        }),
    ])
}

pub(crate) fn disposition(entry: &LedgerEntry) -> Markup {
    let tone = match entry.disposition() {
        Disposition::Kept | Disposition::Reapplied => Tone::Good,
        Disposition::Superseded | Disposition::Unconfirmed => Tone::Neutral,
        Disposition::Discarded => Tone::Bad,
        Disposition::Pending => Tone::Busy,
        Disposition::Unspecified => Tone::Unknown,
    };
    widgets::badge(
        tone,
        &format::words(entry.disposition().as_str_name(), "DISPOSITION_"),
    )
}

fn table(name: &str, entries: &[LedgerEntry]) -> Markup {
    let rows = entries.iter().map(|entry| {
        let run = [("namespace", name), ("workflow_id", &entry.workflow_id), ("run_id", &entry.run_id)];
        [
            html! { a.name href=(url::page("/branches", &run)) { (entry.workflow_id) } small { "Event " (entry.event_id) } },
            html! { (format::words(entry.event_type().as_str_name(), "EVENT_TYPE_")) small { (entry.name) } },
            disposition(entry),
            html! {
                @if is_unfinished_task(entry) {
                    p.muted { "Its local activities, if any, may run twice." }
                } @else if entry.side_effect() != SideEffect::Unspecified {
                    p { (widgets::state(Tone::Warn, &format::words(entry.side_effect().as_str_name(), "SIDE_EFFECT_"))) }
                }
                @if entry.reapplied_event_id != 0 { "As event " (entry.reapplied_event_id) ". " }
                (widgets::sentence(&entry.detail))
                @if !entry.request_id.is_empty() { small { "Request " (entry.request_id) } }
                @if !entry.update_id.is_empty() { small { "Update " (entry.update_id) } }
            },
            html! { (widgets::time(entry.event_time.as_ref())) small { (entry.identity) } },
        ]
    });
    widgets::table(
        [
            "Workflow",
            "Write",
            "Disposition",
            "Detail",
            "Written (UTC)",
        ],
        rows,
    )
}
