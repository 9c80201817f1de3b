//! Runs that skip the time in which they only wait. `Run::now` is the wall clock.

use std::time::Duration;

use cluster_core::{
    DecisionContext, Limits, MutableState, Refusal, Reset, Start, TaskKind,
    component::signal::UpdateWorkflowOptions, request::Fire,
};
use proto_ids::Timestamp;
use proto_messages::{
    temporal::api::{
        command::v1::{StartChildWorkflowExecutionCommandAttributes, command::Attributes as C},
        common::v1::{FastForwardConfig, RetryPolicy, TimeSkippingConfig},
        enums::v1::CommandType,
        history::v1::history_event::Attributes as A,
        workflow::v1::WorkflowExecutionOptions,
        workflowservice::v1::StartWorkflowExecutionRequest,
    },
    time::from_proto,
};

use crate::{
    pauses::{pause, unpause},
    script::*,
};

const HOUR: i64 = 3_600;
const SKIP: &str = "WorkflowExecutionTimeSkippingTransitioned";

fn after(seconds: i64) -> Timestamp {
    T0.plus(Duration::from_secs(seconds.unsigned_abs()))
}

fn skips(most: i32) -> TimeSkippingConfig {
    TimeSkippingConfig {
        enabled: true,
        max_session_skip_count: most,
        ..Default::default()
    }
}

fn forward(seconds: i64) -> TimeSkippingConfig {
    let fast_forward_config = Some(FastForwardConfig {
        id: "forward".into(),
        duration: duration(seconds),
        enable_fast_forward_propagation: false,
    });
    TimeSkippingConfig {
        fast_forward_config,
        ..skips(100)
    }
}

fn started(config: TimeSkippingConfig, change: fn(&mut StartWorkflowExecutionRequest)) -> Run {
    let mut request = start_request();
    request.time_skipping_config = Some(config);
    change(&mut request);
    Run::with(start_of(request), Limits::default())
}

fn set(config: Option<TimeSkippingConfig>) -> UpdateWorkflowOptions {
    UpdateWorkflowOptions {
        options: WorkflowExecutionOptions {
            time_skipping_config: config,
            ..Default::default()
        },
        paths: vec!["timeSkippingConfig".into()],
        ..Default::default()
    }
}

fn skipped(run: &Run) -> i64 {
    run.ms.time_skipping.skipped().as_secs().cast_signed()
}

/// Fires the latest timer task of this kind that was made for this very moment of the wall clock, and made once.
fn fire_due(run: &mut Run, is_it: fn(&TaskKind) -> bool) {
    let mut tasks = run.tasks.iter();
    let task = tasks.rfind(|task| is_it(&task.kind) && task.fire_at == Some(run.now));
    let task = task.expect("one is due").clone();
    assert_eq!(run.tasks.iter().filter(|made| **made == task).count(), 1);
    run.must(Fire {
        task: task.kind,
        due: run.now,
    });
}

fn is_timer(kind: &TaskKind) -> bool {
    matches!(kind, TaskKind::UserTimer { .. })
}

fn next_run(run: &mut Run) -> Run {
    let next = Run::follow(run.new_run.take().expect("goes on"), run);
    next.check();
    next
}

#[test]
fn an_idle_run_skips_from_one_thing_that_it_waits_for_to_the_next() {
    let mut run = started(skips(100), |_| {});
    let mut slow = activity("a");
    slow.retry_policy.get_or_insert_default().initial_interval = duration(600);
    let commands = vec![timer("one", HOUR), timer("two", 3 * HOUR), schedule(slow)];
    run.poll().complete(commands).start_activity();
    assert_eq!(skipped(&run), 0, "a worker has the activity");

    run.seconds(5).fail_activity(failure("busy", false));
    assert_eq!((run.names_from(8), skipped(&run)), (vec![SKIP.into()], 600));
    assert!(run.last().worker_may_ignore);
    fire_due(&mut run, |k| matches!(k, TaskKind::ActivityRetry { .. }));
    run.start_activity().complete_activity().poll();
    assert_eq!(skipped(&run), 600, "a worker has the workflow task");

    run.complete(vec![]);
    assert_eq!(run.ms.own_time(run.now), after(HOUR));
    // A decision between a skip and its timer does not pass over that.
    run.must(set(Some(skips(50))));
    assert_eq!(run.ms.own_time(run.now), after(HOUR));
    fire_due(&mut run, is_timer);
    assert_eq!(
        run.last().event_time.map(|t| from_proto(&t)),
        Some(after(HOUR))
    );

    run.must(pause("p"));
    assert_eq!(skipped(&run), HOUR - 5, "it is paused");
    run.must(unpause()).poll().complete(vec![]);
    fire_due(&mut run, is_timer);
    run.poll().complete(vec![finish()]).check_stored();
    assert_eq!(run.ms.execution_info.close_time, after(3 * HOUR));
    let retention = run.tasks.iter().find(|t| t.kind == TaskKind::Retention);
    let kept_until = run.now.plus(run.limits.retention);
    assert_eq!(retention.and_then(|t| t.fire_at), Some(kept_until));
}

