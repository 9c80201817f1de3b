//! Nexus operations: their calls, their ends in any order, and what other clusters, branches and runs make of them.

use std::time::Duration;

use cluster_core::{
    DecisionContext, IdSeed, Limits, MutableState, NonHistoryState, Refusal, Reply, Reset,
    TaskKind,
    component::nexus::{Answer, Answered, CompleteOperation, Ended, OperationAttempts},
    request::Reapply,
    task::{NexusCall, Timeout},
};
use proto_ids::{FailoverVersion, RunId};
use proto_messages::temporal::{
    api::{
        command::v1::{
            Command, RequestCancelNexusOperationCommandAttributes,
            ScheduleNexusOperationCommandAttributes, command::Attributes as C,
        },
        enums::v1::{
            CommandType, PendingNexusOperationState as State, ResetReapplyExcludeType,
            WorkflowTaskFailedCause as Cause,
        },
    },
    server::api::persistence::v1::state_machine_path::Key,
};

use crate::script::{Run, command, duration, failure, id, start_of, start_request};

/// The event that schedules the first operation.
const FIRST: i64 = 5;

fn schedule(change: impl FnOnce(&mut ScheduleNexusOperationCommandAttributes)) -> Command {
    let mut attributes = ScheduleNexusOperationCommandAttributes {
        endpoint: "bank".into(),
        operation: "pay".into(),
        ..Default::default()
    };
    change(&mut attributes);
    command(
        CommandType::ScheduleNexusOperation,
        C::ScheduleNexusOperationCommandAttributes(attributes),
    )
}

fn cancel(scheduled_event_id: i64) -> Command {
    let attributes = RequestCancelNexusOperationCommandAttributes { scheduled_event_id };
    command(
        CommandType::RequestCancelNexusOperation,
        C::RequestCancelNexusOperationCommandAttributes(attributes),
    )
}

fn run_with(commands: Vec<Command>) -> Run {
    let limits = Limits {
        replicated: true,
        pending_nexus_operations_limit: 2,
        nexus_endpoints: [("bank".into(), "its id".into())].into(),
        ..Limits::default()
    };
    let mut run = Run::with(start_of(start_request()), limits);
    run.poll().complete(commands);
    run
}

fn request_id(run: &Run) -> String {
    run.ms.nexus_operations[&id(FIRST)].request_id.clone()
}

/// The answer to the call that is owed.
fn answered(run: &Run, answer: Answer) -> Answered {
    let (call, attempts) = run.ms.nexus_operations[&id(FIRST)]
        .owed()
        .expect("a call is owed");
    Answered {
        request_id: request_id(run),
        call,
        round: attempts.round,
        answer,
        links: Vec::new(),
    }
}

fn answer(run: &mut Run, answer: Answer) {
    run.must(answered(run, answer)).check_stored();
}

fn busy() -> Answer {
    Answer::Refused {
        failure: failure("busy", false).unwrap(),
        again: Some(Duration::from_secs(10)),
    }
}

fn completion(run: &Run) -> CompleteOperation {
    CompleteOperation {
        request_id: request_id(run),
        operation_token: "token".into(),
        links: Vec::new(),
        ended: Ended::Succeeded(None),
    }
}

fn calls(ms: &MutableState) -> Vec<(NexusCall, i32)> {
    let tasks = ms.pending_tasks(&Limits::default()).into_iter();
    let call = |kind| match kind {
        TaskKind::NexusCall { call, round, .. } => Some((call, round)),
        _ => None,
    };
    tasks.filter_map(|task| call(task.kind)).collect()
}

fn of_operations(run: &Run, from: i64) -> Vec<String> {
    let names = run.names_from(from).into_iter();
    names
        .filter_map(|name| Some(name.strip_prefix("NexusOperation")?.to_owned()))
        .collect()
}

#[test]
fn a_call_that_fails_is_made_again_once_however_often_that_is_told() {
    let mut run = run_with(vec![schedule(|_| ())]);
    let first = answered(&run, busy());
    run.must(first.clone()).must(first);
    assert_eq!(calls(&run.ms), [(NexusCall::Start, 1)]);
    let told = |run: &Run| {
        let told = run.ms.describe(run.now).pending_nexus_operations.remove(0);
        (
            told.state(),
            told.attempt,
            told.last_attempt_failure.is_some(),
        )
    };
    assert_eq!(told(&run), (State::BackingOff, 1, true));
    assert_eq!(told(run.seconds(10)), (State::Scheduled, 1, true));
    answer(&mut run, Answer::Started("token".into()));
    assert_eq!(
        (told(&run), calls(&run.ms)),
        ((State::Started, 2, false), vec![])
    );
    let completed = completion(&run);
    run.must(completed.clone());
    assert!(matches!(
        run.ask(completed),
        Err(Refusal::OperationNotFound)
    ));
    assert_eq!(
        of_operations(&run, 1),
        ["Scheduled", "Started", "Completed"]
    );
}

