//! What operators do to a run as a whole: they pause it, and change its options.

use cluster_core::{
    Refusal, Reply, TaskKind,
    component::{
        activity::StartActivity,
        pause::{PauseWorkflow, UnpauseWorkflow},
        signal::UpdateWorkflowOptions,
        workflow_task::StartWorkflowTask,
    },
    task::Timeout,
};
use proto_ids::EventId;
use proto_messages::temporal::api::{
    common::v1::Priority,
    enums::v1::{WorkflowExecutionStatus as Status, WorkflowTaskFailedCause},
    history::v1::history_event::Attributes as A,
    workflow::v1::WorkflowExecutionOptions,
    workflowservice::v1::RespondWorkflowTaskCompletedRequest,
};

use crate::script::*;

pub fn pause(request_id: &str) -> PauseWorkflow {
    PauseWorkflow {
        identity: "operator".into(),
        reason: "looks wrong".into(),
        request_id: request_id.into(),
    }
}

pub fn unpause() -> UnpauseWorkflow {
    UnpauseWorkflow {
        identity: "operator".into(),
        ..Default::default()
    }
}

fn status(run: &Run) -> Status {
    let described = run.ms.describe(run.now);
    let info = described.workflow_execution_info.expect("is told");
    let extended = described.workflow_extended_info.expect("is told");
    assert_eq!(
        extended.pause_info.is_some(),
        info.status() == Status::Paused
    );
    info.status()
}

#[test]
fn what_comes_while_a_run_is_paused_waits_for_one_task() {
    let mut run = Run::new();
    run.must(pause("p"));
    assert_eq!(
        run.names_from(3),
        ["WorkflowTaskFailed", "WorkflowExecutionPaused"]
    );
    assert!(run.last().worker_may_ignore);
    let mut events = run.history.iter().flat_map(|batch| &batch.events);
    let failed = events.nth(2).expect("is written");
    let Some(A::WorkflowTaskFailedEventAttributes(a)) = &failed.attributes else {
        panic!("{failed:?}")
    };
    let cause = WorkflowTaskFailedCause::WorkflowPauseRequestedBeforeTaskStarted;
    assert_eq!((a.cause(), a.identity.as_str()), (cause, "history-service"));
    assert_eq!(status(&run), Status::Paused);
    let told = &run.ms.search_attributes().indexed_fields["TemporalPauseInfo"].data;
    assert_eq!(told, "[\"Workflow:wf\",\"Reason:looks wrong\"]");

    run.signal("one").signal("two").must(pause("p"));
    assert!(matches!(run.reply, Reply::Duplicate));
    let refused = run.ask(pause("q"));
    assert_eq!(
        refused,
        Err(Refusal::Precondition("workflow is already paused.".into()))
    );
    run.must(unpause());
    assert_eq!(
        run.names_from(5),
        [
            "WorkflowExecutionSignaled",
            "WorkflowExecutionSignaled",
            "WorkflowExecutionUnpaused",
            "WorkflowTaskScheduled"
        ]
    );
    assert_eq!(status(&run), Status::Running);
    let refused = run.ask(unpause());
    assert_eq!(
        refused,
        Err(Refusal::Precondition("workflow is not paused.".into()))
    );
}

#[test]
fn a_started_task_ends_as_it_likes_and_is_followed_by_none() {
    let ends: [fn(&mut Run); 3] = [
        |run| {
            run.complete(vec![schedule(activity("a"))]);
        },
        |run| {
            run.fail_task();
        },
        |run| {
            run.seconds(10).fire(TaskKind::WorkflowTaskTimeout {
                scheduled_event_id: id(2),
                attempt: 1,
                timeout: Timeout::StartToClose,
            });
        },
    ];
    for end in ends {
        let mut run = Run::new();
        run.poll().must(pause("p"));
        assert_eq!(
            status(&run),
            Status::Paused,
            "at once, although its event waits"
        );
        let keeps_alive = run.completion_of(RespondWorkflowTaskCompletedRequest {
            force_create_new_workflow_task: true,
            ..Default::default()
        });
        assert!(matches!(
            run.ask(keeps_alive),
            Err(Refusal::Precondition(_))
        ));
        end(&mut run);
        assert_eq!(
            run.last().event_type().as_str_name(),
            "EVENT_TYPE_WORKFLOW_EXECUTION_PAUSED"
        );
        assert_eq!(run.ms.execution_info.workflow_task, None);
        run.must(unpause()).poll();
    }
}

