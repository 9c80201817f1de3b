//! Retried requests find their run, also after it was reset or has closed.

use proto_messages::{meridian::history::v1 as history, temporal::api::workflowservice::v1 as api};
use tonic::Code;

use crate::{resets::reset_workflow, world::*};

#[tokio::test]
async fn a_retried_start_finds_the_run_that_a_reset_created() {
    let world = World::new().await;
    world.start("order").await;
    let task = world.poll().await;
    world.complete(&task, vec![]).await.unwrap();
    for request_id in ["first reset", "second reset"] {
        let run = reset_workflow(&world, "order", 4, request_id)
            .await
            .unwrap();
        assert_eq!(world.start("order").await, run);
    }
    let mut other = start_request("order");
    other.request_id = "other".into();
    assert_eq!(
        world.start_with(other).await.unwrap_err().code(),
        Code::AlreadyExists
    );
}

#[tokio::test]
async fn a_retried_signal_with_start_finds_the_closed_run() {
    let world = World::new().await;
    let send = async |request_id: &str| {
        let start = start_request("order");
        let request = api::SignalWithStartWorkflowExecutionRequest {
            namespace: start.namespace,
            workflow_id: start.workflow_id,
            workflow_type: start.workflow_type,
            task_queue: start.task_queue,
            request_id: request_id.into(),
            signal_name: "pay".into(),
            ..Default::default()
        };
        let call = history::SignalWithStartWorkflowExecutionRequest {
            namespace_id: NS.into(),
            request: Some(request),
            gateway_attempt: None,
            task_repeat: None,
        };
        let response = world
            .history
            .signal_with_start_workflow_execution(call)
            .await
            .unwrap();
        (response.run_id, response.started)
    };
    let joined = (world.start("order").await, false);
    assert_eq!(send("payment").await, joined);
    let task = world.poll().await;
    world.complete(&task, complete_workflow("")).await.unwrap();
    assert_eq!(send("payment").await, joined);
    assert!(send("another payment").await.1);
}

#[tokio::test]
async fn every_spelling_of_a_run_id_finds_the_run() {
    let world = World::new().await;
    let run = world.start("order").await;
    for spelling in [run.to_uppercase(), run.replace('-', "")] {
        let found = world.describe_run("order", &spelling).await.unwrap();
        let found = found.workflow_execution_info.unwrap().execution;
        assert_eq!(found, Some(execution("order", &run)));
    }
}
