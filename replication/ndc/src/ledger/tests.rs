use proto_messages::temporal::api::{failure::v1::Failure, history::v1::*};

use super::*;

fn event(event_id: i64, attributes: A) -> HistoryEvent {
    HistoryEvent {
        event_id,
        attributes: Some(attributes),
        ..Default::default()
    }
}

fn signal(event_id: i64, request_id: &str) -> HistoryEvent {
    let attributes = WorkflowExecutionSignaledEventAttributes {
        request_id: request_id.into(),
        ..Default::default()
    };
    event(
        event_id,
        A::WorkflowExecutionSignaledEventAttributes(attributes),
    )
}

fn late<'a>(event: &'a HistoryEvent, run_id: &'a RunId, place: Place) -> LateEvent<'a> {
    LateEvent {
        event,
        run_id,
        place,
        delivery: Delivery::Outstanding,
        scheduled: None,
        started: None,
        shares_scheduled: false,
        ran_on_winner: false,
        may_be_repeated: false,
        is_unfinished_task: false,
    }
}

fn winner(run_id: &str, mut events: Vec<HistoryEvent>) -> WinningRun {
    events.iter_mut().for_each(|event| event.version = 2);
    WinningRun {
        run_id: RunId::new(run_id),
        events,
        ..Default::default()
    }
}

#[test]
fn a_signal_that_the_winner_does_not_show_follows_its_delivery() {
    let (lost, run) = (signal(7, "r1"), RunId::new("run"));
    let winners = [winner("run", vec![signal(9, "r2")])];
    for (place, delivery, expected) in [
        (Place::Surviving, Delivery::Outstanding, Disposition::Kept),
        (
            Place::DeletedRun,
            Delivery::Outstanding,
            Disposition::Discarded,
        ),
        (
            Place::LosingBranch,
            Delivery::Outstanding,
            Disposition::Pending,
        ),
        (
            Place::LosingBranch,
            Delivery::RunClosed,
            Disposition::Discarded,
        ),
        (
            Place::DisplacedRun,
            Delivery::OtherChain,
            Disposition::Discarded,
        ),
        (Place::DisplacedRun, Delivery::Unneeded, Disposition::Kept),
    ] {
        let late = LateEvent {
            delivery,
            ..late(&lost, &run, place)
        };
        let entry = late.entry(&winners).unwrap();
        assert_eq!(entry.disposition(), expected, "{place:?} {delivery:?}");
        assert_eq!(entry.request_id, "r1");
    }
}

#[test]
fn a_signal_that_reopened_a_workflow_names_its_new_event() {
    let reset = WorkflowTaskFailedEventAttributes {
        failure: Some(Failure {
            message: REOPEN_REASON.into(),
            ..Default::default()
        }),
        ..Default::default()
    };
    let reset = event(11, A::WorkflowTaskFailedEventAttributes(reset));
    let winners = [
        winner("new", vec![reset, signal(12, "r1")]),
        winner("run", Vec::new()),
    ];
    let (lost, run) = (signal(7, "r1"), RunId::new("run"));
    let entry = late(&lost, &run, Place::LosingBranch)
        .entry(&winners)
        .unwrap();
    assert_eq!(entry.disposition(), Disposition::Reapplied);
    assert_eq!(
        (&*entry.reapplied_run_id, entry.reapplied_event_id),
        ("new", 12)
    );
    assert_eq!(entry.side_effect(), SideEffect::WorkflowReopened);
}

#[test]
fn an_activity_ran_twice_only_if_the_winner_started_it() {
    let scheduled = ActivityTaskScheduledEventAttributes {
        activity_id: "charge".into(),
        ..Default::default()
    };
    let scheduled = event(5, A::ActivityTaskScheduledEventAttributes(scheduled));
    let result = event(
        7,
        A::ActivityTaskCompletedEventAttributes(Default::default()),
    );
    let run = RunId::new("run");
    for (running_activities, shares_scheduled, expected) in [
        (vec![5], true, SideEffect::ActivityRanTwice),
        (vec![], true, SideEffect::ActivityMayRunTwice),
        // Event 5 of the winning branch is another activity.
        (vec![5], false, SideEffect::ActivityMayRunTwice),
    ] {
        let late = LateEvent {
            scheduled: Some(&scheduled),
            shares_scheduled,
            ..late(&result, &run, Place::LosingBranch)
        };
        let winners = [WinningRun {
            running_activities,
            ..winner("run", Vec::new())
        }];
        let entry = late.entry(&winners).unwrap();
        assert_eq!((&*entry.name, entry.side_effect()), ("charge", expected));
        assert_eq!(entry.disposition(), Disposition::Superseded);
    }
}

