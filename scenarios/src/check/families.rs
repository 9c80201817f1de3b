//! Runs that come from others: children and their parents know each other, and a run that goes on has its successor.

use std::collections::BTreeMap;

use proto_messages::temporal::api::{
    common::v1::WorkflowExecution,
    history::v1::{
        HistoryEvent, WorkflowExecutionStartedEventAttributes, history_event::Attributes,
    },
};

use super::{Case, Checker, Judgement, lost_before_it_ran, run_name};
use crate::definition::Loss;

/// Judges the surviving histories; `None` if no run comes from another.
pub(super) fn judge(case: &Case) -> Option<Judgement> {
    let runs: BTreeMap<&str, &Vec<HistoryEvent>> = case
        .surviving()?
        .runs
        .iter()
        .map(|((_, run), events)| (run.as_str(), events))
        .collect();
    let (mut relations, mut against) = (0, Vec::new());
    for (key, events) in &case.surviving()?.runs {
        for event in events {
            let Some((next, is_child)) = successor(event) else {
                continue;
            };
            relations += 1;
            let comes_from = runs.get(next.run_id.as_str()).and_then(|run| begun(run));
            let named = comes_from.map(|a| match is_child {
                true => parent(a).map_or("", |parent| parent.run_id.as_str()),
                false => a.continued_execution_run_id.as_str(),
            });
            let has_vanished = case.may_vanish && named.is_none();
            if !has_vanished && named != Some(key.1.as_str()) {
                against.push(format!(
                    "{}: event {} refers to run {} of {}, which {}",
                    run_name(key),
                    event.event_id,
                    next.run_id,
                    next.workflow_id,
                    match named {
                        Some(other) => format!("was started by {other:?}"),
                        None => "does not exist".to_owned(),
                    }
                ));
            }
        }
        for (event, started, closed) in closed_children(events) {
            let first = runs.get(closed).and_then(|run| begun(run));
            let is_same_chain =
                closed == started || first.is_none_or(|a| a.first_execution_run_id == started);
            if !is_same_chain {
                against.push(format!(
                    "{}: event {event} reports the close of run {closed}, but the child is run {started}",
                    run_name(key)
                ));
            }
        }
        // After a forced failover a child may have been started by a branch that lost.
        let parent = begun(events)
            .and_then(parent)
            .filter(|_| case.loss == Loss::None && !lost_before_it_ran(events));
        if let Some(parent) = parent {
            let knows = runs.get(parent.run_id.as_str()).is_some_and(|parent| {
                let mut named = parent.iter().filter_map(successor);
                named.any(|(child, is_child)| is_child && child.run_id == key.1)
            });
            let has_vanished = case.may_vanish && !runs.contains_key(parent.run_id.as_str());
            if !knows && !has_vanished {
                let id = &parent.workflow_id;
                against.push(format!(
                    "{}: its parent {id} has no record of it",
                    run_name(key)
                ));
            }
        }
    }
    (relations > 0).then(|| {
        Judgement::of(
            Checker::Families,
            "parent, child and successor runs refer to each other",
            against,
            format!("{relations} references"),
            "runs have a missing parent, child or successor",
        )
    })
}

/// Each close of a child in a parent's history: the event id, the started run and the closed run.
fn closed_children(events: &[HistoryEvent]) -> impl Iterator<Item = (i64, &str, &str)> {
    events.iter().filter_map(|event| {
        let (started_event_id, closed) = match event.attributes.as_ref()? {
            Attributes::ChildWorkflowExecutionCompletedEventAttributes(a) => {
                (a.started_event_id, &a.workflow_execution)
            }
            Attributes::ChildWorkflowExecutionFailedEventAttributes(a) => {
                (a.started_event_id, &a.workflow_execution)
            }
            Attributes::ChildWorkflowExecutionCanceledEventAttributes(a) => {
                (a.started_event_id, &a.workflow_execution)
            }
            Attributes::ChildWorkflowExecutionTimedOutEventAttributes(a) => {
                (a.started_event_id, &a.workflow_execution)
            }
            Attributes::ChildWorkflowExecutionTerminatedEventAttributes(a) => {
                (a.started_event_id, &a.workflow_execution)
            }
            _ => return None,
        };
        let started = events.iter().find(|e| e.event_id == started_event_id)?;
        let Attributes::ChildWorkflowExecutionStartedEventAttributes(started) =
            started.attributes.as_ref()?
        else {
            return None;
        };
        let started = started.workflow_execution.as_ref()?.run_id.as_str();
        Some((event.event_id, started, closed.as_ref()?.run_id.as_str()))
    })
}

