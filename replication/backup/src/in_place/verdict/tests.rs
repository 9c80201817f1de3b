//! Verdicts on histories whose events have their times in seconds. The mistake follows second 10.

use cluster_core::EventBatch;
use proto_messages::temporal::api::history::v1::{
    WorkflowExecutionStartedEventAttributes, WorkflowExecutionTerminatedEventAttributes,
    WorkflowTaskCompletedEventAttributes,
};
use proto_replication::meridian::replication::v1::RunRecord;
use replication_backup_log::times;

use super::*;
use crate::in_place::notes;

type Event = (i64, EventType, Option<Attributes>);

fn terminated(second: i64, identity: &str, reason: &str) -> Event {
    let attributes = WorkflowExecutionTerminatedEventAttributes {
        identity: identity.to_owned(),
        reason: reason.to_owned(),
        details: None,
    };
    let attributes = Attributes::WorkflowExecutionTerminatedEventAttributes(attributes);
    (
        second,
        EventType::WorkflowExecutionTerminated,
        Some(attributes),
    )
}

fn task_completed(second: i64, started_event_id: i64) -> Event {
    let attributes = WorkflowTaskCompletedEventAttributes {
        started_event_id,
        ..Default::default()
    };
    let attributes = Attributes::WorkflowTaskCompletedEventAttributes(attributes);
    (second, EventType::WorkflowTaskCompleted, Some(attributes))
}

fn completed(second: i64) -> Event {
    let attributes = Attributes::WorkflowExecutionCompletedEventAttributes(Default::default());
    (
        second,
        EventType::WorkflowExecutionCompleted,
        Some(attributes),
    )
}

/// A run of the chain `first`, whose events follow its start.
fn run(id: &str, first: &str, origin: Origin, events: Vec<Event>) -> Run {
    let started = Box::new(WorkflowExecutionStartedEventAttributes {
        first_execution_run_id: first.to_owned(),
        ..Default::default()
    });
    let started = Some(Attributes::WorkflowExecutionStartedEventAttributes(started));
    let events = [
        vec![(1, EventType::WorkflowExecutionStarted, started)],
        events,
    ]
    .concat();
    let events = events
        .into_iter()
        .zip(1..)
        .map(|((second, kind, attributes), event_id)| HistoryEvent {
            event_id,
            event_time: times::to_wire(Timestamp::from_millis(second * 1_000)),
            event_type: kind.into(),
            attributes,
            ..Default::default()
        });
    let record = RunRecord {
        run_id: id.to_owned(),
        ..Default::default()
    };
    let events = events.collect();
    Run::of(record, vec![EventBatch { events }], origin)
}

fn stored(events: Vec<Event>) -> Run {
    run("a", "a", Origin::Namespace, events)
}

const AT: Timestamp = Timestamp::from_millis(10_000);

fn workflow(runs: Vec<Run>) -> Workflow {
    let runs = runs.into_iter().map(|run| (run.record.run_id.clone(), run));
    Workflow {
        runs: runs.collect(),
        ..Workflow::default()
    }
}

fn notes(runs: Vec<Run>, choice: Choice) -> String {
    let workflow = workflow(runs);
    notes::of(&workflow, &decide(&workflow, AT, choice), AT, choice).join("; ")
}

fn verdict(runs: Vec<Run>, choice: Choice) -> String {
    match decide(&workflow(runs), AT, choice) {
        Verdict::Continue { cut, .. } => format!("cut at {cut}"),
        Verdict::PutBack(_) => "put back".to_owned(),
        Verdict::Unchanged(outcome, _) => format!("{outcome:?}"),
    }
}