#[test]
fn an_entry_follows_a_reapplied_signal_that_lost_again() {
    let (lost, run) = (signal(7, "r1"), RunId::new("run"));
    let first = [winner("run", vec![signal(9, "r1")])];
    let stored = late(&lost, &run, Place::LosingBranch)
        .entry(&first)
        .unwrap();
    let revise = |place, delivery, events| {
        let late = LateEvent {
            delivery,
            ..late(&lost, &run, place)
        };
        let revised = late.revise(&stored, &[winner("run", events)])?;
        assert_eq!(revised.revision, 1);
        Some((revised.disposition(), revised.reapplied_event_id))
    };
    let (losing, marked) = (Place::LosingBranch, Delivery::Marked);
    assert_eq!(revise(losing, marked, vec![signal(9, "r1")]), None);
    assert_eq!(
        revise(losing, marked, vec![signal(9, "r2"), signal(12, "r1")]),
        Some((Disposition::Reapplied, 12))
    );
    assert_eq!(
        revise(losing, Delivery::RunClosed, Vec::new()),
        Some((Disposition::Discarded, 0))
    );
    assert_eq!(
        revise(Place::Surviving, marked, Vec::new()),
        Some((Disposition::Kept, 0))
    );
}

#[test]
fn a_discarded_signal_stays_discarded_until_a_run_has_it() {
    let (lost, run) = (signal(7, "r1"), RunId::new("run"));
    let outstanding = late(&lost, &run, Place::LosingBranch);
    let closed = LateEvent {
        delivery: Delivery::RunClosed,
        ..outstanding
    };
    let stored = closed.entry(&[]).unwrap();
    assert_eq!(outstanding.revise(&stored, &[]), None);
    let revised = outstanding.revise(&stored, &[winner("new", vec![signal(2, "r1")])]);
    assert_eq!(revised.unwrap().disposition(), Disposition::Reapplied);
}

#[test]
fn a_result_that_the_winner_still_waits_for_has_to_be_sent_again() {
    let scheduled = event(
        5,
        A::ActivityTaskScheduledEventAttributes(Default::default()),
    );
    let attributes = ActivityTaskCompletedEventAttributes {
        scheduled_event_id: 5,
        ..Default::default()
    };
    let (result, run) = (
        event(7, A::ActivityTaskCompletedEventAttributes(attributes)),
        RunId::new("run"),
    );
    let late = LateEvent {
        scheduled: Some(&scheduled),
        shares_scheduled: true,
        ..late(&result, &run, Place::LosingBranch)
    };
    let winners = [WinningRun {
        awaited_activities: vec![5],
        ..winner("run", Vec::new())
    }];
    let entry = late.entry(&winners).unwrap();
    assert_eq!(entry.disposition(), Disposition::Discarded);
    assert_eq!(entry.side_effect(), SideEffect::ActivityMayRunTwice);
}

#[test]
fn a_request_that_is_not_reapplied_has_to_be_sent_again() {
    let reset = WorkflowTaskFailedEventAttributes {
        cause: proto_messages::temporal::api::enums::v1::WorkflowTaskFailedCause::ResetWorkflow
            .into(),
        ..Default::default()
    };
    let start = A::WorkflowExecutionStartedEventAttributes(Default::default());
    let run = RunId::new("run");
    let disposition = |attributes, winners: &[WinningRun]| {
        let lost = event(1, attributes);
        late(&lost, &run, Place::DisplacedRun)
            .entry(winners)
            .unwrap()
            .disposition()
    };
    for attributes in [
        start.clone(),
        A::WorkflowTaskFailedEventAttributes(reset),
        A::WorkflowExecutionOptionsUpdatedEventAttributes(Default::default()),
        A::WorkflowExecutionPausedEventAttributes(Default::default()),
    ] {
        assert_eq!(disposition(attributes, &[]), Disposition::Discarded);
    }
    let retried = WinningRun {
        has_same_start: true,
        ..winner("other", Vec::new())
    };
    assert_eq!(disposition(start, &[retried]), Disposition::Superseded);
}

