//! Every way in which an attempt ends frees its slot, and nothing else does.

use proto_messages::temporal::api::{activity::v1::ActivityOptions, common::v1::RetryPolicy};

use super::*;
use crate::two_sides::pair::{completing, run};

async fn end(west: &Cluster, how: &str, task: &Task) {
    let mut client = west.workflows();
    let namespace = "orders".to_owned();
    let task_token = task.task_token.clone();
    match how {
        "completed" => west.pay(task).await,
        "failed" => {
            let request = api::RespondActivityTaskFailedRequest {
                namespace,
                task_token,
                ..Default::default()
            };
            client.respond_activity_task_failed(request).await.unwrap();
        }
        "terminated" => {
            let request = api::TerminateWorkflowExecutionRequest {
                namespace,
                workflow_execution: run(how, ""),
                ..Default::default()
            };
            client.terminate_workflow_execution(request).await.unwrap();
        }
        "deleted" => {
            let request = api::DeleteWorkflowExecutionRequest {
                namespace,
                workflow_execution: run(how, ""),
            };
            client.delete_workflow_execution(request).await.unwrap();
        }
        "reset" => drop(west.reset(how).await),
        "abandoned" => {
            west.signal(how).await;
            west.work(how, completing()).await;
        }
        _ => assert_eq!(how, "timed-out"),
    }
}

#[tokio::test]
async fn every_ending_frees_the_slot() {
    simulate();
    let west = alone().await;
    west.limit("--total 1").await;
    for how in [
        "completed",
        "failed",
        "timed-out",
        "terminated",
        "deleted",
        "reset",
        "abandoned",
    ] {
        let activity = ScheduleActivityTaskCommandAttributes {
            heartbeat_timeout: (how == "timed-out")
                .then(|| Duration::from_secs(5).try_into().unwrap()),
            // An activity that waits for its retry holds no slot.
            retry_policy: Some(RetryPolicy {
                initial_interval: Duration::from_secs(3_600).try_into().ok(),
                ..Default::default()
            }),
            ..payment("")
        };
        west.order_with(how, [activity]).await;
        let task = west.poll_payment().await.unwrap();
        assert_eq!(id_of(&task), how);
        west.until_slots(1, 0).await;
        end(&west, how, &task).await;
        west.until_slots(0, 0).await;
    }
    stop([west]).await;
}

#[tokio::test]
async fn a_running_attempt_cannot_leave_its_limited_task_queue() {
    simulate();
    let west = alone().await;
    west.limit("--total 1").await;
    west.order(&["running", "waiting"]).await;
    west.poll_payment().await.unwrap();
    let move_away = async |id: &str| {
        let request = api::UpdateActivityOptionsRequest {
            namespace: "orders".into(),
            execution: run(id, ""),
            activity_options: Some(ActivityOptions {
                task_queue: queue("other"),
                ..Default::default()
            }),
            update_mask: Some(prost_types::FieldMask {
                paths: vec!["task_queue.name".into()],
            }),
            activity: Some(api::update_activity_options_request::Activity::Id(
                "pay".into(),
            )),
            ..Default::default()
        };
        west.workflows().update_activity_options(request).await
    };
    let refusal = move_away("running").await.unwrap_err();
    assert_eq!(refusal.code(), Code::FailedPrecondition, "{refusal}");
    move_away("waiting").await.unwrap();
    assert_eq!(west.slots().await["slots_in_use"], 1);
    stop([west]).await;
}
