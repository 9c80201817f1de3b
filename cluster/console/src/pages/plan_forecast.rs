//! What a plan would find if it ran now.

use std::collections::{BTreeMap, BTreeSet};

use maud::{Markup, html};
use proto_failover::meridian::failover::v1::{
    Plan, PlanStepState, Readiness, ReadinessState, Verdict,
};
use proto_messages::time;

use crate::{format, readiness, snapshot::status_request, visit::Visit, widgets};

/// One row for each state among the namespaces that have yet to move.
pub(crate) async fn card(visit: &Visit, plan: &Plan) -> Markup {
    let all = match visit.call(status_request("")).await {
        Ok(response) => {
            Vec::from_iter(response.namespaces.into_iter().flat_map(|one| one.standbys))
        }
        Err(status) => return widgets::card("Forecast", html! {}, widgets::failed(&status)),
    };
    let steps = plan.steps.iter();
    let open =
        steps.filter(|step| !matches!(step.state(), PlanStepState::Moved | PlanStepState::Skipped));
    let moves = BTreeSet::from_iter(open.map(|step| (&step.namespace_id, &step.target_cluster)));
    let mut groups: BTreeMap<_, Vec<&Readiness>> = BTreeMap::new();
    for one in all
        .iter()
        .filter(|one| moves.contains(&(&one.namespace_id, &one.standby_cluster)))
    {
        groups
            .entry((one.state(), one.verdict()))
            .or_default()
            .push(one);
    }
    let rows = groups.values().map(|group| {
        let first = group[0];
        [
            html! {
                (readiness::badge(first))
                (widgets::folded(&first.cause))
            },
            html! { (format::number(group.len())) },
            html! { (loss(group)) },
        ]
    });
    widgets::card(
        "Forecast",
        html! {},
        widgets::table(["Readiness", "Namespaces", "Data at risk"], rows),
    )
}

fn loss(group: &[&Readiness]) -> String {
    if group[0].state() != ReadinessState::ActiveDown || group[0].verdict() == Verdict::Go {
        return "None: a switchover loses no write".to_owned();
    }
    let Some(windows) = group
        .iter()
        .map(|one| one.window)
        .collect::<Option<Vec<_>>>()
    else {
        return "Unknown".to_owned();
    };
    let lengths = windows
        .iter()
        .map(|window| time::duration_from_proto(window.length.as_ref()));
    let writes: i64 = windows.iter().map(|window| window.estimated_writes).sum();
    let longest = format::span(lengths.max().unwrap_or_default());
    format!("Last {longest}, about {}", format::counted(writes, "write"))
}
