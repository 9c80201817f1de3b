//! Schedules: what is due when, and what becomes of it. The laws of every decision are checked on the way.

use cluster_core::{
    Limits, Refusal, Start, Task, TaskKind,
    component::schedule::{PatchSchedule, ReportActions, ScheduleActions, UpdateSchedule},
    request::{Fire, Reapply},
};
use proto_ids::{RunKey, Timestamp};
use proto_messages::{
    meridian::record::v1::{
        self as stored, ActionClosed, ActionStarted, RunningCheck, ScheduleReported,
    },
    schedule as words,
    temporal::api::{
        common::v1::{Payloads, WorkflowType},
        enums::v1::{ScheduleOverlapPolicy as Policy, WorkflowExecutionStatus as Status},
        schedule::v1::{
            BackfillRequest, IntervalSpec, Schedule, ScheduleAction, ScheduleInfo, SchedulePatch,
            SchedulePolicies, ScheduleSpec, ScheduleState, TriggerImmediatelyRequest,
            schedule_action::Action,
        },
        taskqueue::v1::TaskQueue,
        workflow::v1::NewWorkflowExecutionInfo,
        workflowservice::v1::{DescribeScheduleResponse, StartWorkflowExecutionRequest},
    },
    time::{from_rfc3339, to_proto},
};

use crate::script::{Run, T0, duration, failure, payloads};

/// Every minute.
fn minutely(policy: Policy) -> Schedule {
    let workflow = NewWorkflowExecutionInfo {
        workflow_id: "wf".into(),
        input: payloads("input"),
        ..Default::default()
    };
    Schedule {
        spec: Some(ScheduleSpec {
            interval: vec![IntervalSpec {
                interval: duration(60),
                phase: None,
            }],
            ..Default::default()
        }),
        action: Some(ScheduleAction {
            action: Some(Action::StartWorkflow(workflow)),
        }),
        policies: Some(SchedulePolicies {
            overlap_policy: policy.into(),
            ..Default::default()
        }),
        state: None,
    }
}

fn create(schedule: Schedule, patch: Option<SchedulePatch>, limits: Limits) -> Run {
    let input = stored::Schedule {
        schedule: Some(schedule),
        initial_patch: patch.map(|patch| stored::SchedulePatched {
            patch: Some(patch),
            request_id: "create".into(),
            ..Default::default()
        }),
        ..Default::default()
    };
    let request = StartWorkflowExecutionRequest {
        workflow_type: Some(WorkflowType {
            name: words::WORKFLOW_TYPE.into(),
        }),
        task_queue: Some(TaskQueue {
            name: words::TASK_QUEUE.into(),
            ..Default::default()
        }),
        input: Some(Payloads {
            payloads: vec![words::payload(&input)],
        }),
        ..Default::default()
    };
    let start = Start {
        key: RunKey::new("ns", words::workflow_id("s").as_str(), "run-1"),
        request: Box::new(request),
        ..Default::default()
    };
    Run::with(start, limits)
}

fn of(policy: Policy) -> Run {
    create(minutely(policy), None, Limits::default())
}

fn pending(run: &Run, is_wanted: fn(&TaskKind) -> bool) -> Option<Task> {
    let tasks = run.ms.pending_tasks(&run.limits);
    tasks.into_iter().find(|task| is_wanted(&task.kind))
}

/// The next moment has come.
fn wake(run: &mut Run) {
    let task = pending(run, |kind| matches!(kind, TaskKind::ScheduleWake { .. }));
    let task = task.expect("looks again");
    let due = task.fire_at.expect("is a timer");
    run.now = run.now.max(due);
    run.must(Fire {
        task: task.kind,
        due,
    });
}

fn owed(run: &Run) -> Option<ScheduleActions> {
    let task = pending(run, |kind| matches!(kind, TaskKind::ScheduleActions { .. }))?;
    let TaskKind::ScheduleActions { event_id } = task.kind else {
        return None;
    };
    run.ms.schedule_actions(event_id, 100)
}

/// The times of the workflows that are to be started.
fn starts(run: &Run) -> Vec<String> {
    let starts = owed(run).map(|owed| owed.starts).unwrap_or_default();
    let id = |start: StartWorkflowExecutionRequest| start.workflow_id;
    starts.into_iter().map(id).collect()
}

