//! What a run hands on to the next of its chain: by continue-as-new, a retry or a cron schedule.

use cluster_core::TaskKind;
use proto_messages::temporal::api::{
    command::v1::{
        Command, ContinueAsNewWorkflowExecutionCommandAttributes,
        FailWorkflowExecutionCommandAttributes, ModifyWorkflowPropertiesCommandAttributes,
        command::Attributes as C,
    },
    common::v1::{Memo, Payload, RetryPolicy},
    enums::v1::{CommandType, RetryState},
    history::v1::history_event::Attributes as A,
};

use super::local_limits;
use crate::script::{
    Run, T0, command, duration, failure, finish, payloads, start_of, start_request,
};

fn fail() -> Command {
    command(
        CommandType::FailWorkflowExecution,
        C::FailWorkflowExecutionCommandAttributes(FailWorkflowExecutionCommandAttributes {
            failure: failure("broken", false),
        }),
    )
}

#[test]
fn continue_as_new_inherits_what_is_left_empty() {
    let mut run = Run::new();
    run.poll().complete(vec![command(
        CommandType::ContinueAsNewWorkflowExecution,
        C::ContinueAsNewWorkflowExecutionCommandAttributes(
            ContinueAsNewWorkflowExecutionCommandAttributes {
                input: payloads("second"),
                ..Default::default()
            },
        ),
    )]);
    let next = run.new_run.take().expect("goes on");
    let next = Run::follow(next, &run);
    next.check();
    assert_eq!(run.ms.execution_info.new_run_id, next.ms.key.run_id);
    assert_eq!(next.ms.start.first_run_id, run.ms.key.run_id);
    assert_eq!(next.ms.start.continued_run_id, run.ms.key.run_id);
    assert_eq!(next.ms.start.workflow_type, run.ms.start.workflow_type);
    assert_eq!(next.ms.start.task_queue, "queue");
    assert_eq!(next.ms.start.input, payloads("second"));
    assert!(run.last().task_id < next.last().task_id);
    // One run per second at most, so the first workflow task waits.
    assert_eq!(next.names_from(1), ["WorkflowExecutionStarted"]);
    assert!(
        next.tasks
            .iter()
            .any(|t| t.kind == TaskKind::WorkflowBackoff)
    );
}

/// Workers state what the next run shall have.
#[test]
fn schedule_and_retries_end_with_a_run_that_does_not_continue_them() {
    let mut request = start_request();
    request.cron_schedule = "@every 1m".into();
    request.retry_policy = Some(RetryPolicy::default());
    request.memo = Some(Memo {
        fields: [("k".to_owned(), Payload::default())].into(),
    });
    let mut run = Run::with(start_of(request), local_limits());
    run.seconds(60).fire(TaskKind::WorkflowBackoff).poll();
    let attributes = ContinueAsNewWorkflowExecutionCommandAttributes::default();
    run.complete(vec![command(
        CommandType::ContinueAsNewWorkflowExecution,
        C::ContinueAsNewWorkflowExecutionCommandAttributes(attributes),
    )]);
    let next = run.new_run.take().expect("goes on");
    let next = Run::follow(next, &run);
    assert_eq!(next.ms.start.cron_schedule, "");
    assert_eq!(next.ms.start.retry_policy, None);
    assert_eq!(next.ms.execution_info.memo, None);
}

/// A run may change its memo and search attributes; the next one of its schedule begins as it did.
#[test]
fn what_a_run_made_of_its_memo_ends_with_it() {
    let memo = |key: &str| Memo {
        fields: [(
            key.to_owned(),
            Payload {
                data: "1".into(),
                ..Default::default()
            },
        )]
        .into(),
    };
    let mut request = start_request();
    request.cron_schedule = "@every 1m".into();
    request.memo = Some(memo("given"));
    let mut run = Run::with(start_of(request), local_limits());
    run.seconds(60).fire(TaskKind::WorkflowBackoff).poll();
    let upsert = command(
        CommandType::ModifyWorkflowProperties,
        C::ModifyWorkflowPropertiesCommandAttributes(ModifyWorkflowPropertiesCommandAttributes {
            upserted_memo: Some(memo("upserted")),
        }),
    );
    run.complete(vec![upsert, finish()]);
    let all = run.ms.execution_info.memo.clone().unwrap_or_default();
    assert_eq!(all.fields.len(), 2);
    let next = run.new_run.take().expect("goes on");
    assert_eq!(next.mutable_state.execution_info.memo, Some(memo("given")));
}