fn begun(events: &[HistoryEvent]) -> Option<&WorkflowExecutionStartedEventAttributes> {
    match events.first()?.attributes.as_ref()? {
        Attributes::WorkflowExecutionStartedEventAttributes(a) => Some(a),
        _ => None,
    }
}

fn parent(a: &WorkflowExecutionStartedEventAttributes) -> Option<&WorkflowExecution> {
    // A child that goes on in another run takes its parent along; its first run is the one that was started.
    let is_first = a.continued_execution_run_id.is_empty();
    a.parent_workflow_execution.as_ref().filter(|_| is_first)
}

/// The run that an event says was started, and whether it is a child. Its workflow id is empty where it is the same.
pub(crate) fn successor(event: &HistoryEvent) -> Option<(WorkflowExecution, bool)> {
    match event.attributes.as_ref()? {
        Attributes::ChildWorkflowExecutionStartedEventAttributes(a) => {
            Some((a.workflow_execution.clone()?, true))
        }
        Attributes::WorkflowExecutionContinuedAsNewEventAttributes(a) => {
            let next = WorkflowExecution {
                workflow_id: String::new(),
                run_id: a.new_execution_run_id.clone(),
            };
            Some((next, false))
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use proto_messages::temporal::api::history::v1::ChildWorkflowExecutionStartedEventAttributes;

    use super::{super::crafted::*, *};

    fn with_child(parent_of_child: Option<&str>) -> Case {
        let execution = |run: &str| WorkflowExecution {
            workflow_id: "order-1".into(),
            run_id: run.into(),
        };
        let child = Attributes::ChildWorkflowExecutionStartedEventAttributes(
            ChildWorkflowExecutionStartedEventAttributes {
                workflow_execution: Some(execution("run-2")),
                ..Default::default()
            },
        );
        let mut case = case(history(vec![started(), child, completed()]));
        let begun = Attributes::WorkflowExecutionStartedEventAttributes(Box::new(
            WorkflowExecutionStartedEventAttributes {
                parent_workflow_execution: parent_of_child.map(execution),
                ..Default::default()
            },
        ));
        for cluster in &mut case.clusters {
            let key = ("child".to_owned(), "run-2".to_owned());
            cluster
                .runs
                .insert(key, history(vec![begun.clone(), completed()]));
        }
        case
    }

    #[test]
    fn relations_have_two_ends() {
        let passes = |case: &Case| judge(case).expect("there are relations").passed;
        assert!(passes(&with_child(Some("run-1"))));
        assert!(!passes(&with_child(None)), "the child knows no parent");
        let mut lost = with_child(Some("run-1"));
        lost.clusters[1].runs.retain(|(id, _), _| id != "child");
        assert!(!passes(&lost), "the child is gone");
        let mut orphan = with_child(Some("run-1"));
        let orphans = orphan.clusters[1]
            .runs
            .clone()
            .into_iter()
            .map(|((id, _), events)| ((id, "run-3".to_owned()), events));
        let orphans: Vec<_> = orphans.filter(|((id, _), _)| id == "child").collect();
        orphan.clusters[1].runs.extend(orphans);
        assert!(!passes(&orphan), "nobody knows run 3");
        orphan.loss = Loss::AccountedFor;
        assert!(passes(&orphan));
    }
}
