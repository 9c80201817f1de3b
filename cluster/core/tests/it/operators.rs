//! What operators do to pending activities, and that no attempt is lost or doubled by it.

use std::time::Duration;

use cluster_core::{
    Refusal, Reply, TaskKind,
    component::activity::{
        ActivityInfo, ActivityRef, Heartbeat, OptionsChange, PauseActivity, ResetActivity,
        Selection, StartActivity, UnpauseActivity, UpdateActivityOptions,
    },
};
use proptest::prelude::*;
use proto_messages::temporal::api::{
    activity::v1::ActivityOptions,
    common::v1::RetryPolicy,
    enums::v1::{PendingActivityState as State, RetryState, TimeoutType},
    failure::v1::failure::FailureInfo,
    history::v1::history_event::Attributes as A,
    workflow::v1::PendingActivityInfo,
};

use crate::script::*;

/// What an operator asks for, of all activities.
#[derive(Clone, Copy, Debug)]
pub enum Operation {
    Pause(u8),
    Unpause { again: bool },
    Reset { keep_paused: bool, restore: bool },
    Interval(i64),
    ScheduleToClose(i64),
}

pub fn operation() -> impl Strategy<Value = Operation> {
    prop_oneof![
        3 => (0..2u8).prop_map(Operation::Pause),
        3 => any::<bool>().prop_map(|again| Operation::Unpause { again }),
        1 => (any::<bool>(), any::<bool>())
            .prop_map(|(keep_paused, restore)| Operation::Reset { keep_paused, restore }),
        1 => (1..9i64).prop_map(Operation::Interval),
        1 => (20..200i64).prop_map(Operation::ScheduleToClose),
    ]
}

pub fn operate(operation: &Operation, run: &mut Run) -> Result<(), Refusal> {
    match *operation {
        Operation::Pause(who) => run.ask(pause(&format!("pause-{who}"))),
        Operation::Unpause { again } => run.ask(UnpauseActivity {
            reset_attempts: again,
            reset_heartbeat: again,
            jitter: Duration::from_secs(u64::from(again)),
            ..unpause()
        }),
        Operation::Reset {
            keep_paused,
            restore,
        } => run.ask(ResetActivity {
            keep_paused,
            restore_options: restore,
            reset_heartbeat: restore,
            ..reset()
        }),
        Operation::Interval(seconds) => run.ask(set(
            "retryPolicy.initialInterval",
            ActivityOptions {
                retry_policy: Some(RetryPolicy {
                    initial_interval: duration(seconds),
                    ..Default::default()
                }),
                ..Default::default()
            },
        )),
        Operation::ScheduleToClose(seconds) => run.ask(set(
            "schedule_to_close_timeout",
            ActivityOptions {
                schedule_to_close_timeout: duration(seconds),
                ..Default::default()
            },
        )),
    }
}

fn pause(request_id: &str) -> PauseActivity {
    PauseActivity {
        activities: Selection::All,
        identity: "operator".into(),
        reason: "looks wrong".into(),
        request_id: request_id.into(),
    }
}

fn unpause() -> UnpauseActivity {
    UnpauseActivity {
        activities: Selection::All,
        reset_attempts: false,
        reset_heartbeat: false,
        jitter: Duration::ZERO,
    }
}

fn reset() -> ResetActivity {
    ResetActivity {
        activities: Selection::All,
        reset_heartbeat: false,
        keep_paused: false,
        restore_options: false,
        jitter: Duration::ZERO,
    }
}

fn set(path: &str, options: ActivityOptions) -> UpdateActivityOptions {
    UpdateActivityOptions {
        activities: Selection::Id("a".into()),
        change: OptionsChange::Set {
            options: Box::new(options),
            paths: vec![path.into()],
        },
    }
}

