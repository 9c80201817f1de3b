//! Activities that report their progress and then fall silent: the next attempt has to be told of the progress that was
//! acknowledged, whatever was killed meanwhile. Each takes one workflow through, on a task queue of its own.

use std::{sync::Arc, time::Duration};

use proto_messages::{
    temporal::api::{
        command::v1::{
            Command, CompleteWorkflowExecutionCommandAttributes,
            ScheduleActivityTaskCommandAttributes, command::Attributes as Of,
        },
        common::v1::{ActivityType, Payload, Payloads},
        enums::v1::{CommandType, EventType},
        taskqueue::v1::TaskQueue,
        workflowservice::v1::{
            PollActivityTaskQueueRequest, PollActivityTaskQueueResponse,
            PollWorkflowTaskQueueRequest, RecordActivityTaskHeartbeatRequest,
            RespondActivityTaskCompletedRequest, RespondWorkflowTaskCompletedRequest,
        },
    },
    time::duration_to_proto,
};
use scenarios_load::{
    client::{Client, Whose},
    connect::timed,
    script::{ACTIVITY_TYPE, Script},
};
use tokio::time::Instant;
use tonic::{Code, Status};

use super::{Side, clients::Traffic};
use crate::oracle::Op;

/// Workflows at once, of each client.
pub(super) const AT_ONCE: usize = 6;

/// Attempts of each activity; the last one completes it.
const ATTEMPTS: i32 = 3;

/// Reports of each attempt.
const REPORTS: usize = 5;

/// Pause between two reports.
const REPORT_EVERY: Duration = Duration::from_millis(200);

/// Silence after which an attempt has failed.
const SILENCE_MAX: Duration = Duration::from_secs(2);

/// How long a call may take.
const CALL: Duration = Duration::from_secs(5);

/// How long a poll waits.
const POLL: Duration = Duration::from_secs(10);

/// How long one workflow may take once the load, and with it all trouble, is over.
const PATIENCE: Duration = Duration::from_secs(90);

/// Pause after a failed call.
const AGAIN: Duration = Duration::from_millis(200);

/// The one activity of a workflow.
const ACTIVITY: &str = "beats";

/// One workflow after the other until told to stop.
pub(super) async fn run(traffic: Arc<Traffic>, n: usize, home: usize) {
    let all = async {
        let mut ids = Vec::new();
        while !traffic.stop.is_cancelled() {
            let id = format!("heartbeat-{n}-{}", ids.len());
            Beats::new(&traffic, home, &id).through().await;
            ids.push(id);
        }
        for id in &ids {
            Beats::new(&traffic, home, id).end_again().await;
        }
    };
    let given_up = async {
        traffic.stop.cancelled().await;
        tokio::time::sleep(PATIENCE).await;
    };
    tokio::select! {
        biased;
        () = all => {}
        () = given_up => tracing::warn!(n, "a heartbeating workflow did not finish"),
    }
}

/// One workflow, whose task queue has its name.
struct Beats<'a> {
    client: Client,
    traffic: &'a Traffic,
    home: usize,
    id: &'a str,
}

impl<'a> Beats<'a> {
    fn new(traffic: &'a Traffic, home: usize, id: &'a str) -> Self {
        let connections = traffic.sides[home].client.connections().clone();
        Self {
            client: Client::new(connections, &traffic.sides[home].namespace(), id),
            traffic,
            home,
            id,
        }
    }

    /// A forced failover may have taken back its end, and it has no other worker.
    async fn end_again(&self) {
        let ended = EventType::WorkflowExecutionCompleted;
        if !self.has(ended).await && self.client.signal(self.id, "again", self.id).await.is_ok() {
            self.answer_task(complete(), ended).await;
        }
    }

