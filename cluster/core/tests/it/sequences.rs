//! Sequences that are easy to get wrong, each spelled out.

use cluster_core::{
    DecisionContext, Durability, EventBatch, IdSeed, Limits, MutableState, Refusal, Reply, Request,
    Reset, TaskKind,
    component::{
        activity::{
            ActivityInfo, ActivityRef, CancelActivity, CompleteActivity, Heartbeat, StartActivity,
        },
        close::Terminate,
        signal::{Attach, Signal},
        start::Parent,
        workflow_task::{ResetSticky, ScheduleFirstWorkflowTask, StartWorkflowTask},
    },
    task::Timeout,
};
use proto_ids::{FailoverVersion, RunId, RunKey};
use proto_messages::temporal::api::{
    command::v1::{
        CancelTimerCommandAttributes, Command, ContinueAsNewWorkflowExecutionCommandAttributes,
        RequestCancelActivityTaskCommandAttributes, ScheduleActivityTaskCommandAttributes,
        command::Attributes as C,
    },
    common::v1::{Link, RetryPolicy},
    deployment::v1::WorkerDeploymentOptions,
    enums::v1::{
        CommandType, RetryState, TimeoutType, VersioningBehavior, WorkerVersioningMode,
        WorkflowTaskFailedCause,
    },
    failure::v1::failure::FailureInfo,
    history::v1::{HistoryEvent, history_event::Attributes as A},
    taskqueue::v1::{StickyExecutionAttributes, TaskQueue},
    workflowservice::v1::RespondWorkflowTaskCompletedRequest,
};

use crate::script::{
    ACTIVITY_TIMEOUTS, Run, T0, USER_TIMERS, activity, command, duration, failure, finish, id,
    payloads, schedule, start_of, start_request, timer,
};

mod activities;
mod chains;
mod delays;
mod durations;
mod sticky;

fn cancel_timer(id: &str) -> Command {
    command(
        CommandType::CancelTimer,
        C::CancelTimerCommandAttributes(CancelTimerCommandAttributes {
            timer_id: id.into(),
        }),
    )
}

fn cancel_activity(scheduled_event_id: i64) -> Command {
    command(
        CommandType::RequestCancelActivityTask,
        C::RequestCancelActivityTaskCommandAttributes(RequestCancelActivityTaskCommandAttributes {
            scheduled_event_id,
        }),
    )
}

fn local_limits() -> Limits {
    Limits {
        namespace: "default".into(),
        ..Limits::default()
    }
}

#[test]
fn one_activity_and_a_timer() {
    let mut run = Run::new();
    run.poll()
        .complete(vec![schedule(activity("a")), timer("t", 60)]);
    run.start_activity().seconds(1).complete_activity();
    run.poll().complete(vec![]);
    run.seconds(60).fire(USER_TIMERS);
    run.poll().complete(vec![finish()]);
    assert_eq!(
        run.names_from(4),
        [
            "WorkflowTaskCompleted",
            "ActivityTaskScheduled",
            "TimerStarted",
            "ActivityTaskStarted",
            "ActivityTaskCompleted",
            "WorkflowTaskScheduled",
            "WorkflowTaskStarted",
            "WorkflowTaskCompleted",
            "TimerFired",
            "WorkflowTaskScheduled",
            "WorkflowTaskStarted",
            "WorkflowTaskCompleted",
            "WorkflowExecutionCompleted",
        ]
    );
    let kinds: Vec<_> = run.tasks.iter().rev().take(3).map(|t| &t.kind).collect();
    assert!(kinds.contains(&&TaskKind::Close) && kinds.contains(&&TaskKind::Retention));
}

#[test]
fn signals_wait_for_the_task_in_flight() {
    let mut run = Run::new();
    run.poll().signal("one").signal("two");
    assert_eq!(run.ms.buffered.len(), 2);
    run.complete(vec![timer("t", 60)]);
    assert_eq!(
        run.names_from(4),
        [
            "WorkflowTaskCompleted",
            "TimerStarted",
            "WorkflowExecutionSignaled",
            "WorkflowExecutionSignaled",
            "WorkflowTaskScheduled",
        ]
    );
}