/// A run with an activity that is tried for ever.
fn with_activity() -> Run {
    let mut attributes = activity("a");
    attributes.heartbeat_timeout = None;
    attributes.retry_policy = Some(RetryPolicy {
        initial_interval: duration(60),
        backoff_coefficient: 1.0,
        ..Default::default()
    });
    let mut run = Run::new();
    run.poll().complete(vec![schedule(attributes)]);
    run
}

fn pending(run: &Run) -> &ActivityInfo {
    run.ms.activities.values().next().expect("it is pending")
}

fn shown(run: &Run) -> PendingActivityInfo {
    let mut described = run.ms.describe(run.now);
    described.pending_activities.pop().expect("it is pending")
}

fn precondition(answer: Result<(), Refusal>) -> bool {
    matches!(answer, Err(Refusal::Precondition(_)))
}

#[test]
fn a_paused_activity_finishes_its_attempt_and_gets_no_other() {
    let mut run = with_activity();
    run.start_activity().must(pause("p"));
    let info = shown(&run);
    assert_eq!((info.state(), info.paused), (State::PauseRequested, true));
    run.must(Heartbeat {
        activity: run.token(),
        details: payloads("half"),
        identity: "w".into(),
    });
    assert!(matches!(run.reply, Reply::Heartbeat { paused: true, .. }));
    // The same request again is no other pause; another one is refused, even for one that would be new to it.
    run.must(pause("p"));
    assert!(precondition(run.ask(pause("q"))));

    run.fail_activity(failure("x", false));
    let info = shown(&run);
    assert_eq!((info.state(), info.attempt), (State::Paused, 2));
    assert_eq!(info.next_attempt_schedule_time, None);
    let attributes = run.ms.search_attributes().indexed_fields;
    let paused = &attributes["TemporalPauseInfo"].data;
    assert_eq!(paused, "[\"property:activityType=act\"]");
    // Neither a retry nor a timeout is owed, however long it lasts.
    run.seconds(1_000_000).fire(ACTIVITY_TIMEOUTS);
    assert_eq!(run.ms.activities.len(), 1);

    run.must(unpause()).start_activity();
    assert_eq!(shown(&run).state(), State::Started);
    let attributes = run.ms.search_attributes().indexed_fields;
    assert!(!attributes.contains_key("TemporalPauseInfo"));
    run.complete_activity();
    assert_eq!(
        run.last().event_type().as_str_name(),
        "EVENT_TYPE_WORKFLOW_TASK_SCHEDULED"
    );
    let none = run.ask(unpause());
    assert_eq!(none, Err(Refusal::NoPendingActivity));
}

#[test]
fn a_reset_counts_attempts_anew_and_takes_nothing_from_a_worker() {
    let mut run = with_activity();
    for _ in 0..2 {
        run.start_activity().fail_activity(failure("x", false));
    }
    assert_eq!(shown(&run).attempt, 3);
    // In back-off it is dispatched at once.
    run.must(reset());
    assert_eq!(
        (shown(&run).attempt, pending(&run).attempt_scheduled_time),
        (1, run.now)
    );

    // The worker hears of it by its heartbeat, and its token still counts.
    run.start_activity().fail_activity(failure("x", false));
    run.start_activity();
    let (token, details) = (run.token(), payloads("half"));
    run.must(ResetActivity {
        reset_heartbeat: true,
        ..reset()
    });
    run.must(Heartbeat {
        activity: token,
        details: details.clone(),
        identity: "w".into(),
    });
    assert!(matches!(run.reply, Reply::Heartbeat { reset: true, .. }));
    assert_eq!(
        (shown(&run).attempt, shown(&run).heartbeat_details),
        (1, details)
    );
    run.fail_activity(failure("x", false));
    assert_eq!(
        (shown(&run).attempt, shown(&run).heartbeat_details),
        (2, None)
    );

    run.must(pause("p")).must(ResetActivity {
        keep_paused: true,
        ..reset()
    });
    assert_eq!(
        (shown(&run).attempt, shown(&run).state()),
        (1, State::Paused)
    );
    run.must(reset());
    assert_eq!(
        (shown(&run).state(), shown(&run).pause_info),
        (State::Scheduled, None)
    );
}

