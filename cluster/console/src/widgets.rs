//! The building blocks of pages. A state always has an icon and a word, and never only a colour.

use maud::{Markup, Render, html};
use proto_messages::temporal::api::errordetails::v1::PermissionDeniedFailure;
use tonic::{Code, Status};

use crate::{format, visit::Visit};

/// A longer message is folded.
const MESSAGE_CHARS_MAX: usize = 90;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Tone {
    Good,
    Warn,
    Bad,
    Busy,
    Unknown,
    Neutral,
}

#[derive(Clone, Copy)]
pub(crate) enum Icon {
    Success,
    Warning,
    Failure,
    Spinner,
    Unknown,
    Dash,
    Lock,
    Theme,
    Server,
    List,
}

/// A labelled text input. Its value also becomes the option `flag` of the form's command.
pub(crate) struct Field<'a> {
    pub name: &'a str,
    pub flag: &'a str,
    pub label: &'a str,
    pub hint: &'a str,
}

pub(crate) const REASON: Field = Field {
    name: "reason",
    flag: "--reason",
    label: "Reason",
    hint: "Recorded in the audit log.",
};

impl Tone {
    pub fn class(self) -> &'static str {
        match self {
            Self::Good => "good",
            Self::Warn => "warn",
            Self::Bad => "bad",
            Self::Busy => "busy",
            Self::Unknown | Self::Neutral => "neutral",
        }
    }

    pub fn icon(self) -> Icon {
        match self {
            Self::Good => Icon::Success,
            Self::Warn => Icon::Warning,
            Self::Bad => Icon::Failure,
            Self::Busy => Icon::Spinner,
            Self::Unknown => Icon::Unknown,
            Self::Neutral => Icon::Dash,
        }
    }
}

impl Render for Icon {
    fn render(&self) -> Markup {
        const CIRCLE: &str = "M8 1.5a6.5 6.5 0 1 0 0 13a6.5 6.5 0 0 0 0-13z";
        let (outline, inside) = match self {
            Self::Success => (CIRCLE, "M5.2 8.2l2 2 3.6-4.2"),
            Self::Warning => ("M8 2l6.5 11.5h-13z", "M8 6.5v3M8 11.4v.1"),
            Self::Failure => (
                "M5.3 1.5h5.4l3.8 3.8v5.4l-3.8 3.8h-5.4l-3.8-3.8v-5.4z",
                "M6 6l4 4M10 6l-4 4",
            ),
            Self::Spinner => ("M8 2a6 6 0 1 1-6 6", ""),
            Self::Unknown => (CIRCLE, "M6.2 6.4a1.8 1.8 0 1 1 1.8 1.9v.6M8 11.2v.1"),
            Self::Dash => (CIRCLE, "M5.5 8h5"),
            Self::Lock => ("M3.5 7h9v7h-9z", "M5.5 7v-2.5a2.5 2.5 0 0 1 5 0v2.5"),
            Self::Theme => (CIRCLE, "M8 1.5v13M8 5l3-2.5M8 8.5l5.2-4.3M8 12l6.4-5.3"),
            Self::Server => (
                "M2 2.5h12v4.5h-12zM2 9h12v4.5h-12z",
                "M4.5 4.75h.1M4.5 11.25h.1",
            ),
            Self::List => ("M5.5 4h8M5.5 8h8M5.5 12h8", "M2.5 4h.1M2.5 8h.1M2.5 12h.1"),
        };
        html! {
            svg.icon.spin[matches!(self, Self::Spinner)] viewBox="0 0 16 16" aria-hidden="true" {
                path d={ (outline) (inside) } {}
            }
        }
    }
}

impl Field<'_> {
    /// A text input that holds the request's parameter.
    pub fn text(&self, visit: &Visit, placeholder: &str) -> Markup {
        html! {
            label.field {
                span { (self.label) }
                input type="text" name=(self.name) value=(visit.param(self.name))
                    placeholder=(placeholder) data-flag=(self.flag) autocomplete="off";
                small { (prose(self.hint)) }
            }
        }
    }

    pub fn checkbox(&self, visit: &Visit) -> Markup {
        html! {
            label.check {
                input type="checkbox" name=(self.name) checked[visit.flag(self.name)] data-flag=(self.flag);
                span { (self.label) small { (self.hint) } }
            }
        }
    }
}

/// The input in which the operator types `expected` to confirm an action that can lose writes.
pub(crate) fn confirmation(expected: &str) -> Markup {
    html! {
        label.field {
            span { "To confirm, type " code { (expected) } }
            input type="text" name="confirm" required autocomplete="off" spellcheck="false"
                autocapitalize="off" data-expect=(expected);
        }
    }
}

/// A filled label for the main state of a row or a page.
pub(crate) fn badge(tone: Tone, text: &str) -> Markup {
    html! { span.badge.(tone.class()) { (tone.icon()) (text) } }
}

/// A quieter state: only the icon has a colour.
pub(crate) fn state(tone: Tone, text: &str) -> Markup {
    html! { span.state.(tone.class()) { (tone.icon()) (text) } }
}

pub(crate) fn notice(tone: Tone, title: &str, body: Markup) -> Markup {
    html! {
        div.notice.(tone.class()) { (tone.icon()) div { strong { (title) } div { (body) } } }
    }
}

pub(crate) fn empty(icon: Icon, title: &str, text: &str) -> Markup {
    html! { div.empty { (icon) h3 { (title) } p { (prose(text)) } } }
}

pub(crate) fn needs_admin(action: &str) -> Markup {
    let text = format!("You can view this cluster. To {action}, you need `temporal-system:admin`.");
    empty(Icon::Lock, "This needs permission", &text)
}

