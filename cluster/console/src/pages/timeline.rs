//! A namespace's outages, decisions and armings, newest first, each with its recorded evidence.
//!
//! Decisions come from the operations. Armings, changes of protection and outages of the witness come
//! from the audit logs, which only administrators may read.

use cluster_audit_entry::Entry;
use futures::future::join_all;
use maud::{Markup, html};
use namespaces_keys::Setting;
use proto_failover::meridian::failover::v1::{
    GetStatusResponse, ListOperationsRequest, Operation, OperationKind, Outcome,
};
use proto_messages::meridian::audit::v1::ListAuditEntriesRequest;
use tonic::Status;

use super::{audit::change::describe_protection, namespace, operation};
use crate::{
    command::Command,
    format,
    layout::{Page, Section},
    readiness::Namespace,
    url,
    visit::Visit,
    widgets::{self, Icon, Tone},
};

const EVENTS_SHOWN: usize = 50;
/// How many of the newest entries of each cluster's audit log are searched.
const ENTRIES_SEARCHED: i64 = 2_000;
/// The longest time between the start of a decision and its audit entry.
const DECISION_SECONDS_MAX: u64 = 30;

struct Event {
    time: prost_types::Timestamp,
    tone: Tone,
    body: Markup,
}

pub(crate) async fn page(visit: &Visit) -> Result<Page, Status> {
    let namespace = namespace::describe(visit).await?;
    let name = &namespace.name;
    let request = ListOperationsRequest {
        namespace: name.clone(),
        page_size: EVENTS_SHOWN as i32,
        ..Default::default()
    };
    let operations = visit.call(request).await?.operations;
    let mut events = Vec::from_iter(operations.iter().map(of_operation));
    let mut failure = None;
    let scope = if visit.is_read_only() {
        "To see armings and changes of protection, you need `temporal-system:admin`.".to_owned()
    } else {
        let clusters = namespace.standbys.iter().chain([&namespace.active]);
        let reads = Vec::from_iter(clusters.map(|cluster| newest_entries(visit, cluster)));
        for log in join_all(reads).await {
            match log {
                Ok(entries) => events.extend(of_log(&entries, &namespace, &operations)),
                Err(status) => failure = Some(widgets::cause(&status)),
            }
        }
        format!(
            "From the operations, and the last {} audit entries of each cluster",
            format::number(ENTRIES_SEARCHED)
        )
    };
    events.sort_by_key(|event| (event.time.seconds, event.time.nanos));
    events.reverse();
    events.truncate(EVENTS_SHOWN);
    let shown = if events.is_empty() {
        widgets::empty(
            Icon::List,
            "No events",
            "Failovers, losses of the standby and armings appear here.",
        )
    } else {
        list(&events)
    };
    let body = html! {
        (namespace::heading(name, html! {}))
        (namespace::tabs(name, "/timeline"))
        @if let Some(cause) = failure { (widgets::notice(Tone::Warn, "An audit log could not be read", widgets::folded(&cause))) }
        (widgets::card("Latest events (UTC)", html! { span { (widgets::prose(&scope)) } }, shown))
        (Command::new(visit, "failover list").option("--namespace", name))
    };
    Ok(Page::new(
        format!("Timeline of {name}"),
        Section::Overview,
        body,
    ))
}

/// The overview's card for the newest operation.
pub(super) fn last_event(status: &GetStatusResponse) -> Markup {
    html! {
        @if let Some(operation) = &status.last_operation {
            @let name = operation.request.as_ref().map_or("", |request| &request.namespace);
            @let link = html! { a.name href=(url::page("/timeline", &[("namespace", name)])) { "Timeline of " (name) } };
            (widgets::card("Last event", link, list(&[of_operation(operation)])))
        }
        @if !status.operations_error.is_empty() {
            (widgets::notice(Tone::Warn, "Some events could not be read", widgets::folded(&status.operations_error)))
        }
    }
}

fn list(events: &[Event]) -> Markup {
    html! {
        ol.timeline.history {
            @for event in events {
                li.(event.tone.class()) { (event.tone.icon()) div { (event.body) } (widgets::time(Some(&event.time))) }
            }
        }
    }
}

fn of_operation(operation: &Operation) -> Event {
    let request = operation.request.clone().unwrap_or_default();
    let is_outage = matches!(
        request.kind(),
        OperationKind::Automatic | OperationKind::ContinueAlone
    );
    let is_planned =
        request.kind() == OperationKind::Switchover && operation.outcome() == Outcome::Done;
    let body = html! {
        p {
            a.name href=(url::operation(&request.namespace, &operation.id)) { (operation::kind(&request)) } " "
            @if request.kind() == OperationKind::ContinueAlone {
                (operation.source_cluster) @if request.dry_run { " would have" } " continued alone"
            } @else {
                (widgets::route(&operation.source_cluster, &request.target_cluster)) " " (operation::outcome(operation))
            }
        }
        @if is_outage { p.muted { "Evidence: " (request.reason) } } @else { (author(&operation.actor, &request.reason)) }
        (widgets::folded(&operation.detail))
    };
    Event {
        time: operation.start_time.unwrap_or_default(),
        tone: if is_planned { Tone::Good } else { Tone::Warn },
        body,
    }
}

