//! Children: start, result, and what happens to them when the parent ends.

use std::time::Duration;

use cluster_core::{
    TaskKind,
    component::{close::Terminate, workflow_task::CompleteWorkflowTask},
};
use proto_ids::RunKey;
use proto_messages::meridian::history::v1 as history;
use proto_messages::temporal::api::{
    command::v1::{
        Command, SignalExternalWorkflowExecutionCommandAttributes,
        StartChildWorkflowExecutionCommandAttributes, command::Attributes,
    },
    common::v1::WorkflowType,
    enums::v1::{CommandType, EventType as E, ParentClosePolicy},
    workflowservice::v1 as api,
};

use crate::world::*;

#[expect(deprecated, reason = "SDKs still name the namespace")]
pub fn start_child(id: &str) -> Command {
    let attributes = StartChildWorkflowExecutionCommandAttributes {
        namespace: "test".into(),
        workflow_id: id.into(),
        workflow_type: Some(WorkflowType {
            name: "child".into(),
        }),
        task_queue: Some(queue(QUEUE)),
        ..Default::default()
    };
    command(
        CommandType::StartChildWorkflowExecution,
        Attributes::StartChildWorkflowExecutionCommandAttributes(attributes),
    )
}

#[expect(deprecated, reason = "SDKs still name the namespace")]
fn signal(id: &str) -> Command {
    let attributes = SignalExternalWorkflowExecutionCommandAttributes {
        namespace: "test".into(),
        execution: Some(execution(id, "")),
        signal_name: "s".into(),
        ..Default::default()
    };
    command(
        CommandType::SignalExternalWorkflowExecution,
        Attributes::SignalExternalWorkflowExecutionCommandAttributes(attributes),
    )
}

pub fn id_of(task: &api::PollWorkflowTaskQueueResponse) -> &str {
    task.workflow_execution
        .as_ref()
        .map_or("", |e| &e.workflow_id)
}

/// Answers tasks with `answer` until `until` has happened in the history of `id`.
async fn work(
    world: &World,
    id: &str,
    until: E,
    answer: impl Fn(&api::PollWorkflowTaskQueueResponse) -> Vec<Command>,
) {
    for _ in 0..20 {
        let task = world.poll().await;
        let seen = id_of(&task) == id && in_task(&task).contains(&until);
        world.complete(&task, answer(&task)).await.unwrap();
        if seen {
            return;
        }
    }
    panic!("{until:?} did not happen in {id}");
}

#[tokio::test]
async fn a_childs_result_reaches_its_parent() {
    let world = World::new().await;
    world.start("parent").await;
    work(
        &world,
        "parent",
        E::ChildWorkflowExecutionCompleted,
        |task| match id_of(task) {
            "child" => complete_workflow("result"),
            _ if in_task(task).len() == 3 => vec![start_child("child")],
            _ if in_task(task).contains(&E::ChildWorkflowExecutionCompleted) => {
                complete_workflow("")
            }
            _ => vec![],
        },
    )
    .await;
    let events = kinds(&world.events("parent", "").await);
    let at = |kind| events.iter().position(|e| *e == kind);
    assert!(at(E::StartChildWorkflowExecutionInitiated) < at(E::ChildWorkflowExecutionStarted));
    assert!(at(E::ChildWorkflowExecutionStarted) < at(E::ChildWorkflowExecutionCompleted));
    let child = world
        .describe("child")
        .await
        .unwrap()
        .workflow_execution_info
        .unwrap();
    assert_eq!(child.parent_execution.unwrap().workflow_id, "parent");
}