#[test]
fn results_are_flushed_last_and_refer_to_their_started_events() {
    let mut run = Run::new();
    run.poll().complete(vec![schedule(activity("a"))]);
    run.start_activity().signal("wake").poll();
    run.complete_activity().signal("late");
    assert_eq!(run.ms.buffered.len(), 3);
    run.complete(vec![]);
    assert_eq!(
        run.names_from(10),
        [
            "ActivityTaskStarted",
            "WorkflowExecutionSignaled",
            "ActivityTaskCompleted",
            "WorkflowTaskScheduled",
        ]
    );
    let completed = run.events().find(|e| e.event_id == 12).expect("there");
    let Some(A::ActivityTaskCompletedEventAttributes(a)) = &completed.attributes else {
        panic!("{completed:?}")
    };
    assert_eq!((a.scheduled_event_id, a.started_event_id), (5, 10));
}

#[test]
fn closing_over_buffered_events_is_refused() {
    let mut run = Run::new();
    run.poll().signal("late").complete(vec![finish()]);
    let Reply::WorkflowTaskCompleted {
        failed: Some((cause, text)),
        ..
    } = &run.reply
    else {
        panic!("{:?}", run.reply)
    };
    assert_eq!(*cause, WorkflowTaskFailedCause::UnhandledCommand);
    assert_eq!(text, "UnhandledCommand");
    assert_eq!(
        run.names_from(4),
        [
            "WorkflowTaskFailed",
            "WorkflowExecutionSignaled",
            "WorkflowTaskScheduled"
        ]
    );
    let task = run
        .ms
        .execution_info
        .workflow_task
        .as_ref()
        .expect("scheduled");
    assert_eq!((task.attempt, task.scheduled_event_id), (1, id(6)));
    // This time nothing may come in between.
    run.poll();
    assert!(matches!(
        run.ask(Signal::default()),
        Err(Refusal::Limit {
            exhausted: true,
            ..
        })
    ));
    run.complete(vec![finish()]);
    assert!(!run.ms.is_running());
}

#[test]
fn attempts_after_the_first_leave_no_events_until_one_completes() {
    let mut run = Run::new();
    run.poll().fail_task();
    assert_eq!(run.names_from(4), ["WorkflowTaskFailed"]);
    for attempt in 2..6 {
        run.poll();
        let Reply::WorkflowTaskStarted { transient, .. } = &run.reply else {
            panic!()
        };
        let ids: Vec<_> = transient.iter().map(|e| e.event_id).collect();
        assert_eq!(ids, [5, 6]);
        assert_eq!(
            run.ms
                .execution_info
                .workflow_task
                .as_ref()
                .map(|t| t.attempt),
            Some(attempt)
        );
        run.seconds(1).fail_task();
    }
    assert_eq!(run.ms.execution_info.next_event_id, id(5));
    // From the fourth attempt on the timeout is stretched.
    let stretched = run
        .ms
        .execution_info
        .workflow_task
        .as_ref()
        .map(|t| t.timeout.as_secs());
    assert_eq!(stretched, Some(10 + 20));
    run.poll().complete(vec![timer("t", 1)]);
    assert_eq!(
        run.names_from(5),
        [
            "WorkflowTaskScheduled",
            "WorkflowTaskStarted",
            "WorkflowTaskCompleted",
            "TimerStarted"
        ]
    );
}

#[test]
fn news_turn_the_next_attempt_into_a_first_one() {
    let mut run = Run::new();
    run.poll().fail_task().signal("news");
    // The signal took the id the attempt would have had; the task is still dispatched under the old one.
    assert_eq!(
        run.names_from(4),
        ["WorkflowTaskFailed", "WorkflowExecutionSignaled"]
    );
    run.poll();
    assert_eq!(
        run.names_from(6),
        ["WorkflowTaskScheduled", "WorkflowTaskStarted"]
    );
    assert_eq!(
        run.ms
            .execution_info
            .workflow_task
            .as_ref()
            .map(|t| t.attempt),
        Some(1)
    );

    // A signal during a transient attempt waits, and no second failure is written.
    let mut run = Run::new();
    run.poll().fail_task().poll().signal("news").fail_task();
    assert_eq!(
        run.names_from(4),
        [
            "WorkflowTaskFailed",
            "WorkflowExecutionSignaled",
            "WorkflowTaskScheduled"
        ]
    );
}

