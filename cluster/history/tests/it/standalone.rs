//! Standalone activities on a standby.

use std::time::Duration;

use proto_ids::WorkflowId;
use proto_messages::{
    meridian::history::v1 as history,
    standalone,
    temporal::api::{common::v1::ActivityType, workflowservice::v1 as api},
};
use tonic::Code;

use crate::world::{NS, QUEUE, World, execution, queue};

async fn start(world: &World, id: &str) {
    let (run, activity) = standalone::start(api::StartActivityExecutionRequest {
        activity_id: id.into(),
        activity_type: Some(ActivityType {
            name: "Wash".into(),
        }),
        task_queue: Some(queue(QUEUE)),
        start_to_close_timeout: Some(prost_types::Duration {
            seconds: 10,
            nanos: 0,
        }),
        start_delay: Some(prost_types::Duration {
            seconds: 30,
            nanos: 0,
        }),
        ..Default::default()
    });
    let call = history::StartWorkflowExecutionRequest {
        namespace_id: NS.into(),
        request: Some(run),
        activity: Some(activity),
        ..Default::default()
    };
    world.history.start_workflow_execution(call).await.unwrap();
}

async fn attempt(world: &World, id: &str) -> Result<i32, Code> {
    let call = history::DescribeActivityExecutionRequest {
        namespace_id: NS.into(),
        execution: Some(execution(WorkflowId::of_activity(id).as_str(), "")),
        request: Some(Default::default()),
        waits_for_end: false,
    };
    let told = world.history.describe_activity_execution(call).await;
    told.map(|told| told.info.unwrap().attempt)
        .map_err(|status| status.code())
}

#[tokio::test(start_paused = true)]
async fn a_standby_lets_an_ended_activity_expire_and_keeps_the_task_of_one_that_waits() {
    let world = World::in_paused_time().await;
    world.retain_for(Duration::from_secs(60));
    start(&world, "ended").await;
    tokio::time::sleep(Duration::from_secs(30)).await;
    let task = world.poll_activity().await;
    assert_eq!(task.activity_id, "ended");
    world
        .complete_activity(task.task_token, "clean")
        .await
        .unwrap();
    start(&world, "waiting").await;
    world.fail_over("there", 2);
    tokio::time::sleep(Duration::from_secs(50)).await;
    assert_eq!(attempt(&world, "ended").await, Ok(1));
    tokio::time::sleep(Duration::from_secs(3_600)).await;
    assert_eq!(attempt(&world, "ended").await, Err(Code::NotFound));
    world.fail_over("here", 11);
    let task = world.poll_activity().await;
    assert_eq!((task.activity_id.as_str(), task.attempt), ("waiting", 1));
}