#[test]
fn a_completion_may_overtake_the_answer_to_the_start_and_a_workflow_task() {
    let mut run = run_with(vec![schedule(|_| ())]);
    let late = answered(&run, Answer::Started("token".into()));
    run.signal("wake").poll();
    run.must(completion(&run)).must(late);
    assert_eq!(
        run.ms.to_snapshot().err(),
        Some(cluster_core::NoSnapshot::Buffered)
    );
    // The worker knows of neither.
    run.complete(vec![cancel(FIRST)]);
    assert_eq!(
        of_operations(&run, 1),
        ["Scheduled", "CancelRequested", "Started", "Completed"]
    );
    assert!(run.ms.nexus_operations.is_empty());
}

#[test]
fn a_handler_is_told_to_cancel_once_it_has_started() {
    let mut run = run_with(vec![schedule(|_| ()), cancel(FIRST)]);
    assert_eq!(calls(&run.ms), [(NexusCall::Start, 0)]);
    answer(&mut run, Answer::Started("token".into()));
    answer(&mut run, busy());
    assert_eq!(calls(&run.ms), [(NexusCall::Cancel, 1)]);
    answer(&mut run, Answer::CancelTaken);
    assert!(calls(&run.ms).is_empty() && run.last().worker_may_ignore);
    assert_eq!(
        of_operations(&run, 1),
        [
            "Scheduled",
            "CancelRequested",
            "Started",
            "CancelRequestCompleted"
        ]
    );
}

#[test]
fn each_timeout_counts_in_its_own_stage() {
    let timeouts = |a: &mut ScheduleNexusOperationCommandAttributes| {
        (
            a.schedule_to_start_timeout,
            a.start_to_close_timeout,
            a.schedule_to_close_timeout,
        ) = (duration(5), duration(10), duration(12));
    };
    let any = TaskKind::NexusTimeout {
        scheduled_event_id: id(FIRST),
        timeout: Timeout::ScheduleToClose,
    };
    for (started_after, ends_after, kind) in [
        (None, 5, "ScheduleToStart"),
        (Some(1), 10, "StartToClose"),
        (Some(4), 8, "ScheduleToClose"),
    ] {
        let mut run = run_with(vec![schedule(timeouts)]);
        if let Some(seconds) = started_after {
            answer(run.seconds(seconds), Answer::Started("token".into()));
        }
        run.seconds(ends_after - 1).fire(any.clone());
        assert_eq!(run.ms.nexus_operations.len(), 1, "{kind}");
        run.seconds(1).fire(any.clone());
        let ended = run
            .events()
            .find(|event| format!("{:?}", event.event_type()).ends_with("TimedOut"));
        assert!(
            format!("{ended:?}").contains(&format!("timeout_type: {kind}")),
            "{ended:?}"
        );
    }
}

#[test]
fn what_cannot_be_an_operation_fails_its_workflow_task() {
    let (bad, fine) = (Cause::BadScheduleNexusOperationAttributes, || {
        schedule(|_| ())
    });
    for (commands, cause) in [
        (
            vec![fine(), schedule(|a| a.service = "s".repeat(1_000))],
            None,
        ),
        (vec![schedule(|a| a.service = "s".repeat(1_001))], Some(bad)),
        (vec![schedule(|a| a.endpoint = "other".into())], Some(bad)),
        (
            vec![schedule(|a| a.start_to_close_timeout = duration(-1))],
            Some(bad),
        ),
        (
            vec![schedule(|a| {
                a.nexus_header = [("XDC-Redirection".into(), "false".into())].into()
            })],
            Some(bad),
        ),
        (
            vec![fine(), fine(), fine()],
            Some(Cause::PendingNexusOperationsLimitExceeded),
        ),
        (
            vec![cancel(FIRST)],
            Some(Cause::BadRequestCancelNexusOperationAttributes),
        ),
        (
            vec![fine(), cancel(FIRST), cancel(FIRST)],
            Some(Cause::BadRequestCancelNexusOperationAttributes),
        ),
    ] {
        let Reply::WorkflowTaskCompleted { failed, .. } = run_with(commands).reply else {
            panic!("another reply");
        };
        assert_eq!(failed.map(|(cause, _)| cause), cause);
    }
}