#[test]
fn termination_settles_what_is_in_flight() {
    let terminate = || Terminate {
        reason: "enough".into(),
        identity: "me".into(),
        ..Default::default()
    };
    let mut run = Run::new();
    run.poll().signal("waits").must(terminate());
    assert_eq!(
        run.names_from(4),
        [
            "WorkflowTaskFailed",
            "WorkflowExecutionSignaled",
            "WorkflowExecutionTerminated"
        ]
    );
    assert!(matches!(run.ask(terminate()), Err(Refusal::Closed(_))));

    // Of a transient attempt nothing is written.
    let mut run = Run::new();
    run.poll()
        .fail_task()
        .poll()
        .signal("waits")
        .must(terminate());
    assert_eq!(
        run.names_from(4),
        [
            "WorkflowTaskFailed",
            "WorkflowExecutionSignaled",
            "WorkflowExecutionTerminated"
        ]
    );
}

#[test]
fn bad_commands_fail_the_task_once_and_then_silently() {
    let mut run = Run::new();
    let bad = || {
        schedule(ScheduleActivityTaskCommandAttributes {
            start_to_close_timeout: None,
            ..activity("a")
        })
    };
    run.poll().complete(vec![timer("t", 5), bad()]);
    let Reply::WorkflowTaskCompleted {
        failed: Some((cause, text)),
        ..
    } = &run.reply
    else {
        panic!("{:?}", run.reply)
    };
    assert_eq!(
        *cause,
        WorkflowTaskFailedCause::BadScheduleActivityAttributes
    );
    assert!(
        text.starts_with("BadScheduleActivityAttributes: A valid StartToClose"),
        "{text}"
    );
    assert_eq!(run.names_from(4), ["WorkflowTaskFailed"]);
    run.poll();
    let again = run.completion(vec![bad()]);
    assert!(matches!(run.ask(again), Err(Refusal::Invalid(_))));
    // The task then waits for its timeout.
    let task = run
        .ms
        .execution_info
        .workflow_task
        .clone()
        .expect("in flight");
    run.seconds(10).fire(TaskKind::WorkflowTaskTimeout {
        scheduled_event_id: task.scheduled_event_id,
        attempt: 2,
        timeout: Timeout::StartToClose,
    });
    assert_eq!(
        run.ms
            .execution_info
            .workflow_task
            .as_ref()
            .map(|t| t.attempt),
        Some(3)
    );
    assert_eq!(run.ms.execution_info.next_event_id, id(5));
}

#[test]
fn nothing_may_follow_the_command_that_closes() {
    let mut run = Run::new();
    run.poll();
    let request = run.completion(vec![finish(), timer("t", 5)]);
    let Err(Refusal::Invalid(text)) = run.ask(request) else {
        panic!()
    };
    assert_eq!(
        text,
        "invalid command sequence: [CompleteWorkflowExecution, StartTimer], command \
         CompleteWorkflowExecution must be the last command."
    );
}

#[test]
fn too_many_buffered_events_cost_the_task() {
    let mut run = Run::new();
    run.poll();
    for _ in 0..100 {
        run.signal("s");
    }
    let late = run.completion(vec![]);
    assert_eq!(run.ms.buffered.len(), 100);
    run.signal("one too many");
    assert!(run.ms.buffered.is_empty());
    assert_eq!(
        run.names_from(4).first().map(String::as_str),
        Some("WorkflowTaskFailed")
    );
    assert_eq!(run.ms.execution_info.next_event_id, id(4 + 1 + 101 + 1));
    assert_eq!(run.ask(late), Err(Refusal::WorkflowTaskNotFound));
}

#[test]
fn a_buffered_event_is_stored_once_beside_those_of_an_earlier_release() {
    use cluster_core::component::buffer::BufferLayout;
    let rows = |run: &Run| {
        let all = cluster_core::Delta {
            replaced: true,
            ..Default::default()
        };
        let rows = run.ms.encode_items(&all).into_iter();
        Vec::from_iter(rows.filter(|row| row.kind == 7))
    };
    let mut run = Run::new();
    run.limits.buffer_layout = BufferLayout::SharedRow;
    run.poll().signal("first").signal("second");
    let shared = rows(&run);
    assert_eq!(Vec::from_iter(shared.iter().map(|row| &*row.id)), [""]);

    run.limits.buffer_layout = BufferLayout::RowPerEvent;
    for nth in 0..12 {
        let before = rows(&run);
        run.signal(&nth.to_string());
        let after = rows(&run);
        assert_eq!(after.len(), before.len() + 1);
        assert!(before.iter().all(|row| after.contains(row)));
    }
    run.check_stored();
    run.complete(vec![]);
    assert_eq!(rows(&run), []);
}

