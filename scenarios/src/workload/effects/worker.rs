//! The application's worker. It charges each payment that a history shows it.

use std::{collections::BTreeSet, time::Duration};

use futures::future::join_all;
use parking_lot::Mutex;
use proto_messages::{
    temporal::api::{
        command::v1::{
            Command, CompleteWorkflowExecutionCommandAttributes,
            ScheduleActivityTaskCommandAttributes, command::Attributes as Of,
        },
        common::v1::{ActivityType, Payload, Payloads, RetryPolicy},
        enums::v1::{CommandType, EventType},
        failure::v1::failure::FailureInfo,
        history::v1::{HistoryEvent, history_event::Attributes},
        workflowservice::v1 as api,
    },
    time::duration_to_proto,
};
use scenarios_load::{client::CALL_TIMEOUT, connect::timed};
use tokio::time::sleep;
use tonic::Status;

use super::{Application, QUEUE, journeys::Journey};
use crate::{oracle::Effect, workload::heartbeats::queue};

pub(super) const ACTIVITY_ID: &str = "approval";
/// Ends the name of the payment that closes a wallet.
pub(super) const LAST_PAYMENT: &str = "-last";
const POLLERS: usize = 4;
const POLL_TIMEOUT: Duration = Duration::from_secs(70);
const RETRY_BACKOFF: Duration = Duration::from_millis(200);

/// The events that were charged, by the run that first had them. A replay charges nothing, and
/// neither does the part of a history that a reset has copied.
type Charged = Mutex<BTreeSet<(String, i64)>>;

/// Polls until it is dropped.
pub(super) async fn run(app: &Application) {
    let charged = Charged::default();
    let workflows = (0..POLLERS).map(|_| forever(|| run_workflow_task(app, &charged)));
    let activities = (0..POLLERS).map(|_| forever(|| receive_activity_task(app)));
    futures::join!(join_all(workflows), join_all(activities));
}

async fn forever<F: Future<Output = Result<(), Status>>>(step: impl Fn() -> F) {
    loop {
        if step().await.is_err() {
            sleep(RETRY_BACKOFF).await;
        }
    }
}

async fn run_workflow_task(app: &Application, charged: &Charged) -> Result<(), Status> {
    let (mut api, namespace) = (app.client.connections().api(), app.client.namespace());
    let request = api::PollWorkflowTaskQueueRequest {
        namespace: namespace.to_owned(),
        task_queue: Some(queue(QUEUE)),
        identity: QUEUE.to_owned(),
        ..Default::default()
    };
    let polled = api.poll_workflow_task_queue(timed(request, POLL_TIMEOUT));
    let task = polled.await?.into_inner();
    let (Some(run), Some(history)) = (task.workflow_execution, task.history) else {
        return Ok(());
    };
    let (mut original_run_id, mut payments) = (String::new(), Vec::new());
    for event in &history.events {
        if let Some(Attributes::WorkflowExecutionStartedEventAttributes(a)) = &event.attributes {
            original_run_id.clone_from(&a.original_execution_run_id);
        }
        let Some(call) = payment_of(event) else {
            continue;
        };
        payments.push(call.clone());
        if (charged.lock()).insert((original_run_id.clone(), event.event_id)) {
            app.observe(&run.workflow_id, &run.run_id, Effect::Charged { call });
        }
    }
    let request = api::RespondWorkflowTaskCompletedRequest {
        namespace: namespace.to_owned(),
        task_token: task.task_token,
        commands: Vec::from_iter(decide(&run.workflow_id, &history.events, &payments)),
        identity: QUEUE.to_owned(),
        ..Default::default()
    };
    let completed = api.respond_workflow_task_completed(timed(request, CALL_TIMEOUT));
    completed.await.map(drop)
}

/// The call that an event pays for: the input of a start, or the name of a signal.
pub(super) fn payment_of(event: &HistoryEvent) -> Option<String> {
    let call = match event.attributes.as_ref()? {
        Attributes::WorkflowExecutionStartedEventAttributes(a) => text_of(a.input.as_ref()),
        Attributes::WorkflowExecutionSignaledEventAttributes(a) => a.signal_name.clone(),
        _ => return None,
    };
    (!call.is_empty()).then_some(call)
}

fn decide(workflow_id: &str, events: &[HistoryEvent], payments: &[String]) -> Option<Command> {
    let has = |kind| events.iter().any(|event| event.event_type() == kind);
    match Journey::of(workflow_id)? {
        Journey::Rescue => None,
        Journey::Wallet if !payments.iter().any(|call| call.ends_with(LAST_PAYMENT)) => None,
        Journey::Approval if !has(EventType::ActivityTaskScheduled) => Some(ask_for_approval()),
        Journey::Approval if !has(EventType::ActivityTaskCompleted) => None,
        Journey::Account
        | Journey::Order
        | Journey::Impatient
        | Journey::Wallet
        | Journey::Approval => {
            let result = Some(to_payloads(&payments.join(",")));
            Some(Command {
                command_type: CommandType::CompleteWorkflowExecution.into(),
                attributes: Some(Of::CompleteWorkflowExecutionCommandAttributes(
                    CompleteWorkflowExecutionCommandAttributes { result },
                )),
                ..Default::default()
            })
        }
    }
}

/// With two attempts, a failure that takes effect twice fails the activity.
fn ask_for_approval() -> Command {
    let attributes = ScheduleActivityTaskCommandAttributes {
        activity_id: ACTIVITY_ID.to_owned(),
        activity_type: Some(ActivityType {
            name: ACTIVITY_ID.to_owned(),
        }),
        task_queue: Some(queue(QUEUE)),
        start_to_close_timeout: Some(duration_to_proto(Duration::from_secs(365 * 86_400))),
        retry_policy: Some(RetryPolicy {
            maximum_attempts: 2,
            initial_interval: Some(duration_to_proto(Duration::from_millis(100))),
            ..Default::default()
        }),
        ..Default::default()
    };
    Command {
        command_type: CommandType::ScheduleActivityTask.into(),
        attributes: Some(Of::ScheduleActivityTaskCommandAttributes(attributes)),
        ..Default::default()
    }
}

/// The caller ends the attempt, as another system would.
async fn receive_activity_task(app: &Application) -> Result<(), Status> {
    let request = api::PollActivityTaskQueueRequest {
        namespace: app.client.namespace().to_owned(),
        task_queue: Some(queue(QUEUE)),
        identity: QUEUE.to_owned(),
        ..Default::default()
    };
    let mut api = app.client.connections().api();
    let polled = api.poll_activity_task_queue(timed(request, POLL_TIMEOUT));
    let task = polled.await?.into_inner();
    let received = task
        .workflow_execution
        .map(|run| (run.workflow_id, task.attempt));
    app.attempts.lock().extend(received);
    Ok(())
}

pub(super) fn application_failure() -> FailureInfo {
    FailureInfo::ApplicationFailureInfo(Default::default())
}

pub(super) fn to_payloads(text: &str) -> Payloads {
    Payloads {
        payloads: vec![Payload {
            data: text.to_owned().into(),
            ..Default::default()
        }],
    }
}

pub(super) fn text_of(payloads: Option<&Payloads>) -> String {
    let first = payloads.and_then(|all| all.payloads.first());
    first.map_or_else(String::new, |one| {
        String::from_utf8_lossy(&one.data).into_owned()
    })
}