/// As Temporal Server has it, whatever the policy: a child is there once its start is recorded, and a parent that closed
/// before records nothing.
#[tokio::test]
async fn a_child_of_the_task_that_closes_its_parent_is_never_started() {
    for policy in [ParentClosePolicy::Abandon, ParentClosePolicy::Terminate] {
        let world = World::new().await;
        let (parent, child) = (format!("parent-{policy:?}"), format!("child-{policy:?}"));
        let run = world.start(&parent).await;
        let task = world.poll().await;
        let mut start = start_child(&child);
        if let Some(Attributes::StartChildWorkflowExecutionCommandAttributes(attributes)) =
            &mut start.attributes
        {
            attributes.parent_close_policy = policy as i32;
        }
        let commands = [vec![start], complete_workflow("")].concat();
        world.complete(&task, commands).await.unwrap();
        let ended = world.close_event(&parent, &run).await;
        assert_eq!(ended.event_type(), E::WorkflowExecutionCompleted);
        // Whoever comes later has its child started, so the task of the first was executed meanwhile.
        let later = format!("later-{policy:?}");
        world.start(&later).await;
        work(
            &world,
            &later,
            E::ChildWorkflowExecutionStarted,
            |task| match id_of(task) {
                id if id == later && in_task(task).len() == 3 => {
                    vec![start_child(&format!("{later}-child"))]
                }
                _ => vec![],
            },
        )
        .await;
        let events = kinds(&world.events(&parent, "").await);
        let initiated = E::StartChildWorkflowExecutionInitiated;
        assert_eq!(events[4..], [initiated, E::WorkflowExecutionCompleted]);
        let absent = world.describe(&child).await.unwrap_err();
        assert_eq!(absent.code(), tonic::Code::NotFound, "{policy:?}");
    }
}

#[tokio::test]
async fn children_end_with_their_parent_and_a_taken_id_is_told() {
    let world = World::new().await;
    let other = world.start("taken").await;
    let task = world.poll().await;
    world.complete(&task, vec![]).await.unwrap();
    world.start("closer").await;
    work(
        &world,
        "closer",
        E::StartChildWorkflowExecutionFailed,
        |task| match id_of(task) {
            "closer" if in_task(task).len() == 3 => {
                vec![start_child("taken"), start_child("orphan")]
            }
            _ => vec![],
        },
    )
    .await;
    for _ in 0..20 {
        if kinds(&world.events("closer", "").await).contains(&E::ChildWorkflowExecutionStarted) {
            break;
        }
        tokio::task::yield_now().await;
    }
    terminate(&world, "closer").await;
    let ended = world.close_event("orphan", "").await;
    assert_eq!(ended.event_type(), E::WorkflowExecutionTerminated);
    let info = world
        .describe("taken")
        .await
        .unwrap()
        .workflow_execution_info
        .unwrap();
    assert_eq!(
        info.execution.unwrap().run_id,
        other,
        "a run that is not its child stays"
    );
    assert!(info.close_time.is_none());
}

#[tokio::test]
async fn runs_signal_one_another() {
    let world = World::new().await;
    world.start("target").await;
    let task = world.poll().await;
    world.complete(&task, vec![]).await.unwrap();
    world.start("sender").await;
    work(
        &world,
        "sender",
        E::ExternalWorkflowExecutionSignaled,
        |task| match id_of(task) {
            "sender" if in_task(task).len() == 3 => vec![signal("target"), signal("nobody")],
            _ => vec![],
        },
    )
    .await;
    let target = kinds(&world.events("target", "").await);
    assert!(target.contains(&E::WorkflowExecutionSignaled));
}

async fn terminate(world: &World, id: &str) {
    let request = api::TerminateWorkflowExecutionRequest {
        workflow_execution: Some(execution(id, "")),
        reason: "test".into(),
        ..Default::default()
    };
    let call = proto_messages::meridian::history::v1::TerminateWorkflowExecutionRequest {
        namespace_id: NS.into(),
        request: Some(request),
        ..Default::default()
    };
    world
        .history
        .terminate_workflow_execution(call)
        .await
        .unwrap();
}

/// What a forced failover leaves: the child came over, the event that initiated it did not.
async fn orphan_of(world: &World, parent: &str, id: &str) -> String {
    unrecorded_child(world, parent, id, "of the branch that lost").await
}