#[test]
fn a_timer_cancelled_after_it_fired_into_the_buffer() {
    let mut run = Run::new();
    run.poll()
        .complete(vec![timer("t", 5)])
        .signal("wake")
        .poll();
    run.seconds(5).fire(USER_TIMERS);
    assert_eq!(run.ms.buffered.len(), 1);
    run.complete(vec![cancel_timer("t"), finish()]);
    assert_eq!(
        run.names_from(9),
        [
            "WorkflowTaskCompleted",
            "TimerCanceled",
            "WorkflowExecutionCompleted"
        ]
    );
}

/// Which deployment a worker belongs to is told in any case; a version and a behaviour count only when the
/// worker is versioned.
#[test]
fn a_completion_names_the_workers_deployment() {
    let told = |mode: WorkerVersioningMode| {
        let mut run = Run::new();
        run.poll();
        let request = run.completion_of(RespondWorkflowTaskCompletedRequest {
            versioning_behavior: VersioningBehavior::Pinned.into(),
            deployment_options: Some(WorkerDeploymentOptions {
                deployment_name: "billing".into(),
                build_id: "1.0".into(),
                worker_versioning_mode: mode.into(),
            }),
            ..Default::default()
        });
        run.must(request);
        let completed = run.events().find_map(|e| match &e.attributes {
            Some(A::WorkflowTaskCompletedEventAttributes(a)) => Some(a.clone()),
            _ => None,
        });
        let completed = completed.expect("there");
        let build = completed.deployment_version.as_ref();
        (
            completed.worker_deployment_name.clone(),
            build.map(|v| v.build_id.clone()),
            completed.versioning_behavior(),
        )
    };
    assert_eq!(
        told(WorkerVersioningMode::Versioned),
        (
            "billing".into(),
            Some("1.0".into()),
            VersioningBehavior::Pinned
        )
    );
    assert_eq!(
        told(WorkerVersioningMode::Unversioned),
        ("billing".into(), None, VersioningBehavior::Unspecified)
    );
}

#[test]
fn heartbeating_tasks_come_back_inline_until_they_last_too_long() {
    let mut run = Run::new();
    let heartbeat = || RespondWorkflowTaskCompletedRequest {
        return_new_workflow_task: true,
        force_create_new_workflow_task: true,
        ..Default::default()
    };
    run.poll();
    for _ in 0..3 {
        let request = run.seconds(5).completion_of(heartbeat());
        run.must(request);
        assert!(matches!(
            run.reply,
            Reply::WorkflowTaskCompleted {
                new_task_started: true,
                ..
            }
        ));
    }
    assert_eq!(
        run.names_from(10),
        [
            "WorkflowTaskCompleted",
            "WorkflowTaskScheduled",
            "WorkflowTaskStarted"
        ]
    );
    let request = run.seconds(1_800).completion_of(heartbeat());
    run.must(request);
    assert!(matches!(run.reply, Reply::WorkflowTaskHeartbeatTimedOut));
    assert_eq!(run.names_from(13), ["WorkflowTaskTimedOut"]);
}

