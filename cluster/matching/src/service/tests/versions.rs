//! Backlogs of worker versions.

use cluster_deployments::{Caller, Editor, Limits, version};
use namespaces::{Namespace, Registry};
use proto_messages::temporal::api::{
    deployment::v1::WorkerDeploymentOptions, enums::v1::WorkerVersioningMode,
};

use super::*;
use crate::queue::HEAD_TASKS;

fn with_current(current: &str) -> Vec<Namespace> {
    let limits = Limits {
        deployments: 1,
        versions: 2,
        task_queues: 1,
        bytes: 1 << 20,
    };
    let mut editor = Editor::new(
        &Default::default(),
        Default::default(),
        Default::default(),
        limits,
    );
    for build_id in ["good", "bad"] {
        editor
            .register(
                &version::new("shop", build_id),
                "q",
                TaskQueueType::Workflow,
            )
            .unwrap();
    }
    editor
        .set_current("shop", current, Caller::default())
        .unwrap();
    vec![Namespace {
        id: NAMESPACE.into(),
        deployments: editor.finish(),
        ..Default::default()
    }]
}

/// Returns the workflow IDs of all tasks that a worker of the version gets.
async fn drain(world: &World, build_id: &str) -> Vec<String> {
    let request = PollWorkflowTaskQueueRequest {
        namespace_id: NAMESPACE.into(),
        request: Some(api::PollWorkflowTaskQueueRequest {
            task_queue: queue("q", TaskQueueKind::Normal),
            deployment_options: Some(WorkerDeploymentOptions {
                deployment_name: "shop".into(),
                build_id: build_id.into(),
                worker_versioning_mode: WorkerVersioningMode::Versioned.into(),
            }),
            ..Default::default()
        }),
        ..Default::default()
    };
    let mut ids = Vec::new();
    loop {
        let polled = world
            .matching
            .poll_workflow_task_queue(Request::new(request.clone()));
        match polled.await.unwrap().into_inner().workflow_execution {
            Some(run) => ids.push(run.workflow_id),
            None => return ids,
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_rollback_moves_tasks_from_behind_a_full_window_of_pinned_tasks() {
    for changes_owner in [false, true] {
        let (store, registry) = (MemoryStore::new(), Registry::fixed(with_current("bad")));
        let mut world = world_with(&store, registry.clone());
        world.add("first", TaskQueueKind::Normal).await.unwrap();
        for _ in 0..2 * HEAD_TASKS {
            let mut task = task_of("pinned", 3, Default::default());
            task.directive.get_or_insert_default().pinned = Some(version::new("shop", "bad"));
            world
                .matching
                .add_workflow_task(Request::new(task))
                .await
                .unwrap();
        }
        world.add("last", TaskQueueKind::Normal).await.unwrap();
        assert!(drain(&world, "good").await.is_empty());
        match changes_owner {
            true => world = world_with(&store, Registry::fixed(with_current("good"))),
            false => registry.set(with_current("good")),
        }
        assert_eq!(drain(&world, "good").await, ["first", "last"]);
        assert_eq!(world.workflow_polled().await, "");
        assert_eq!(drain(&world, "bad").await, vec!["pinned"; 2 * HEAD_TASKS]);
    }
}