/// Starts them; their runs are named after them.
fn start(run: &mut Run) {
    let owed = owed(run).expect("owes actions");
    let started = owed.starts.into_iter().map(|start| ActionStarted {
        request_id: start.request_id,
        run_id: start.workflow_id,
    });
    report(run, started.collect(), vec![]);
}

fn report(run: &mut Run, started: Vec<ActionStarted>, closed: Vec<ActionClosed>) {
    run.must(ReportActions {
        reported: ScheduleReported { started, closed },
        ..Default::default()
    });
}

fn close(run: &mut Run, id: &str, status: Status) {
    let closed = ActionClosed {
        workflow_id: id.into(),
        run_id: id.into(),
        status: status.into(),
        result: payloads("result").filter(|_| status == Status::Completed),
        failure: failure("broken", false).filter(|_| status == Status::Failed),
    };
    report(run, vec![], vec![closed]);
}

fn patch(run: &mut Run, patch: SchedulePatch) {
    run.must(PatchSchedule {
        patch,
        request_id: format!("patch-{}", run.now.nanos()),
        ..Default::default()
    });
}

fn pause(notes: &str) -> SchedulePatch {
    SchedulePatch {
        pause: notes.into(),
        ..Default::default()
    }
}

fn unpause(notes: &str) -> SchedulePatch {
    SchedulePatch {
        unpause: notes.into(),
        ..Default::default()
    }
}

fn trigger() -> SchedulePatch {
    SchedulePatch {
        trigger_immediately: Some(TriggerImmediatelyRequest::default()),
        ..Default::default()
    }
}

fn described(run: &Run) -> DescribeScheduleResponse {
    run.ms.describe_schedule(run.now).expect("is a schedule")
}

fn info(run: &Run) -> ScheduleInfo {
    described(run).info.expect("is set")
}

fn state(run: &Run) -> ScheduleState {
    let schedule = described(run).schedule.expect("is set");
    schedule.state.expect("is set")
}

fn at(text: &str) -> Timestamp {
    from_rfc3339(text).expect("a moment")
}

#[test]
fn each_moment_is_one_workflow_unless_one_runs() {
    let mut run = of(Policy::Unspecified);
    assert_eq!(
        run.names_from(1),
        ["WorkflowExecutionStarted", "MarkerRecorded"]
    );
    let told = described(&run);
    assert_eq!((told.memo, told.search_attributes), (None, None));
    let first = info(&run).future_action_times[0];
    assert_eq!(first, to_proto(at("2023-11-14T22:14:00Z")));

    wake(&mut run);
    let first = "wf-2023-11-14T22:14:00Z";
    assert_eq!(starts(&run), [first]);
    let request = owed(&run).unwrap().starts.remove(0);
    let attributes = request.search_attributes.unwrap().indexed_fields;
    let by = &attributes["TemporalScheduledById"].data;
    let moment = &attributes["TemporalScheduledStartTime"].data;
    assert_eq!(by, "\"s\"");
    assert_eq!(moment, "\"2023-11-14T22:14:00Z\"");
    // Its end cannot be told before its start.
    let early = ReportActions {
        reported: ScheduleReported {
            closed: vec![ActionClosed {
                workflow_id: first.into(),
                run_id: first.into(),
                ..Default::default()
            }],
            ..Default::default()
        },
        ..Default::default()
    };
    assert!(matches!(run.ask(early), Err(Refusal::NotReady(_))));
    start(&mut run);
    run.check_stored();

    wake(&mut run);
    assert_eq!(starts(&run), [""; 0]);
    assert_eq!(owed(&run).unwrap().check, RunningCheck::Look);
    let seen = info(&run);
    assert_eq!((seen.overlap_skipped, seen.action_count), (1, 1));
    assert_eq!(seen.running_workflows[0].run_id, first);

    close(&mut run, first, Status::Completed);
    wake(&mut run);
    let next = owed(&run).unwrap().starts.remove(0);
    assert_eq!(next.workflow_id, "wf-2023-11-14T22:16:00Z");
    assert_eq!(next.last_completion_result, payloads("result"));
    start(&mut run);
    close(&mut run, "wf-2023-11-14T22:16:00Z", Status::Failed);
    wake(&mut run);
    let next = owed(&run).unwrap().starts.remove(0);
    assert_eq!(next.last_completion_result, payloads("result"));
    assert_eq!(next.continued_failure, failure("broken", false));
    let statuses = info(&run).recent_actions.into_iter();
    let statuses: Vec<_> = statuses.map(|a| a.start_workflow_status()).collect();
    assert_eq!(statuses, [Status::Completed, Status::Failed]);
}

