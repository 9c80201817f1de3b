//! Resets across long chains of runs, and resets of parents whose children have closed.

use proto_ids::RunKey;
use proto_messages::{
    meridian::history::v1 as history,
    temporal::api::{
        command::v1::{Command, command::Attributes},
        enums::v1::{CommandType, EventType as E, ParentClosePolicy, ResetReapplyExcludeType},
        history::v1::history_event::Attributes as A,
        workflowservice::v1 as api,
    },
};
use tonic::{Code, Status};

use crate::{
    children::{id_of, start_child},
    resets::reset_workflow,
    world::*,
};

fn continue_as_new() -> Vec<Command> {
    let attributes =
        Attributes::ContinueAsNewWorkflowExecutionCommandAttributes(Default::default());
    vec![command(
        CommandType::ContinueAsNewWorkflowExecution,
        attributes,
    )]
}

async fn reset_to_first_task(
    world: &World,
    run: &str,
    exclude: &[ResetReapplyExcludeType],
) -> Result<String, Status> {
    let call = history::ResetWorkflowExecutionRequest {
        namespace_id: NS.into(),
        gateway_attempt: None,
        request: Some(api::ResetWorkflowExecutionRequest {
            workflow_execution: Some(execution("chain", run)),
            workflow_task_finish_event_id: 4,
            reset_reapply_exclude_types: exclude.iter().map(|kind| *kind as i32).collect(),
            ..Default::default()
        }),
    };
    let reset = world.history.reset_workflow_execution(call).await;
    reset.map(|response| response.run_id)
}

#[tokio::test]
async fn a_reset_reapplies_the_signals_of_every_later_run() {
    let world = World::new().await;
    let first = world.start("chain").await;
    world.complete(&world.poll().await, vec![]).await.unwrap();
    let mut sent: Vec<_> = (0..103).map(|n| n.to_string()).collect();
    for name in &sent {
        world.signal("chain", name).await.unwrap();
        let task = world.poll().await;
        world.complete(&task, continue_as_new()).await.unwrap();
    }
    // The last run has a workflow task in flight, so it buffers this signal.
    world.poll().await;
    world.signal("chain", "buffered").await.unwrap();
    sent.push("buffered".into());

    let run = reset_to_first_task(&world, &first, &[]).await.unwrap();
    let events = world.events("chain", &run).await.into_iter();
    let reapplied = events.filter_map(|event| match event.attributes {
        Some(A::WorkflowExecutionSignaledEventAttributes(a)) => Some(a.signal_name),
        _ => None,
    });
    assert_eq!(reapplied.collect::<Vec<_>>(), sent);
}

#[tokio::test]
async fn a_reset_with_too_much_to_reapply_is_rejected_and_changes_nothing() {
    let world = World::new().await;
    let first = world.start("chain").await;
    let input = payloads(&"x".repeat(2 << 20));
    for _ in 0..32 {
        let task = world.poll().await;
        world.complete(&task, continue_as_new()).await.unwrap();
        let task = world.poll().await;
        world.complete(&task, vec![]).await.unwrap();
        let call = history::SignalWorkflowExecutionRequest {
            namespace_id: NS.into(),
            request: Some(api::SignalWorkflowExecutionRequest {
                workflow_execution: Some(execution("chain", "")),
                input: input.clone(),
                ..Default::default()
            }),
            ..Default::default()
        };
        world.history.signal_workflow_execution(call).await.unwrap();
    }
    let error = reset_to_first_task(&world, &first, &[]).await.unwrap_err();
    assert_eq!(error.code(), Code::FailedPrecondition);
    assert!(error.message().contains("more than 64 MiB"), "{error}");
    let current = world.describe("chain").await.unwrap();
    assert_eq!(current.workflow_execution_info.unwrap().close_time, None);

    let without_signals = [ResetReapplyExcludeType::Signal];
    reset_to_first_task(&world, &first, &without_signals)
        .await
        .unwrap();
}