/// A start that found the run open is known again, and tells no worker.
#[test]
fn a_start_attaches_itself_once() {
    let attach = || Attach {
        request_id: "again".into(),
        links: vec![Link::default()],
        ..Attach::default()
    };
    for in_flight in [false, true] {
        let mut run = Run::new();
        run.poll();
        if !in_flight {
            run.complete(vec![]);
        }
        run.must(attach());
        assert!(run.ms.has_attached("again") && !run.ms.has_attached("other"));
        run.must(attach());
        assert!(matches!(run.reply, Reply::Duplicate));
        let told = |run: &Run| {
            let extended = run.ms.describe(Default::default()).workflow_extended_info;
            extended.unwrap().request_id_infos["again"]
        };
        assert_eq!(told(&run).buffered, in_flight);
        if in_flight {
            run.complete(vec![]);
        }
        assert_eq!((told(&run).buffered, told(&run).event_id), (false, 5));
        run.check_stored();
        let attached = run.events().filter(|e| {
            matches!(&e.attributes,
                Some(A::WorkflowExecutionOptionsUpdatedEventAttributes(a)) if a.attached_request_id == "again")
        });
        assert_eq!(attached.map(|e| e.links.len()).collect::<Vec<_>>(), [1]);
        // What waited while a worker was at work is news, as for any other event.
        assert_eq!(run.ms.execution_info.workflow_task.is_some(), in_flight);
        run.check();
    }
}

#[test]
fn a_child_waits_for_its_parent() {
    let mut start = start_of(start_request());
    start.parent = Some(Parent {
        key: RunKey::new("ns", "parent", "p-run"),
        ..Default::default()
    });
    let mut run = Run::with(start, local_limits());
    run.signal("early");
    assert_eq!(
        run.names_from(1),
        ["WorkflowExecutionStarted", "WorkflowExecutionSignaled"]
    );
    run.must(ScheduleFirstWorkflowTask);
    assert_eq!(run.names_from(3), ["WorkflowTaskScheduled"]);
}

#[test]
fn a_child_that_a_failover_could_orphan_has_a_timer_until_it_is_released() {
    for replicated in [false, true] {
        let mut start = start_of(start_request());
        start.parent = Some(Parent {
            key: RunKey::new("ns", "parent", "p-run"),
            ..Default::default()
        });
        let limits = Limits {
            replicated,
            ..local_limits()
        };
        let mut run = Run::with(start, limits);
        let timers = |run: &Run| {
            let pending = run.ms.pending_tasks(&run.limits).into_iter();
            let timers = pending.filter(|task| task.kind == TaskKind::WorkflowBackoff);
            timers.map(|task| task.version.get()).collect::<Vec<_>>()
        };
        run.version = 11;
        run.signal("early");
        assert_eq!(timers(&run), Vec::from_iter(replicated.then_some(1)));
        run.must(ScheduleFirstWorkflowTask);
        assert!(timers(&run).is_empty());
    }
}

#[test]
fn a_task_of_the_old_owner_is_settled_first() {
    let mut run = Run::new();
    run.poll()
        .complete(vec![schedule(activity("a"))])
        .start_activity()
        .signal("wake")
        .poll();
    run.signal("buffered");
    let old = run.completion(vec![]);
    run.version = 11;
    assert_eq!(run.ask(old), Err(Refusal::WorkflowTaskNotFound));
    run.signal("first news");
    assert_eq!(
        run.names_from(9),
        [
            "WorkflowTaskFailed",
            "WorkflowExecutionSignaled",
            "WorkflowTaskScheduled",
            "WorkflowExecutionSignaled"
        ]
    );
    assert!(
        run.events()
            .filter(|e| e.event_id >= 9)
            .all(|e| e.version == 11)
    );
    let Some(A::WorkflowTaskFailedEventAttributes(a)) = &run
        .events()
        .find(|e| e.event_id == 9)
        .expect("there")
        .attributes
    else {
        panic!()
    };
    assert_eq!(a.cause(), WorkflowTaskFailedCause::FailoverCloseCommand);
    // The activity keeps its token.
    run.complete_activity();
    run.version = 1;
    let stale = ResetSticky;
    assert!(matches!(run.ask(stale), Err(Refusal::NotReady(_))));
}

#[test]
fn a_local_run_stays_local_until_its_task_ends() {
    let mut run = Run::new();
    run.version = 0;
    let start = start_of(start_request());
    let ctx = DecisionContext {
        now: T0,
        version: FailoverVersion::new(0),
        clock: 0,
        limits: &run.limits.clone(),
        seed: IdSeed::default(),
        principal: None,
    };
    let (ms, transition) = MutableState::start(start, &ctx).expect("starts");
    run = Run::follow(
        cluster_core::NewRun {
            mutable_state: ms,
            events: transition.events,
            tasks: transition.tasks,
        },
        &run,
    );
    run.poll();
    // The namespace becomes global while a worker has the task.
    run.version = 11;
    run.complete(vec![timer("t", 5)]);
    assert!(run.events().all(|e| e.version == 0));
    run.seconds(5).fire(USER_TIMERS);
    assert_eq!(run.last().version, 11);
}