#[test]
fn overlap_policies_decide_what_waits() {
    let first = "wf-2023-11-14T22:14:00Z";
    let later = ["wf-2023-11-14T22:15:00Z", "wf-2023-11-14T22:16:00Z"];
    for (policy, together, waiting, check, after) in [
        (Policy::Skip, 0, 0, RunningCheck::Look, None),
        (Policy::BufferOne, 0, 1, RunningCheck::Look, Some(later[0])),
        (Policy::BufferAll, 0, 2, RunningCheck::Look, Some(later[0])),
        (
            Policy::CancelOther,
            0,
            1,
            RunningCheck::Cancel,
            Some(later[1]),
        ),
        (
            Policy::TerminateOther,
            0,
            1,
            RunningCheck::Terminate,
            Some(later[1]),
        ),
        (Policy::AllowAll, 2, 0, RunningCheck::Unspecified, None),
    ] {
        let mut run = of(policy);
        wake(&mut run);
        start(&mut run);
        wake(&mut run);
        wake(&mut run);
        assert_eq!(starts(&run).len(), together, "{policy:?}");
        assert_eq!(info(&run).buffer_size, waiting, "{policy:?}");
        assert_eq!(owed(&run).unwrap().check, check, "{policy:?}");
        close(&mut run, first, Status::Canceled);
        let next = starts(&run).into_iter().next().filter(|_| together == 0);
        assert_eq!(next.as_deref(), after, "{policy:?}");
        run.check_stored();
    }
}

#[test]
fn what_is_asked_for_happens_also_while_paused() {
    let mut run = of(Policy::AllowAll);
    patch(&mut run, pause("maintenance"));
    assert_eq!(
        (state(&run).paused, state(&run).notes.as_str()),
        (true, "maintenance")
    );
    let is_wake = |kind: &TaskKind| matches!(kind, TaskKind::ScheduleWake { .. });
    assert_eq!(pending(&run, is_wake), None);

    run.seconds(1);
    patch(&mut run, trigger());
    assert_eq!(starts(&run), ["wf-2023-11-14T22:13:21Z"]);
    start(&mut run);

    // Both ends of a range are part of it.
    let range = |start: &str, end: &str| BackfillRequest {
        start_time: Some(to_proto(at(start))),
        end_time: Some(to_proto(at(end))),
        overlap_policy: 0,
    };
    run.seconds(1);
    let backfill = SchedulePatch {
        backfill_request: vec![
            range("2020-01-01T00:00:00Z", "2020-01-01T00:14:00Z"),
            range("2020-01-01T00:00:01Z", "2020-01-01T00:00:59Z"),
            // Of this one, everything is in the first.
            range("2020-01-01T00:13:00Z", "2020-01-01T00:14:00Z"),
        ],
        ..Default::default()
    };
    patch(&mut run, backfill);
    assert_eq!(starts(&run).len(), 10);
    start(&mut run);
    let rest = starts(&run);
    assert_eq!(
        (rest.len(), rest[4].as_str()),
        (5, "wf-2020-01-01T00:14:00Z")
    );
    start(&mut run);
    assert_eq!(pending(&run, is_wake), None);

    // What was missed meanwhile is not made up for.
    run.seconds(600);
    let next = info(&run).future_action_times[0];
    assert_eq!(next, to_proto(at("2023-11-14T22:24:00Z")));
    patch(&mut run, unpause("done"));
    assert_eq!(starts(&run), [""; 0]);
    wake(&mut run);
    assert_eq!(starts(&run), ["wf-2023-11-14T22:24:00Z"]);
    assert_eq!(info(&run).action_count, 16);
}

