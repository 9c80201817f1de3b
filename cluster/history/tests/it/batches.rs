//! Batch jobs: every workflow is acted on once, whoever drives the job, and where.

use std::time::Duration;

use proto_messages::{
    batch,
    meridian::history::v1 as history,
    schedule,
    temporal::api::{
        batch::v1::{BatchOperationReset, BatchOperationSignal},
        common::v1::{Payloads, ResetOptions, WorkflowType, reset_options::Target},
        enums::v1::{BatchOperationState as State, EventType, ResetReapplyExcludeType},
        workflowservice::v1::{self as api, start_batch_operation_request::Operation},
    },
};

use crate::world::*;

/// Workflows that jobs act on.
const COUNT: usize = 30;

fn signals() -> api::StartBatchOperationRequest {
    api::StartBatchOperationRequest {
        operation: Some(Operation::SignalOperation(BatchOperationSignal {
            signal: "go".into(),
            ..Default::default()
        })),
        // A step of twenty a second, and one more.
        max_operations_per_second: 20.0,
        ..Default::default()
    }
}

async fn start_job(world: &World, id: &str, job: api::StartBatchOperationRequest) {
    let request = api::StartWorkflowExecutionRequest {
        workflow_type: Some(WorkflowType {
            name: batch::WORKFLOW_TYPE.into(),
        }),
        task_queue: Some(queue(schedule::TASK_QUEUE)),
        input: Some(Payloads {
            payloads: vec![schedule::payload(&job)],
        }),
        ..start_request(id)
    };
    world.start_with(request).await.expect("is started");
}

async fn describe(world: &World, id: &str) -> api::DescribeBatchOperationResponse {
    let call = history::DescribeBatchOperationRequest {
        namespace_id: NS.into(),
        execution: Some(execution(id, "")),
    };
    let described = world.history.describe_batch_operation(call).await;
    described.expect("is a job")
}

async fn start_workflows(world: &World) -> Vec<String> {
    let ids: Vec<_> = (0..COUNT).map(|n| format!("w{n}")).collect();
    for id in &ids {
        world.start(id).await;
    }
    ids
}

async fn count(world: &World, id: &str, kind: EventType) -> usize {
    let events = world.events(id, "").await;
    events.iter().filter(|e| e.event_type() == kind).count()
}

