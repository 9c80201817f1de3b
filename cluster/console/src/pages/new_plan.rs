//! The form that creates a plan. Its name is required, so a repeated submission creates no second one.

use std::collections::BTreeMap;

use http::StatusCode;
use maud::{Markup, html};
use proto_failover::meridian::failover::v1::{
    CreatePlanRequest, Plan, PlanOptions, PlanOrigin, WaveSelector,
};
use tonic::{Code, Status};

use crate::{
    command::Command,
    format,
    layout::{Page, Reply, Section},
    url,
    visit::Visit,
    widgets::{self, Field, Icon, REASON, Tone},
};

const NAMES_SHOWN: usize = 12;
const WAVES_SHOWN: usize = 20;

const fn field(
    name: &'static str,
    flag: &'static str,
    label: &'static str,
    hint: &'static str,
) -> Field<'static> {
    Field {
        name,
        flag,
        label,
        hint,
    }
}

const FROM: Field = field("from", "--from", "Only from cluster", "");
const WAVE_SIZE: Field = field("wave_size", "--wave-size", "Namespaces in a wave", "");
const WAIT: Field = field("wait", "--wait-between-waves", "Wait between waves", "");
const MAX_PAUSE: Field = field("max_pause", "--max-pause", "Longest write pause", "");
const LOSS_WINDOW: Field = field(
    "accept_loss_window",
    "--accept-loss-window",
    "Longest loss window",
    "Applies to forced failovers.",
);
const FORCE: Field = field(
    "force_if_down",
    "--force-if-down",
    "Force the failover if the active cluster is down",
    "This can lose writes.",
);
const CONTINUE: Field = field(
    "continue_on_failure",
    "--continue-on-failure",
    "Continue after a failure",
    "By default, the plan pauses.",
);
const STRICT: Field = field(
    "strict",
    "--strict",
    "Refuse on warnings",
    "Any preflight warning fails the namespace.",
);

pub(crate) async fn page(visit: &Visit) -> Result<Page, Status> {
    Ok(form_page(
        visit,
        widgets::empty(
            Icon::List,
            "No preview yet",
            "Preview lists the waves, and stores nothing.",
        ),
    ))
}

/// Previews or creates the plan, depending on the button.
pub(crate) async fn create(visit: &Visit) -> Result<Reply, Status> {
    let response = async { visit.act(request(visit)?).await };
    let problems = match response.await {
        Ok(response) => match response.plan {
            Some(plan) if visit.flag("create") => {
                return Ok(Reply::redirect(url::plan(&plan.name)));
            }
            Some(plan) => return Ok(form_page(visit, waves(&plan)).into()),
            None => Vec::from_iter(response.problems.into_iter().map(|problem| problem.message)),
        },
        Err(status) if matches!(status.code(), Code::InvalidArgument | Code::AlreadyExists) => {
            vec![status.message().to_owned()]
        }
        Err(status) => return Err(status),
    };
    let list = html! { @for problem in &problems { p { (widgets::sentence(problem)) } } };
    let notice = html! { div.form { (widgets::notice(Tone::Bad, "The plan is not valid", list)) } };
    Ok(form_page(visit, notice)
        .with_status(StatusCode::BAD_REQUEST)
        .into())
}

fn request(visit: &Visit) -> Result<CreatePlanRequest, Status> {
    let entries = visit
        .param("select")
        .split(',')
        .map(str::trim)
        .filter(|entry| !entry.is_empty());
    let mut wave = WaveSelector::default();
    for entry in entries {
        let (key, value) = entry.split_once('=').ok_or_else(|| {
            Status::invalid_argument(format!("The selector {entry:?} is not KEY=VALUE."))
        })?;
        wave.data.insert(key.to_owned(), value.to_owned());
    }
    wave.all = wave.data.is_empty();
    wave.size = match visit.param(WAVE_SIZE.name).trim() {
        "" => 0,
        size => size.parse().map_err(|_| {
            Status::invalid_argument(format!("The wave size {size:?} is not a number."))
        })?,
    };
    Ok(CreatePlanRequest {
        origin: PlanOrigin::Operator.into(),
        name: visit.required("name")?.to_owned(),
        target_cluster: visit.cluster().to_owned(),
        source_cluster: visit.param(FROM.name).to_owned(),
        waves: vec![wave],
        options: Some(PlanOptions {
            reason: visit.param(REASON.name).to_owned(),
            max_pause: visit.duration(MAX_PAUSE.name)?,
            wait_between_waves: visit.duration(WAIT.name)?,
            strict: visit.flag(STRICT.name),
            continue_on_failure: visit.flag(CONTINUE.name),
            force_if_down: visit.flag(FORCE.name),
            accept_loss_window: visit.duration(LOSS_WINDOW.name)?,
            ..Default::default()
        }),
        dry_run: !visit.flag("create"),
    })
}

fn waves(plan: &Plan) -> Markup {
    let mut waves: BTreeMap<u32, Vec<&str>> = BTreeMap::new();
    for step in &plan.steps {
        waves.entry(step.wave).or_default().push(&step.namespace);
    }
    let rows = waves.iter().take(WAVES_SHOWN).map(|(wave, names)| {
        let (shown, more) = names.split_at(names.len().min(NAMES_SHOWN));
        [
            html! { span.name { "Wave " (wave) } },
            html! { (shown.join(", "))
            @if !more.is_empty() { span.muted { " and " (format::number(more.len())) " more" } } },
        ]
    });
    html! {
        (widgets::table(["Wave", "Namespaces"], rows))
        footer.pager {
            span.muted { (format::counted(plan.steps.len(), "namespace")) " in " (format::counted(waves.len(), "wave")) }
        }
    }
}

fn form_page(visit: &Visit, preview: Markup) -> Page {
    let name = match visit.param("name") {
        "" => format::strftime(visit.now(), "plan-%Y%m%d-%H%M%S"),
        name => name.to_owned(),
    };
    let form = html! {
        form.form method="post" action=(url::page("/plans/new", &[])) {
            div.pairs {
                label.field { span { "Name" } input type="text" name="name" value=(name) required data-flag=""; }
                (FROM.text(visit, "Any"))
            }
            label.field {
                span { "Namespaces" }
                input type="text" name="select" value=(visit.param("select")) placeholder="All"
                    data-flag="--select" data-list data-otherwise="--all" autocomplete="off";
                small { "Select by namespace data, such as " code { "tier=1, team=shop" } "." }
            }
            div.pairs {
                (WAVE_SIZE.text(visit, "All"))
                (WAIT.text(visit, "0s"))
                (MAX_PAUSE.text(visit, "5s"))
                (LOSS_WINDOW.text(visit, "No limit"))
            }
            (REASON.text(visit, ""))
            (CONTINUE.checkbox(visit))
            (STRICT.checkbox(visit))
            (FORCE.checkbox(visit))
            div.actions {
                button.button { "Preview" }
                button.button.primary name="create" value="on" { "Create the plan" }
            }
            (Command::new(visit, "plan create").option("--to", visit.cluster()))
        }
    };
    let title = format!("Move namespaces to {}", visit.cluster());
    let body = html! {
        (widgets::heading(&[("Plans", &url::page("/plans", &[]))], html! { (title) }, html! {}))
        @if visit.is_read_only() {
            div.card { (widgets::needs_admin("create a plan")) }
        } @else {
            div.columns.wide-left {
                (widgets::card("New plan", html! { "Nothing moves until you run it" }, form))
                (widgets::card("Preview", html! {}, preview))
            }
        }
    };
    Page::new(title, Section::Plans, body)
}
