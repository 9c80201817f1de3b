//! Completion callbacks: which run of a chain has them, when they are due, and what becomes of attempts.

use std::time::Duration;

use cluster_core::{
    DecisionContext, IdSeed, Limits, MutableState, NonHistoryState, RESETTER, Refusal, Task,
    TaskKind,
    component::{callback::Invoked, close::Terminate, signal::Attach},
};
use proto_ids::{FailoverVersion, RunId, Timestamp};
use proto_messages::temporal::api::{
    command::v1::{
        Command, ContinueAsNewWorkflowExecutionCommandAttributes,
        FailWorkflowExecutionCommandAttributes, command::Attributes as C,
    },
    common::v1::{
        Callback, RetryPolicy,
        callback::{Nexus, Variant},
    },
    enums::v1::{CallbackState as State, CommandType},
    workflowservice::v1::StartWorkflowExecutionRequest,
};

use crate::script::{Run, command, failure, finish, start_of, start_request};

fn callback(url: &str) -> Callback {
    let nexus = Nexus {
        url: url.into(),
        ..Default::default()
    };
    Callback {
        variant: Some(Variant::Nexus(nexus)),
        ..Default::default()
    }
}

fn limits() -> Limits {
    Limits {
        namespace: "default".into(),
        replicated: true,
        callbacks_limit: 3,
        ..Limits::default()
    }
}

fn run_with(change: impl FnOnce(&mut StartWorkflowExecutionRequest)) -> Run {
    let mut request = start_request();
    request.completion_callbacks = vec![callback("a"), callback("b")];
    change(&mut request);
    Run::with(start_of(request), limits())
}

fn due(ms: &MutableState) -> Vec<Task> {
    let mut tasks = ms.pending_tasks(&limits());
    tasks.retain(|task| matches!(task.kind, TaskKind::Callback { .. }));
    tasks
}

fn states(ms: &MutableState, now: Timestamp) -> Vec<State> {
    let told = ms.describe(now).callbacks;
    told.iter().map(|callback| callback.state()).collect()
}

pub fn fail() -> Command {
    let attributes = FailWorkflowExecutionCommandAttributes {
        failure: failure("f", false),
    };
    command(
        CommandType::FailWorkflowExecution,
        C::FailWorkflowExecutionCommandAttributes(attributes),
    )
}

pub fn continue_as_new() -> Command {
    command(
        CommandType::ContinueAsNewWorkflowExecution,
        C::ContinueAsNewWorkflowExecutionCommandAttributes(
            ContinueAsNewWorkflowExecutionCommandAttributes::default(),
        ),
    )
}

#[test]
fn callbacks_go_on_with_the_chain_and_are_due_at_its_end() {
    let retried = run_with(|request| request.retry_policy = Some(RetryPolicy::default()));
    for (mut run, end) in [(retried, fail()), (run_with(|_| ()), continue_as_new())] {
        run.poll().complete(vec![end]);
        assert!(due(&run.ms).is_empty());
        assert_eq!(states(&run.ms, run.now), [State::Standby; 2]);
        let new_run = run.new_run.take().expect("a run that follows");
        assert_eq!(new_run.mutable_state.callbacks.len(), 2);
    }
    let mut run = run_with(|request| {
        request.retry_policy = Some(RetryPolicy::default());
        request.workflow_run_timeout = crate::script::duration(60);
    });
    run.seconds(60).fire(TaskKind::RunTimeout);
    assert!(due(&run.ms).is_empty());
    let new_run = run.new_run.take().expect("another attempt");
    assert_eq!(new_run.mutable_state.callbacks.len(), 2);
    // A cron schedule tells of its first run alone.
    let mut run = run_with(|request| request.cron_schedule = "@every 1s".into());
    run.seconds(1)
        .fire(TaskKind::WorkflowBackoff)
        .poll()
        .complete(vec![finish()]);
    assert_eq!(due(&run.ms).len(), 2);
    let new_run = run.new_run.take().expect("the next run");
    assert!(new_run.mutable_state.callbacks.is_empty());
}