/// Stands in for a section whose call failed, so that the rest of the page still works.
pub(crate) fn failed(status: &Status) -> Markup {
    let (icon, title) = match status.code() {
        Code::PermissionDenied => (Icon::Lock, "This needs permission"),
        _ => (Icon::Unknown, "Not available"),
    };
    html! { div.empty { (icon) h3 { (title) } (folded(&cause(status))) } }
}

/// The text of an error. A refusal has the missing permission in its details.
pub(crate) fn cause(status: &Status) -> String {
    match cluster_rpc::status::decode_detail::<PermissionDeniedFailure>(status) {
        Some(failure) if !failure.reason.is_empty() => failure.reason,
        _ => status.message().to_owned(),
    }
}

/// Sets text between backticks as code.
pub(crate) fn prose(text: &str) -> Markup {
    let is_balanced = text.matches('`').count().is_multiple_of(2);
    html! {
        @if is_balanced {
            @for (index, part) in text.split('`').enumerate() {
                @if index % 2 == 1 { code { (part) } } @else { (part) }
            }
        } @else { (text) }
    }
}

/// Shows a server's message as a sentence. A leading name keeps its case.
pub(crate) fn sentence(text: &str) -> Markup {
    const WORDS: [&str; 16] = [
        "a",
        "after",
        "arming",
        "automatic",
        "in",
        "its",
        "synchronous",
        "all",
        "both",
        "call",
        "cannot",
        "failover",
        "no",
        "the",
        "workers",
        "writes",
    ];
    let is_word = text
        .split_once(' ')
        .is_some_and(|(first, _)| WORDS.contains(&first));
    let text = if is_word {
        format::capitalized(text)
    } else {
        text.to_owned()
    };
    html! { (prose(&text)) @if !text.is_empty() && !text.ends_with('.') { "." } }
}

/// Shows the first clause of a server's long message, and the whole message on request.
pub(crate) fn folded(text: &str) -> Markup {
    let Some((limit, _)) = text.char_indices().nth(MESSAGE_CHARS_MAX) else {
        return html! { @if !text.is_empty() { p.message { (sentence(text)) } } };
    };
    let start = &text[..limit];
    let clause_end = [": ", "; ", ". ", ", so "]
        .iter()
        .filter_map(|mark| start.find(mark))
        .min();
    html! {
        details.message {
            summary {
                @match clause_end {
                    Some(end) => (sentence(&start[..end])),
                    None => { (start.rsplit_once(' ').map_or(start, |(words, _)| words)) "…" }
                }
            }
            p { (sentence(text)) }
        }
    }
}

/// The title of a page, below the links to its parents.
pub(crate) fn heading(parents: &[(&str, &str)], title: Markup, actions: Markup) -> Markup {
    html! {
        div.heading {
            div {
                @if !parents.is_empty() {
                    nav.crumbs aria-label="Breadcrumb" {
                        @for (name, address) in parents { a href=(address) { (name) } }
                    }
                }
                h1 { (title) }
            }
            div.actions { (actions) }
        }
    }
}

pub(crate) fn card(title: &str, aside: Markup, body: Markup) -> Markup {
    html! { section.card { header { h2 { (title) } div.aside { (aside) } } (body) } }
}

/// A row of key figures, each with a label and a note.
pub(crate) fn figures(all: impl IntoIterator<Item = (&'static str, Markup, String)>) -> Markup {
    html! {
        dl.figures {
            @for (label, value, note) in all {
                div { dt { (label) } dd.value { (value) } dd.note { (note) } }
            }
        }
    }
}

/// Labelled values. Empty ones are left out.
pub(crate) fn facts(all: &[(&str, String)]) -> Markup {
    html! {
        dl.facts {
            @for (label, value) in all.iter().filter(|(_, value)| !value.is_empty()) {
                div { dt { (label) } dd { (value) } }
            }
        }
    }
}

/// A table that becomes a list on narrow screens.
pub(crate) fn table<const N: usize>(
    columns: [&str; N],
    rows: impl IntoIterator<Item = [Markup; N]>,
) -> Markup {
    html! {
        div.table { table {
            thead { tr { @for column in columns { th scope="col" { (column) } } } }
            tbody {
                @for row in rows {
                    tr { @for (column, cell) in columns.iter().zip(row) { td data-label=(column) { div { (cell) } } } }
                }
            }
        } }
    }
}

pub(crate) fn time(at: Option<&prost_types::Timestamp>) -> Markup {
    html! { span.time { (format::moment(at)) } }
}

/// A move between two clusters.
pub(crate) fn route(from: &str, to: &str) -> Markup {
    html! { span.route { bdi { (from) } span aria-label="to" { " → " } bdi { (to) } } }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_message_is_folded_after_its_first_clause() {
        let cause = "é".repeat(MESSAGE_CHARS_MAX);
        assert!(!folded(&cause).into_string().contains("<details"));
        assert!(
            folded(&format!("a{cause}"))
                .into_string()
                .contains("…</summary>")
        );
        let html = folded(&format!("call to <b>:7233 failed: {cause}")).into_string();
        assert!(html.contains("<summary>Call to &lt;b&gt;:7233 failed.</summary>"));
        assert!(html.contains(&cause));
    }

    #[test]
    fn prose_marks_code_and_escapes_everything() {
        let html = prose("<b> `<i>` &").into_string();
        assert_eq!(html, "&lt;b&gt; <code>&lt;i&gt;</code> &amp;");
        assert_eq!(prose("a ` b").into_string(), "a ` b");
    }
}
