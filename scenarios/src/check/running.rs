//! A fault harms no running workflow whose worker survives it.

use proto_messages::temporal::api::history::v1::{HistoryEvent, history_event::Attributes};

use super::{Case, Checker, Judgement, run_name};

/// Begins the ids of the workflows whose worker never fails or drops a task.
pub(crate) const RUNNING_PREFIX: &str = "running-";

/// Returns `None` if the drill has no such workflow.
pub(super) fn judge(case: &Case) -> Option<Judgement> {
    let runs = case.surviving()?.runs.iter();
    let runs = Vec::from_iter(runs.filter(|((id, _), _)| id.starts_with(RUNNING_PREFIX)));
    let harmed = runs.iter().filter_map(|(key, events)| {
        let harm = events.iter().find_map(harm)?;
        Some(format!("{}: {harm}", run_name(key)))
    });
    (!runs.is_empty()).then(|| {
        Judgement::of(
            Checker::RunningWorkflows,
            "no task times out although its worker lives",
            harmed.collect(),
            format!("{} workflows", runs.len()),
            "workflows were harmed",
        )
    })
}

fn harm(event: &HistoryEvent) -> Option<String> {
    let what = match event.attributes.as_ref()? {
        Attributes::WorkflowTaskTimedOutEventAttributes(_) => "a workflow task timed out",
        Attributes::ActivityTaskTimedOutEventAttributes(_) => "its activity timed out",
        // The timeout of an attempt that is retried leaves no event of its own.
        Attributes::ActivityTaskStartedEventAttributes(a) if 1 < a.attempt => {
            "an attempt of its activity timed out"
        }
        _ => return None,
    };
    Some(format!(
        "{what} (event {}, version {})",
        event.event_id, event.version
    ))
}
