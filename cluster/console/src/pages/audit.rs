//! This cluster's audit log, newest first. An action and its result share a row.

pub(super) mod change;

use cluster_audit_entry::{Entry, Proof};
use maud::{Markup, html};
use proto_messages::meridian::audit::v1::ListAuditEntriesRequest;
use tonic::Status;

use crate::{
    command::Command,
    layout::{Page, Section},
    url,
    visit::Visit,
    widgets::{self, Icon, Tone},
};

const ENTRIES: i32 = 60;

pub(crate) async fn page(visit: &Visit) -> Result<Page, Status> {
    let log = match visit.is_read_only() {
        true => widgets::needs_admin("read the audit log"),
        false => log(visit).await?,
    };
    let body = html! {
        (widgets::heading(&[], html! { "Audit log" },
            html! { span.muted { "The command below also lists other clusters' entries." } }))
        div.card.audit { (log) }
        (Command::new(visit, "audit list"))
    };
    Ok(Page::new("Audit log", Section::Audit, body))
}

async fn log(visit: &Visit) -> Result<Markup, Status> {
    let read = |after_id, page_size| {
        visit.call(ListAuditEntriesRequest {
            after_id,
            page_size,
            copy_of: String::new(),
        })
    };
    let last: i64 = match visit.param("through") {
        "" => read(0, 1).await?.last_id,
        id => id
            .parse()
            .map_err(|_| Status::invalid_argument("The parameter `through` is not a number."))?,
    };
    let after = last.saturating_sub(ENTRIES.into()).max(0);
    // The later entries hold the results of this page's last actions.
    let lines = read(after, 2 * ENTRIES).await?.entries;
    let entries = lines
        .iter()
        .map(|line| Entry::parse(line))
        .collect::<Result<Vec<_>, _>>();
    let entries = entries
        .map_err(|error| Status::data_loss(format!("cannot parse an audit entry: {error}")))?;
    let actions = entries
        .iter()
        .rev()
        .filter(|entry| entry.id <= last && entry.ends == 0);
    let rows = Vec::from_iter(actions.map(|action| {
        cells(
            action,
            entries
                .iter()
                .find(|entry| entry.ends == action.id)
                .unwrap_or(action),
        )
    }));
    let has_older = 0 < after && entries.first().is_some_and(|first| first.id == after + 1);
    Ok(html! {
        @if rows.is_empty() {
            (widgets::empty(Icon::List, "No entries", "Changes of namespaces and clusters appear here."))
        } @else {
            (widgets::table(["Action", "Result", "Change", "By", "Time (UTC)"], rows))
        }
        @if has_older {
            footer.pager { a.button href=(url::page("/audit", &[("through", &after.to_string())])) { "Older" } }
        }
    })
}

fn cells(action: &Entry, end: &Entry) -> [Markup; 5] {
    let proof = match action.proof {
        Proof::None => "Not authenticated",
        Proof::Token => "Token",
        Proof::Certificate => "Certificate",
        Proof::Server => "Server",
    };
    let time = action.at.get(..19).unwrap_or(&action.at).replace('T', " ");
    let change = change::describe(&action.what, &action.before, &end.after);
    let title = change.as_ref().map_or(&*action.what, |change| change.title);
    [
        html! {
            span.name { (title) }
            small { (action.target) @if title != action.what { " (" (action.what) ")" } }
        },
        match end.result.as_str() {
            "done" => widgets::state(Tone::Good, "Done"),
            "" => widgets::state(Tone::Unknown, "Not recorded"),
            cause if cause.starts_with("refused") => {
                html! { (widgets::state(Tone::Bad, "Refused")) small { (cause) } }
            }
            cause => html! { (widgets::state(Tone::Bad, "Failed")) small { (cause) } },
        },
        html! {
            @if let Some(change) = &change {
                (change.sentences)
            } @else {
                (end.after)
                @if !action.before.is_empty() { small { "Before: " (action.before) } }
            }
            @if !action.why.is_empty() { small { "Reason: " (action.why) } }
        },
        html! { (action.who) small { (proof) } },
        html! { span.time { (time) } small { "Entry " (action.id) } },
    ]
}