#[test]
fn nothing_is_skipped_to_the_end_of_time() {
    let mut run = started(skips(100), |_| {});
    let long = 90 * 366 * 24 * HOUR;
    run.poll().complete(vec![timer("first", long)]);
    fire_due(&mut run, is_timer);
    run.poll().complete(vec![timer("second", long)]);
    assert_eq!(skipped(&run), long);
}

#[test]
fn skips_are_counted_until_the_configuration_is_set_again() {
    let mut run = started(skips(2), |request| {
        request.workflow_start_delay = duration(HOUR);
        request.workflow_run_timeout = duration(10 * HOUR);
    });
    assert_eq!(run.names_from(2), [SKIP]);
    fire_due(&mut run, |kind| *kind == TaskKind::WorkflowBackoff);
    run.poll().complete(vec![timer("one", HOUR)]);
    fire_due(&mut run, is_timer);
    run.poll().complete(vec![]);
    assert!(!run.ms.time_skipping.is_enabled());
    assert_eq!(skipped(&run), 2 * HOUR);

    let mut partly = set(Some(skips(2)));
    partly.paths = vec!["time_skipping_config.enabled".into()];
    assert!(matches!(run.ask(partly), Err(Refusal::Invalid(_))));
    let next = run.ms.execution_info.next_event_id.get();
    run.must(set(Some(skips(2))));
    assert_eq!(
        run.names_from(next),
        ["WorkflowExecutionOptionsUpdated", SKIP]
    );
    fire_due(&mut run, |kind| *kind == TaskKind::RunTimeout);
    assert_eq!(run.ms.execution_info.close_time, after(11 * HOUR));
}

#[test]
fn a_fast_forward_ends_by_its_timer_while_the_run_is_busy() {
    let mut run = started(forward(4), |_| {});
    // The same once more counts from now: the first timer ends nothing.
    run.poll().seconds(2).must(set(Some(forward(4)))).seconds(2);
    fire_due(&mut run, |kind| *kind == TaskKind::FastForward);
    assert!(run.ms.time_skipping.is_enabled());
    fire_due(run.seconds(2), |kind| *kind == TaskKind::FastForward);
    assert!(!run.ms.is_pending(&TaskKind::FastForward));
    run.complete(vec![timer("one", HOUR)])
        .poll()
        .complete(vec![]);
    assert_eq!(
        run.names_from(4)[..4],
        [
            "WorkflowTaskCompleted",
            "TimerStarted",
            "WorkflowExecutionOptionsUpdated",
            SKIP
        ]
    );
    let told = run.ms.time_skipping.fast_forward().expect("is told");
    assert_eq!((told.has_completed, skipped(&run)), (true, 0));
}

#[test]
fn a_chain_has_one_clock_one_fast_forward_and_one_deadline() {
    let mut run = started(forward(5 * HOUR), |request| {
        request.workflow_execution_timeout = duration(24 * HOUR);
        request.retry_policy = Some(RetryPolicy {
            initial_interval: duration(HOUR),
            ..Default::default()
        });
    });
    run.poll().complete(vec![timer("one", HOUR)]);
    fire_due(&mut run, is_timer);
    let fail = C::FailWorkflowExecutionCommandAttributes(
        proto_messages::temporal::api::command::v1::FailWorkflowExecutionCommandAttributes {
            failure: failure("busy", false),
        },
    );
    run.poll()
        .complete(vec![command(CommandType::FailWorkflowExecution, fail)]);

    let mut run = next_run(&mut run);
    assert_eq!(
        (run.ms.start.start_time, run.ms.wall_start_time()),
        (after(HOUR), T0)
    );
    assert_eq!(skipped(&run), 2 * HOUR, "the back-off is skipped");
    fire_due(&mut run, |kind| *kind == TaskKind::WorkflowBackoff);
    let again = C::ContinueAsNewWorkflowExecutionCommandAttributes(Default::default());
    let again = command(CommandType::ContinueAsNewWorkflowExecution, again);
    run.seconds(1).poll().complete(vec![again.clone()]);

    let mut run = next_run(&mut run);
    run.poll().complete(vec![timer("late", 10 * HOUR)]);
    let told = run.ms.describe(run.now).workflow_extended_info;
    let told = told
        .and_then(|told| told.time_skipping_info)
        .expect("is told");
    assert_eq!(
        told.current_time.map(|t| from_proto(&t)),
        Some(after(5 * HOUR))
    );
    assert_eq!(told.current_session_skip_count, 3);
    assert!(told.fast_forward_info.is_some_and(|f| f.has_completed));
    run.signal("go on").poll().complete(vec![again]);

    let run = next_run(&mut run);
    run.check_stored();
    assert_eq!(run.ms.time_skipping.config(), None);
    assert_eq!(run.ms.start.start_time, after(5 * HOUR));
    assert_eq!(run.ms.start.execution_expiration, after(24 * HOUR));
}