#[test]
fn work_that_the_winner_may_repeat_is_listed_only_if_it_lost() {
    use SideEffect::{ActivityMayRunTwice, CallMayRepeat};
    let marker = |name: &str| {
        A::MarkerRecordedEventAttributes(MarkerRecordedEventAttributes {
            marker_name: name.into(),
            ..Default::default()
        })
    };
    let run = RunId::new("run");
    for (attributes, expected) in [
        (marker("core_local_activity"), Some(ActivityMayRunTwice)),
        (marker("LocalActivity"), Some(ActivityMayRunTwice)),
        (marker("Version"), None),
        (
            A::SignalExternalWorkflowExecutionInitiatedEventAttributes(Default::default()),
            Some(CallMayRepeat),
        ),
        (
            A::StartChildWorkflowExecutionInitiatedEventAttributes(Default::default()),
            Some(CallMayRepeat),
        ),
        (
            A::NexusOperationScheduledEventAttributes(Default::default()),
            Some(CallMayRepeat),
        ),
    ] {
        let lost = event(5, attributes);
        let effect = |place| {
            late(&lost, &run, place)
                .entry(&[])
                .map(|entry| entry.side_effect())
        };
        assert_eq!(
            (effect(Place::LosingBranch), effect(Place::Surviving)),
            (expected, None)
        );
    }
}

#[test]
fn a_workflow_task_is_listed_only_if_it_is_unfinished_and_runs_again() {
    let task = event(
        5,
        A::WorkflowTaskScheduledEventAttributes(Default::default()),
    );
    let run = RunId::new("run");
    for (place, ran_on_winner, is_unfinished_task, is_listed) in [
        (Place::LosingBranch, false, true, true),
        (Place::LosingBranch, false, false, false),
        (Place::Surviving, true, true, true),
        (Place::Surviving, true, false, false),
        (Place::Surviving, false, true, false),
    ] {
        let late = LateEvent {
            ran_on_winner,
            is_unfinished_task,
            ..late(&task, &run, place)
        };
        let effect = late.entry(&[]).map(|entry| entry.side_effect());
        assert_eq!(effect, is_listed.then_some(SideEffect::ActivityMayRunTwice));
    }
}

#[test]
fn a_kept_activity_ran_twice_if_another_run_started_it_with_the_same_input() {
    let scheduled = |input| {
        let attributes = ActivityTaskScheduledEventAttributes {
            input,
            ..Default::default()
        };
        event(5, A::ActivityTaskScheduledEventAttributes(attributes))
    };
    let (own, run) = (scheduled(None), RunId::new("run"));
    let result = event(
        7,
        A::ActivityTaskCompletedEventAttributes(Default::default()),
    );
    for (may_be_repeated, input, expected) in [
        (true, None, SideEffect::ActivityRanTwice),
        (
            true,
            Some(Default::default()),
            SideEffect::ActivityMayRunTwice,
        ),
        (false, None, SideEffect::Unspecified),
    ] {
        let late = LateEvent {
            scheduled: Some(&own),
            may_be_repeated,
            ..late(&result, &run, Place::Surviving)
        };
        let winners = [WinningRun {
            running_activities: vec![5],
            ..winner("other", vec![scheduled(input)])
        }];
        let entry = late.entry(&winners).unwrap();
        assert_eq!(
            (entry.disposition(), entry.side_effect()),
            (Disposition::Kept, expected)
        );
    }
}

#[test]
fn the_outcome_of_an_update_is_no_copy_of_its_request() {
    let accepted = WorkflowExecutionUpdateAcceptedEventAttributes {
        protocol_instance_id: "u1".into(),
        ..Default::default()
    };
    let accepted = event(
        8,
        A::WorkflowExecutionUpdateAcceptedEventAttributes(accepted),
    );
    let mut completed = WorkflowExecutionUpdateCompletedEventAttributes::default();
    completed.meta.get_or_insert_default().update_id = "u1".into();
    let completed = event(
        9,
        A::WorkflowExecutionUpdateCompletedEventAttributes(completed),
    );
    assert!(is_copy(&accepted, &accepted) && !is_copy(&accepted, &completed));
}
