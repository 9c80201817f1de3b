//! Standalone activities, and their way to a Temporal Server's form and back.

use std::time::Duration;

use cluster_core::{
    DecisionContext, IdSeed, Limits, MutableState, Refusal, Start, TaskKind,
    component::{
        activity::{CancelActivity, Heartbeat},
        standalone::{EndActivity, ToldActivity},
    },
};
use proto_ids::{RunKey, WorkflowId};
use proto_messages::{
    attributes::Aliases,
    standalone,
    temporal::api::{
        activity::v1::activity_execution_outcome::Value,
        common::v1::{ActivityType, RetryPolicy},
        enums::v1::{ActivityExecutionStatus as Status, EventType},
        history::v1::HistoryEvent,
        taskqueue::v1::TaskQueue,
        workflowservice::v1::{
            DescribeActivityExecutionRequest, DescribeActivityExecutionResponse,
            StartActivityExecutionRequest,
        },
    },
};

mod operators;

use crate::script::{ACTIVITY_TIMEOUTS, Run, T0, duration, failure, payloads};

fn started(change: impl FnOnce(&mut StartActivityExecutionRequest)) -> Run {
    let mut request = StartActivityExecutionRequest {
        activity_id: "wash".into(),
        activity_type: Some(ActivityType {
            name: "Wash".into(),
        }),
        task_queue: Some(TaskQueue {
            name: "chores".into(),
            ..Default::default()
        }),
        start_to_close_timeout: duration(10),
        retry_policy: Some(RetryPolicy {
            maximum_attempts: 2,
            ..Default::default()
        }),
        input: payloads("dishes"),
        request_id: "start".into(),
        ..Default::default()
    };
    change(&mut request);
    let (request, activity) = standalone::start(request);
    let start = Start {
        key: RunKey::new("namespace", WorkflowId::of_activity("wash"), "run"),
        request: Box::new(request),
        activity: Some(Box::new(activity)),
        ..Default::default()
    };
    let limits = Limits {
        replicated: true,
        ..Default::default()
    };
    Run::with(start, limits)
}

fn ending(terminates: bool, request_id: &str) -> EndActivity {
    EndActivity {
        terminates,
        reason: "it's \"late\"".into(),
        identity: "ann".into(),
        request_id: request_id.into(),
    }
}

/// All that clients are told, but for what each cluster counts for itself.
fn described(ms: &MutableState) -> DescribeActivityExecutionResponse {
    let wanted = DescribeActivityExecutionRequest {
        include_input: true,
        include_outcome: true,
        include_heartbeat_details: true,
        include_last_failure: true,
        ..Default::default()
    };
    let mut told = ms.describe_activity(&wanted, T0).unwrap();
    let info = told.info.as_mut().unwrap();
    (info.state_transition_count, info.state_size_bytes) = (0, 0);
    told
}

fn status(ms: &MutableState) -> Status {
    described(ms).info.unwrap().status()
}

fn told(of: &MutableState) -> ToldActivity {
    let (_, whole) = of.to_activity_snapshot(&Aliases::default()).unwrap();
    let (info, state) = (whole.execution_info, whole.execution_state);
    ToldActivity::read(&info.unwrap(), &state.unwrap(), &whole.chasm_nodes).unwrap()
}

fn told_events(of: &MutableState) -> Vec<HistoryEvent> {
    let history = told(of).history(&of.key, &Aliases::default()).unwrap();
    history.batches.into_iter().flat_map(|b| b.events).collect()
}

/// A copy that was made of the state in the form of a Temporal Server.
fn following(of: &MutableState) -> MutableState {
    let (told, limits) = (told(of), Limits::default());
    let history = told.history(&of.key, &Aliases::default()).unwrap();
    let mut copy = MutableState::empty(of.key.clone(), Default::default());
    for batch in &history.batches {
        copy.apply(batch, &limits).unwrap();
    }
    assert_eq!(copy.versions.current().items[..], history.items[..]);
    copy.sync_non_history(told.non_history());
    if let Some(pending) = told.pending(true) {
        copy.sync_activity(pending, &limits);
    }
    copy
}

fn step(run: &mut Run, step: &str) {
    run.seconds(1);
    let (details, identity) = (payloads("half"), "worker".to_owned());
    match step {
        "take" => run.start_activity(),
        "beat" => {
            let activity = run.token();
            run.must(Heartbeat {
                activity,
                details,
                identity,
            })
        }
        "give-up" => {
            let activity = run.token();
            run.must(CancelActivity {
                activity,
                details,
                identity,
            })
        }
        "complete" => run.complete_activity(),
        "fail" => run.fail_activity(failure("Broken", false)),
        "time-out" => run.seconds(10).fire(ACTIVITY_TIMEOUTS),
        "cancel" => run.must(ending(false, "cancel")),
        "terminate" => run.must(ending(true, "terminate")),
        "move" => {
            run.version += 10;
            run
        }
        other => panic!("{other}"),
    };
}

