//! Every way in which an attempt ends frees its slot, and nothing else does.

use proto_messages::temporal::api::{
    activity::v1::ActivityOptions, common::v1::RetryPolicy, workflow::v1::WorkflowExecutionOptions,
};

use super::*;
use crate::two_sides::pair::{completing, replicating, run};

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
async fn a_running_attempt_keeps_its_slot_when_its_options_change() {
    simulate();
    let (west, east) = replicating().await;
    west.limit("--per-key 1").await;
    west.order(&["a1", "a2"]).await;
    west.order_with("inheriting", [payment("")]).await;
    let running = west.take_payments().await;
    assert_eq!(running.len(), 2);
    let mask = |paths: &[&str]| prost_types::FieldMask {
        paths: paths.iter().map(|path| path.to_string()).collect(),
    };
    let of_activity = api::UpdateActivityOptionsRequest {
        namespace: "orders".into(),
        execution: run("a1", ""),
        activity_options: Some(ActivityOptions {
            task_queue: queue("other"),
            priority: payment("b").priority,
            ..Default::default()
        }),
        update_mask: Some(mask(&["task_queue.name", "priority"])),
        activity: Some(api::update_activity_options_request::Activity::Id(
            "pay".into(),
        )),
        ..Default::default()
    };
    let of_workflow = api::UpdateWorkflowExecutionOptionsRequest {
        namespace: "orders".into(),
        workflow_execution: run("inheriting", ""),
        workflow_execution_options: Some(WorkflowExecutionOptions {
            priority: payment("a").priority,
            ..Default::default()
        }),
        update_mask: Some(mask(&["priority"])),
        ..Default::default()
    };
    let mut client = west.workflows();
    client.update_activity_options(of_activity).await.unwrap();
    client
        .update_workflow_execution_options(of_workflow)
        .await
        .unwrap();
    assert_eq!(west.poll_payment().await, None);

    expect(&west, 0, "namespace switchover --to east --max-pause 5s").await;
    assert_eq!(east.poll_payment().await, None);
    let holders = east.slots().await["holders"].clone();
    assert_eq!(
        [&holders[0]["fairness_key"], &holders[1]["fairness_key"]],
        ["", "a"]
    );
    east.pay(&running[0]).await;
    assert_eq!(id_of(&east.poll_payment().await.unwrap()), "a2");
    stop([west, east]).await;
}

#[tokio::test]
async fn the_tasks_of_closed_runs_leave_a_backlog_that_the_limit_holds_up() {
    simulate();
    let west = alone().await;
    west.limit("--total 0").await;
    west.order(&["terminated", "waiting"]).await;
    west.until_slots(0, 2).await;
    end(&west, "terminated", &Task::default()).await;
    // Long enough for a check of the backlog, during which a worker always polls.
    for _ in 0..5 {
        assert_eq!(west.poll_payment().await, None);
    }
    assert_eq!(west.slots().await["waiting_tasks"], 1);
    stop([west]).await;
}
