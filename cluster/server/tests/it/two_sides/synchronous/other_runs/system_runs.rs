//! Schedules and batch jobs act on a workflow once, although a takeover loses their record of it.

use proto_messages::temporal::api::{
    batch::v1::BatchOperationSignal,
    common::v1::{Execution, WorkflowType},
    enums::v1::{BatchOperationState, EventType as E, ExecutionType},
    schedule::v1::{
        Schedule, ScheduleAction, SchedulePatch, SchedulePolicies, schedule_action::Action,
    },
    workflow::v1::NewWorkflowExecutionInfo,
    workflowservice::v1::{self as api, start_batch_operation_request::Operation},
};

use super::{Pair, count};
use crate::two_sides::{losing_side::continuing, pair::*};

/// A schedule that starts the workflow once, when it is created.
fn triggered_schedule(workflow_id: &str) -> api::CreateScheduleRequest {
    let workflow = NewWorkflowExecutionInfo {
        workflow_id: workflow_id.into(),
        workflow_type: Some(WorkflowType { name: "W".into() }),
        task_queue: queue(workflow_id),
        ..Default::default()
    };
    let schedule = Schedule {
        action: Some(ScheduleAction {
            action: Some(Action::StartWorkflow(workflow)),
        }),
        policies: Some(SchedulePolicies {
            keep_original_workflow_id: true,
            ..Default::default()
        }),
        ..Default::default()
    };
    api::CreateScheduleRequest {
        namespace: "orders".into(),
        schedule_id: "billing".into(),
        schedule: Some(schedule),
        initial_patch: Some(SchedulePatch {
            trigger_immediately: Some(Default::default()),
            ..Default::default()
        }),
        ..Default::default()
    }
}

#[tokio::test]
async fn a_schedule_finds_its_unrecorded_workflow_that_has_continued_as_new() {
    let pair = Pair::with_actor("temporal-sys-scheduler:billing").await;
    let (west, east, workflow) = (&pair.west, &pair.east, pair.other);
    pair.prevent_effect().await;
    let request = triggered_schedule(workflow);
    west.workflows().create_schedule(request).await.unwrap();
    pair.stall_east(pair.actor).await;
    pair.allow_effect();
    let first = west.work(workflow, continuing()).await.workflow_execution;
    west.work(workflow, completing()).await;

    pair.take_over_while_stalled().await;
    let completions = count(east, workflow, E::WorkflowExecutionCompleted).await;
    assert_eq!(completions, 1, "the workflow has started again");
    let request = api::DescribeScheduleRequest {
        namespace: "orders".into(),
        schedule_id: "billing".into(),
    };
    let described = east.workflows().describe_schedule(request).await.unwrap();
    let actions = described.into_inner().info.unwrap().recent_actions;
    let started = actions.into_iter().map(|it| it.start_workflow_result);
    assert_eq!(Vec::from_iter(started), [first]);
    pair.stop().await;
}

#[tokio::test]
async fn the_unrecorded_signal_of_a_batch_job_does_not_reach_the_next_run() {
    let pair = Pair::with_actor("job").await;
    let (west, east, target) = (&pair.west, &pair.east, pair.other);
    west.begin(starting(target)).await;
    west.work(target, Vec::new()).await;
    pair.prevent_effect().await;
    let request = api::StartBatchOperationRequest {
        namespace: "orders".into(),
        job_id: "job".into(),
        reason: "due".into(),
        target_executions: vec![Execution {
            r#type: ExecutionType::Workflow.into(),
            business_id: target.into(),
            ..Default::default()
        }],
        operation: Some(Operation::SignalOperation(BatchOperationSignal {
            signal: "pay".into(),
            ..Default::default()
        })),
        ..Default::default()
    };
    let mut client = west.workflows();
    client.start_batch_operation(request).await.unwrap();
    pair.stall_east("job").await;
    pair.allow_effect();
    west.work(target, continuing()).await;

    pair.take_over_while_stalled().await;
    assert_eq!(count(east, target, E::WorkflowExecutionSignaled).await, 0);
    let request = api::DescribeBatchOperationRequest {
        namespace: "orders".into(),
        job_id: "job".into(),
    };
    let job = east.workflows().describe_batch_operation(request).await;
    let job = job.unwrap().into_inner();
    assert_eq!(job.state(), BatchOperationState::Completed);
    assert_eq!(job.complete_operation_count, 1);
    pair.stop().await;
}
