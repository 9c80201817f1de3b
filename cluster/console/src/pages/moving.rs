//! The forms that start a switchover or a forced failover, each below its forecast.
//!
//! A form carries an idempotency key and the active cluster that it showed. A repeated submission
//! therefore finds the first operation, and a form that is out of date is refused.

use http::StatusCode;
use maud::{Markup, html};
use proto_failover::meridian::failover::v1::{
    OperationKind, Outcome, PreflightReport, StartOperationRequest, Verdict,
};
use tonic::{Code, Status};

use super::{namespace, operation, preflight};
use crate::{
    layout::{Page, Reply, Section},
    url,
    visit::Visit,
    widgets::{self, Field, REASON, Tone},
};

const MAX_PAUSE: Field = Field {
    name: "max_pause",
    flag: "--max-pause",
    label: "Longest write pause",
    hint: "If the target needs longer, the switchover is rolled back.",
};
const LOSS_WINDOW: Field = Field {
    name: "accept_loss_window",
    flag: "--accept-loss-window",
    label: "Longest loss window",
    hint: "Refuse if older writes may be missing. For example `5m`.",
};
const STRICT: Field = Field {
    name: "strict",
    flag: "--strict",
    label: "Refuse on warnings",
    hint: "Any preflight warning stops the operation.",
};
const ACCEPT_UNKNOWN: Field = Field {
    name: "accept_unknown",
    flag: "--accept-unknown",
    label: "Continue if the target cannot be verified",
    hint: "Runs that it is missing stay behind.",
};
const ACCEPT_PARTIAL: Field = Field {
    name: "accept_partial",
    flag: "--accept-partial",
    label: "Accept a partial replica",
    hint: "The target may be missing any number of older workflows.",
};

pub(crate) async fn switchover_page(
    visit: &Visit,
    problem: Option<Status>,
) -> Result<Page, Status> {
    let report = preflight::run(visit).await?;
    let (from, to) = (&report.active_cluster, &report.target_cluster);
    let forecast = match report.verdict() {
        Verdict::Go => expected_pause(visit, &report).await,
        _ => widgets::notice(
            Tone::Warn,
            "A switchover will probably be refused",
            html! {
                "It needs both clusters, and every run in " (to) ". If " (from) " is down, "
                a href=(url::moving("/failover", &report.namespace, to)) { "force a failover" } "."
            },
        ),
    };
    let fields = html! {
        p.muted { (from) " pauses writes until " (to) " has all of them. Then " (to) " becomes active." }
        (REASON.text(visit, ""))
        (MAX_PAUSE.text(visit, "5s"))
        (STRICT.checkbox(visit))
        @if report.verdict() != Verdict::Go { (ACCEPT_UNKNOWN.checkbox(visit)) }
    };
    Ok(form_page(
        visit,
        OperationKind::Switchover,
        &report,
        forecast,
        fields,
        problem,
    ))
}

pub(crate) async fn failover_page(visit: &Visit, problem: Option<Status>) -> Result<Page, Status> {
    let report = preflight::run(visit).await?;
    let (from, to) = (&report.active_cluster, &report.target_cluster);
    let forecast = html! {
        @if report.verdict() == Verdict::Go {
            (widgets::notice(Tone::Warn, &format!("{from} is healthy"), html! {
                "A " a href=(url::moving("/switchover", &report.namespace, to)) { "switchover" }
                " moves the namespace without loss. A forced failover leaves the newest writes behind."
            }))
        } @else if let Some(guarantee) = report.forecast.as_ref().and_then(|f| f.claimed_guarantee()) {
            (widgets::notice(Tone::Warn, "Replication is synchronous", html! { (guarantee) "." }))
        } @else {
            (widgets::notice(Tone::Bad, "A forced failover can lose or repeat recent work", html! {
                "Stop " (from) " or take it out of your load balancer first: while it is only cut off, it "
                "still accepts writes. The ledger lists each affected write once it returns."
            }))
        }
        (operation::forecast(&report))
    };
    let is_partial = report
        .forecast
        .as_ref()
        .is_some_and(|f| f.target_is_partial == Some(true));
    let fields = html! {
        p.muted { (to) " becomes active immediately, without waiting for " (from) "." }
        (REASON.text(visit, ""))
        (LOSS_WINDOW.text(visit, "No limit"))
        (STRICT.checkbox(visit))
        @if is_partial { (ACCEPT_PARTIAL.checkbox(visit)) }
        (widgets::confirmation(&report.namespace))
    };
    Ok(form_page(
        visit,
        OperationKind::Forced,
        &report,
        forecast,
        fields,
        problem,
    ))
}

