//! The frame around every page.

use std::time::Duration;

use http::StatusCode;
use maud::{DOCTYPE, Markup, html};
use tonic::{Code, Status};

use crate::{
    format,
    url::{self, ROOT},
    visit::Visit,
    widgets::{self, Icon},
};

/// How often a page with live data is refreshed.
pub(crate) const REFRESH: Duration = Duration::from_secs(2);
/// The same for a page that follows an action.
pub(crate) const REFRESH_FAST: Duration = Duration::from_millis(400);

/// The entries of the navigation bar.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Section {
    None,
    Overview,
    Plans,
    DeadLetters,
    Audit,
}

pub(crate) struct Page {
    pub status: StatusCode,
    title: String,
    section: Section,
    body: Markup,
    refresh: Option<Duration>,
}

pub(crate) enum Reply {
    Page(Page),
    Redirect { to: String, cookie: Option<String> },
}

impl Page {
    pub fn new(title: impl Into<String>, section: Section, body: Markup) -> Self {
        Self {
            status: StatusCode::OK,
            title: title.into(),
            section,
            body,
            refresh: None,
        }
    }

    pub fn with_status(self, status: StatusCode) -> Self {
        Self { status, ..self }
    }

    /// Makes the script fetch the page again after `delay`.
    pub fn refreshed(self, delay: impl Into<Option<Duration>>) -> Self {
        let refresh = delay.into();
        Self { refresh, ..self }
    }
}

impl Reply {
    pub fn redirect(to: String) -> Self {
        Self::Redirect { to, cookie: None }
    }
}

impl From<Page> for Reply {
    fn from(page: Page) -> Self {
        Self::Page(page)
    }
}

pub(crate) fn document(visit: &Visit, page: &Page) -> Markup {
    html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                title { (page.title) " · " (visit.cluster()) " · Meridian" }
                link rel="icon" href=(url::page("/icon.svg", &[]));
                link rel="stylesheet" href=(url::page("/console.css", &[]));
                // Not deferred, so that the theme is set before the first paint.
                script src=(url::page("/console.js", &[])) {}
            }
            body {
                a.skip href="#main" { "Skip to content" }
                (top_bar(visit, page.section))
                div #stale role="alert" hidden {
                    (Icon::Warning)
                    span {
                        strong { "This page is out of date. " }
                        "The console of " (visit.cluster()) " does not respond, and the data is "
                        span #stale-age aria-live="off" {} " old. If the cluster is down, open the console of another cluster."
                    }
                }
                main #main tabindex="-1" data-refresh=[page.refresh.map(|delay| delay.as_millis())] {
                    (page.body)
                    @if page.refresh.is_some() {
                        p.updated { span.pulse {} "Updated " (format::clock(visit.now())) " UTC" }
                    }
                }
            }
        }
    }
}

fn top_bar(visit: &Visit, current: Section) -> Markup {
    let sections = [
        (Section::Overview, "", "Overview"),
        (Section::Plans, "/plans", "Plans"),
        (Section::DeadLetters, "/dead-letters", "Dead letters"),
        (Section::Audit, "/audit", "Audit log"),
    ];
    let is_admitted = visit.contacts.is_some();
    html! {
        header.top { div.top-inner {
            a.brand href=(ROOT) {
                img src=(url::page("/icon.svg", &[])) alt="" width="22" height="22";
                "Meridian"
            }
            span.here title="The cluster that serves this console" { (visit.cluster()) }
            @if is_admitted {
                nav aria-label="Main" {
                    @for (section, path, name) in sections {
                        a href=(url::page(path, &[])) aria-current=[(section == current).then_some("page")] { (name) }
                    }
                }
            }
            div.account {
                @if let Some(caller) = visit.caller().filter(|_| is_admitted) {
                    span.user { (caller.subject()) }
                    @if visit.is_read_only() { span.tag { "Read-only" } }
                }
                @if visit.is_signed_in && is_admitted {
                    form method="post" action=(url::page("/sign-out", &[])) { button.quiet { "Sign out" } }
                }
                button.quiet.scripted #theme type="button" aria-label="Switch between light and dark" { (Icon::Theme) }
            }
        } }
    }
}

/// The page for a call that failed.
pub(crate) fn error_page(status: &Status) -> Page {
    let (icon, title) = match status.code() {
        Code::NotFound => (Icon::Unknown, "Not found"),
        Code::PermissionDenied => (Icon::Lock, "This needs permission"),
        Code::InvalidArgument | Code::FailedPrecondition | Code::AlreadyExists => {
            (Icon::Warning, "The request was rejected")
        }
        _ => (Icon::Failure, "The cluster cannot serve this page"),
    };
    let body = html! {
        div.card { div.empty {
            (icon)
            h1 { (title) }
            (widgets::folded(&widgets::cause(status)))
            @if status.code() == Code::Unavailable {
                p { "If this cluster or its database is down, open the console of another cluster." }
            }
            a.button href=(ROOT) { "Go to the overview" }
        } }
    };
    Page::new(title, Section::None, body).with_status(cluster_http::http_status(status.code()))
}