#[test]
fn reset_goes_back_and_delivers_signals_again() {
    let mut run = Run::new();
    run.poll()
        .complete(vec![schedule(activity("a")), timer("t", 60)]);
    run.signal("one")
        .poll()
        .complete(vec![])
        .signal("two")
        .poll()
        .complete(vec![finish()]);
    let finish_event_id = 4;
    let (kept, later): (Vec<EventBatch>, Vec<EventBatch>) = run
        .history
        .iter()
        .cloned()
        .partition(|b| b.next_event_id().get() <= finish_event_id);
    let later: Vec<HistoryEvent> = later.into_iter().flat_map(|b| b.events).collect();
    let reset = Reset {
        new_run_id: RunId::new("run-2"),
        finish_event_id: id(finish_event_id),
        reason: "again".into(),
        request_id: "reset-1".into(),
        identity: "me".into(),
        ..Default::default()
    };
    let ctx = DecisionContext {
        now: run.now,
        version: FailoverVersion::new(1),
        clock: 0,
        limits: &run.limits,
        seed: IdSeed([7; 16]),
        principal: None,
    };
    let mut new_run =
        MutableState::reset(&run.ms, kept.clone(), later, &reset, &ctx).expect("resets");
    let mut history = kept;
    history.append(&mut new_run.events);
    new_run.events = history;
    let mut next = Run::follow(new_run, &run);
    next.check();
    assert_eq!(
        next.names_from(4),
        [
            "WorkflowTaskFailed",
            "WorkflowExecutionSignaled",
            "WorkflowExecutionSignaled",
            "WorkflowTaskScheduled"
        ]
    );
    let branch = &next.ms.versions.current().branch;
    assert_eq!(branch.tree_id, "run-1");
    assert_eq!(
        (branch.ancestors[0].begin, branch.ancestors[0].end),
        (id(1), id(4))
    );
    next.poll().complete(vec![finish()]);
}

#[test]
fn only_state_that_no_client_was_promised_is_written_behind() {
    let run = Run::new();
    let limits = run.limits.clone();
    let ctx = DecisionContext {
        now: T0,
        version: FailoverVersion::new(1),
        clock: 0,
        limits: &limits,
        seed: IdSeed::default(),
        principal: None,
    };
    let mut ms = run.ms.clone();
    let ask = |ms: &mut MutableState, request: Request| {
        ms.handle(request, &ctx).expect("taken").durability
    };
    let poll = StartWorkflowTask {
        scheduled_event_id: id(2),
        attempt: 1,
        request_id: "p".into(),
        identity: "w".into(),
        priority: None,
    };
    assert_eq!(ask(&mut ms, poll.clone().into()), Durability::WriteBehind);
    assert_eq!(ask(&mut ms, poll.into()), Durability::None);
    let counted = |id: &str, maximum_attempts| {
        let mut counted = activity(id);
        counted.retry_policy = Some(RetryPolicy {
            maximum_attempts,
            ..Default::default()
        });
        schedule(counted)
    };
    let mut run = run;
    run.ms = ms.clone();
    let request = run.completion(vec![
        counted("many", 0),
        counted("once", 1),
        counted("thrice", 3),
    ]);
    assert_eq!(ask(&mut ms, request.into()), Durability::Durable);
    let take = |n| StartActivity {
        scheduled_event_id: id(n),
        attempt: 1,
        stamp: 0,
        request_id: "t".into(),
        identity: "w".into(),
    };
    assert_eq!(ask(&mut ms, take(5).into()), Durability::WriteBehind);
    assert_eq!(ask(&mut ms, take(6).into()), Durability::Durable);
    assert_eq!(ask(&mut ms, take(7).into()), Durability::Durable);
    let heartbeat = Heartbeat {
        activity: ActivityRef::Id("many".into()),
        details: payloads("progress"),
        identity: "w".into(),
    };
    // Its details are what the next attempt goes on from.
    assert_eq!(ask(&mut ms, heartbeat.into()), Durability::Durable);
}