async fn unrecorded_child(world: &World, parent: &str, id: &str, request_id: &str) -> String {
    let orphan = history::StartWorkflowExecutionRequest {
        namespace_id: NS.into(),
        request: Some(api::StartWorkflowExecutionRequest {
            request_id: request_id.into(),
            ..start_request(id)
        }),
        parent: Some(history::ParentExecution {
            namespace_id: NS.into(),
            namespace: "test".into(),
            execution: Some(execution("parent", parent)),
            initiated_event_id: 5,
            initiated_event_version: 0,
            ..Default::default()
        }),
        ..Default::default()
    };
    let orphan = world.history.start_workflow_execution(orphan).await;
    orphan.unwrap().run_id
}

#[tokio::test]
async fn an_orphan_of_a_lost_branch_makes_room_for_the_child_its_parent_initiates_again() {
    let world = World::new().await;
    let parent = world.start("parent").await;
    let orphan = orphan_of(&world, &parent, "child").await;
    work(
        &world,
        "parent",
        E::ChildWorkflowExecutionStarted,
        |task| match id_of(task) {
            "parent" if in_task(task).len() == 3 => vec![start_child("child")],
            _ => vec![],
        },
    )
    .await;
    let events = kinds(&world.events("parent", "").await);
    assert!(
        !events.contains(&E::StartChildWorkflowExecutionFailed),
        "{events:?}"
    );
    let ended = world.close_event("child", &orphan).await;
    assert_eq!(ended.event_type(), E::WorkflowExecutionTerminated);
    let child = world.describe("child").await.unwrap();
    let child = child.workflow_execution_info.unwrap();
    assert_ne!(child.execution.unwrap().run_id, orphan);
    assert_eq!(child.parent_execution.unwrap().run_id, parent);
}

#[tokio::test(start_paused = true)]
async fn an_orphan_from_before_a_failover_begins_by_itself_a_minute_after_it() {
    let world = World::in_paused_time().await;
    let parent = world.start("parent").await;
    let orphans = ["plain", "signalled"];
    for id in orphans {
        orphan_of(&world, &parent, id).await;
    }
    let have_begun_after = async |seconds| {
        tokio::time::sleep(Duration::from_secs(seconds)).await;
        let mut begun = 0;
        for id in orphans {
            let events = kinds(&world.events(id, "").await);
            begun += events
                .iter()
                .filter(|e| **e == E::WorkflowTaskScheduled)
                .count();
        }
        begun
    };
    assert_eq!(have_begun_after(600).await, 0, "no failover, no orphan");
    world.fail_over("there", 2);
    assert_eq!(have_begun_after(600).await, 0);
    world.fail_over("here", 11);
    world.signal("signalled", "s").await.unwrap();
    assert_eq!(
        have_begun_after(55).await,
        0,
        "its parent may still replace it"
    );
    assert_eq!(have_begun_after(10).await, 2);
}

#[tokio::test(start_paused = true)]
async fn an_orphan_does_not_begin_while_its_parent_is_about_to_start_a_child_of_its_id() {
    let world = World::in_paused_time().await;
    let parent = world.start("parent").await;
    for id in ["wanted", "other"] {
        orphan_of(&world, &parent, id).await;
    }
    world.fail_over("here", 11);
    let task = world.poll().await;
    let request = CompleteWorkflowTask {
        scheduled_event_id: (task.started_event_id - 1).into(),
        started_event_id: task.started_event_id.into(),
        attempt: 1,
        request: Box::new(completion(&task, vec![start_child("wanted")])),
        queries_pending: false,
        cache_epoch: Default::default(),
    };
    let key = RunKey::new(NS, "parent", parent.as_str());
    let shard = world
        .shards
        .for_workflow(&key.namespace_id, &key.workflow_id)
        .await
        .unwrap();
    // Without the task that starts the child, as if that were far behind.
    let initiated = shard.update(&key, |run, ctx| {
        let mut transition = run.handle(request, ctx)?;
        transition.tasks.clear();
        Ok((transition, ()))
    });
    initiated.await.unwrap();
    let has_begun =
        async |id| kinds(&world.events(id, "").await).contains(&E::WorkflowTaskScheduled);
    tokio::time::sleep(Duration::from_secs(600)).await;
    assert!(has_begun("other").await && !has_begun("wanted").await);
    terminate(&world, "parent").await;
    tokio::time::sleep(Duration::from_secs(600)).await;
    assert!(
        has_begun("wanted").await,
        "a parent that has ended starts nothing"
    );
}

