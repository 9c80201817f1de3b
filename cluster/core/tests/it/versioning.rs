//! Worker Versioning of one run. The script checks after each step that replay gives the same state.

use cluster_core::{
    Refusal, TaskKind,
    component::{
        activity::StartActivity, signal::UpdateWorkflowOptions, versioning::Dispatched,
        workflow_task::StartWorkflowTask,
    },
};
use cluster_deployments::{Caller, Editor, Limits, Version, overrides::pinned_to, version};
use proto_messages::temporal::api::{
    command::v1::Command,
    deployment::v1::WorkerDeploymentOptions,
    enums::v1::{
        TaskQueueType,
        VersioningBehavior::{self, AutoUpgrade, Pinned},
        WorkerVersioningMode,
    },
    workflow::v1::versioning_override::{OneTimeOverride, Override},
    workflowservice::v1::RespondWorkflowTaskCompletedRequest,
};

use crate::script::{Run, activity, id, schedule};

fn build(build_id: &str) -> Version {
    version::new("shop", build_id)
}

fn set_current(run: &mut Run, current: &str) {
    let limits = Limits {
        deployments: 1,
        versions: 2,
        task_queues: 1,
        bytes: 1 << 20,
    };
    let mut editor = Editor::new(&run.limits.deployments, Default::default(), run.now, limits);
    for build_id in ["a", "b"] {
        for kind in [TaskQueueType::Workflow, TaskQueueType::Activity] {
            editor.register(&build(build_id), "queue", kind).unwrap();
        }
    }
    editor
        .set_current("shop", current, Caller::default())
        .unwrap();
    run.limits.deployments = editor.finish();
}

fn dispatched<R>(run: &Run, build_id: &str, start: R) -> Dispatched<R> {
    Dispatched {
        start,
        worker: Some(build(build_id)),
        directive: run.ms.version_directive(),
        sticky: false,
    }
}

fn poll(run: &Run, build_id: &str) -> Dispatched<StartWorkflowTask> {
    let task = run.ms.execution_info.workflow_task.as_ref().unwrap();
    let start = StartWorkflowTask {
        scheduled_event_id: task.scheduled_event_id,
        attempt: task.attempt,
        request_id: "poll".into(),
        identity: "worker".into(),
        priority: None,
    };
    dispatched(run, build_id, start)
}

/// Completes the workflow task and asks for the next one in the response.
fn complete(run: &mut Run, build_id: &str, behavior: VersioningBehavior, commands: Vec<Command>) {
    run.must(run.completion_of(RespondWorkflowTaskCompletedRequest {
        commands,
        return_new_workflow_task: true,
        versioning_behavior: behavior.into(),
        deployment_options: Some(WorkerDeploymentOptions {
            deployment_name: "shop".into(),
            build_id: build_id.into(),
            worker_versioning_mode: WorkerVersioningMode::Versioned.into(),
        }),
        ..Default::default()
    }));
}

fn set_override(run: &mut Run, kind: Override) {
    let mut request = UpdateWorkflowOptions {
        paths: vec!["versioning_override".into()],
        ..Default::default()
    };
    request
        .options
        .versioning_override
        .get_or_insert_default()
        .r#override = Some(kind);
    run.must(request);
}

/// A run whose first workflow task has started on version `a`.
fn started() -> Run {
    let mut run = Run::new();
    set_current(&mut run, "a");
    run.must(poll(&run, "a"));
    run
}

#[test]
fn a_misrouted_task_is_kept_unless_a_newer_copy_exists() {
    let mut run = started();
    complete(&mut run, "a", Pinned, vec![]);
    set_current(&mut run, "b");
    run.signal("wake");
    assert!(matches!(
        run.ask(poll(&run, "b")),
        Err(Refusal::NotReady(_))
    ));
    let (old_copy, before) = (poll(&run, "a"), run.tasks.len());
    set_override(&mut run, pinned_to(build("b")));
    assert!(
        run.tasks[before..]
            .iter()
            .any(|task| matches!(task.kind, TaskKind::WorkflowTask { .. }))
    );
    assert_eq!(run.ask(old_copy), Err(Refusal::WorkflowTaskNotFound));
    run.must(poll(&run, "b"));
}

#[test]
fn an_override_keeps_the_next_task_from_the_completing_worker() {
    let mut run = started();
    set_override(&mut run, pinned_to(build("b")));
    complete(&mut run, "a", Pinned, vec![]);
    assert!(!run.ms.has_started_workflow_task());
    run.must(poll(&run, "b"));
}

#[test]
fn a_task_in_flight_does_not_consume_a_one_time_override() {
    let mut run = started();
    set_override(
        &mut run,
        Override::OneTime(OneTimeOverride {
            target_deployment_version: Some(build("a")),
        }),
    );
    complete(&mut run, "a", AutoUpgrade, vec![]);
    assert!(run.ms.version_directive().is_some());
    complete(&mut run, "a", AutoUpgrade, vec![]);
    assert_eq!(run.ms.version_directive(), None);
}

#[test]
fn a_held_activity_is_dispatched_again_after_an_upgrade_or_a_rollback() {
    for last in ["a", "b"] {
        let mut run = started();
        complete(&mut run, "a", AutoUpgrade, vec![schedule(activity("x"))]);
        set_current(&mut run, "b");
        let start = StartActivity {
            scheduled_event_id: id(5),
            attempt: 1,
            stamp: 0,
            request_id: "take".into(),
            identity: "worker".into(),
        };
        run.must(dispatched(&run, "b", start.clone()));
        assert!(!run.ms.activities[&id(5)].is_started());
        set_current(&mut run, last);
        let before = run.tasks.len();
        run.must(poll(&run, last));
        complete(&mut run, last, AutoUpgrade, vec![]);
        assert!(
            run.tasks[before..]
                .iter()
                .any(|task| matches!(task.kind, TaskKind::Activity { .. }))
        );
        assert_eq!(run.ms.activities[&id(5)].last_deployment_version, None);
        run.must(dispatched(&run, last, start));
        let activity = &run.ms.activities[&id(5)];
        assert!(activity.is_started());
        assert_eq!(
            activity.last_deployment_version,
            Some(Box::new(build(last)))
        );
        run.check_stored();
    }
}

#[test]
fn a_run_keeps_the_deployment_name_of_its_last_unversioned_worker() {
    let mut run = Run::new();
    for name in ["shop", ""] {
        run.signal("wake").poll();
        run.must(run.completion_of(RespondWorkflowTaskCompletedRequest {
            deployment_options: Some(WorkerDeploymentOptions {
                deployment_name: name.into(),
                build_id: "a".into(),
                worker_versioning_mode: WorkerVersioningMode::Unversioned.into(),
            }),
            ..Default::default()
        }));
        run.check_stored();
        assert_eq!(run.ms.execution_info.unversioned_deployment, name);
        assert!(run.ms.execution_info.versioning.is_none());
    }
}
