//! Activities: dispatch, retry, result, heartbeat.

use std::time::Duration;

use proto_ids::RunKey;
use proto_messages::{
    meridian::history::v1::{self as history, operate_activities_request::Operation},
    temporal::api::{
        activity::v1::ActivityOptions,
        command::v1::{
            Command, FailWorkflowExecutionCommandAttributes, ScheduleActivityTaskCommandAttributes,
            command::Attributes,
        },
        common::v1::{ActivityType, Priority, RetryPolicy},
        enums::v1::{CommandType, EventType as E, PendingActivityState as State},
        failure::v1::Failure,
        history::v1::history_event,
        workflow::v1::PendingActivityInfo,
        workflowservice::v1::{
            self as api, pause_activity_request, reset_activity_request, unpause_activity_request,
            update_activity_options_request,
        },
    },
    time::duration_to_proto,
};
use tonic::{Code, Status};

use crate::world::*;

fn schedule(id: &str) -> Command {
    let retry = RetryPolicy {
        initial_interval: Some(duration_to_proto(Duration::from_millis(20))),
        backoff_coefficient: 1.0,
        ..Default::default()
    };
    let attributes = ScheduleActivityTaskCommandAttributes {
        activity_id: id.into(),
        activity_type: Some(ActivityType { name: "act".into() }),
        task_queue: Some(queue(QUEUE)),
        input: payloads("in"),
        start_to_close_timeout: Some(duration_to_proto(Duration::from_secs(30))),
        retry_policy: Some(retry),
        ..Default::default()
    };
    command(
        CommandType::ScheduleActivityTask,
        Attributes::ScheduleActivityTaskCommandAttributes(attributes),
    )
}

/// An activity has its run's priority where the command says nothing.
#[tokio::test]
async fn activities_take_over_what_their_priority_leaves_open() {
    let world = World::new().await;
    let mut request = start_request("priority");
    request.priority = Some(Priority {
        priority_key: 2,
        fairness_key: "tenant".into(),
        fairness_weight: 1.5,
    });
    world.start_with(request.clone()).await.unwrap();
    let own = Priority {
        priority_key: 5,
        ..Default::default()
    };
    let mut with_own = schedule("own");
    if let Some(Attributes::ScheduleActivityTaskCommandAttributes(a)) = &mut with_own.attributes {
        a.priority = Some(own);
    }
    let task = world.poll().await;
    let commands = vec![schedule("none"), with_own];
    world.complete(&task, commands).await.unwrap();
    for _ in 0..2 {
        let activity = world.poll_activity().await;
        let mut expected = request.priority.clone();
        if activity.activity_id == "own" {
            expected.as_mut().unwrap().priority_key = 5;
        }
        assert_eq!(activity.priority, expected);
    }
}

#[tokio::test]
async fn a_failed_attempt_is_retried_and_the_result_reaches_the_workflow() {
    let world = World::new().await;
    world.start("activity").await;
    let task = world.poll().await;
    world.complete(&task, vec![schedule("a")]).await.unwrap();
    let first = world.poll_activity().await;
    assert_eq!((first.attempt, first.activity_id.as_str()), (1, "a"));
    assert_eq!(first.input, payloads("in"));
    fail(&world, &first).await;

    let second = world.poll_activity().await;
    assert_eq!(second.attempt, 2);
    let beat = heartbeat(&world, &second, "half").await.unwrap();
    assert!(!beat.cancel_requested);
    let pending = world
        .describe("activity")
        .await
        .unwrap()
        .pending_activities
        .remove(0);
    assert_eq!(
        (pending.attempt, pending.heartbeat_details),
        (2, payloads("half"))
    );
    assert_eq!(pending.last_failure.unwrap().message, "no");

    let stale = heartbeat(&world, &first, "late").await.unwrap_err();
    assert_eq!(stale.code(), Code::NotFound);
    world
        .complete_activity(second.task_token.clone(), "out")
        .await
        .unwrap();
    let twice = world
        .complete_activity(second.task_token, "out")
        .await
        .unwrap_err();
    assert_eq!(twice.code(), Code::NotFound);

    let task = world.poll().await;
    let events = task.history.clone().unwrap().events;
    let started = events.iter().find_map(|e| match &e.attributes {
        Some(history_event::Attributes::ActivityTaskStartedEventAttributes(a)) => Some(a.attempt),
        _ => None,
    });
    assert_eq!(started, Some(2));
    assert!(in_task(&task).contains(&E::ActivityTaskCompleted));
    world.complete(&task, complete_workflow("")).await.unwrap();
    kinds(&world.events("activity", "").await);
}