pub(crate) async fn switch_over(visit: &Visit) -> Result<Reply, Status> {
    match start(visit, OperationKind::Switchover).await {
        Err(status) if status.code() == Code::InvalidArgument => {
            Ok(switchover_page(visit, Some(status)).await?.into())
        }
        started => started,
    }
}

pub(crate) async fn fail_over(visit: &Visit) -> Result<Reply, Status> {
    let started = match visit.param("confirm") == visit.required("namespace")? {
        true => start(visit, OperationKind::Forced).await,
        false => Err(Status::invalid_argument(
            "The confirmation must be the name of the namespace.",
        )),
    };
    match started {
        Err(status) if status.code() == Code::InvalidArgument => {
            Ok(failover_page(visit, Some(status)).await?.into())
        }
        started => started,
    }
}

async fn start(visit: &Visit, kind: OperationKind) -> Result<Reply, Status> {
    let namespace = visit.required("namespace")?;
    let request = StartOperationRequest {
        namespace: namespace.to_owned(),
        target_cluster: visit.required("to")?.to_owned(),
        kind: kind.into(),
        reason: visit.param(REASON.name).to_owned(),
        idempotency_key: visit.required("key")?.to_owned(),
        expected_active_cluster: visit.required("from")?.to_owned(),
        strict: visit.flag(STRICT.name),
        max_pause: visit.duration(MAX_PAUSE.name)?,
        accept_unknown: visit.flag(ACCEPT_UNKNOWN.name),
        accept_loss_window: visit.duration(LOSS_WINDOW.name)?,
        accept_partial: visit.flag(ACCEPT_PARTIAL.name),
        ..Default::default()
    };
    let operation = visit.act(request).await?.operation.unwrap_or_default();
    Ok(Reply::redirect(url::operation(namespace, &operation.id)))
}

fn request(kind: OperationKind, report: &PreflightReport) -> StartOperationRequest {
    StartOperationRequest {
        namespace: report.namespace.clone(),
        target_cluster: report.target_cluster.clone(),
        kind: kind.into(),
        expected_active_cluster: report.active_cluster.clone(),
        ..Default::default()
    }
}

/// Makes a dry run, which only administrators may do.
async fn expected_pause(visit: &Visit, report: &PreflightReport) -> Markup {
    if visit.is_read_only() {
        return html! {};
    }
    let dry_run = StartOperationRequest {
        dry_run: true,
        ..request(OperationKind::Switchover, report)
    };
    let cause = match visit
        .call(dry_run)
        .await
        .map(|r| r.operation.unwrap_or_default())
    {
        Ok(operation) if operation.outcome() == Outcome::Ready => {
            let forecasts = operation
                .steps
                .iter()
                .filter(|step| step.name == "forecast");
            let body = html! { @for step in forecasts { p { (widgets::sentence(&step.detail)) } } };
            return widgets::notice(
                Tone::Good,
                "The dry run passed, and no write will be lost",
                body,
            );
        }
        Ok(operation) => operation.detail,
        Err(status) => widgets::cause(&status),
    };
    widgets::notice(
        Tone::Warn,
        "The dry run did not pass",
        widgets::sentence(&cause),
    )
}

fn form_page(
    visit: &Visit,
    kind: OperationKind,
    report: &PreflightReport,
    forecast: Markup,
    fields: Markup,
    problem: Option<Status>,
) -> Page {
    let (name, from, to) = (
        &report.namespace,
        &report.active_cluster,
        &report.target_cluster,
    );
    let (path, title, style) = match kind {
        OperationKind::Forced => ("/failover", format!("Force failover to {to}"), "danger"),
        _ => ("/switchover", format!("Switch over to {to}"), "primary"),
    };
    let form = html! {
        form.form method="post" action=(url::page(path, &[])) {
            @if let Some(problem) = &problem {
                (widgets::notice(Tone::Bad, "Nothing was started", widgets::sentence(problem.message())))
            }
            input type="hidden" name="namespace" value=(name);
            input type="hidden" name="from" value=(from);
            input type="hidden" name="to" value=(to);
            input type="hidden" name="key" value={ "console-" (visit.shared.options.env.random.uuid()) };
            (fields)
            div.actions {
                button.button.(style) { (title) }
                a.button href=(url::namespace(name)) { "Cancel" }
            }
            (operation::command(visit, &request(kind, report)))
        }
    };
    let form = if visit.is_read_only() {
        widgets::needs_admin("move a namespace")
    } else {
        form
    };
    let body = html! {
        (namespace::subheading(name, html! { (title) }, html! {}))
        div.columns.wide-left {
            div.stack { (forecast) (preflight::card(report)) }
            (widgets::card("Confirm", widgets::route(from, to), form))
        }
    };
    let status = if problem.is_some() {
        StatusCode::BAD_REQUEST
    } else {
        StatusCode::OK
    };
    Page::new(title, Section::Overview, body).with_status(status)
}
