//! Cuts of histories whose events have their times in seconds.

use proto_messages::{
    Wire,
    temporal::api::history::v1::{
        ActivityTaskCompletedEventAttributes, ActivityTaskStartedEventAttributes, History,
        WorkflowExecutionTimeSkippingTransitionedEventAttributes,
        WorkflowTaskFailedEventAttributes,
    },
    time::duration_to_proto,
};

use super::*;

fn at(second: i64) -> Timestamp {
    Timestamp::from_millis(second * 1_000)
}

fn record(batches: Vec<Vec<(i64, Attributes)>>) -> RunRecord {
    let mut ids = 1..;
    let mut event = |(second, attributes)| HistoryEvent {
        event_type: match attributes {
            Attributes::WorkflowTaskCompletedEventAttributes(_) => EventType::WorkflowTaskCompleted,
            Attributes::WorkflowTaskScheduledEventAttributes(_) => EventType::WorkflowTaskScheduled,
            _ => EventType::Unspecified,
        }
        .into(),
        event_id: ids.next().unwrap(),
        event_time: times::to_wire(at(second)),
        attributes: Some(attributes),
        ..Default::default()
    };
    let batches = batches.into_iter().map(|events| {
        let events = events.into_iter().map(&mut event).collect();
        History { events }.to_wire()
    });
    RunRecord {
        run_id: "run".into(),
        first_event_id: 1,
        batches: batches.collect(),
        ..Default::default()
    }
}

fn other() -> Attributes {
    Attributes::WorkflowTaskScheduledEventAttributes(Default::default())
}

fn task_end() -> Attributes {
    Attributes::WorkflowTaskCompletedEventAttributes(Default::default())
}

fn signal() -> Attributes {
    Attributes::WorkflowExecutionSignaledEventAttributes(Default::default())
}

/// The numbers of kept batches, buffered events and later events.
fn counts(record: &RunRecord, second: i64) -> (usize, usize, usize) {
    let cut = cut(record, at(second)).unwrap();
    (cut.kept.len(), cut.buffered.len(), cut.later.len())
}

#[test]
fn a_signal_that_waited_for_a_workflow_task_survives_a_cut_before_its_batch() {
    let record = record(vec![
        vec![(1, other())],
        vec![(9, task_end()), (4, signal()), (6, signal())],
    ]);
    assert_eq!(counts(&record, 0), (0, 0, 4));
    assert_eq!(counts(&record, 3), (1, 0, 3));
    assert_eq!(counts(&record, 5), (1, 1, 3));
    assert_eq!(counts(&record, 9), (2, 0, 0));
}

#[test]
fn a_signal_from_a_clock_that_is_behind_does_not_overtake_a_later_task() {
    for late in [vec![(8, other())], vec![(8, task_end()), (8, other())]] {
        let later = late.len() + 1;
        let record = record(vec![vec![(1, other())], late, vec![(4, signal())]]);
        assert_eq!(counts(&record, 5), (1, 0, later));
    }
}

#[test]
fn a_signal_from_a_clock_that_is_behind_does_not_overtake_a_later_signal() {
    let record = record(vec![
        vec![(1, other())],
        vec![(9, task_end()), (3, signal()), (8, signal()), (4, signal())],
    ]);
    assert_eq!(counts(&record, 5), (1, 1, 4));
}

#[test]
fn the_start_of_an_activity_is_kept_only_with_its_result() {
    let started =
        Attributes::ActivityTaskStartedEventAttributes(ActivityTaskStartedEventAttributes {
            scheduled_event_id: 1,
            ..Default::default()
        });
    let completed =
        Attributes::ActivityTaskCompletedEventAttributes(ActivityTaskCompletedEventAttributes {
            scheduled_event_id: 1,
            ..Default::default()
        });
    let record = record(vec![
        vec![(1, other())],
        vec![(9, task_end()), (2, started), (6, completed)],
    ]);
    assert_eq!(counts(&record, 5), (1, 0, 3));
    assert_eq!(counts(&record, 6), (1, 2, 3));
}

#[test]
fn a_reset_run_does_not_exist_before_its_reset() {
    let reset = Attributes::WorkflowTaskFailedEventAttributes(WorkflowTaskFailedEventAttributes {
        new_run_id: "run".into(),
        ..Default::default()
    });
    let record = record(vec![vec![(1, other())], vec![(9, reset)]]);
    assert_eq!(counts(&record, 5), (0, 0, 2));
    assert_eq!(counts(&record, 9), (2, 0, 0));
}

#[test]
fn a_run_that_was_restored_as_closed_is_never_open() {
    let mut started = Attributes::WorkflowExecutionStartedEventAttributes(Default::default());
    if let Attributes::WorkflowExecutionStartedEventAttributes(a) = &mut started {
        a.original_execution_run_id = "deleted".into();
    }
    let record = record(vec![vec![(1, started)], vec![(9, other())]]);
    assert_eq!(counts(&record, 5), (0, 0, 2));
    assert_eq!(counts(&record, 9), (2, 0, 0));
}

#[test]
fn a_run_that_skips_time_is_cut_by_the_wall_clock() {
    let skip = Attributes::WorkflowExecutionTimeSkippingTransitionedEventAttributes(
        WorkflowExecutionTimeSkippingTransitionedEventAttributes {
            target_time: times::to_wire(at(103)),
            ..Default::default()
        },
    );
    let batches = vec![
        vec![(1, other())],
        vec![(3, skip), (103, other())],
        vec![(107, other())],
    ];
    let record = RunRecord {
        skipped_time: Some(duration_to_proto(Duration::from_secs(100))),
        ..record(batches)
    };
    assert_eq!(
        [2, 3, 6, 7].map(|second| counts(&record, second).0),
        [1, 2, 2, 3]
    );
}