#[test]
fn a_standby_learns_of_failed_calls_and_keeps_its_task() {
    let mut run = run_with(vec![schedule(|_| ())]);
    let standby = run.ms.clone();
    answer(&mut run, busy());
    answer(&mut run, busy());
    let (_, state) = run
        .ms
        .to_snapshot()
        .expect("has a place in Temporal's message");
    let (kind, machines) = state
        .execution_info
        .unwrap()
        .sub_state_machines_by_type
        .into_iter()
        .next()
        .unwrap();
    let path = [Key {
        r#type: kind,
        id: FIRST.to_string(),
    }];
    let by_machine =
        OperationAttempts::of_state_machine(&path, &machines.machines_by_id[&path[0].id].data);
    let of_another = OperationAttempts {
        request_id: "another branch".into(),
        ..by_machine.clone().unwrap()
    };
    for (operations, counts) in [
        (run.ms.operation_attempts(), true),
        (Vec::from_iter(by_machine), true),
        (vec![of_another], false),
    ] {
        let mut standby = standby.clone();
        let told = NonHistoryState {
            operations,
            ..NonHistoryState::default()
        };
        assert_eq!(standby.sync_non_history(told.clone()).is_some(), counts);
        assert!(standby.sync_non_history(told).is_none());
        let shown = |ms: &MutableState| ms.describe(run.now).pending_nexus_operations;
        assert_eq!(shown(&standby) == shown(&run.ms), counts);
        assert_eq!(calls(&standby), [(NexusCall::Start, 0)]);
    }
}

#[test]
fn what_a_handler_told_a_losing_branch_reaches_the_winner_that_waits_for_it() {
    let mut loser = run_with(vec![schedule(|_| ())]);
    loser.must(completion(&loser));
    let lost = Reapply {
        run_id: RunId::new("run-1"),
        events: loser.events().cloned().collect(),
    };
    let mut winner = run_with(vec![schedule(|_| ())]);
    answer(&mut winner, Answer::Started("token".into()));
    winner.must(lost.clone()).must(lost.clone());
    assert_eq!(
        of_operations(&winner, 1),
        ["Scheduled", "Started", "Completed"]
    );

    // Its own operation at the same event is another one.
    let mut other = Run::with(start_of(start_request()), winner.limits.clone());
    other.seed = 50;
    other.poll().complete(vec![schedule(|_| ())]).must(lost);
    assert_eq!(of_operations(&other, 1), ["Scheduled"]);
}

#[test]
fn a_reset_keeps_what_handlers_have_told_unless_it_is_asked_not_to() {
    let mut run = run_with(vec![schedule(|_| ())]);
    run.signal("wake").poll().complete(Vec::new());
    let (kept, point) = (
        run.history[..run.history.len() - 1].to_vec(),
        run.last().event_id,
    );
    run.must(completion(&run));
    for (exclude, pending) in [(vec![], 0), (vec![ResetReapplyExcludeType::Nexus], 1)] {
        let later = run
            .events()
            .filter(|event| event.event_id >= point)
            .cloned()
            .collect();
        let reset = Reset {
            new_run_id: RunId::new("run-2"),
            finish_event_id: id(point),
            exclude,
            ..Reset::default()
        };
        let ctx = DecisionContext {
            now: run.now,
            version: FailoverVersion::new(1),
            clock: 100,
            limits: &run.limits,
            seed: IdSeed([9; 16]),
            principal: None,
        };
        let new = MutableState::reset(&run.ms, kept.clone(), later, &reset, &ctx)
            .expect("is reset")
            .mutable_state;
        assert_eq!(
            (new.nexus_operations.len(), calls(&new).len()),
            (pending, pending)
        );
    }
}

#[test]
fn a_result_that_is_too_large_fails_the_operation_and_does_not_leave_it_waiting() {
    let mut run = run_with(vec![schedule(|_| ())]);
    let result = proto_messages::temporal::api::common::v1::Payload {
        data: vec![0; Limits::default().blob_size_error].into(),
        ..Default::default()
    };
    run.must(CompleteOperation {
        ended: Ended::Succeeded(Some(result)),
        ..completion(&run)
    });
    assert_eq!(of_operations(&run, 1), ["Scheduled", "Started", "Failed"]);
}
