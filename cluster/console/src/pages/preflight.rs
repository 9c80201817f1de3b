//! The preflight report. The namespace page loads it from here, because it can take seconds.

use maud::{Markup, html};
use proto_failover::meridian::failover::v1::{
    CheckResult, CheckStatus, PreflightReport, PreflightRequest, Severity, Verdict,
};
use tonic::Status;

use super::namespace;
use crate::{
    command::Command,
    format,
    layout::{Page, Section},
    visit::Visit,
    widgets::{self, Tone},
};

pub(crate) async fn run(visit: &Visit) -> Result<PreflightReport, Status> {
    let request = PreflightRequest {
        namespace: visit.required("namespace")?.to_owned(),
        target_cluster: visit.required("to")?.to_owned(),
        strict: false,
    };
    Ok(visit.call(request).await?.report.unwrap_or_default())
}

pub(crate) async fn page(visit: &Visit) -> Result<Page, Status> {
    let (name, to) = (visit.required("namespace")?, visit.required("to")?);
    let body = html! {
        (namespace::subheading(name, html! { "Preflight for " (to) }, html! {}))
        div #preflight {
            @match run(visit).await {
                Ok(report) => (card(&report)),
                Err(status) => (widgets::card("Preflight", html! {}, widgets::failed(&status))),
            }
        }
        (Command::new(visit, "preflight").option("--namespace", name).option("--to", to))
    };
    Ok(Page::new(
        format!("Preflight of {name}"),
        Section::Overview,
        body,
    ))
}

/// Lists the checks that did not pass, and folds the others away.
pub(crate) fn card(report: &PreflightReport) -> Markup {
    let (passed, mut others): (Vec<_>, Vec<_>) = report
        .checks
        .iter()
        .partition(|check| check.status() == CheckStatus::Pass);
    others.sort_by_key(|check| (check.status() != CheckStatus::Fail, -check.severity));
    let (unknown, failed): (Vec<_>, Vec<_>) = others
        .into_iter()
        .partition(|check| check.status() != CheckStatus::Fail);
    let verdict = match report.verdict() {
        Verdict::Go => widgets::badge(Tone::Good, "Go"),
        Verdict::GoWithLoss => widgets::badge(Tone::Warn, "Go with loss"),
        Verdict::NoGo => widgets::badge(Tone::Bad, "No go"),
        Verdict::Unspecified => widgets::badge(Tone::Unknown, "Unknown"),
    };
    let body = html! {
        (checks(&failed))
        @for (group, tone, text) in [(unknown, Tone::Unknown, "could not be made"), (passed, Tone::Good, "passed")] {
            @if !group.is_empty() {
                details.group {
                    summary { (widgets::state(tone, &format!("{} {text}", format::counted(group.len(), "check")))) }
                    (checks(&group))
                }
            }
        }
    };
    let aside = html! { span.time { (format::moment(report.time.as_ref())) " UTC" } (verdict) };
    widgets::card("Preflight", aside, body)
}

fn checks(checks: &[&CheckResult]) -> Markup {
    html! {
        ul.checks {
            @for check in checks {
                @let (tone, result) = match (check.status(), check.severity()) {
                    (CheckStatus::Pass, _) => (Tone::Good, "Passed"),
                    (CheckStatus::Fail, Severity::Blocker) => (Tone::Bad, "Blocker"),
                    (CheckStatus::Fail, Severity::Loss) => (Tone::Bad, "Loss"),
                    (CheckStatus::Fail, _) => (Tone::Warn, "Warning"),
                    _ => (Tone::Unknown, "Unknown"),
                };
                li {
                    (widgets::state(tone, result))
                    strong { (check.name) }
                    div {
                        p { (widgets::sentence(&check.detail)) }
                        @if !check.remedy.is_empty() { p.remedy { (widgets::sentence(&check.remedy)) } }
                    }
                }
            }
        }
    }
}
