//! Children, other runs, and other clusters.

use cluster_core::{
    Limits, Refusal, Reply, TaskKind,
    component::{
        cancel::RequestCancel,
        child::{ChildClosed, ChildStarted},
        external_signal::ExternalSignaled,
    },
};
use proto_ids::{FailoverVersion, RunId};
use proto_messages::temporal::api::{
    command::v1::{
        Command, RequestCancelExternalWorkflowExecutionCommandAttributes,
        SignalExternalWorkflowExecutionCommandAttributes,
        StartChildWorkflowExecutionCommandAttributes, command::Attributes as C,
    },
    common::v1::{WorkflowExecution, WorkflowType},
    enums::v1::{
        CommandType, SignalExternalWorkflowExecutionFailedCause as SignalCause,
        StartChildWorkflowExecutionFailedCause as ChildCause, WorkflowTaskFailedCause as Cause,
    },
    history::v1::{
        HistoryEvent, WorkflowExecutionCompletedEventAttributes, history_event::Attributes as A,
    },
};

use crate::script::{Run, activity, command, id, payloads, schedule, start_of, start_request};

pub fn start_child(id: &str) -> Command {
    command(
        CommandType::StartChildWorkflowExecution,
        C::StartChildWorkflowExecutionCommandAttributes(
            StartChildWorkflowExecutionCommandAttributes {
                workflow_id: id.into(),
                workflow_type: Some(WorkflowType {
                    name: "child".into(),
                }),
                ..Default::default()
            },
        ),
    )
}

pub fn cancel_other(id: &str) -> Command {
    command(
        CommandType::RequestCancelExternalWorkflowExecution,
        C::RequestCancelExternalWorkflowExecutionCommandAttributes(
            RequestCancelExternalWorkflowExecutionCommandAttributes {
                workflow_id: id.into(),
                ..Default::default()
            },
        ),
    )
}

fn execution(workflow_id: &str, run_id: &str) -> WorkflowExecution {
    WorkflowExecution {
        workflow_id: workflow_id.into(),
        run_id: run_id.into(),
    }
}

fn child_closed(initiated: i64, workflow_id: &str) -> ChildClosed {
    ChildClosed {
        first_run_id: Default::default(),
        is_displaced: false,
        initiated_version: FailoverVersion::new(1),
        initiated_event_id: id(initiated),
        child: execution(workflow_id, "c-run"),
        event: Box::new(HistoryEvent {
            attributes: Some(A::WorkflowExecutionCompletedEventAttributes(
                WorkflowExecutionCompletedEventAttributes {
                    result: payloads("of the child"),
                    ..Default::default()
                },
            )),
            ..Default::default()
        }),
    }
}

#[test]
fn a_child_lives_and_ends() {
    let mut run = Run::new();
    run.poll().complete(vec![start_child("c")]);
    run.must(ChildStarted {
        initiated_event_id: id(5),
        result: Ok(RunId::new("c-run")),
        header: None,
    });
    run.poll().must(child_closed(5, "c")).complete(vec![]);
    assert_eq!(
        run.names_from(5),
        [
            "StartChildWorkflowExecutionInitiated",
            "ChildWorkflowExecutionStarted",
            "WorkflowTaskScheduled",
            "WorkflowTaskStarted",
            "WorkflowTaskCompleted",
            "ChildWorkflowExecutionCompleted",
            "WorkflowTaskScheduled",
        ]
    );
    // Told again, it changes nothing.
    let events = run.events().count();
    run.must(child_closed(5, "c"));
    assert!(matches!(run.reply, Reply::Duplicate));
    assert_eq!(run.events().count(), events);
}

/// Where both were replicated, a shard may be ahead of another: what is told too early has to be told again.
#[test]
fn news_of_a_childs_end_waits_for_the_parents_decision_to_start_it() {
    let mut run = Run::new();
    run.poll();
    assert!(matches!(
        run.ask(child_closed(5, "c")),
        Err(Refusal::NotReady(_))
    ));
    run.complete(vec![start_child("c")])
        .must(child_closed(5, "c"));
    assert_eq!(run.names_from(6)[1], "ChildWorkflowExecutionCompleted");
}

#[test]
fn a_parent_ignores_the_close_of_a_child_that_another_branch_initiated() {
    let of_other_branch = || ChildClosed {
        initiated_version: FailoverVersion::new(2),
        first_run_id: RunId::new("c-run"),
        ..child_closed(5, "c")
    };
    for (started, is_recorded) in [("own-run", false), ("c-run", true)] {
        let mut run = Run::new();
        run.poll().complete(vec![start_child("c")]);
        assert!(matches!(
            run.ask(of_other_branch()),
            Err(Refusal::NotReady(_))
        ));
        run.must(ChildStarted {
            initiated_event_id: id(5),
            result: Ok(RunId::new(started)),
            header: None,
        });
        run.must(of_other_branch());
        assert_eq!(run.ms.children.get(&id(5)).is_none(), is_recorded);
    }
}