#[tokio::test]
async fn an_eager_activity_comes_back_with_the_completion_and_is_not_dispatched() {
    let world = World::new().await;
    world.start("eager").await;
    let task = world.poll().await;
    let mut commands = vec![schedule("mine"), schedule("queued")];
    if let Some(Attributes::ScheduleActivityTaskCommandAttributes(a)) = &mut commands[0].attributes
    {
        a.request_eager_execution = true;
    }
    let answer = world.complete(&task, commands).await.unwrap();
    assert_eq!(answer.activity_tasks.len(), 1);
    let mine = &answer.activity_tasks[0];
    assert_eq!((mine.activity_id.as_str(), mine.attempt), ("mine", 1));
    let queued = world.poll_activity().await;
    assert_eq!(queued.activity_id, "queued");
    world
        .complete_activity(mine.task_token.clone(), "")
        .await
        .unwrap();
    world
        .complete_activity(queued.task_token, "")
        .await
        .unwrap();
    let task = world.poll().await;
    let done = in_task(&task);
    let done = done
        .iter()
        .filter(|e| **e == E::ActivityTaskCompleted)
        .count();
    assert!(done > 0);
}

#[tokio::test]
async fn large_inputs_are_stored_only_in_history() {
    const BYTES: usize = 50_000;
    let input = payloads(&"x".repeat(BYTES));
    let world = World::new().await;
    let mut request = start_request("large");
    request.input = input.clone();
    let run_id = world.start_with(request).await.unwrap().run_id;
    let commands = (0..6).map(|id| {
        let mut command = schedule(&id.to_string());
        if let Some(Attributes::ScheduleActivityTaskCommandAttributes(a)) = &mut command.attributes
        {
            a.input = input.clone();
            a.request_eager_execution = true;
        }
        command
    });
    let task = world.poll().await;
    world.reads.hold(true);
    let response = world.complete(&task, commands.collect()).await.unwrap();
    let mut tasks = response.activity_tasks;
    assert_eq!(
        tasks.len(),
        5,
        "the sixth exceeds its share of the response"
    );
    tasks.push(world.poll_activity().await);
    assert!(tasks.iter().all(|task| task.input == input));
    world.reads.hold(false);

    let key = RunKey::new(NS, "large", run_id);
    let shard = world
        .shards
        .for_workflow(&key.namespace_id, &key.workflow_id);
    let shard = shard.await.unwrap().id();
    let stored = world.store.store().execution.run_load(shard, &key).await;
    let stored = stored.unwrap().unwrap();
    let items: usize = stored.items.iter().map(|(_, item)| item.len()).sum();
    assert!(stored.start.len() + stored.hot.len() + items < BYTES);

    // A new owner has no cached events.
    let world = world.reopen().await;
    fail(&world, &tasks[0]).await;
    assert!(world.poll_activity().await.input == input);
}

#[tokio::test]
async fn a_retried_workflow_keeps_its_large_input() {
    let input = payloads(&"x".repeat(50_000));
    let world = World::new().await;
    let mut request = start_request("retried");
    request.input = input.clone();
    request.retry_policy = Some(RetryPolicy {
        initial_interval: Some(duration_to_proto(Duration::from_millis(20))),
        backoff_coefficient: 1.0,
        ..Default::default()
    });
    world.start_with(request).await.unwrap();
    let failure = Attributes::FailWorkflowExecutionCommandAttributes(
        FailWorkflowExecutionCommandAttributes {
            failure: Some(Failure::default()),
        },
    );
    let commands = vec![command(CommandType::FailWorkflowExecution, failure)];
    world.complete(&world.poll().await, commands).await.unwrap();
    assert!(matches!(
        &world.events("retried", "").await[0].attributes,
        Some(history_event::Attributes::WorkflowExecutionStartedEventAttributes(a))
            if a.attempt == 2 && a.input == input
    ));
}

async fn fail(world: &World, task: &api::PollActivityTaskQueueResponse) {
    let failure = Failure {
        message: "no".into(),
        ..Default::default()
    };
    let request = api::RespondActivityTaskFailedRequest {
        task_token: task.task_token.clone(),
        failure: Some(failure),
        ..Default::default()
    };
    let call = history::RespondActivityTaskFailedRequest {
        namespace_id: NS.into(),
        request: Some(request),
        gateway_attempt: None,
    };
    world
        .history
        .respond_activity_task_failed(call)
        .await
        .unwrap();
}

async fn heartbeat(
    world: &World,
    task: &api::PollActivityTaskQueueResponse,
    details: &str,
) -> Result<api::RecordActivityTaskHeartbeatResponse, tonic::Status> {
    let request = api::RecordActivityTaskHeartbeatRequest {
        task_token: task.task_token.clone(),
        details: payloads(details),
        ..Default::default()
    };
    let call = history::RecordActivityTaskHeartbeatRequest {
        namespace_id: NS.into(),
        request: Some(request),
    };
    world.history.record_activity_task_heartbeat(call).await
}