#[test]
fn options_change_by_field_and_come_back() {
    let mut run = with_activity();
    run.start_activity().fail_activity(failure("x", false));
    let original = shown(&run).activity_options;
    operate(&Operation::Interval(2), &mut run).expect("is taken");
    let due = run.now.plus(Duration::from_secs(2));
    assert_eq!(pending(&run).attempt_scheduled_time, due);
    let Reply::ActivityOptions(told) = run.reply.clone() else {
        panic!("{:?}", run.reply)
    };
    assert_eq!(told.start_to_close_timeout, duration(30), "the others stay");
    assert_eq!(shown(&run).activity_options, Some(*told));
    run.must(UpdateActivityOptions {
        activities: Selection::Type("act".into()),
        change: OptionsChange::Restore,
    });
    assert_eq!(shown(&run).activity_options, original);

    let texts = [
        (
            "retry_policy.maximum_attempts",
            "RetryPolicy is not provided",
        ),
        ("task_queue.name", "TaskQueue is not provided"),
        ("task_queue_name", "TaskQueue is not provided"),
        (
            "start_delay",
            "unsupported update_mask path: \"start_delay\"",
        ),
    ];
    for (path, text) in texts {
        let refused = run.ask(set(path, ActivityOptions::default()));
        assert_eq!(refused, Err(Refusal::Invalid(text.into())));
    }

    // A deadline that is over by the new options ends it at once.
    run.seconds(30);
    operate(&Operation::ScheduleToClose(20), &mut run).expect("is taken");
    run.fire(ACTIVITY_TIMEOUTS);
    let timed_out = run.events().find_map(|e| match &e.attributes {
        Some(A::ActivityTaskTimedOutEventAttributes(a)) => Some(a.clone()),
        _ => None,
    });
    let timed_out = timed_out.expect("timed out");
    assert_eq!(timed_out.retry_state(), RetryState::Timeout);
    let info = timed_out.failure.and_then(|f| f.failure_info);
    let Some(FailureInfo::TimeoutFailureInfo(info)) = info else {
        panic!("{info:?}")
    };
    assert_eq!(info.timeout_type(), TimeoutType::ScheduleToClose);
}

#[test]
fn another_cluster_takes_over_each_change_in_its_order() {
    let mut run = with_activity();
    let mut elsewhere = run.ms.clone();
    let mut states = vec![pending(&run).clone()];
    let mut step = |run: &mut Run, states: &mut Vec<ActivityInfo>| {
        let state = pending(run).clone();
        states.push(state.clone());
        assert!(!elsewhere.knows_activity(&state));
        let applied = elsewhere.sync_activity(state.clone(), &run.limits);
        let tasks = applied.expect("it is newer").tasks;
        let local = &elsewhere.activities[&state.scheduled_event_id];
        assert_eq!(local.options(), state.options());
        assert_eq!((&local.pause, local.reset), (&state.pause, state.reset));
        let is_dispatched = tasks
            .iter()
            .any(|t| matches!(t.kind, TaskKind::ActivityRetry { .. }));
        assert_eq!(is_dispatched, !state.is_started() && state.pause.is_none());
        for earlier in states.iter() {
            assert!(
                elsewhere
                    .clone()
                    .sync_activity(earlier.clone(), &run.limits)
                    .is_none()
            );
        }
    };
    run.start_activity();
    step_started(&mut run, &mut step, &mut states);
    for operation in [
        Operation::Unpause { again: false },
        Operation::Interval(5),
        Operation::Pause(1),
        Operation::Reset {
            keep_paused: false,
            restore: true,
        },
    ] {
        operate(&operation, &mut run).expect("is taken");
        step(&mut run, &mut states);
    }
}

