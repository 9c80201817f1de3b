//! Confirms and applies a change of a plan. The server ignores a repeated change.

use http::StatusCode;
use maud::html;
use proto_failover::meridian::failover::v1::{Plan, PlanAction, UpdatePlanRequest};
use tonic::Status;

use super::{plan_forecast, plans};
use crate::{
    command::Command,
    format,
    layout::{Page, Reply, Section},
    url,
    visit::Visit,
    widgets::{self, Field, REASON, Tone},
};

const SKIP_FAILED: Field = Field {
    name: "skip_failed",
    flag: "--skip-failed",
    label: "Skip the failed namespaces",
    hint: "They stay where they are.",
};

/// Returns the requested action and its effect.
fn action(visit: &Visit) -> Result<(PlanAction, &'static str), Status> {
    Ok(match visit.param("action") {
        "run" => (
            PlanAction::Run,
            "Each wave is checked, and then moved. The plan continues if you close this page.",
        ),
        "pause" => (
            PlanAction::Pause,
            "The moves in progress finish, and no further move starts.",
        ),
        "resume" => (
            PlanAction::Resume,
            "The plan continues, and retries its failed namespaces.",
        ),
        "abort" => (
            PlanAction::Abort,
            "The plan ends and cannot be resumed. Moved namespaces stay moved.",
        ),
        "undo" => (
            PlanAction::Undo,
            "A new plan switches the moved namespaces back, last wave first. It never forces.",
        ),
        _ => {
            return Err(Status::invalid_argument(
                "The action must be run, pause, resume, abort or undo.",
            ));
        }
    })
}

fn can_lose_writes(plan: &Plan, action: PlanAction) -> bool {
    matches!(action, PlanAction::Run | PlanAction::Resume)
        && plan
            .options
            .as_ref()
            .is_some_and(|options| options.force_if_down)
}

pub(crate) async fn page(visit: &Visit, problem: Option<&str>) -> Result<Page, Status> {
    let ((action, effect), plan) = (action(visit)?, plans::read(visit).await?);
    let (verb, counts) = (visit.param("action"), plan.counts.unwrap_or_default());
    let title = format!("{} the plan {}", format::capitalized(verb), plan.name);
    let is_forced = can_lose_writes(&plan, action);
    let form = html! {
        form.form method="post" action=(url::page("/plan/change", &[])) {
            @if let Some(problem) = problem { (widgets::notice(Tone::Bad, "Nothing was started", html! { (problem) })) }
            p { (effect) }
            @if is_forced {
                (widgets::notice(Tone::Bad, "This plan can lose writes", html! {
                    "It forces the failover of each namespace whose active cluster does not respond. "
                    "A cluster that is only cut off still accepts writes."
                }))
            }
            input type="hidden" name="name" value=(plan.name);
            input type="hidden" name="action" value=(verb);
            (REASON.text(visit, ""))
            @if action == PlanAction::Resume && 0 < counts.failed { (SKIP_FAILED.checkbox(visit)) }
            @if is_forced { (widgets::confirmation(&plan.name)) }
            div.actions {
                button.button.(if is_forced || action == PlanAction::Abort { "danger" } else { "primary" }) {
                    (format::capitalized(verb)) " the plan"
                }
                a.button href=(url::plan(&plan.name)) { "Cancel" }
            }
            (Command::new(visit, &format!("plan {verb}")).argument(&plan.name))
        }
    };
    let form = if visit.is_read_only() {
        widgets::needs_admin("change a plan")
    } else {
        form
    };
    let size = format!(
        "{} in {}",
        format::counted(counts.total, "namespace"),
        format::counted(counts.waves, "wave")
    );
    let forecast = match action {
        PlanAction::Run | PlanAction::Resume => plan_forecast::card(visit, &plan).await,
        _ => html! {},
    };
    let body = html! {
        (widgets::heading(&[("Plans", &url::page("/plans", &[])), (&plan.name, &url::plan(&plan.name))],
            html! { (title) }, html! {}))
        (forecast)
        div.columns.wide-left {
            (widgets::card("Confirm", html! { (size) }, form))
            (widgets::card("Settings", html! {}, plans::settings(&plan)))
        }
    };
    let status = if problem.is_some() {
        StatusCode::BAD_REQUEST
    } else {
        StatusCode::OK
    };
    Ok(Page::new(title, Section::Plans, body).with_status(status))
}

pub(crate) async fn apply(visit: &Visit) -> Result<Reply, Status> {
    let ((action, _), plan) = (action(visit)?, plans::read(visit).await?);
    if can_lose_writes(&plan, action) && visit.param("confirm") != plan.name {
        return Ok(page(
            visit,
            Some("The confirmation must be the name of the plan."),
        )
        .await?
        .into());
    }
    let request = UpdatePlanRequest {
        name: plan.name,
        action: action.into(),
        skip_failed: visit.flag(SKIP_FAILED.name),
    };
    let changed = visit.act(request).await?.plan.unwrap_or_default();
    Ok(Reply::redirect(url::plan(&changed.name)))
}