/// Operators pause, reset and change an activity through the service; the queues follow.
#[tokio::test]
async fn operators_hold_an_activity_back_and_let_it_go_on() {
    let world = World::new().await;
    world.start("operated").await;
    let task = world.poll().await;
    world.complete(&task, vec![schedule("a")]).await.unwrap();
    let first = world.poll_activity().await;
    let pause = |request_id: &str| {
        Operation::Pause(api::PauseActivityRequest {
            activity: Some(pause_activity_request::Activity::Id("a".into())),
            request_id: request_id.into(),
            reason: "why".into(),
            ..Default::default()
        })
    };
    operate(&world, pause("one")).await.unwrap();
    operate(&world, pause("one")).await.unwrap();
    let refused = operate(&world, pause("two")).await.unwrap_err();
    assert_eq!(refused.code(), Code::FailedPrecondition);
    let told = heartbeat(&world, &first, "half").await.unwrap();
    assert!(told.activity_paused && !told.activity_reset);
    fail(&world, &first).await;
    let pending = pending_activity(&world).await;
    assert_eq!((pending.state(), pending.attempt), (State::Paused, 2));

    // Changed and reset while it is paused; its queue is another one from then on.
    let other = ActivityOptions {
        task_queue: Some(queue("other")),
        ..Default::default()
    };
    let update = Operation::UpdateOptions(api::UpdateActivityOptionsRequest {
        activity: Some(update_activity_options_request::Activity::MatchAll(true)),
        activity_options: Some(other),
        update_mask: Some(prost_types::FieldMask {
            paths: vec!["task_queue.name".into()],
        }),
        ..Default::default()
    });
    let options = operate(&world, update).await.unwrap().activity_options;
    assert_eq!(options.unwrap().task_queue.unwrap().name, "other");
    let reset = Operation::Reset(api::ResetActivityRequest {
        activity: Some(reset_activity_request::Activity::Type("act".into())),
        restore_original_options: true,
        ..Default::default()
    });
    operate(&world, reset).await.unwrap();
    let again = world.poll_activity().await;
    assert_eq!(again.attempt, 1);
    let late = heartbeat(&world, &first, "half").await.unwrap_err();
    assert_eq!(
        late.code(),
        Code::NotFound,
        "the first attempt of before is another one"
    );
    world
        .complete_activity(again.task_token, "out")
        .await
        .unwrap();
    let unpause = Operation::Unpause(api::UnpauseActivityRequest {
        activity: Some(unpause_activity_request::Activity::UnpauseAll(true)),
        ..Default::default()
    });
    let gone = operate(&world, unpause).await.unwrap_err();
    assert_eq!(gone.code(), Code::NotFound);
}

async fn operate(
    world: &World,
    operation: Operation,
) -> Result<api::UpdateActivityOptionsResponse, Status> {
    let call = history::OperateActivitiesRequest {
        request_id: String::new(),
        namespace_id: NS.into(),
        execution: Some(execution("operated", "")),
        operation: Some(operation),
        gateway_attempt: None,
    };
    world.history.operate_activities(call).await
}

async fn pending_activity(world: &World) -> PendingActivityInfo {
    let call = history::DescribeWorkflowExecutionRequest {
        namespace_id: NS.into(),
        request: Some(api::DescribeWorkflowExecutionRequest {
            execution: Some(execution("operated", "")),
            ..Default::default()
        }),
    };
    let described = world.history.describe_workflow_execution(call).await;
    described.unwrap().pending_activities.remove(0)
}

#[tokio::test]
async fn each_attempt_of_an_activity_is_counted_once() {
    let world = World::new().await;
    world.start("counted").await;
    world
        .complete(&world.poll().await, vec![schedule("a")])
        .await
        .unwrap();
    fail(&world, &world.poll_activity().await).await;
    let token = world.poll_activity().await.task_token;
    world.complete_activity(token.clone(), "").await.unwrap();
    world.complete_activity(token, "").await.unwrap_err();

    let mut hasty = schedule("b");
    if let Some(Attributes::ScheduleActivityTaskCommandAttributes(a)) = &mut hasty.attributes {
        a.start_to_close_timeout = Some(duration_to_proto(Duration::from_millis(50)));
        a.retry_policy.as_mut().unwrap().maximum_attempts = 2;
    }
    world
        .complete(&world.poll().await, vec![hasty])
        .await
        .unwrap();
    for _ in 0..2 {
        world.poll_activity().await;
    }
    world.poll().await;
    all_wait().await;

    let text = world.metrics.text();
    let sum = |name: &str, label: &str| -> f64 {
        let lines = text
            .lines()
            .filter(|line| line.starts_with(&format!("{name}{{")));
        let lines = lines.filter(|line| line.contains(label));
        lines
            .map(|line| line.rsplit(' ').next().unwrap().parse::<f64>().unwrap())
            .sum()
    };
    for (name, label, count) in [
        ("task_schedule_to_start_latency_count", "Activity", 4.0),
        ("activity_success", "namespace=\"test\"", 1.0),
        ("activity_task_fail", "taskqueue=\"queue\"", 1.0),
        ("activity_fail", "", 0.0),
        ("activity_task_timeout", "StartToClose", 2.0),
        ("activity_timeout", "StartToClose", 1.0),
        ("activity_start_to_close_latency_count", "", 2.0),
        ("activity_schedule_to_close_latency_count", "", 2.0),
    ] {
        assert_eq!(sum(name, label), count, "{name}");
    }
}
