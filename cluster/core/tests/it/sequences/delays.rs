//! Start delays, cron waits and retry backoffs.

use std::time::Duration;

use cluster_core::component::signal::SignalWithStart;
use proto_messages::time::to_proto;

use super::*;

fn signal(request_id: &str) -> Signal {
    Signal {
        name: "s".into(),
        request_id: request_id.into(),
        ..Default::default()
    }
}

#[test]
fn signal_with_start_ends_the_delay_of_an_existing_run() {
    for (delay, cron) in [(duration(600), ""), (None, "0 0 1 1 *")] {
        let mut request = start_request();
        request.workflow_start_delay = delay;
        request.cron_schedule = cron.into();
        let mut start = start_of(request);
        start.signal = Some(signal("creates"));
        let mut run = Run::with(start, Limits::default());
        run.must(signal("plain"))
            .must(SignalWithStart(signal("creates")));
        assert_eq!(run.names_from(2), ["WorkflowExecutionSignaled"; 2]);

        run.must(SignalWithStart(signal("wakes")));
        assert_eq!(
            run.names_from(4),
            ["WorkflowExecutionSignaled", "WorkflowTaskScheduled"]
        );
        run.poll().complete(vec![]);
        run.seconds(400 * 86_400).fire(TaskKind::WorkflowBackoff);
        assert_eq!(run.names_from(7), ["WorkflowTaskCompleted"]);
    }
}

#[test]
fn a_retrying_activity_shows_the_scheduled_time_of_its_next_attempt() {
    let mut run = Run::new();
    run.poll()
        .complete(vec![schedule(ScheduleActivityTaskCommandAttributes {
            retry_policy: Some(RetryPolicy {
                initial_interval: duration(20),
                ..Default::default()
            }),
            ..activity("a")
        })]);
    let scheduled = |run: &Run| run.ms.describe(run.now).pending_activities[0].scheduled_time;
    assert_eq!(scheduled(&run), Some(to_proto(T0)));
    run.start_activity()
        .seconds(3)
        .fail_activity(failure("flaky", false));
    assert_eq!(
        scheduled(&run),
        Some(to_proto(T0.plus(Duration::from_secs(23))))
    );
}

#[test]
fn a_retry_interval_out_of_range_fails_the_workflow_task() {
    let mut run = Run::new();
    run.poll()
        .complete(vec![schedule(ScheduleActivityTaskCommandAttributes {
            retry_policy: Some(RetryPolicy {
                initial_interval: duration(9_200_000_000_000_000_000),
                ..Default::default()
            }),
            ..activity("a")
        })]);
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
        text.contains("InitialInterval cannot exceed 292 years"),
        "{text}"
    );
}