#[test]
fn news_of_a_childs_end_may_overtake_news_of_its_start() {
    let mut run = Run::new();
    run.poll()
        .complete(vec![start_child("c")])
        .must(child_closed(5, "c"));
    assert_eq!(
        run.names_from(6),
        [
            "ChildWorkflowExecutionStarted",
            "ChildWorkflowExecutionCompleted",
            "WorkflowTaskScheduled"
        ]
    );
    let Some(A::ChildWorkflowExecutionCompletedEventAttributes(a)) = &run
        .events()
        .find(|e| e.event_id == 7)
        .expect("there")
        .attributes
    else {
        panic!()
    };
    assert_eq!((a.initiated_event_id, a.started_event_id), (5, 6));
}

#[test]
fn a_child_that_cannot_start() {
    let mut run = Run::new();
    run.poll().complete(vec![start_child("c")]);
    run.must(ChildStarted {
        initiated_event_id: id(5),
        result: Err(ChildCause::WorkflowAlreadyExists),
        header: None,
    });
    assert_eq!(
        run.names_from(6),
        ["StartChildWorkflowExecutionFailed", "WorkflowTaskScheduled"]
    );
    assert!(run.ms.children.is_empty());
}

#[test]
fn a_child_cannot_be_started_and_cancelled_at_once() {
    let mut run = Run::new();
    run.poll()
        .complete(vec![start_child("c"), cancel_other("c")]);
    let Reply::WorkflowTaskCompleted {
        failed: Some((cause, _)),
        ..
    } = &run.reply
    else {
        panic!("{:?}", run.reply)
    };
    assert_eq!(
        *cause,
        Cause::BadRequestCancelExternalWorkflowExecutionAttributes
    );
    assert!(run.ms.children.is_empty());
}

#[test]
fn a_signal_to_another_run_names_its_target_when_it_fails() {
    let mut run = Run::new();
    run.poll().complete(vec![command(
        CommandType::SignalExternalWorkflowExecution,
        C::SignalExternalWorkflowExecutionCommandAttributes(
            SignalExternalWorkflowExecutionCommandAttributes {
                execution: Some(execution("other", "")),
                signal_name: "s".into(),
                ..Default::default()
            },
        ),
    )]);
    assert!(run.tasks.iter().any(|t| t.kind
        == TaskKind::SignalExternal {
            initiated_event_id: id(5)
        }));
    run.must(ExternalSignaled {
        initiated_event_id: id(5),
        result: Err(SignalCause::ExternalWorkflowExecutionNotFound),
    });
    let Some(A::SignalExternalWorkflowExecutionFailedEventAttributes(a)) = &run
        .events()
        .find(|e| e.event_id == 6)
        .expect("there")
        .attributes
    else {
        panic!()
    };
    assert_eq!(a.workflow_execution, Some(execution("other", "")));
    assert_eq!(a.namespace, "default");
}

#[test]
fn cancellation_is_asked_for_once() {
    let cancel = |request_id: &str| RequestCancel {
        reason: "why".into(),
        identity: "me".into(),
        request_id: request_id.into(),
        ..Default::default()
    };
    let mut run = Run::new();
    run.must(cancel("one")).must(cancel("one"));
    assert!(matches!(run.reply, Reply::Duplicate));
    assert_eq!(run.ask(cancel("two")), Err(Refusal::CancelAlreadyRequested));
    assert_eq!(run.names_from(3), ["WorkflowExecutionCancelRequested"]);
}

#[test]
fn other_clusters_are_told_of_events_and_of_activities() {
    let limits = Limits {
        namespace: "default".into(),
        replicated: true,
        ..Limits::default()
    };
    let mut run = Run::with(start_of(start_request()), limits);
    let replicated = |run: &Run| -> Vec<(i64, i64)> {
        run.tasks
            .iter()
            .filter_map(|t| match &t.kind {
                TaskKind::ReplicateHistory {
                    first_event_id,
                    next_event_id,
                    ..
                } => Some((first_event_id.get(), next_event_id.get())),
                _ => None,
            })
            .collect()
    };
    run.poll().complete(vec![schedule(activity("a"))]);
    assert_eq!(replicated(&run), [(1, 3), (3, 4), (4, 6)]);
    run.start_activity();
    let sync = TaskKind::SyncActivity {
        scheduled_event_id: id(5),
    };
    assert_eq!(run.tasks.iter().filter(|t| t.kind == sync).count(), 1);
    assert_eq!(
        replicated(&run).len(),
        3,
        "a started activity has no event yet"
    );
}