#[test]
fn activities_are_held_back_with_their_run() {
    let mut run = Run::new();
    run.poll()
        .complete(vec![schedule(activity("a")), schedule(activity("b"))]);
    run.start_activity().must(pause("p"));
    run.fail_activity(failure("x", false)).seconds(100);
    for a in run.ms.activities.clone().values() {
        let start = StartActivity {
            scheduled_event_id: a.scheduled_event_id,
            attempt: a.attempt,
            stamp: a.stamp,
            request_id: "t".into(),
            identity: "w".into(),
        };
        assert_eq!(run.ask(start), Err(Refusal::ActivityNotFound));
    }
    let before = run.tasks.len();
    run.must(unpause());
    let dispatched = |t: &&cluster_core::Task| {
        matches!(
            t.kind,
            TaskKind::Activity { .. } | TaskKind::ActivityRetry { .. }
        )
    };
    assert_eq!(run.tasks[before..].iter().filter(dispatched).count(), 2);
    run.start_activity().complete_activity();
}

#[test]
fn a_runs_priority_changes_with_an_event_and_its_task_is_queued_again() {
    let change = |path: &str| UpdateWorkflowOptions {
        options: WorkflowExecutionOptions {
            priority: Some(Priority {
                priority_key: 2,
                fairness_key: "tenant".into(),
                ..Default::default()
            }),
            ..Default::default()
        },
        paths: vec![path.into()],
        identity: "operator".into(),
    };
    let mut run = Run::new();
    run.must(change("priority.priorityKey"));
    assert_eq!(run.names_from(3), ["WorkflowExecutionOptionsUpdated"]);
    let priority = run.ms.start.priority.clone().expect("is set");
    assert_eq!(
        (priority.priority_key, priority.fairness_key.as_str()),
        (2, "")
    );
    let queued = |t: &&cluster_core::Task| matches!(t.kind, TaskKind::WorkflowTask { .. });
    assert_eq!(run.tasks.iter().filter(queued).count(), 2);
    // Whoever is offered the copy that waits with the old priority leaves it to the other.
    let taken = |priority: Priority| StartWorkflowTask {
        scheduled_event_id: EventId::new(2),
        attempt: 1,
        request_id: "poll".into(),
        identity: "worker".into(),
        priority: Some(priority),
    };
    let obsolete = run.ask(taken(Priority::default()));
    assert_eq!(obsolete, Err(Refusal::WorkflowTaskNotFound));
    run.must(taken(priority));
    run.complete(Vec::new());
    run.must(change("priority.priority_key"));
    assert!(matches!(
        run.reply,
        Reply::WorkflowOptions { updated: None, .. }
    ));
    assert_eq!(run.names_from(6).len(), 0, "nothing changed");
    assert!(matches!(
        run.ask(change("colour")),
        Err(Refusal::Invalid(_))
    ));
}

#[test]
fn a_changed_priority_requeues_the_waiting_activities_that_inherit_it() {
    let priority = |priority_key| {
        Some(Priority {
            priority_key,
            ..Default::default()
        })
    };
    let mut with_own = activity("own");
    with_own.priority = priority(4);
    let mut run = Run::new();
    run.poll().complete(vec![
        schedule(activity("started")),
        schedule(activity("inherits")),
        schedule(with_own),
    ]);
    run.start_activity();
    let before = run.tasks.len();
    run.must(UpdateWorkflowOptions {
        options: WorkflowExecutionOptions {
            priority: priority(1),
            ..Default::default()
        },
        paths: vec!["priority".into()],
        identity: "operator".into(),
    });
    let requeued = run.tasks[before..]
        .iter()
        .filter_map(|task| match task.kind {
            TaskKind::ActivityRetry {
                scheduled_event_id,
                stamp,
                ..
            } => Some((scheduled_event_id, stamp)),
            _ => None,
        });
    let inherits = EventId::new(6);
    assert_eq!(Vec::from_iter(requeued), [(inherits, 1)]);
    let start = |stamp| StartActivity {
        scheduled_event_id: inherits,
        attempt: 1,
        stamp,
        request_id: "poll".into(),
        identity: "worker".into(),
    };
    assert_eq!(run.ask(start(0)), Err(Refusal::ActivityNotFound));
    run.must(start(1));
}

#[test]
fn pause_request_ids_are_stored_from_level_3_and_not_sent_as_signals() {
    use cluster_core::{Limits, component::signal::PauseRequest};

    for stores in [true, false] {
        let limits = Limits {
            stores_pause_request_ids: stores,
            ..Limits::default()
        };
        let mut run = Run::with(start_of(start_request()), limits);
        run.must(pause("a"));
        assert!(!run.ms.has_pause_request(PauseRequest::Unpause, "a"));
        run.must(UnpauseWorkflow {
            request_id: "b".into(),
            ..unpause()
        });
        assert_eq!(run.ms.has_pause_request(PauseRequest::Pause, "a"), stores);
        assert_eq!(run.ms.has_pause_request(PauseRequest::Unpause, "b"), stores);
        assert!(run.ms.to_replica().signal_requested_ids.is_empty());
        run.check_stored();
    }
}
