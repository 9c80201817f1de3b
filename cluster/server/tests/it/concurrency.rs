//! Concurrency limits of task queues.

mod endings;
mod faults;

use std::time::Duration;

use proto_messages::temporal::api::{
    command::v1::{ScheduleActivityTaskCommandAttributes, command::Attributes},
    common::v1::{ActivityType, Priority},
    enums::v1::{CommandType, TaskQueueType},
    taskqueue::v1::ConcurrencyLimit,
    workflowservice::v1::{self as api, update_task_queue_config_request::ConcurrencyLimitUpdate},
};
use scenarios_sim::test_env::simulate;
use serde_json::Value;
use tonic::Code;

use crate::{
    cluster::*,
    failovers::{cli, expect},
    two_sides::pair::{command, completion, queue, starting},
};

type Task = api::PollActivityTaskQueueResponse;

async fn alone() -> Cluster {
    let west = start_with_worker("west", |_| {}).await;
    register(&west, "orders", &[]).await;
    west
}

fn payment(fairness_key: &str) -> ScheduleActivityTaskCommandAttributes {
    ScheduleActivityTaskCommandAttributes {
        activity_id: "pay".into(),
        activity_type: Some(ActivityType { name: "pay".into() }),
        task_queue: queue("pay"),
        start_to_close_timeout: Duration::from_secs(3_600).try_into().ok(),
        priority: Some(Priority {
            fairness_key: fairness_key.into(),
            ..Default::default()
        }),
        ..Default::default()
    }
}

fn id_of(task: &Task) -> &str {
    &task.workflow_execution.as_ref().unwrap().workflow_id
}

impl Cluster {
    async fn limit(&self, flags: &str) -> Value {
        expect(self, 0, &format!("task-queue limit -t pay {flags}")).await
    }

    async fn slots(&self) -> Value {
        expect(self, 0, "task-queue describe -t pay").await["task_queues"][0].clone()
    }

    async fn until_slots(&self, in_use: u64, waiting: u64) {
        until(&format!("{in_use} in use, {waiting} waiting"), async || {
            let slots = self.slots().await;
            slots["state"] == "enforced"
                && slots["slots_in_use"] == in_use
                && slots["waiting_tasks"] == waiting
        })
        .await;
    }

    /// Starts a workflow that schedules these activities. Returns the eager ones.
    async fn order_with(
        &self,
        id: &str,
        activities: impl IntoIterator<Item = ScheduleActivityTaskCommandAttributes>,
    ) -> Vec<Task> {
        self.begin(starting(id)).await;
        let commands = activities.into_iter().flat_map(|activity| {
            let attributes = Attributes::ScheduleActivityTaskCommandAttributes(activity);
            command(CommandType::ScheduleActivityTask, attributes)
        });
        let request = api::RespondWorkflowTaskCompletedRequest {
            commands: commands.collect(),
            ..completion(&self.task(id).await)
        };
        let response = self
            .workflows()
            .respond_workflow_task_completed(request)
            .await;
        response.unwrap().into_inner().activity_tasks
    }

    /// The first letter of each id is its fairness key.
    async fn order(&self, ids: &[&str]) {
        for id in ids {
            self.order_with(id, [payment(&id[..1])]).await;
        }
    }

    async fn poll_payment(&self) -> Option<Task> {
        let request = api::PollActivityTaskQueueRequest {
            namespace: "orders".into(),
            task_queue: queue("pay"),
            identity: "payer".into(),
            ..Default::default()
        };
        let polled = self
            .workflows()
            .poll_activity_task_queue(within(request, 10_000))
            .await;
        Some(polled.unwrap().into_inner()).filter(|task| !task.task_token.is_empty())
    }

    /// Takes tasks until a poll stays empty.
    async fn take_payments(&self) -> Vec<Task> {
        let mut tasks = Vec::new();
        while let Some(task) = self.poll_payment().await {
            tasks.push(task);
        }
        tasks
    }

    async fn pay(&self, task: &Task) {
        let request = api::RespondActivityTaskCompletedRequest {
            namespace: "orders".into(),
            task_token: task.task_token.clone(),
            ..Default::default()
        };
        let completed = self
            .workflows()
            .respond_activity_task_completed(request)
            .await;
        completed.unwrap();
    }
}

#[tokio::test]
async fn a_limit_holds_keeps_the_order_and_can_change_while_attempts_run() {
    simulate();
    let west = alone().await;
    west.limit("--total 2").await;
    west.order(&["a", "b", "c", "d", "e", "f"]).await;
    let mut urgent = payment("");
    urgent.priority.as_mut().unwrap().priority_key = 1;
    let first = west.take_payments().await;
    assert_eq!(Vec::from_iter(first.iter().map(id_of)), ["a", "b"]);
    west.order_with("urgent", [urgent]).await;
    west.until_slots(2, 5).await;
    assert_eq!(west.slots().await["holders"][0]["workflow_id"], "a");
    until("the metric shows the slots", async || {
        west.metric("meridian_task_queue_slots_in_use") == 2.0
    })
    .await;

    west.pay(&first[0]).await;
    let urgent = west.take_payments().await;
    assert_eq!(Vec::from_iter(urgent.iter().map(id_of)), ["urgent"]);
    west.limit("--total 1").await;
    west.pay(&first[1]).await;
    assert_eq!(west.poll_payment().await, None);
    west.limit("--total 3").await;
    assert_eq!(west.take_payments().await.len(), 2);
    let removed = west.limit("--total off").await;
    assert_eq!(removed["task_queues"], serde_json::json!([]));
    assert_eq!(west.take_payments().await.len(), 2);
    stop([west]).await;
}