#[test]
fn it_ends_in_each_way_and_is_the_same_after_a_temporal_servers_form() {
    for (script, end) in [
        ("take beat complete", Status::Completed),
        ("take beat fail move take complete", Status::Completed),
        ("take fail take move beat fail", Status::Failed),
        ("take beat time-out take time-out", Status::TimedOut),
        ("cancel", Status::Canceled),
        ("take fail move cancel", Status::Canceled),
        ("take cancel beat move give-up", Status::Canceled),
        ("take cancel fail", Status::Failed),
        ("take beat move terminate", Status::Terminated),
    ] {
        let mut run = started(|_| ());
        for each in script.split(' ') {
            assert_eq!(status(&run.ms), Status::Running, "{script}: {each}");
            let (earlier, version) = (told_events(&run.ms), run.ms.last_version());
            step(&mut run, each);
            run.check_stored();
            let copy = following(&run.ms);
            assert_eq!(described(&copy), described(&run.ms), "{script}: {each}");
            assert_eq!(copy.start.request_id, "start");
            let echo = told(&copy).pending(false);
            assert!(echo.is_none_or(|echo| run.ms.knows_activity(&echo)));
            // Within a version events are only added.
            let places = |events: &[HistoryEvent]| -> Vec<_> {
                events.iter().map(|e| (e.event_type(), e.version)).collect()
            };
            let is_continued = places(&told_events(&run.ms)).starts_with(&places(&earlier));
            assert!(is_continued || run.ms.last_version() > version, "{script}");
        }
        assert_eq!(
            (status(&run.ms), run.ms.is_running()),
            (end, false),
            "{script}"
        );
        let outcome = described(&run.ms).outcome.unwrap().value.unwrap();
        assert_eq!(
            matches!(outcome, Value::Result(_)),
            end == Status::Completed
        );
        assert!(
            run.events()
                .all(|e| e.event_type() != EventType::WorkflowTaskScheduled)
        );
    }
}

#[test]
fn a_delay_holds_back_the_first_attempt_and_the_timeouts() {
    let mut run = started(|request| {
        request.start_delay = duration(60);
        request.schedule_to_close_timeout = duration(30);
    });
    let after = |seconds| Some(T0.plus(Duration::from_secs(seconds)));
    let timed = run.tasks.iter().filter(|task| task.fire_at.is_some());
    assert_eq!(
        timed.map(|task| task.fire_at).collect::<Vec<_>>(),
        [after(60), after(90)]
    );
    let is_dispatch = |kind: &TaskKind| matches!(kind, TaskKind::Activity { .. });
    assert!(!run.tasks.iter().any(|task| is_dispatch(&task.kind)));
    assert_eq!(described(&following(&run.ms)), described(&run.ms));
    assert_eq!(told(&run.ms).pending(true).unwrap().stamp, 1);
    step(&mut run, "cancel");
    assert_eq!(status(&run.ms), Status::Canceled);
    assert!(
        run.events()
            .all(|e| e.event_type() != EventType::WorkflowTaskScheduled)
    );
}

#[test]
fn the_same_cancellation_or_termination_succeeds_again_and_another_is_refused() {
    for (script, terminates, request_id, answer) in [
        ("take cancel", false, "cancel", ""),
        (
            "take cancel",
            false,
            "other",
            "cancellation already requested with request ID cancel",
        ),
        ("cancel", false, "cancel", ""),
        (
            "cancel",
            false,
            "other",
            "activity is in terminal state Canceled",
        ),
        ("terminate", true, "terminate", ""),
        (
            "terminate",
            true,
            "other",
            "already terminated with request ID terminate",
        ),
        (
            "take complete",
            true,
            "other",
            "invalid transition from Completed",
        ),
    ] {
        let mut run = started(|_| ());
        script.split(' ').for_each(|each| step(&mut run, each));
        let ctx = DecisionContext {
            now: run.now,
            version: run.version.into(),
            clock: 0,
            limits: &run.limits,
            seed: IdSeed::default(),
            principal: None,
        };
        for mut ms in [following(&run.ms), run.ms.clone()] {
            match ms.end_activity(ending(terminates, request_id), &ctx) {
                Ok(transition) => assert_eq!((&transition.events[..], answer), (&[][..], "")),
                Err(refusal) => assert_eq!(refusal, Refusal::Precondition(answer.into())),
            }
        }
    }
}

#[test]
fn a_version_under_which_anything_changes_has_one_event_for_it() {
    let mut run = started(|_| ());
    "take move beat beat move move fail take"
        .split(' ')
        .for_each(|each| step(&mut run, each));
    let versions: Vec<_> = run.events().map(|e| e.version).collect();
    assert_eq!(versions, [1, 1, 11, 31]);
}

#[test]
fn an_end_that_is_only_passed_on_continues_the_events_that_are_there() {
    let (mut run, mut backups) = (started(|_| ()), Vec::new());
    for each in "take move beat move cancel give-up".split(' ') {
        assert!(told(&run.ms).end_of(&run.ms).is_none());
        backups.push(run.ms.clone());
        step(&mut run, each);
    }
    for mut restored in backups {
        for batch in told(&run.ms).end_of(&restored).unwrap().batches {
            restored.apply(&batch, &run.limits).unwrap();
        }
        assert_eq!(status(&restored), Status::Canceled);
        assert!(told(&run.ms).end_of(&restored).is_none());
    }
}
