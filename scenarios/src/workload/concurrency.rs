//! A task queue with concurrency limits and a steady backlog. Its worker follows the active cluster,
//! and records when each attempt ran.

use std::{sync::Arc, time::Duration};

use anyhow::Context;
use futures::{FutureExt, StreamExt, future::BoxFuture, stream};
use namespaces_keys::KeyLimitSetting;
use proto_messages::{
    meridian::taskqueue::v1::{LimitedTaskQueue, ListConcurrencyLimitsRequest, SlotState},
    temporal::api::{
        command::v1::{Command, ScheduleActivityTaskCommandAttributes, command::Attributes},
        common::v1::{ActivityType, Priority},
        enums::v1::{CommandType, EventType, TaskQueueType},
        namespace::v1::UpdateNamespaceInfo,
        taskqueue::v1::ConcurrencyLimit,
        workflowservice::v1::{self as api, update_task_queue_config_request as update},
    },
    time::duration_to_proto,
};
use proto_services::meridian::taskqueue::v1::task_queue_service_client::TaskQueueServiceClient;
use scenarios_load::{
    client::{CALL_TIMEOUT, Whose},
    connect::timed,
    script::{ACTIVITY_TYPE, Answer, Script},
};
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;
use tonic::Status;

use super::{
    Side,
    balancer::Balancer,
    heartbeats::{complete, queue},
    start_as, start_request,
};
use crate::{
    check::{LIMIT_PER_KEY, LIMIT_TOTAL},
    oracle::{Op, Oracle},
};

const QUEUE: &str = "limited";
/// The fairness key of each client, which runs one workflow after another. They outnumber the slots.
const CLIENT_KEYS: [&str; 8] = ["a", "a", "a", "a", "b", "b", "c", ""];
/// The longest outlasts the restart of a host.
const ATTEMPTS_LAST_MS: [u64; 3] = [500, 1_500, 4_000];
/// An attempt that no worker received holds its slot for this long.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(8);
const POLLERS: usize = 6;
/// The time for a limit to reach every host, and for the slots to become free at the end.
const SETTLES_WITHIN: Duration = Duration::from_secs(20);
const PAUSE: Duration = Duration::from_millis(250);

/// The clients and the worker.
#[derive(Clone)]
pub(super) struct LimitedQueue {
    balancer: Arc<Balancer>,
    oracle: Oracle,
}

impl LimitedQueue {
    /// Sets the limits, and waits until every cluster of the namespace has them.
    pub(super) async fn set_up(sides: Vec<Side>, oracle: Oracle) -> anyhow::Result<Self> {
        let set = set_limits(&sides[0]).await;
        set.context("cannot set the concurrency limits")?;
        let deadline = Instant::now() + SETTLES_WITHIN;
        for side in &sides {
            while !has_limits(side).await {
                let cluster = &side.cluster;
                anyhow::ensure!(
                    Instant::now() < deadline,
                    "{cluster} has not received the concurrency limits"
                );
                sleep(PAUSE).await;
            }
        }
        Ok(Self {
            balancer: Arc::new(Balancer::new(sides)),
            oracle,
        })
    }

    /// Runs the clients until `stop`, and then records how many slots stay in use.
    pub(super) async fn run_clients(self, stop: CancellationToken) {
        let clients = CLIENT_KEYS.iter().enumerate();
        futures::future::join_all(clients.map(|(nth, key)| self.run_client(nth, key, &stop))).await;
        let begun = Instant::now();
        let read = || self.balancer.call(slots_in_use);
        let mut slots = read().await;
        while !matches!(slots, Ok(0)) && begun.elapsed() < SETTLES_WITHIN {
            sleep(PAUSE).await;
            slots = read().await;
        }
        let in_use = slots.as_ref().ok().copied();
        let outcome = slots.as_ref().map(drop);
        let op = Op::SlotsLeft { in_use };
        (self.oracle).record("", op, QUEUE, "", Duration::ZERO, outcome);
    }

    /// Runs until it is dropped, because a run of a deposed cluster can arrive late.
    pub(super) async fn run_worker(self) {
        futures::join!(
            self.balancer.follow(),
            self.run_workflow_tasks(),
            self.run_activity_tasks()
        );
    }

    async fn run_client(&self, nth: usize, key: &str, stop: &CancellationToken) {
        for round in (0_usize..).take_while(|_| !stop.is_cancelled()) {
            let millis = ATTEMPTS_LAST_MS[(nth + round) % ATTEMPTS_LAST_MS.len()];
            let id = &format!("limited-{nth}-{round}-{millis}");
            let started = self.balancer.call(|side| self.start(side, id, key));
            let Ok(run_id) = &started.await else {
                sleep(PAUSE).await;
                continue;
            };
            let closed = (self.balancer).call(|side| async move {
                side.client.closing_event(id, run_id, Whose::Any).await
            });
            // The checkers report a workflow that does not close.
            let _ = closed.await;
        }
    }

    async fn start(&self, side: Side, id: &str, key: &str) -> Result<String, Status> {
        let request = api::StartWorkflowExecutionRequest {
            task_queue: Some(queue(QUEUE)),
            priority: Some(Priority {
                fairness_key: key.to_owned(),
                ..Default::default()
            }),
            ..start_request(&side.client, id, &Script::default().input(0))
        };
        let begun = Instant::now();
        let run_id = start_as(&side.client, request).await?;
        (self.oracle).record(
            &side.cluster,
            Op::Start,
            id,
            &run_id,
            begun.elapsed(),
            Ok(()),
        );
        Ok(run_id)
    }