#[test]
fn of_two_sides_the_one_that_was_told_last_is_heard() {
    // What a schedule says that was told some things, and then gets what another branch was told after so many seconds.
    let after = |told: &[SchedulePatch], seconds: u64, lost: SchedulePatch| {
        let mut losing = of(Policy::AllowAll);
        patch(losing.seconds(seconds), lost);
        losing.seconds(1).must(UpdateSchedule {
            schedule: Box::new(minutely(Policy::Skip)),
            ..Default::default()
        });
        let lost = losing.history.iter().skip(1);
        let lost = lost.flat_map(|batch| batch.events.clone()).collect();
        let mut winning = of(Policy::AllowAll);
        winning.version += 10;
        for change in told {
            patch(winning.seconds(10), change.clone());
        }
        winning.seconds(100).must(Reapply {
            run_id: "losing".into(),
            events: lost,
        });
        let policies = described(&winning).schedule.and_then(|s| s.policies);
        assert_eq!(policies.map(|p| p.overlap_policy()), Some(Policy::Skip));
        (state(&winning).paused, state(&winning).notes)
    };
    let (a, b) = (pause("a"), unpause("b"));
    // The update ends the pause that came before it, as it does on one side.
    assert_eq!(after(&[], 5, pause("lost")), (false, String::new()));
    assert_eq!(after(std::slice::from_ref(&a), 5, unpause("lost")).1, "a");
    assert_eq!(after(&[a.clone(), b], 15, pause("lost")).1, "b");
    assert_eq!(after(&[a], 15, unpause("lost")), (false, String::new()));
}

#[test]
fn what_was_missed_is_made_up_for_within_the_window() {
    let mut schedule = minutely(Policy::AllowAll);
    schedule.policies = schedule.policies.map(|policies| SchedulePolicies {
        catchup_window: duration(150),
        ..policies
    });
    let mut run = create(schedule, None, Limits::default());
    run.seconds(600);
    wake(&mut run);
    assert_eq!(starts(&run).len(), 3);
    assert_eq!(info(&run).missed_catchup_window, 7);
}

#[test]
fn updates_take_effect_at_once_and_tokens_guard_them() {
    let mut run = of(Policy::Skip);
    let token = |run: &Run| {
        let token = described(run).conflict_token;
        i64::from_be_bytes(token.as_ref().try_into().expect("eight bytes"))
    };
    let mut hourly = minutely(Policy::Skip);
    hourly.spec.as_mut().unwrap().interval[0].interval = duration(3_600);
    let update = UpdateSchedule {
        schedule: Box::new(hourly),
        conflict_token: token(&run),
        request_id: "u".into(),
        ..Default::default()
    };
    run.seconds(5).must(update.clone());
    let next = info(&run).future_action_times[0];
    assert_eq!(next, to_proto(at("2023-11-14T23:00:00Z")));
    // The same call again is no other one.
    run.must(update.clone());
    let stale = UpdateSchedule {
        request_id: "other".into(),
        ..update
    };
    assert!(matches!(
        run.ask(stale),
        Err(Refusal::Limit {
            exhausted: false,
            ..
        })
    ));

    let mut careful = minutely(Policy::Skip);
    careful.policies.as_mut().unwrap().pause_on_failure = true;
    run.must(UpdateSchedule {
        schedule: Box::new(careful),
        ..Default::default()
    });
    for (n, status) in [Status::Terminated, Status::Canceled, Status::Failed]
        .into_iter()
        .enumerate()
    {
        wake(&mut run);
        let id = format!("wf-2023-11-14T22:{}:00Z", 14 + n);
        start(&mut run);
        assert!(!state(&run).paused);
        close(&mut run, &id, status);
    }
    let notes = "paused due to workflow failure: wf-2023-11-14T22:16:00Z: broken";
    assert_eq!(
        (state(&run).paused, state(&run).notes.as_str()),
        (true, notes)
    );
}