    async fn through(&self) {
        let on_queue = |side: &Side| {
            Client::new(
                side.client.connections().clone(),
                &side.namespace(),
                self.id,
            )
        };
        let input = Script::default().input(0);
        let started = self.traffic.start_by(self.home, self.id, &input, on_queue);
        if started.await.is_none() {
            return;
        }
        self.answer_task(schedule(self.id), EventType::ActivityTaskScheduled)
            .await;
        let mut reported = 0;
        while !self.attempt(&mut reported).await {}
        loop {
            match self.try_answer(&complete()).await {
                Ok(true) => return,
                Ok(false) if self.needs_no_final_task().await => return,
                Ok(false) => {}
                Err(_) => tokio::time::sleep(AGAIN).await,
            }
        }
    }

    /// Answers the next workflow task, again and again until the command has led to its event.
    async fn answer_task(&self, command: Command, event: EventType) {
        loop {
            match self.try_answer(&command).await {
                Ok(true) => return,
                Ok(false) if self.has(event).await || self.is_gone().await => return,
                Ok(false) => {}
                Err(_) => tokio::time::sleep(AGAIN).await,
            }
        }
    }

    /// Whether the history has such an event: a call that failed may have been done, and no task comes then.
    async fn has(&self, kind: EventType) -> bool {
        self.find(kind).await == Some(true)
    }

    /// The same; `None` when the history cannot be read.
    async fn find(&self, kind: EventType) -> Option<bool> {
        let events = self.client.history(self.id, "", Whose::Any).await.ok()?;
        Some(events.iter().any(|event| event.event_type() == kind))
    }

    /// Whether the workflow has ended or is gone, or a forced failover has taken back the activity's
    /// result. In the last case, [`Self::end_again`] finishes it.
    async fn needs_no_final_task(&self) -> bool {
        self.has(EventType::WorkflowExecutionCompleted).await
            || self.is_gone().await
            || self.find(EventType::ActivityTaskCompleted).await == Some(false)
    }

    /// Whether a forced failover has lost the whole workflow, with a cluster that may never return.
    async fn is_gone(&self) -> bool {
        let history = self.client.history(self.id, "", Whose::Any).await;
        history.is_err_and(|status| status.code() == Code::NotFound)
    }

    async fn try_answer(&self, command: &Command) -> Result<bool, Status> {
        let poll = PollWorkflowTaskQueueRequest {
            namespace: self.client.namespace().to_owned(),
            task_queue: Some(queue(self.id)),
            identity: "beats".to_owned(),
            ..Default::default()
        };
        let mut api = self.client.connections().api();
        let polled = api.poll_workflow_task_queue(timed(poll, POLL)).await?;
        let task = polled.into_inner();
        if task.task_token.is_empty() {
            return Ok(false);
        }
        let answer = RespondWorkflowTaskCompletedRequest {
            namespace: self.client.namespace().to_owned(),
            task_token: task.task_token,
            commands: vec![command.clone()],
            identity: "beats".to_owned(),
            ..Default::default()
        };
        let answered = api.respond_workflow_task_completed(timed(answer, CALL));
        answered.await.map(|_| true)
    }

