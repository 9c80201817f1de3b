//! Schedules, with the workflows that they start.

use std::time::Duration;

use proto_messages::{
    meridian::{history::v1 as history, record::v1 as stored},
    schedule as words,
    temporal::api::{
        command::v1::command::Attributes as Command,
        common::v1::{Payloads, WorkflowType},
        enums::v1::{CommandType, ScheduleOverlapPolicy as Policy, WorkflowExecutionStatus},
        history::v1::history_event::Attributes,
        schedule::v1::{
            IntervalSpec, Schedule, ScheduleAction, SchedulePatch, SchedulePolicies, ScheduleSpec,
            TriggerImmediatelyRequest, schedule_action::Action,
        },
        workflow::v1::NewWorkflowExecutionInfo,
        workflowservice::v1 as api,
    },
};
use tonic::Status;

use crate::{children::id_of, resets::reset_workflow, world::*};

fn interval(seconds: i64) -> Schedule {
    let workflow = NewWorkflowExecutionInfo {
        workflow_id: "action".into(),
        workflow_type: Some(WorkflowType {
            name: "type".into(),
        }),
        task_queue: Some(queue(QUEUE)),
        ..Default::default()
    };
    Schedule {
        spec: Some(ScheduleSpec {
            interval: vec![IntervalSpec {
                interval: Some(prost_types::Duration { seconds, nanos: 0 }),
                phase: None,
            }],
            ..Default::default()
        }),
        action: Some(ScheduleAction {
            action: Some(Action::StartWorkflow(workflow)),
        }),
        ..Default::default()
    }
}

async fn create(world: &World, id: &str, schedule: Schedule) {
    let input = stored::Schedule {
        schedule: Some(schedule),
        ..Default::default()
    };
    let request = api::StartWorkflowExecutionRequest {
        workflow_type: Some(WorkflowType {
            name: words::WORKFLOW_TYPE.into(),
        }),
        task_queue: Some(queue(words::TASK_QUEUE)),
        input: Some(Payloads {
            payloads: vec![words::payload(&input)],
        }),
        ..start_request(&words::workflow_id(id))
    };
    world.start_with(request).await.expect("is created");
}

async fn describe(world: &World, id: &str) -> Result<api::DescribeScheduleResponse, Status> {
    let call = history::DescribeScheduleRequest {
        namespace_id: NS.into(),
        execution: Some(execution(&words::workflow_id(id), "")),
    };
    world.history.describe_schedule(call).await
}

async fn trigger(world: &World, id: &str, policy: Policy) {
    let call = history::PatchScheduleRequest {
        namespace_id: NS.into(),
        execution: Some(execution(&words::workflow_id(id), "")),
        request: Some(api::PatchScheduleRequest {
            patch: Some(SchedulePatch {
                trigger_immediately: Some(TriggerImmediatelyRequest {
                    overlap_policy: policy.into(),
                    scheduled_time: None,
                }),
                ..Default::default()
            }),
            ..Default::default()
        }),
        gateway_attempt: None,
    };
    world.history.patch_schedule(call).await.expect("is taken");
}

fn last_result(task: &api::PollWorkflowTaskQueueResponse) -> Option<Payloads> {
    let history = task.history.clone().unwrap_or_default();
    match history.events.into_iter().next()?.attributes? {
        Attributes::WorkflowExecutionStartedEventAttributes(a) => a.last_completion_result,
        _ => None,
    }
}

#[tokio::test]
async fn workflows_start_in_time_and_pass_their_results_on() {
    let world = World::new().await;
    create(&world, "s", interval(1)).await;
    let first = world.poll().await;
    assert!(id_of(&first).starts_with("action-20"), "{}", id_of(&first));
    world
        .complete(&first, complete_workflow("one"))
        .await
        .unwrap();
    // The schedule may come to the next moment before it hears of the end; that one is skipped then.
    let second = world.poll().await;
    assert_ne!(id_of(&first), id_of(&second));
    assert_eq!(last_result(&second), payloads("one"));
    let seen = describe(&world, "s").await.unwrap().info.unwrap();
    assert!(seen.action_count >= 1);
    let status = seen.recent_actions[0].start_workflow_status();
    assert_eq!(status, WorkflowExecutionStatus::Completed);

    // After a crash it goes on, and what runs is known.
    let world = world.reopen().await;
    world
        .complete(&second, complete_workflow("two"))
        .await
        .unwrap();
    let third = world.poll().await;
    assert_eq!(last_result(&third), payloads("two"));
}