/// However short its policy's interval is.
#[test]
fn a_workflow_is_retried_once_a_second_at_most() {
    let mut request = start_request();
    request.retry_policy = Some(RetryPolicy {
        initial_interval: Some(prost_types::Duration {
            seconds: 0,
            nanos: 1_000_000,
        }),
        ..Default::default()
    });
    let mut run = Run::with(start_of(request), local_limits());
    run.poll().complete(vec![fail()]);
    let next = run.new_run.take().expect("tries again").mutable_state;
    let waits = next.start.execution_time.since(next.start.start_time);
    assert_eq!(waits, std::time::Duration::from_secs(1));
}

#[test]
fn a_workflow_is_retried_and_then_gives_up() {
    let mut request = start_request();
    request.retry_policy = Some(RetryPolicy {
        initial_interval: duration(10),
        maximum_attempts: 2,
        ..Default::default()
    });
    let mut run = Run::with(start_of(request), local_limits());
    run.poll().complete(vec![fail()]);
    let Some(A::WorkflowExecutionFailedEventAttributes(a)) = &run.last().attributes else {
        panic!()
    };
    assert_eq!(a.retry_state(), RetryState::InProgress);
    let named = a.new_execution_run_id.clone();
    let next = run.new_run.take().expect("tries again");
    assert_eq!(named, next.mutable_state.key.run_id.as_str());
    let mut next = Run::follow(next, &run);
    assert_eq!(next.ms.start.attempt, 2);
    assert!(next.ms.start.continued_failure.is_some());
    next.seconds(10)
        .fire(TaskKind::WorkflowBackoff)
        .poll()
        .complete(vec![fail()]);
    let Some(A::WorkflowExecutionFailedEventAttributes(a)) = &next.last().attributes else {
        panic!()
    };
    assert_eq!(a.retry_state(), RetryState::MaximumAttemptsReached);
    assert!(next.new_run.is_none());
}

#[test]
fn cron_runs_follow_one_another() {
    let mut request = start_request();
    request.cron_schedule = "@every 1m".into();
    let mut run = Run::with(start_of(request), local_limits());
    assert_eq!(run.names_from(1), ["WorkflowExecutionStarted"]);
    run.signal("during back-off");
    assert_eq!(run.names_from(2), ["WorkflowExecutionSignaled"]);
    run.seconds(60)
        .fire(TaskKind::WorkflowBackoff)
        .poll()
        .seconds(90)
        .complete(vec![finish()]);
    let next = run.new_run.take().expect("goes on");
    let next = Run::follow(next, &run);
    assert_eq!(next.ms.start.last_completion_result, payloads("result"));
    assert_eq!(next.ms.start.cron_schedule, "@every 1m");
    // Started at 1:00 and closed at 2:30: the next one is due at 3:00.
    assert_eq!(
        next.ms.start.execution_time,
        T0.plus(std::time::Duration::from_secs(180))
    );
}

#[test]
fn the_deadline_of_the_chain_ends_it_and_says_so() {
    let mut request = start_request();
    request.workflow_execution_timeout = duration(60);
    let mut run = Run::with(start_of(request), local_limits());
    run.seconds(60).fire(TaskKind::ExecutionTimeout);
    let Some(A::WorkflowExecutionTimedOutEventAttributes(a)) = &run.last().attributes else {
        panic!("{:?}", run.last())
    };
    assert_eq!(a.retry_state(), RetryState::Timeout);
}