#[tokio::test(start_paused = true)]
async fn a_child_whose_start_was_lost_in_a_failover_follows_its_parents_close_policy() {
    let world = World::in_paused_time().await;
    let parent = world.start("parent").await;
    let task = world.poll().await;
    let request = CompleteWorkflowTask {
        scheduled_event_id: (task.started_event_id - 1).into(),
        started_event_id: task.started_event_id.into(),
        attempt: 1,
        request: Box::new(completion(&task, vec![start_child("child")])),
        queries_pending: false,
        cache_epoch: Default::default(),
    };
    let key = RunKey::new(NS, "parent", parent.as_str());
    let shard = world
        .shards
        .for_workflow(&key.namespace_id, &key.workflow_id);
    let shard = shard.await.unwrap();
    // A standby keeps these tasks until it takes over.
    let initiated = shard.update(&key, |run, ctx| {
        let mut transition = run.handle(request, ctx)?;
        let tasks = std::mem::take(&mut transition.tasks);
        let child = run.children.values().next().unwrap();
        Ok((transition, (tasks, child.create_request_id.clone())))
    });
    let (kept, request_id) = initiated.await.unwrap().value;
    let child = unrecorded_child(&world, &parent, "child", &request_id).await;

    world.fail_over("here", 11);
    terminate(&world, "parent").await;
    let resumed = shard.update(&key, |_, _| {
        let transition = cluster_core::Transition {
            tasks: kept,
            ..Default::default()
        };
        Ok((transition, ()))
    });
    resumed.await.unwrap();
    let ended = world.close_event("child", &child).await;
    assert_eq!(ended.event_type(), E::WorkflowExecutionTerminated);
}

/// One of a parent and its child ends just before the link is cut for longer than the retention. Returns the other's events
/// after the failover.
async fn after_a_long_cut(ends: &str, other: &str) -> Vec<E> {
    let world = World::in_paused_time().await;
    world.retain_for(Duration::from_secs(60));
    world.start("parent").await;
    let task = world.poll().await;
    let mut start = start_child("child");
    if let Some(Attributes::StartChildWorkflowExecutionCommandAttributes(a)) = &mut start.attributes
    {
        a.set_parent_close_policy(ParentClosePolicy::Terminate);
    }
    world.complete(&task, vec![start]).await.unwrap();
    let mut key = RunKey::new(NS, ends, "");
    for task in [world.poll().await, world.poll().await] {
        world.complete(&task, vec![]).await.unwrap();
        if id_of(&task) == ends {
            key.run_id = task.workflow_execution.unwrap().run_id.into();
        }
    }
    let shard = world
        .shards
        .for_workflow(&key.namespace_id, &key.workflow_id);
    let shard = shard.await.unwrap();
    // Without the task that tells of the end, as if that woke after the retention's.
    let ended = shard.update(&key, |run, ctx| {
        let mut transition = run.handle(Terminate::default(), ctx)?;
        transition.tasks.retain(|task| task.kind != TaskKind::Close);
        Ok((transition, ()))
    });
    ended.await.unwrap();
    world.fail_over("there", 2);
    tokio::time::sleep(Duration::from_secs(300)).await;
    world.fail_over("here", 11);
    tokio::time::sleep(Duration::from_secs(5)).await;
    assert!(shard.read(&key, |_| ()).await.is_err(), "then it expires");
    kinds(&world.events(other, "").await)
}

#[tokio::test(start_paused = true)]
async fn a_standby_keeps_an_expired_run_until_its_parent_and_its_children_have_heard_of_its_end() {
    let parent = after_a_long_cut("child", "parent").await;
    assert!(
        parent.contains(&E::ChildWorkflowExecutionTerminated),
        "{parent:?}"
    );
    let child = after_a_long_cut("parent", "child").await;
    assert_eq!(child.last(), Some(&E::WorkflowExecutionTerminated));
}