/// Starts `parent` and its abandoned child, and returns the child's first workflow task. Event 9
/// of the parent is the completed event of a task that saw the child start.
async fn parent_with_child(world: &World) -> api::PollWorkflowTaskQueueResponse {
    world.start("parent").await;
    let mut start = start_child("child");
    if let Some(Attributes::StartChildWorkflowExecutionCommandAttributes(a)) = &mut start.attributes
    {
        a.set_parent_close_policy(ParentClosePolicy::Abandon);
    }
    world
        .complete(&world.poll().await, vec![start])
        .await
        .unwrap();
    let (mut child, mut parent) = (world.poll().await, world.poll().await);
    if id_of(&child) != "child" {
        std::mem::swap(&mut child, &mut parent);
    }
    world
        .complete(&parent, complete_workflow(""))
        .await
        .unwrap();
    child
}

async fn assert_parent_gets_result(world: &World, run: &str) {
    loop {
        let task = world.poll().await;
        assert_eq!(task.workflow_execution.as_ref().unwrap().run_id, run);
        let events = task.history.clone().unwrap().events.into_iter();
        let results = events.filter_map(|event| match event.attributes {
            Some(A::ChildWorkflowExecutionCompletedEventAttributes(a)) => Some(a.result),
            _ => None,
        });
        let results: Vec<_> = results.collect();
        world.complete(&task, vec![]).await.unwrap();
        if !results.is_empty() {
            return assert_eq!(results, [payloads("result")]);
        }
    }
}

#[tokio::test]
async fn a_reset_parent_gets_the_result_of_a_child_that_closed_after_it() {
    let world = World::new().await;
    let child = parent_with_child(&world).await;
    world
        .complete(&child, complete_workflow("result"))
        .await
        .unwrap();
    all_wait().await;
    let run = reset_workflow(&world, "parent", 9, "r").await.unwrap();
    assert_eq!(reset_workflow(&world, "parent", 9, "r").await.unwrap(), run);
    assert_parent_gets_result(&world, &run).await;
}

#[tokio::test]
async fn a_reset_parent_gets_the_result_of_a_child_whose_first_run_was_deleted() {
    let world = World::new().await;
    let child = parent_with_child(&world).await;
    world.complete(&child, continue_as_new()).await.unwrap();
    let last = world.poll().await;
    world
        .complete(&last, complete_workflow("result"))
        .await
        .unwrap();
    all_wait().await;
    let first = RunKey::new(NS, "child", child.workflow_execution.unwrap().run_id);
    let shard = world
        .shards
        .for_workflow(&first.namespace_id, &first.workflow_id);
    shard.await.unwrap().delete_run(&first).await.unwrap();
    let run = reset_workflow(&world, "parent", 9, "r").await.unwrap();
    assert_parent_gets_result(&world, &run).await;
}

#[tokio::test]
async fn a_reset_parent_gets_the_result_of_a_child_that_was_reset_to_its_first_run() {
    let world = World::new().await;
    let child = parent_with_child(&world).await;
    world.complete(&child, continue_as_new()).await.unwrap();
    world.complete(&world.poll().await, vec![]).await.unwrap();
    let call = history::ResetWorkflowExecutionRequest {
        namespace_id: NS.into(),
        gateway_attempt: None,
        request: Some(api::ResetWorkflowExecutionRequest {
            workflow_execution: child.workflow_execution,
            workflow_task_finish_event_id: 4,
            ..Default::default()
        }),
    };
    world.history.reset_workflow_execution(call).await.unwrap();
    world
        .complete(&world.poll().await, complete_workflow("result"))
        .await
        .unwrap();
    all_wait().await;
    let run = reset_workflow(&world, "parent", 9, "r").await.unwrap();
    assert_parent_gets_result(&world, &run).await;
}

#[tokio::test]
async fn a_child_reports_to_a_parent_that_was_reset_over_a_hundred_times() {
    let world = World::new().await;
    let mut child = parent_with_child(&world).await;
    // Completed now and woken later, so that the child's task cannot time out during the resets.
    world.complete(&child, vec![]).await.unwrap();
    let mut run = String::new();
    for n in 0..101 {
        run = reset_workflow(&world, "parent", 9, &n.to_string())
            .await
            .unwrap();
    }
    world.complete(&world.poll().await, vec![]).await.unwrap();
    world.signal("child", "finish").await.unwrap();
    child = world.poll().await;
    world
        .complete(&child, complete_workflow("result"))
        .await
        .unwrap();
    assert_parent_gets_result(&world, &run).await;
    let events = kinds(&world.events("parent", &run).await);
    assert_eq!(events.last(), Some(&E::WorkflowTaskCompleted));
}