#[test]
fn what_the_server_or_the_workflow_has_ended_needs_a_narrower_choice() {
    let (undone, kept) = ("cut at 2", "Finished");
    for (close, expected) in [
        (terminated(11, "script", ""), [undone, undone, undone]),
        (
            terminated(11, SERVER, DELETION_REASON),
            [undone, undone, undone],
        ),
        (
            terminated(11, SERVER, "history is too large"),
            [kept, undone, undone],
        ),
        (
            terminated(11, SERVER, PARENT_CLOSE_REASON),
            [kept, kept, undone],
        ),
        (
            terminated(11, "temporal-scheduler-orders-nightly", ""),
            [kept, kept, undone],
        ),
        (terminated(9, "script", ""), [kept, kept, kept]),
        (completed(11), [kept, kept, kept]),
    ] {
        let choices = [Choice::Mistaken, Choice::Matched, Choice::Named];
        let verdicts = choices.map(|choice| verdict(vec![stored(vec![close.clone()])], choice));
        assert_eq!(verdicts, expected, "{close:?}");
    }
}

#[test]
fn a_cancellation_before_a_termination_is_undone_or_noted() {
    let request = Attributes::WorkflowExecutionCancelRequestedEventAttributes(Default::default());
    let request = (
        11,
        EventType::WorkflowExecutionCancelRequested,
        Some(request),
    );
    let runs = || {
        vec![stored(vec![
            request.clone(),
            terminated(12, "operator", ""),
        ])]
    };
    assert_eq!(verdict(runs(), Choice::Named), "cut at 2");
    assert_eq!(notes(runs(), Choice::Named), "");
    assert_eq!(verdict(runs(), Choice::Mistaken), "cut at 3");
    assert!(notes(runs(), Choice::Mistaken).contains("its cancellation was requested"));
    let caught = vec![stored(vec![request.clone(), completed(12)])];
    assert!(notes(caught, Choice::Named).contains("its cancellation was requested"));
}

#[test]
fn a_deleted_run_that_is_not_the_last_is_noted() {
    let earlier = run("a", "a", Origin::Backup, vec![completed(5)]);
    let runs = vec![earlier, run("b", "b", Origin::Namespace, vec![])];
    assert!(notes(runs, Choice::Mistaken).starts_with("1 of its earlier runs, such as a,"));
}

#[test]
fn a_later_use_of_the_id_is_neither_replaced_nor_restored() {
    for later in [
        vec![],
        vec![completed(20)],
        vec![terminated(20, "operator", "")],
    ] {
        let victim = stored(vec![terminated(11, "script", "")]);
        let runs = vec![victim, run("b", "b", Origin::Namespace, later)];
        assert_eq!(verdict(runs, Choice::Named), "IdReused");
    }
}

#[test]
fn a_restored_workflow_is_restored_again_only_after_another_mistake() {
    for (later, expected) in [
        (vec![], "AlreadyRestored"),
        (vec![completed(20)], "AlreadyRestored"),
        (
            vec![task_completed(15, 1), terminated(20, "script", "")],
            "cut at 3",
        ),
    ] {
        let victim = stored(vec![terminated(11, "script", "")]);
        let successor = run(&victim.new_run_id(), "a", Origin::Namespace, later);
        assert_eq!(verdict(vec![victim, successor], Choice::Mistaken), expected);
    }
}

#[test]
fn a_deleted_run_that_had_finished_is_put_back_unless_it_has_expired() {
    let mut deleted = run("a", "a", Origin::Backup, vec![completed(11)]);
    deleted.has_expired = true;
    assert_eq!(verdict(vec![deleted], Choice::Mistaken), "Finished");
    let deleted = run("a", "a", Origin::Backup, vec![completed(5)]);
    assert_eq!(verdict(vec![deleted], Choice::Mistaken), "put back");
}

#[test]
fn the_termination_of_a_child_is_dropped_unless_a_task_has_processed_it() {
    let child = (11, EventType::ChildWorkflowExecutionTerminated, None);
    let started = (11, EventType::WorkflowTaskStarted, None);
    let end = terminated(12, "script", "");
    let buffered = vec![
        started.clone(),
        task_completed(11, 2),
        child.clone(),
        end.clone(),
    ];
    assert_eq!(
        verdict(vec![stored(buffered)], Choice::Mistaken),
        "cut at 4"
    );
    let processed = vec![child, started, task_completed(11, 3), end];
    assert_eq!(
        verdict(vec![stored(processed)], Choice::Mistaken),
        "cut at 5"
    );
}