    /// Takes the next attempt, reports, and falls silent or completes it. Whether no attempt is left.
    async fn attempt(&self, reported: &mut u64) -> bool {
        let poll = PollActivityTaskQueueRequest {
            namespace: self.client.namespace().to_owned(),
            task_queue: Some(queue(self.id)),
            identity: "beats".to_owned(),
            ..Default::default()
        };
        let mut api = self.client.connections().api();
        let task = match api.poll_activity_task_queue(timed(poll, POLL)).await {
            Ok(polled) => polled.into_inner(),
            Err(_) => {
                tokio::time::sleep(AGAIN).await;
                return false;
            }
        };
        if task.task_token.is_empty() {
            // A forced failover may have taken back the command.
            let scheduled = EventType::ActivityTaskScheduled;
            if self.find(scheduled).await == Some(false) {
                self.answer_task(schedule(self.id), scheduled).await;
            }
            return self.has(EventType::ActivityTaskCompleted).await || self.is_gone().await;
        }
        let run = task.workflow_execution.clone().unwrap_or_default().run_id;
        let scheduled = task.scheduled_time.unwrap_or_default();
        let scheduled_ms = scheduled.seconds * 1_000 + i64::from(scheduled.nanos) / 1_000_000;
        let found = Op::Attempt {
            found: found_in(&task),
            scheduled_ms,
        };
        self.record(&run, found, Duration::ZERO, Ok(()));
        for _ in 0..REPORTS {
            *reported += 1;
            let report = RecordActivityTaskHeartbeatRequest {
                namespace: self.client.namespace().to_owned(),
                task_token: task.task_token.clone(),
                details: Some(number(*reported)),
                identity: "beats".to_owned(),
                ..Default::default()
            };
            let begun = Instant::now();
            let told = api
                .record_activity_task_heartbeat(timed(report, CALL))
                .await;
            let op = Op::Heartbeat {
                number: *reported,
                scheduled_ms,
            };
            self.record(&run, op, begun.elapsed(), told.as_ref().map(drop));
            if told.is_err_and(|status| status.code() == Code::NotFound) {
                // It has taken too long, and the next attempt is due.
                return false;
            }
            tokio::time::sleep(REPORT_EVERY).await;
        }
        if task.attempt < ATTEMPTS {
            return false;
        }
        let done = RespondActivityTaskCompletedRequest {
            namespace: self.client.namespace().to_owned(),
            task_token: task.task_token,
            identity: "beats".to_owned(),
            ..Default::default()
        };
        let begun = Instant::now();
        let ended = api.respond_activity_task_completed(timed(done, CALL)).await;
        let op = Op::Activity {
            activity_id: ACTIVITY.to_owned(),
        };
        self.record(&run, op, begun.elapsed(), ended.as_ref().map(drop));
        ended.is_ok()
    }

    fn record(&self, run: &str, op: Op, took: Duration, outcome: Result<(), &Status>) {
        let cluster = &self.traffic.sides[self.home].cluster;
        let oracle = &self.traffic.oracle;
        oracle.record(cluster, op, self.id, run, took, outcome);
    }
}

pub(super) fn queue(name: &str) -> TaskQueue {
    TaskQueue {
        name: name.to_owned(),
        ..Default::default()
    }
}

fn number(n: u64) -> Payloads {
    Payloads {
        payloads: vec![Payload {
            data: n.to_string().into(),
            ..Default::default()
        }],
    }
}

/// The number that an attempt was told; 0 when it was told none.
fn found_in(task: &PollActivityTaskQueueResponse) -> u64 {
    let details = task.heartbeat_details.as_ref();
    let first = details.and_then(|details| details.payloads.first());
    let text = first.and_then(|payload| std::str::from_utf8(&payload.data).ok());
    text.and_then(|text| text.parse().ok()).unwrap_or(0)
}

fn schedule(queue_name: &str) -> Command {
    let attributes = ScheduleActivityTaskCommandAttributes {
        activity_id: ACTIVITY.to_owned(),
        activity_type: Some(ActivityType {
            name: ACTIVITY_TYPE.to_owned(),
        }),
        task_queue: Some(queue(queue_name)),
        start_to_close_timeout: Some(duration_to_proto(PATIENCE)),
        heartbeat_timeout: Some(duration_to_proto(SILENCE_MAX)),
        ..Default::default()
    };
    Command {
        command_type: CommandType::ScheduleActivityTask as i32,
        attributes: Some(Of::ScheduleActivityTaskCommandAttributes(attributes)),
        ..Default::default()
    }
}

pub(super) fn complete() -> Command {
    let attributes = CompleteWorkflowExecutionCommandAttributes::default();
    Command {
        command_type: CommandType::CompleteWorkflowExecution as i32,
        attributes: Some(Of::CompleteWorkflowExecutionCommandAttributes(attributes)),
        ..Default::default()
    }
}