    fn run_workflow_tasks(&self) -> BoxFuture<'_, ()> {
        stream::repeat_with(|| self.balancer.poll_workflow_task(QUEUE))
            .buffer_unordered(POLLERS)
            .for_each_concurrent(None, async |task| {
                let Some(answer) = decide(&task) else { return };
                let version = self.balancer.failover_version();
                let eager = self.balancer.complete_workflow_task(&task, &answer, QUEUE);
                for task in eager.await.unwrap_or_default() {
                    self.run_attempt(version, task).await;
                }
            })
            .boxed()
    }

    fn run_activity_tasks(&self) -> BoxFuture<'_, ()> {
        let poll = || async {
            let task = self.balancer.poll_activity_task(QUEUE, QUEUE).await;
            (self.balancer.failover_version(), task)
        };
        stream::repeat_with(poll)
            .buffer_unordered(POLLERS)
            .for_each_concurrent(None, |(version, task)| self.run_attempt(version, task))
            .boxed()
    }

    /// Records an attempt only if its result is accepted, which proves that it held its slot
    /// throughout. One that has timed out may rightly overlap with its successor.
    async fn run_attempt(&self, version: i64, task: api::PollActivityTaskQueueResponse) {
        let execution = task.workflow_execution.clone().unwrap_or_default();
        let millis = execution.workflow_id.rsplit('-').next();
        let Some(millis) = millis.and_then(|millis| millis.parse().ok()) else {
            return;
        };
        let begun = Instant::now();
        sleep(Duration::from_millis(millis)).await;
        if self.balancer.complete_activity(&task).await.is_ok() {
            let op = Op::LimitedAttempt {
                fairness_key: task.priority.unwrap_or_default().fairness_key,
                ran_ms: millis,
                failover_version: (version == self.balancer.failover_version()).then_some(version),
            };
            let (id, run_id) = (&execution.workflow_id, &execution.run_id);
            (self.oracle).record("", op, id, run_id, begun.elapsed(), Ok(()));
        }
    }
}

/// Schedules one activity, and asks to run it eagerly. Returns `None` for an empty poll.
fn decide(task: &api::PollWorkflowTaskQueueResponse) -> Option<Answer> {
    let events = &task.history.as_ref()?.events;
    let has = |kind| events.iter().any(|event| event.event_type() == kind);
    let activity = ScheduleActivityTaskCommandAttributes {
        activity_id: QUEUE.to_owned(),
        activity_type: Some(ActivityType {
            name: ACTIVITY_TYPE.to_owned(),
        }),
        task_queue: Some(queue(QUEUE)),
        start_to_close_timeout: Some(duration_to_proto(ATTEMPT_TIMEOUT)),
        request_eager_execution: true,
        ..Default::default()
    };
    let command = if has(EventType::ActivityTaskCompleted) {
        Some(complete())
    } else {
        (!has(EventType::ActivityTaskScheduled)).then(|| Command {
            command_type: CommandType::ScheduleActivityTask.into(),
            attributes: Some(Attributes::ScheduleActivityTaskCommandAttributes(activity)),
            ..Default::default()
        })
    };
    Some(Answer {
        commands: Vec::from_iter(command),
        messages: Vec::new(),
    })
}

async fn set_limits(side: &Side) -> Result<(), Status> {
    let total = api::UpdateTaskQueueConfigRequest {
        namespace: side.namespace(),
        task_queue: QUEUE.to_owned(),
        task_queue_type: TaskQueueType::Activity.into(),
        update_queue_concurrency_limit: Some(update::ConcurrencyLimitUpdate {
            concurrency_limit: Some(ConcurrencyLimit {
                concurrent_tasks: LIMIT_TOTAL.into(),
            }),
            reason: String::new(),
        }),
        ..Default::default()
    };
    let per_key = api::UpdateNamespaceRequest {
        namespace: side.namespace(),
        update_info: Some(UpdateNamespaceInfo {
            data: KeyLimitSetting::Attempts(LIMIT_PER_KEY).to_data(QUEUE),
            ..Default::default()
        }),
        ..Default::default()
    };
    let mut api = side.api();
    api.update_task_queue_config(timed(total, CALL_TIMEOUT))
        .await?;
    api.update_namespace(timed(per_key, CALL_TIMEOUT)).await?;
    Ok(())
}

async fn described(side: &Side) -> Result<Option<LimitedTaskQueue>, Status> {
    let request = ListConcurrencyLimitsRequest {
        namespace: side.namespace(),
        task_queue: QUEUE.to_owned(),
    };
    let connections = side.client.connections();
    let mut client =
        TaskQueueServiceClient::new(connections.channel()).metadata(connections.metadata());
    let listed = client.list_concurrency_limits(timed(request, CALL_TIMEOUT));
    Ok(listed.await?.into_inner().task_queues.pop())
}

/// A cluster without the namespace needs none.
async fn has_limits(side: &Side) -> bool {
    match described(side).await {
        Ok(queue) => queue.is_some_and(|queue| {
            let state = queue.slots.unwrap_or_default().state();
            queue.limit.is_some()
                && queue.limit_per_key.is_some()
                && matches!(state, SlotState::Enforced | SlotState::Standby)
        }),
        Err(status) => status.code() == tonic::Code::NotFound,
    }
}

async fn slots_in_use(side: Side) -> Result<u64, Status> {
    let slots = described(&side).await?.and_then(|queue| queue.slots);
    let slots = slots.ok_or_else(|| Status::failed_precondition("the limits are gone"))?;
    (slots.slots_in_use).ok_or_else(|| Status::failed_precondition(slots.cause))
}
