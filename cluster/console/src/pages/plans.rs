//! The list of plans, and one plan with its live progress.

use maud::{Markup, html};
use proto_failover::meridian::failover::v1::{
    GetPlanRequest, ListPlansRequest, Plan, PlanState, PlanStep, PlanStepState,
};
use tonic::Status;

use crate::{
    command::Command,
    format,
    layout::{Page, REFRESH, REFRESH_FAST, Section},
    url,
    visit::Visit,
    widgets::{self, Icon, Tone},
};

const ROWS: usize = 100;

pub(crate) async fn list(visit: &Visit) -> Result<Page, Status> {
    let request = ListPlansRequest {
        next_page_token: visit.param("after").to_owned(),
    };
    let page = visit.call(request).await?;
    let rows = page.plans.iter().map(|plan| {
        [
            html! { a.name href=(url::plan(&plan.name)) { (plan.name) } },
            state(plan),
            progress(plan),
            widgets::time(plan.create_time.as_ref()),
            html! { (plan.actor) },
        ]
    });
    let create = html! {
        @if !visit.is_read_only() { a.button.primary href=(url::page("/plans/new", &[])) { "New plan" } }
    };
    let purpose = format!(
        "A plan moves many namespaces to {}, in waves. To move them elsewhere, open that cluster's console.",
        visit.cluster()
    );
    let body = html! {
        (widgets::heading(&[], html! { "Plans" }, create))
        div.card {
            @if page.plans.is_empty() {
                (widgets::empty(Icon::List, "No plans", &purpose))
            } @else {
                (widgets::table(["Plan", "State", "Progress", "Created (UTC)", "By"], rows))
            }
            @if !page.next_page_token.is_empty() {
                footer.pager { a.button href=(url::page("/plans", &[("after", &page.next_page_token)])) { "Next" } }
            }
        }
        (Command::new(visit, "plan list"))
    };
    Ok(Page::new("Plans", Section::Plans, body).refreshed(REFRESH))
}

pub(crate) async fn read(visit: &Visit) -> Result<Plan, Status> {
    let name = visit.required("name")?.to_owned();
    Ok(visit
        .call(GetPlanRequest { name })
        .await?
        .plan
        .unwrap_or_default())
}

pub(crate) async fn page(visit: &Visit) -> Result<Page, Status> {
    let plan = read(visit).await?;
    let counts = plan.counts.unwrap_or_default();
    let title = html! { (plan.name) " " (state(&plan)) };
    let wave = match plan.next_wave_time {
        Some(next) if plan.state() == PlanState::Running => {
            format!("The next starts at {} UTC", format::moment(Some(&next)))
        }
        _ => String::new(),
    };
    let body = html! {
        (widgets::heading(&[("Plans", &url::page("/plans", &[]))], title, actions(visit, &plan)))
        div.notices role="status" {
            @if !plan.detail.is_empty() {
                (widgets::notice(Tone::Warn, "The plan has stopped", widgets::sentence(&plan.detail)))
            }
        }
        (widgets::figures([
            ("Progress", progress(&plan), String::new()),
            ("Wave", html! { (plan.wave) " of " (counts.waves) }, wave),
            ("Failed", html! { (format::number(counts.failed)) }, String::new()),
            ("Skipped", html! { (format::number(counts.skipped)) }, String::new()),
        ]))
        div.columns.wide-left { (steps(visit, &plan)) (widgets::card("Settings", html! {}, settings(&plan))) }
        @let has_ledger = plan.state() != PlanState::Running && plan.steps.iter().any(|step| step.is_forced);
        (Command::new(visit, if has_ledger { "plan ledger" } else { "plan status" }).argument(&plan.name))
    };
    let refresh = match plan.state() {
        PlanState::Running => REFRESH_FAST * 2,
        _ => REFRESH,
    };
    Ok(Page::new(&plan.name, Section::Plans, body).refreshed(refresh))
}

fn actions(visit: &Visit, plan: &Plan) -> Markup {
    let counts = plan.counts.unwrap_or_default();
    let mut offered = match plan.state() {
        PlanState::Created => vec!["abort", "run"],
        PlanState::Running => vec!["abort", "pause"],
        PlanState::Paused => vec!["abort", "resume"],
        _ => Vec::new(),
    };
    if plan.state() != PlanState::Running && 0 < counts.moved && counts.moving == 0 {
        offered.insert(0, "undo");
    }
    html! {
        @for action in offered.into_iter().filter(|_| !visit.is_read_only()) {
            a.button.primary[matches!(action, "run" | "resume" | "pause")]
                href=(url::page("/plan/change", &[("name", &plan.name), ("action", action)])) {
                (format::capitalized(action)) "…"
            }
        }
    }
}