#[test]
fn a_cron_schedule_is_read_by_the_clock_of_its_runs() {
    let mut run = started(skips(100), |request| {
        request.cron_schedule = "0 0 * * *".into()
    });
    let first = run.ms.start.execution_time;
    fire_due(&mut run, |kind| *kind == TaskKind::WorkflowBackoff);
    run.seconds(1).poll().complete(vec![finish()]);
    let run = next_run(&mut run);
    assert_eq!(
        run.ms.own_time(run.now),
        first.plus(Duration::from_secs(86_400))
    );
}

#[test]
fn a_child_begins_at_the_time_of_its_parent_which_waits_for_it() {
    for (disable_propagation, passed_on) in [(false, Some(skips(100))), (true, None)] {
        let config = TimeSkippingConfig {
            disable_propagation,
            ..forward(5 * HOUR)
        };
        let mut run = started(config, |_| {});
        run.poll().complete(vec![timer("one", HOUR)]);
        fire_due(&mut run, is_timer);
        let child = StartChildWorkflowExecutionCommandAttributes {
            workflow_id: "child".into(),
            workflow_type: start_request().workflow_type,
            ..Default::default()
        };
        let child = C::StartChildWorkflowExecutionCommandAttributes(child);
        run.poll().complete(vec![command(
            CommandType::StartChildWorkflowExecution,
            child,
        )]);
        let Some(A::StartChildWorkflowExecutionInitiatedEventAttributes(a)) =
            &run.last().attributes
        else {
            panic!("{:?}", run.last())
        };
        assert_eq!(a.time_skipping_config, passed_on);
        let mut start = Start {
            time_skipping: a.time_skipping_state_propagation,
            ..start_of(start_request())
        };
        start.request.workflow_execution_timeout = duration(60);
        let child = Run::with(start, Limits::default());
        assert_eq!(child.ms.start.execution_expiration, after(HOUR + 60));
        let mut timeouts = child.tasks.iter().filter_map(|task| task.fire_at);
        assert_eq!(timeouts.next(), Some(after(60)));
    }
}

#[test]
fn a_reset_goes_back_to_the_clock_of_its_point_and_keeps_later_options() {
    let mut run = started(skips(1), |request| {
        request.workflow_start_delay = duration(HOUR)
    });
    fire_due(&mut run, |kind| *kind == TaskKind::WorkflowBackoff);
    run.poll().complete(vec![timer("one", HOUR)]);
    run.must(set(Some(skips(7))));
    assert_eq!(skipped(&run), 2 * HOUR);

    let batches = run.history.iter().cloned();
    let (kept, later): (Vec<_>, Vec<_>) = batches.partition(|b| b.first_event_id() < id(5));
    let later = later.into_iter().flat_map(|b| b.events).collect();
    let reset = Reset {
        new_run_id: "run-2".into(),
        finish_event_id: id(5),
        ..Default::default()
    };
    let ctx = DecisionContext {
        now: run.now,
        version: 1.into(),
        clock: 100,
        limits: &run.limits,
        seed: Default::default(),
        principal: None,
    };
    let made = MutableState::reset(&run.ms, kept.clone(), later, &reset, &ctx);
    let mut made = made.expect("resets");
    made.events.splice(..0, kept);
    let run = Run::follow(made, &run);
    run.check();
    assert_eq!(skipped(&run), HOUR);
    assert_eq!(run.ms.time_skipping.config(), Some(&skips(7)));
}