/// The changes while a worker has the activity, and its failure after them.
fn step_started(
    run: &mut Run,
    step: &mut impl FnMut(&mut Run, &mut Vec<ActivityInfo>),
    states: &mut Vec<ActivityInfo>,
) {
    step(run, states);
    for operation in [
        Operation::Pause(0),
        Operation::Reset {
            keep_paused: true,
            restore: false,
        },
    ] {
        operate(&operation, run).expect("is taken");
        step(run, states);
    }
    run.fail_activity(failure("x", false));
    step(run, states);
}

#[derive(Clone, Debug)]
enum Moment {
    Operate(Operation),
    /// A worker is offered a task that was made at any time.
    Offer(prop::sample::Index),
    /// The worker's attempt fails.
    Fail,
    Wait(u64),
}

fn moment() -> impl Strategy<Value = Moment> {
    let toggle = prop_oneof![
        Just(Operation::Pause(0)),
        Just(Operation::Unpause { again: false }),
        (1..9i64).prop_map(Operation::Interval),
    ];
    prop_oneof![
        3 => toggle.prop_map(Moment::Operate),
        3 => any::<prop::sample::Index>().prop_map(Moment::Offer),
        2 => Just(Moment::Fail),
        2 => (0..90u64).prop_map(Moment::Wait),
    ]
}

/// Fires the retries that are due: each makes a task for matching.
fn fire_retries(run: &mut Run) {
    let due = run.tasks.iter().filter(|t| t.fire_at <= Some(run.now));
    let due = due.filter(|t| matches!(t.kind, TaskKind::ActivityRetry { .. }));
    let due: Vec<_> = due.map(|t| t.kind.clone()).collect();
    for kind in due {
        run.fire(kind);
    }
}

/// Offers a task to a worker, as matching does, and says which attempt the worker got.
fn offer(run: &mut Run, task: &TaskKind) -> Option<i32> {
    let TaskKind::Activity {
        scheduled_event_id,
        attempt,
        stamp,
    } = *task
    else {
        return None;
    };
    let start = StartActivity {
        scheduled_event_id,
        attempt,
        stamp,
        request_id: format!("r{}", run.seed),
        identity: "w".into(),
    };
    run.ask(start).ok().map(|()| shown(run).attempt)
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 128, ..ProptestConfig::default() })]

    /// Whatever tasks are under way while an activity is paused, resumed and changed: its attempts are given out one by one,
    /// each once, and none is given out while it is paused.
    #[test]
    fn pausing_and_resuming_neither_loses_nor_doubles_an_attempt(
        moments in prop::collection::vec(moment(), 1..40),
    ) {
        let mut run = with_activity();
        let mut given = 0;
        for moment in moments {
            match moment {
                Moment::Operate(operation) => {
                    let _ = operate(&operation, &mut run);
                }
                Moment::Offer(which) => {
                    fire_retries(&mut run);
                    let task = which.get(&run.tasks).kind.clone();
                    let was_paused = pending(&run).pause.is_some();
                    if let Some(attempt) = offer(&mut run, &task) {
                        prop_assert!(!was_paused);
                        prop_assert_eq!(attempt, given + 1);
                        given = attempt;
                    }
                }
                Moment::Fail if pending(&run).is_started() => {
                    run.fail_activity(failure("x", false));
                }
                Moment::Fail => {}
                Moment::Wait(seconds) => {
                    run.seconds(seconds);
                }
            }
        }
        // In the end it goes on by the tasks alone.
        let _ = run.ask(unpause());
        if pending(&run).is_started() {
            run.fail_activity(failure("x", false));
        }
        run.seconds(100);
        fire_retries(&mut run);
        let tasks: Vec<_> = run.tasks.iter().map(|t| t.kind.clone()).collect();
        let got: Vec<_> = tasks.iter().filter_map(|task| offer(&mut run, task)).collect();
        prop_assert_eq!(got, [given + 1]);
        let by_id = ActivityRef::Id("a".into());
        run.must(Heartbeat { activity: by_id, details: None, identity: "w".into() });
    }
}