/// Waits until a workflow has had its signal.
async fn signaled(world: &World, id: &str) {
    while count(world, id, EventType::WorkflowExecutionSignaled).await == 0 {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

async fn all_were_signaled_once(world: &World, ids: &[String]) {
    for id in ids {
        let signals = count(world, id, EventType::WorkflowExecutionSignaled).await;
        assert_eq!(signals, 1, "{id}");
    }
}

#[tokio::test]
async fn a_job_goes_on_after_a_crash_and_acts_on_nothing_twice() {
    let world = World::new().await;
    let ids = start_workflows(&world).await;
    let listed = ids.iter().map(|id| execution(id, ""));
    #[expect(deprecated, reason = "clients still send it")]
    let job = api::StartBatchOperationRequest {
        executions: listed.collect(),
        ..signals()
    };
    start_job(&world, "job", job).await;
    signaled(&world, &ids[5]).await;
    let next = world.crash().await;
    next.close_event("job", "").await;
    let told = describe(&next, "job").await;
    assert_eq!(told.state(), State::Completed);
    assert_eq!(
        (
            told.total_operation_count,
            told.complete_operation_count,
            told.failure_operation_count
        ),
        (COUNT as i64, COUNT as i64, 0)
    );
    assert_eq!(told.executions.len(), COUNT);
    all_were_signaled_once(&next, &ids).await;
}

#[tokio::test]
async fn a_job_goes_on_where_its_namespace_is_active() {
    let world = World::new().await;
    let ids = start_workflows(&world).await;
    world.all_are_listed(COUNT).await;
    let job = api::StartBatchOperationRequest {
        visibility_query: "WorkflowType = 'type'".into(),
        ..signals()
    };
    start_job(&world, "job", job).await;
    signaled(&world, &ids[COUNT - 5]).await;
    world.fail_over("there", 2);
    // Time passes: what must not happen has no condition to wait for.
    tokio::time::sleep(Duration::from_millis(200)).await;
    let before = count(&world, "job", EventType::MarkerRecorded).await;
    tokio::time::sleep(Duration::from_millis(1_500)).await;
    let markers = count(&world, "job", EventType::MarkerRecorded).await;
    assert_eq!(markers, before, "a standby drives no job");
    assert_eq!(describe(&world, "job").await.state(), State::Running);

    world.fail_over("here", 11);
    world.close_event("job", "").await;
    assert_eq!(
        describe(&world, "job").await.complete_operation_count,
        COUNT as i64
    );
    all_were_signaled_once(&world, &ids).await;
}

#[tokio::test]
#[expect(deprecated, reason = "clients still send both")]
async fn a_job_resets_to_the_task_that_it_names_and_gives_signals_again_as_asked() {
    let world = World::new().await;
    let without_signals = || vec![ResetReapplyExcludeType::Signal.into()];
    // What is left of three tasks, each followed by a signal.
    for (id, target, excluded, left) in [
        ("first", Target::FirstWorkflowTask(()), vec![], (0, 3)),
        (
            "last",
            Target::LastWorkflowTask(()),
            without_signals(),
            (2, 2),
        ),
        (
            "build",
            Target::BuildId("b".into()),
            without_signals(),
            (1, 1),
        ),
    ] {
        world.start(id).await;
        for build_id in ["a", "b", "b"] {
            let mut done = completion(&world.poll().await, vec![]);
            done.worker_version_stamp.get_or_insert_default().build_id = build_id.into();
            world.complete_with(done).await.unwrap();
            world.signal(id, "s").await.unwrap();
        }
        let options = ResetOptions {
            target: Some(target),
            reset_reapply_exclude_types: excluded,
            ..Default::default()
        };
        let job = api::StartBatchOperationRequest {
            executions: vec![execution(id, "")],
            operation: Some(Operation::ResetOperation(BatchOperationReset {
                options: Some(options),
                ..Default::default()
            })),
            ..Default::default()
        };
        let job_id = format!("job-{id}");
        start_job(&world, &job_id, job).await;
        world.close_event(&job_id, "").await;
        let tasks = count(&world, id, EventType::WorkflowTaskCompleted).await;
        let signals = count(&world, id, EventType::WorkflowExecutionSignaled).await;
        assert_eq!((tasks, signals), left, "{id}");
        world
            .complete(&world.poll().await, complete_workflow(""))
            .await
            .unwrap();
    }
}

/// The runs that a reset makes, and those that it ends, stand where the job has yet to come.
#[tokio::test]
async fn a_job_resets_no_run_that_it_made() {
    let world = World::new().await;
    start_workflows(&world).await;
    for _ in 0..COUNT {
        let task = world.poll().await;
        world.complete(&task, vec![]).await.unwrap();
    }
    world.all_are_listed(COUNT).await;
    let options = ResetOptions {
        target: Some(Target::LastWorkflowTask(())),
        ..Default::default()
    };
    let job = api::StartBatchOperationRequest {
        visibility_query: "WorkflowType = 'type'".into(),
        max_operations_per_second: 20.0,
        operation: Some(Operation::ResetOperation(BatchOperationReset {
            options: Some(options),
            ..Default::default()
        })),
        ..Default::default()
    };
    start_job(&world, "job", job).await;
    world.close_event("job", "").await;
    let told = describe(&world, "job").await;
    assert_eq!(told.complete_operation_count, COUNT as i64);
    // Each was replaced once.
    world.all_are_listed(2 * COUNT).await;
}

#[tokio::test]
async fn a_query_that_cannot_be_answered_fails_the_job() {
    let world = World::new().await;
    let job = api::StartBatchOperationRequest {
        visibility_query: "Gone = 'x'".into(),
        ..signals()
    };
    start_job(&world, "job", job).await;
    let end = world.close_event("job", "").await;
    assert_eq!(end.event_type(), EventType::WorkflowExecutionFailed);
    assert_eq!(describe(&world, "job").await.state(), State::Failed);
}

#[tokio::test]
async fn a_termination_by_query_ends_chains_that_continue_during_the_job() {
    use proto_messages::temporal::api::{
        command::v1::command::Attributes::ContinueAsNewWorkflowExecutionCommandAttributes as Continue,
        enums::v1::CommandType,
    };
    const TERMINATED: EventType = EventType::WorkflowExecutionTerminated;
    let world = World::with(vec![(
        "history.workflowIdReuseMinimalInterval",
        "0s".into(),
    )])
    .await;
    world.start("chain").await;
    let task = world.poll().await;
    // They are listed before the chain, and keep the job busy for more than a step.
    let ids = start_workflows(&world).await;
    let job = api::StartBatchOperationRequest {
        visibility_query: "WorkflowType = 'type'".into(),
        operation: Some(Operation::TerminationOperation(Default::default())),
        ..signals()
    };
    start_job(&world, "job", job).await;
    world.close_event(&ids[COUNT - 1], "").await;

    let next = command(
        CommandType::ContinueAsNewWorkflowExecution,
        Continue(Default::default()),
    );
    world.complete(&task, vec![next]).await.unwrap();
    world.start("newer").await;
    world.close_event("job", "").await;

    assert_eq!(count(&world, "chain", TERMINATED).await, 1);
    assert_eq!(count(&world, "newer", TERMINATED).await, 0);
    let completed = describe(&world, "job").await.complete_operation_count;
    assert_eq!(completed, COUNT as i64 + 1);
}