fn state(plan: &Plan) -> Markup {
    let (tone, text) = match plan.state() {
        PlanState::Created => (Tone::Neutral, "Not started"),
        PlanState::Running => (Tone::Busy, "Running"),
        PlanState::Paused => (Tone::Warn, "Paused"),
        PlanState::Done => (Tone::Good, "Done"),
        PlanState::Aborted => (Tone::Bad, "Aborted"),
        PlanState::Unspecified => (Tone::Unknown, "Unknown"),
    };
    widgets::badge(tone, text)
}

fn progress(plan: &Plan) -> Markup {
    let counts = plan.counts.unwrap_or_default();
    html! {
        div.progress {
            span { (format::number(counts.moved)) " of " (format::number(counts.total)) " moved" }
            progress max=(counts.total.max(1)) value=(counts.moved + counts.skipped) aria-label="Moved or skipped" {}
        }
    }
}

pub(crate) fn settings(plan: &Plan) -> Markup {
    let options = plan.options.clone().unwrap_or_default();
    let span = |duration: Option<prost_types::Duration>| {
        duration
            .map(|d| format::wire_span(Some(&d)))
            .unwrap_or_default()
    };
    let either = |is_set, yes: &str, no: &str| {
        if is_set {
            yes.to_owned()
        } else {
            no.to_owned()
        }
    };
    widgets::facts(&[
        ("Undoes", plan.undoes.clone()),
        (
            "If the active cluster is down",
            either(
                options.force_if_down,
                "Force the failover",
                "Fail the namespace",
            ),
        ),
        ("Longest loss window", span(options.accept_loss_window)),
        (
            "Partial replicas",
            either(options.accept_partial, "Accepted", ""),
        ),
        (
            "Unknown loss",
            either(options.accept_unknown, "Accepted", ""),
        ),
        (
            "After a failure",
            either(options.continue_on_failure, "Continue", "Pause"),
        ),
        (
            "Preflight warnings",
            either(options.strict, "Fail the namespace", ""),
        ),
        ("Longest write pause", span(options.max_pause)),
        ("Wait between waves", span(options.wait_between_waves)),
        ("By", plan.actor.clone()),
        ("Reason", options.reason.clone()),
        ("Started (UTC)", format::moment(plan.start_time.as_ref())),
        ("Ended (UTC)", format::moment(plan.end_time.as_ref())),
    ])
}

/// Lists the failed steps first, and then all others in their order.
fn steps(visit: &Visit, plan: &Plan) -> Markup {
    let mut steps = Vec::from_iter(&plan.steps);
    steps.sort_by_key(|step| step.state() != PlanStepState::Failed);
    let pages = steps.len().div_ceil(ROWS).max(1);
    let page = visit.param("page").parse().unwrap_or(1).clamp(1, pages);
    let address = |page: usize| {
        url::page(
            "/plan",
            &[("name", &plan.name), ("page", &page.to_string())],
        )
    };
    let rows = steps
        .iter()
        .skip((page - 1) * ROWS)
        .take(ROWS)
        .map(|step| cells(step));
    let body = html! {
        (widgets::table(["Namespace", "Wave", "Move", "State"], rows))
        @if 1 < pages {
            footer.pager {
                span.muted { "Page " (page) " of " (pages) }
                @if 1 < page { a.button href=(address(page - 1)) rel="prev" { "Previous" } }
                @if page < pages { a.button href=(address(page + 1)) rel="next" { "Next" } }
            }
        }
    };
    widgets::card("Namespaces", html! {}, body)
}

fn cells(step: &PlanStep) -> [Markup; 4] {
    let tone = match step.state() {
        PlanStepState::Moved => Tone::Good,
        PlanStepState::Failed => Tone::Bad,
        PlanStepState::Moving => Tone::Busy,
        _ => Tone::Neutral,
    };
    let state = widgets::state(
        tone,
        &format::words(step.state().as_str_name(), "PLAN_STEP_STATE_"),
    );
    [
        html! { a.name href=(url::namespace(&step.namespace)) { (step.namespace) } },
        html! { (step.wave) },
        widgets::route(&step.source_cluster, &step.target_cluster),
        html! {
            (state)
            @if !step.operation_id.is_empty() {
                " · " a href=(url::operation(&step.namespace, &step.operation_id)) {
                    @if step.is_forced { "forced" }
                    @else if step.pause.is_some() { (format::wire_span(step.pause.as_ref())) " pause" }
                    @else { "details" }
                }
            }
            @if !step.detail.is_empty() { small { (widgets::sentence(&step.detail)) } }
        },
    ]
}