#[test]
fn a_schedule_ends_a_week_after_its_last_action() {
    let mut schedule = minutely(Policy::Skip);
    schedule.state = Some(ScheduleState {
        limited_actions: true,
        remaining_actions: 1,
        ..Default::default()
    });
    let mut run = create(schedule, Some(trigger()), Limits::default());
    // What is asked for is no action that is counted.
    start(&mut run);
    close(&mut run, "wf-2023-11-14T22:13:20Z", Status::Completed);
    wake(&mut run);
    start(&mut run);
    assert_eq!(
        (state(&run).remaining_actions, info(&run).action_count),
        (0, 2)
    );
    assert!(info(&run).future_action_times.is_empty());
    let last = run.now;
    wake(&mut run);
    assert_eq!(run.now.since(last).as_secs(), 7 * 86_400);
    assert!(!run.ms.is_running());
    assert!(run.ms.describe_schedule(run.now).is_none());
    assert_eq!(
        run.names_from(run.last().event_id),
        ["WorkflowExecutionCompleted"]
    );
}

#[test]
fn a_long_history_goes_on_in_another_run() {
    let limits = Limits {
        history_count_suggest_continue_as_new: 25,
        ..Limits::default()
    };
    let mut run = create(minutely(Policy::AllowAll), None, limits);
    while run.new_run.is_none() {
        wake(&mut run);
        if run.new_run.is_none() {
            start(&mut run);
        }
    }
    let (before, last) = (run.ms.schedule.clone(), starts(&run));
    assert!(last.is_empty(), "a closed run owes nothing");
    let next = run.new_run.take().unwrap();
    let mut next = Run::follow(next, &run);
    next.check();
    // It starts what its predecessor had decided, under the same ids.
    let before = before.as_ref().unwrap();
    let owed = owed(&next).unwrap();
    assert_eq!(owed.starts[0].request_id, before.starting[0].request_id);
    assert_eq!(owed.first_run_id.as_str(), "run-1");
    start(&mut next);
    let actions = info(&next).action_count;
    wake(&mut next);
    start(&mut next);
    assert_eq!(info(&next).action_count, actions + 1);
    assert_eq!(info(&next).create_time, Some(to_proto(T0)));
}

#[test]
fn what_waits_has_limits() {
    let mut run = of(Policy::BufferAll);
    wake(&mut run);
    start(&mut run);
    wake(run.seconds(1_003 * 60));
    assert_eq!(
        (info(&run).buffer_size, info(&run).buffer_dropped),
        (1_000, 3)
    );

    let hour = BackfillRequest {
        start_time: Some(to_proto(at("2020-01-01T00:00:00Z"))),
        end_time: Some(to_proto(at("2020-01-01T01:00:00Z"))),
        overlap_policy: Policy::Skip.into(),
    };
    let ranges = |count| SchedulePatch {
        backfill_request: vec![hour; count],
        ..Default::default()
    };
    let mut run = of(Policy::AllowAll);
    let refused = run.ask(PatchSchedule {
        patch: ranges(101),
        ..Default::default()
    });
    assert!(matches!(
        refused,
        Err(Refusal::Limit {
            exhausted: false,
            ..
        })
    ));
    patch(&mut run, ranges(100));
    assert_eq!(starts(&run), ["wf-2020-01-01T00:00:00Z"]);
}

#[test]
fn a_schedule_without_moments_ends_unless_it_is_paused() {
    let is_wake = |kind: &TaskKind| matches!(kind, TaskKind::ScheduleWake { .. });
    let mut ended = minutely(Policy::Skip);
    ended.spec.as_mut().unwrap().end_time = Some(to_proto(T0));
    let empty = Schedule {
        spec: None,
        ..minutely(Policy::Skip)
    };
    for schedule in [ended, empty] {
        let mut run = create(schedule.clone(), None, Limits::default());
        wake(&mut run);
        assert!(!run.ms.is_running());
        let mut run = create(schedule, Some(pause("by hand")), Limits::default());
        assert_eq!(pending(&run, is_wake), None);
        patch(run.seconds(30 * 86_400), trigger());
        assert_eq!(starts(&run).len(), 1);
    }
}

/// Earlier releases accepted and stored such intervals.
#[test]
fn a_stored_malformed_interval_keeps_its_length() {
    let mut schedule = minutely(Policy::AllowAll);
    let interval = &mut schedule.spec.as_mut().unwrap().interval[0];
    interval.interval.as_mut().unwrap().nanos = -1;
    let run = create(schedule, None, Limits::default());
    run.check_stored();
    let times = info(&run).future_action_times;
    assert_eq!(times[1].seconds - times[0].seconds, 59);
}