#[tokio::test]
async fn attempts_that_started_before_the_limit_count_also_when_it_returns() {
    simulate();
    let west = alone().await;
    west.order(&["a", "b"]).await;
    let before = west.take_payments().await;
    west.limit("--total 2").await;
    west.order(&["c"]).await;
    assert_eq!(west.poll_payment().await, None);

    west.limit("--total off").await;
    west.pay(&before[0]).await;
    west.order(&["d"]).await;
    assert_eq!(west.take_payments().await.len(), 2);
    west.limit("--total 4").await;
    west.until_slots(3, 0).await;
    stop([west]).await;
}

#[tokio::test]
async fn a_key_at_its_limit_hides_no_other_key_behind_a_long_backlog() {
    simulate();
    let west = alone().await;
    west.limit("--per-key 1").await;
    let many = |first: u32| {
        (first..first + 1_200).map(|n| ScheduleActivityTaskCommandAttributes {
            activity_id: n.to_string(),
            ..payment("large")
        })
    };
    west.order_with("large", many(0)).await;
    west.until_slots(0, 1_200).await;
    west.order(&["s1", "s2"]).await;
    let west = west.restart(|_| {}).await;
    let mut tasks = west.take_payments().await;
    assert_eq!(Vec::from_iter(tasks.iter().map(id_of)), ["large", "s1"]);
    west.until_slots(2, 1_200).await;
    assert_eq!(west.slots().await["keys_at_limit"], 2);

    for next in 1..20 {
        west.pay(&tasks[0]).await;
        tasks[0] = west.poll_payment().await.unwrap();
        assert_eq!(tasks[0].activity_id, next.to_string());
    }
    west.limit("--per-key off --total 5").await;
    assert_eq!(west.take_payments().await.len(), 3);
    west.until_slots(5, 1_178).await;
    stop([west]).await;
}

#[tokio::test]
async fn eager_and_standalone_activities_need_a_slot_too() {
    simulate();
    let west = alone().await;
    let eager = || ScheduleActivityTaskCommandAttributes {
        request_eager_execution: true,
        ..payment("")
    };
    assert_eq!(west.order_with("before", [eager()]).await.len(), 1);
    west.limit("--total 2").await;
    let standalone = api::StartActivityExecutionRequest {
        namespace: "orders".into(),
        activity_id: "alone".into(),
        activity_type: payment("").activity_type,
        task_queue: queue("pay"),
        start_to_close_timeout: payment("").start_to_close_timeout,
        request_id: "alone".into(),
        ..Default::default()
    };
    let started = west.workflows().start_activity_execution(standalone).await;
    started.unwrap();
    let task = west.poll_payment().await.unwrap();
    assert_eq!(west.order_with("after", [eager()]).await, []);
    assert_eq!(west.poll_payment().await, None);
    west.pay(&task).await;
    assert_eq!(id_of(&west.poll_payment().await.unwrap()), "after");
    stop([west]).await;
}

#[tokio::test]
async fn the_console_and_the_audit_log_show_the_limits() {
    simulate();
    let west = alone().await;
    west.limit("--total 17 --per-key 3").await;
    let page = crate::console::page(&west, "namespace?namespace=orders").await;
    assert!(
        page.contains("<div>17</div>") && page.contains("Enforced"),
        "{page}"
    );
    let log = crate::console::page(&west, "audit").await;
    for entry in [
        "concurrency limit 17 for task queue pay",
        "meridian.concurrencyPerKey/pay from unset to 3",
    ] {
        assert!(log.contains(entry), "{entry}: {log}");
    }
    stop([west]).await;
}

#[tokio::test]
async fn a_limit_that_cannot_work_is_refused() {
    simulate();
    let west = alone().await;
    for (kind, concurrent_tasks) in [
        (TaskQueueType::Activity, -1),
        (TaskQueueType::Unspecified, 1),
        (TaskQueueType::Workflow, 1),
        (TaskQueueType::Nexus, 1),
    ] {
        let request = api::UpdateTaskQueueConfigRequest {
            namespace: "orders".into(),
            task_queue: "pay".into(),
            task_queue_type: kind.into(),
            update_queue_concurrency_limit: Some(ConcurrencyLimitUpdate {
                concurrency_limit: Some(ConcurrencyLimit { concurrent_tasks }),
                ..Default::default()
            }),
            ..Default::default()
        };
        let refused = west.workflows().update_task_queue_config(request).await;
        assert_eq!(refused.unwrap_err().code(), Code::InvalidArgument);
    }
    for flags in ["--per-key 0", "--total many", "--total=-1"] {
        let (code, _) = cli(&west, &format!("task-queue limit -t pay {flags}")).await;
        assert_eq!(code, 64, "{flags}");
    }
    assert_eq!(west.slots().await, Value::Null);

    west.limit("--total 1").await;
    let removal_without_type = api::UpdateTaskQueueConfigRequest {
        namespace: "orders".into(),
        task_queue: "pay".into(),
        update_queue_concurrency_limit: Some(ConcurrencyLimitUpdate::default()),
        ..Default::default()
    };
    let refused = west
        .workflows()
        .update_task_queue_config(removal_without_type)
        .await;
    assert_eq!(refused.unwrap_err().code(), Code::InvalidArgument);
    stop([west]).await;
}