fn author(who: &str, reason: &str) -> Markup {
    html! {
        p.muted {
            @if !who.is_empty() { "By " bdi { (who) } ". " }
            @if !reason.is_empty() { "Reason: " bdi { (reason) } }
        }
    }
}

fn of_log(entries: &[Entry], namespace: &Namespace, operations: &[Operation]) -> Vec<Event> {
    let mut events = Vec::new();
    for (index, action) in entries.iter().enumerate() {
        if action.ends != 0 || !concerns(action, namespace) {
            continue;
        }
        let end = entries[index..]
            .iter()
            .find(|entry| entry.ends == action.id)
            .unwrap_or(action);
        if end.result == "done" && !operations.iter().any(|one| is_same_decision(action, one)) {
            events.extend(of_action(action, end));
        }
    }
    events
}

fn concerns(action: &Entry, namespace: &Namespace) -> bool {
    match action.what.as_str() {
        // A cluster has one witness for all namespaces.
        "WitnessLost" | "WitnessReturned" => namespace.automatic != Setting::Off,
        _ => [&namespace.name, &namespace.id].contains(&&action.namespace),
    }
}

/// The standby is down when the active cluster continues alone, so it may get only the audit entry.
fn is_same_decision(action: &Entry, operation: &Operation) -> bool {
    let start = operation.start_time.unwrap_or_default();
    let is_near =
        |time: prost_types::Timestamp| time.seconds.abs_diff(start.seconds) <= DECISION_SECONDS_MAX;
    action.what == "ContinueAlone"
        && action.cluster == operation.coordinator
        && action.at.parse().is_ok_and(is_near)
        && operation.request.as_ref().is_some_and(|request| {
            request.kind() == OperationKind::ContinueAlone && action.why.ends_with(&request.reason)
        })
}

/// Returns `None` for an action that does not concern the protection.
fn of_action(action: &Entry, end: &Entry) -> Option<Event> {
    // The server's own reasons have this form.
    let (step, evidence) = action.why.split_once(": ").unwrap_or((&action.why, ""));
    let evidence = html! { @if !evidence.is_empty() { p.muted { "Evidence: " (evidence) } } };
    let (tone, title, detail) = match action.what.as_str() {
        "AdvanceSynchronousReplication" => (Tone::Good, format::capitalized(step), evidence),
        "ContinueAlone" => (Tone::Warn, "Loss of the standby".to_owned(), evidence),
        "WitnessLost" => (Tone::Warn, "Loss of the witness".to_owned(), evidence),
        "WitnessReturned" => (Tone::Good, "Return of the witness".to_owned(), evidence),
        "UpdateNamespace" | "OverrideWitness" => (
            Tone::Neutral,
            describe_change(&end.after)?,
            author(&action.who, &action.why),
        ),
        _ => return None,
    };
    Some(Event {
        time: action.at.parse().ok()?,
        tone,
        body: html! { strong { (title) } span.muted { " · " (action.cluster) } (detail) },
    })
}

/// Describes the new durability and policy in an entry's "changed KEY from OLD to NEW, ...".
fn describe_change(after: &str) -> Option<String> {
    let changes = after
        .split("; ")
        .find_map(|part| part.strip_prefix("changed "))?;
    let titles = Vec::from_iter(changes.split(", ").filter_map(describe_protection));
    (!titles.is_empty()).then(|| titles.join(". "))
}

/// Reads the end of this cluster's log, or of its copy of another cluster's log.
async fn newest_entries(visit: &Visit, cluster: &str) -> Result<Vec<Entry>, Status> {
    let is_own = cluster == visit.cluster();
    let read = |after_id, page_size| {
        let copy_of = if is_own { "" } else { cluster }.to_owned();
        visit.call(ListAuditEntriesRequest {
            after_id,
            page_size,
            copy_of,
        })
    };
    let mut last = read(0, 1).await?.last_id;
    // A copy does not report its end. Find it with steps that grow until they overshoot.
    let mut step = i64::from(!is_own);
    while 0 < step {
        let page = read(last + step - 1, 1).await?;
        if page.entries.is_empty() {
            step /= 2;
        } else {
            last = page.last_id;
            step *= 2;
        }
    }
    let mut after = (last - ENTRIES_SEARCHED).max(0);
    let mut entries = Vec::new();
    while after < last {
        let page = read(after, 0).await?;
        if page.entries.is_empty() {
            break;
        }
        after = page.last_id;
        for line in &page.entries {
            let entry = Entry::parse(line).map_err(|error| {
                Status::data_loss(format!("cannot parse an audit entry: {error}"))
            })?;
            if is_own {
                after = entry.id;
            }
            entries.push(entry);
        }
    }
    Ok(entries)
}