#[test]
fn a_start_attaches_its_callbacks_up_to_the_limit() {
    let mut run = run_with(|_| ());
    let attach = |request_id: &str, count| Attach {
        request_id: request_id.into(),
        callbacks: vec![callback("c"); count],
        ..Attach::default()
    };
    // One that waits in the buffer has them, too.
    run.poll();
    let refused = run.ask(attach("many", 2)).unwrap_err();
    let text = "cannot attach more than 3 callbacks to a workflow (2 callbacks already attached)";
    assert_eq!(refused, Refusal::Precondition(text.into()));
    run.must(attach("one", 1)).must(attach("one", 1));
    run.complete(vec![]).poll().complete(vec![finish()]);
    assert_eq!(due(&run.ms).len(), 3);
    run.check_stored();
}

#[test]
fn a_callback_is_tried_until_it_is_taken_and_other_clusters_learn_of_it() {
    let mut run = run_with(|_| ());
    run.poll().complete(vec![finish()]);
    let mut copy = run.ms.clone();
    let invoked = |ms: &mut MutableState, n: i64, ended: Invoked| {
        let Some(Task {
            kind: TaskKind::Callback { id, attempt },
            ..
        }) = due(ms).into_iter().next()
        else {
            panic!("nothing is due");
        };
        let ctx = DecisionContext {
            now: run.now.plus(Duration::from_secs(n as u64)),
            // The namespace has failed over since the run closed.
            version: FailoverVersion::new(11),
            clock: 1_000 + n,
            limits: &limits(),
            seed: IdSeed([7; 16]),
            principal: None,
        };
        let transition = ms.callback_invoked(&id, attempt, ended.clone(), &ctx);
        let transition = transition.expect("was pending");
        assert!(ms.callback_invoked(&id, attempt, ended, &ctx).is_none());
        (ctx.now, transition.tasks)
    };
    let ms = &mut run.ms;
    let busy = Invoked::Failed {
        text: "busy".into(),
        again: Some(Duration::from_secs(10)),
    };
    let (now, tasks) = invoked(ms, 1, busy);
    let next = tasks[0].fire_at.expect("a time");
    assert!((8..=10).contains(&next.since(now).as_secs()), "{next}");
    assert_eq!(states(ms, now), [State::BackingOff, State::Scheduled]);
    assert_eq!(states(ms, next), [State::Scheduled; 2]);
    let told = ms.describe(now).callbacks.remove(0);
    assert_eq!(
        told.last_attempt_failure.expect("a failure").message,
        "busy"
    );

    let (now, tasks) = invoked(ms, 20, Invoked::Taken);
    let last = ms.execution_info.next_event_id;
    assert!(
        matches!(&tasks[..], [Task { version, kind: TaskKind::ReplicateHistory { next_event_id, .. }, .. }]
            if *next_event_id == last && version.get() == 1),
        "the events that closed the run go out once more: {tasks:?}"
    );
    let refused = Invoked::Failed {
        text: "no".into(),
        again: None,
    };
    invoked(ms, 21, refused);
    assert_eq!(states(ms, now), [State::Succeeded, State::Failed]);
    assert!(due(ms).is_empty());

    let settled = NonHistoryState {
        callbacks: ms.settled_callbacks(),
        ..NonHistoryState::default()
    };
    assert!(copy.sync_non_history(settled.clone()).is_some());
    assert_eq!(copy.callbacks, ms.callbacks);
    assert!(copy.sync_non_history(settled.clone()).is_none());

    // Another cluster delivered both callbacks too, with the opposite results.
    let mut opposite = settled.clone();
    opposite.callbacks.callbacks[0].last_failure = "already completed".into();
    opposite.callbacks.callbacks[1].last_failure.clear();
    assert!(copy.sync_non_history(opposite).is_some());
    assert!(copy.sync_non_history(settled).is_none());
    assert_eq!(states(&copy, now), [State::Succeeded; 2]);
}

#[test]
fn a_run_that_goes_on_after_its_reset_calls_nobody() {
    for is_continued in [true, false] {
        let mut run = run_with(|_| ());
        run.must(Terminate {
            identity: RESETTER.into(),
            ..Terminate::default()
        });
        // Another cluster may learn of the reset only after the end.
        assert_eq!(due(&run.ms).len(), 2);
        if is_continued {
            let reset = NonHistoryState {
                reset_run_id: RunId::new("next"),
                ..NonHistoryState::default()
            };
            run.ms.sync_non_history(reset).expect("is news");
            assert_eq!(states(&run.ms, run.now), [State::Standby; 2]);
        }
        assert_eq!(due(&run.ms).is_empty(), is_continued);
    }
}