#[tokio::test]
async fn a_workflow_that_was_reset_still_runs_for_its_schedule() {
    let world = World::new().await;
    create(&world, "s", interval(86_400 * 365)).await;
    trigger(&world, "s", Policy::Unspecified).await;
    let mut task = world.poll().await;
    let id = id_of(&task).to_owned();
    for request_id in ["once", "twice"] {
        world.complete(&task, vec![]).await.unwrap();
        let run = reset_workflow(&world, &id, 4, request_id).await.unwrap();
        task = world.poll().await;
        assert_eq!(task.workflow_execution.clone().unwrap().run_id, run);
    }
    trigger(&world, "s", Policy::BufferOne).await;
    let seen = describe(&world, "s").await.unwrap().info.unwrap();
    assert_eq!((seen.running_workflows.len(), seen.buffer_size), (1, 1));
    let done = complete_workflow("at last");
    world.complete(&task, done).await.unwrap();
    assert_eq!(last_result(&world.poll().await), payloads("at last"));
}

#[tokio::test]
async fn a_workflow_that_continues_without_its_attributes_still_tells_its_schedule() {
    let world = World::new().await;
    create(&world, "s", interval(86_400 * 365)).await;
    trigger(&world, "s", Policy::Unspecified).await;
    let bare = Command::ContinueAsNewWorkflowExecutionCommandAttributes(Default::default());
    let bare = command(CommandType::ContinueAsNewWorkflowExecution, bare);
    world
        .complete(&world.poll().await, vec![bare])
        .await
        .unwrap();
    let task = world.poll().await;
    trigger(&world, "s", Policy::BufferOne).await;
    world
        .complete(&task, complete_workflow("at last"))
        .await
        .unwrap();
    assert_eq!(last_result(&world.poll().await), payloads("at last"));
}

#[tokio::test]
async fn a_workflow_in_the_way_is_terminated() {
    let world = World::new().await;
    create(&world, "s", interval(86_400 * 365)).await;
    trigger(&world, "s", Policy::Unspecified).await;
    let first = world.poll().await;
    let run = first.workflow_execution.clone().unwrap();
    trigger(&world, "s", Policy::TerminateOther).await;
    let second = world.poll().await;
    let closed = world.close_event(&run.workflow_id, &run.run_id).await;
    assert!(matches!(
        closed.attributes,
        Some(Attributes::WorkflowExecutionTerminatedEventAttributes(a))
            if a.reason == "terminated by schedule overlap policy"
    ));
    assert_ne!(second.workflow_execution.unwrap().run_id, run.run_id);
    // What is deleted is gone.
    let delete = history::TerminateWorkflowExecutionRequest {
        namespace_id: NS.into(),
        request: Some(api::TerminateWorkflowExecutionRequest {
            workflow_execution: Some(execution(&words::workflow_id("s"), "")),
            ..Default::default()
        }),
        ..Default::default()
    };
    world
        .history
        .terminate_workflow_execution(delete)
        .await
        .unwrap();
    assert_eq!(
        describe(&world, "s").await.unwrap_err().code(),
        tonic::Code::NotFound
    );
}

#[tokio::test]
async fn a_standby_starts_nothing_and_a_failover_makes_up_for_it() {
    let world = World::new().await;
    let policies = SchedulePolicies {
        overlap_policy: Policy::AllowAll.into(),
        ..Default::default()
    };
    let schedule = Schedule {
        policies: Some(policies),
        ..interval(1)
    };
    create(&world, "s", schedule).await;
    world.poll().await;
    world.fail_over("there", 2);
    // Time passes: what must not happen has no condition to wait for.
    tokio::time::sleep(Duration::from_millis(300)).await;
    let id = words::workflow_id("s");
    let before = world.events(&id, "").await.len();
    tokio::time::sleep(Duration::from_millis(1_200)).await;
    assert_eq!(world.events(&id, "").await.len(), before);

    world.fail_over("here", 11);
    let mut seen = std::collections::BTreeSet::new();
    loop {
        let task = world.poll().await;
        assert!(
            seen.insert(id_of(&task).to_owned()),
            "a moment is one workflow"
        );
        let history = task.history.clone().unwrap_or_default();
        if history.events[0].version == 11 {
            break;
        }
    }
    let missed = describe(&world, "s").await.unwrap().info.unwrap();
    assert_eq!(missed.missed_catchup_window, 0);
}

#[tokio::test]
async fn a_description_does_not_wait_for_a_workflow_that_blocks_the_schedule() {
    let world = World::in_paused_time().await;
    for policy in [Policy::Skip, Policy::BufferAll] {
        let id = policy.as_str_name();
        create(&world, id, interval(86_400 * 365)).await;
        trigger(&world, id, policy).await;
        world.poll().await;
        trigger(&world, id, policy).await;
        tokio::time::sleep(std::time::Duration::from_millis(300)).await;

        let began = tokio::time::Instant::now();
        describe(&world, id).await.unwrap();
        assert!(began.elapsed().as_millis() < 100, "{id}");
    }
}
