//! What the application's callers do with one workflow id.

use std::{collections::BTreeSet, future::ready, time::Duration};

use bytes::Bytes;
use proto_messages::temporal::api::{
    common::v1::Payloads, failure::v1::Failure, history::v1::history_event::Attributes,
    workflowservice::v1 as api,
};
use scenarios_load::{
    client::{CALL_TIMEOUT, Whose},
    connect::timed,
};
use tokio::time::{Instant, sleep, timeout};
use tonic::{Code, Status};

use super::{
    Application,
    worker::{ACTIVITY_ID, LAST_PAYMENT, payment_of, text_of, to_payloads},
};
use crate::{
    check::{EFFECTS_PREFIX, IMPATIENT},
    oracle::{Effect, repeatable},
};

/// Shorter than a takeover, so the call fails while a deposed cluster has stored it.
const IMPATIENCE: Duration = Duration::from_secs(2);
/// By then, an attempt that was in flight has reached the active cluster.
const ARRIVES_WITHIN: Duration = Duration::from_secs(5);
/// Longer than the timeout of a workflow task that was lost with its cluster.
const WORKER_WITHIN: Duration = Duration::from_secs(20);
/// Most of a journey, so that the call after it is often the first one that a fault strikes.
const IDLE: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The completion of the first workflow task, if that task has not failed.
const FIRST_TASK_COMPLETED: i64 = 4;

/// The end of a workflow's id names its journey, by which the worker decides.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Journey {
    /// Signal-with-start, always with the same id. Each run ends after its payments.
    Account,
    /// A start with a payment. Every other run is deleted, and the rest expire.
    Order,
    /// An order whose caller gives up early.
    Impatient,
    /// A workflow that waits for its last payment. The caller gives up early on the one before.
    Wallet,
    /// A termination, which a reset then undoes.
    Rescue,
    /// An activity that fails and then completes, both by its id, while a reader follows the history.
    Approval,
}

impl Journey {
    pub(super) const ALL: [Self; 6] = [
        Self::Account,
        Self::Order,
        Self::Impatient,
        Self::Wallet,
        Self::Rescue,
        Self::Approval,
    ];

    pub(super) fn of(workflow_id: &str) -> Option<Self> {
        let name = workflow_id.rsplit('-').next()?;
        Self::ALL.into_iter().find(|one| one.name() == name)
    }

    fn name(self) -> &'static str {
        match self {
            Self::Account => "account",
            Self::Order => "order",
            Self::Impatient => IMPATIENT,
            Self::Wallet => "wallet",
            Self::Rescue => "rescue",
            Self::Approval => "approval",
        }
    }

    pub(super) async fn run(
        self,
        app: &Application,
        caller: usize,
        round: u64,
    ) -> Result<(), Status> {
        let name = self.name();
        let id = &format!("{EFFECTS_PREFIX}{caller}-{round}-{name}");
        match self {
            Self::Account => {
                let account = &format!("{EFFECTS_PREFIX}{caller}-{name}");
                let input = Payloads::default();
                let paid = app.client.signal_with_start(account, id, &input, id);
                read_result(app, account, &app.call(account, id, paid).await?).await
            }
            Self::Order => {
                let run_id = &start(app, id).await?;
                read_result(app, id, run_id).await?;
                if round.is_multiple_of(2) {
                    app.delete(id, run_id).await?;
                }
                Ok(())
            }
            Self::Impatient => {
                let input = to_payloads(id);
                let started = async { app.client.start(id, id, &input).await.map(drop) };
                give_up(app, id, id, started).await;
                Ok(())
            }
            Self::Wallet => fill_wallet(app, id).await,
            Self::Rescue => rescue(app, id).await,
            Self::Approval => {
                let (run_id, call) = (&start(app, id).await?, &format!("follow {id}"));
                let followed = app.call(id, call, follow(app, id, run_id));
                futures::try_join!(approve(app, id, run_id), followed).map(drop)
            }
        }
    }
}

async fn start(app: &Application, id: &str) -> Result<String, Status> {
    let input = to_payloads(id);
    app.call(id, id, app.client.start(id, id, &input)).await
}

async fn read_result(app: &Application, id: &str, run_id: &str) -> Result<(), Status> {
    let closed = app.client.closing_event(id, run_id, Whose::Any).await?;
    if let Some(Attributes::WorkflowExecutionCompletedEventAttributes(a)) = closed.attributes {
        let result = text_of(a.result.as_ref());
        app.observe(id, run_id, Effect::Returned { result });
    }
    Ok(())
}

/// If the payment `call` fails and another cluster takes over without it, it must never appear.
async fn give_up(
    app: &Application,
    id: &str,
    call: &str,
    payment: impl Future<Output = Result<(), Status>>,
) {
    let before = failover_version(app).await;
    let hurried = async {
        let paid = timeout(IMPATIENCE, payment).await;
        paid.unwrap_or_else(|_| Err(Status::deadline_exceeded("the caller gave up")))
    };
    if app.call(id, call, hurried).await.is_ok() {
        return;
    }
    sleep(ARRIVES_WITHIN).await;
    if before < failover_version(app).await {
        sleep(ARRIVES_WITHIN).await;
        let is_absent = match app.client.history(id, "", Whose::Any).await {
            Ok(events) => !events.iter().filter_map(payment_of).any(|one| one == call),
            Err(status) => status.code() == Code::NotFound,
        };
        if is_absent {
            let call = call.to_owned();
            app.observe(id, "", Effect::Absent { call });
        }
    }
}

async fn fill_wallet(app: &Application, id: &str) -> Result<(), Status> {
    let run_id = &start(app, id).await?;
    sleep(IDLE).await;
    let call = &format!("{id}-{IMPATIENT}");
    give_up(app, id, call, app.client.signal(id, call, call)).await;
    let call = &format!("{id}{LAST_PAYMENT}");
    app.call(id, call, app.client.signal(id, call, call))
        .await?;
    read_result(app, id, run_id).await
}

async fn rescue(app: &Application, id: &str) -> Result<(), Status> {
    let run_id = &start(app, id).await?;
    until("the worker has the payment", || async {
        let history = app.client.history(id, run_id, Whose::Any).await;
        history.is_ok_and(|events| FIRST_TASK_COMPLETED <= events.len() as i64)
    })
    .await?;
    sleep(IDLE).await;
    let call = &format!("terminate {id}");
    app.call(id, call, app.client.terminate(id, call)).await?;
    let call = &format!("reset {id}");
    let reset = app.client.reset(id, run_id, FIRST_TASK_COMPLETED, call);
    app.call(id, call, reset).await.map(drop)
}

async fn approve(app: &Application, id: &str, run_id: &str) -> Result<(), Status> {
    let is_started = |attempt| app.attempts.lock().contains(&(id.to_owned(), attempt));
    let mut api = app.client.connections().api();
    until("the first attempt", || ready(is_started(1))).await?;
    let call = &format!("fail {id}");
    let request = api::RespondActivityTaskFailedByIdRequest {
        namespace: app.client.namespace().to_owned(),
        workflow_id: id.to_owned(),
        activity_id: ACTIVITY_ID.to_owned(),
        failure: Some(Failure {
            message: call.clone(),
            failure_info: Some(super::worker::application_failure()),
            ..Default::default()
        }),
        ..Default::default()
    };
    let failed = api.respond_activity_task_failed_by_id(timed(request, CALL_TIMEOUT));
    app.call(id, call, failed).await?;
    until("the second attempt", || ready(is_started(2))).await?;
    let request = api::RespondActivityTaskCompletedByIdRequest {
        namespace: app.client.namespace().to_owned(),
        workflow_id: id.to_owned(),
        activity_id: ACTIVITY_ID.to_owned(),
        ..Default::default()
    };
    let completed = api.respond_activity_task_completed_by_id(timed(request, CALL_TIMEOUT));
    app.call(id, &format!("complete {id}"), completed).await?;
    read_result(app, id, run_id).await
}

/// Reads a history as it grows, as `temporal workflow execute` does.
async fn follow(app: &Application, id: &str, run_id: &str) -> Result<(), Status> {
    let mut token = Bytes::new();
    loop {
        (_, token) = app
            .client
            .next_events(id, run_id, token, Whose::Any)
            .await?;
        if token.is_empty() {
            return Ok(());
        }
    }
}

/// Terminates the workflows that wait for ever: rescued ones, and those of a failed journey. Waits
/// for the others, which need the worker.
pub(super) async fn end_open_workflows(app: &Application) {
    let calls = app.oracle.calls().into_iter();
    let mut ids = BTreeSet::from_iter(calls.map(|call| call.workflow_id));
    ids.retain(|id| id.starts_with(EFFECTS_PREFIX));
    let end = async |id: String| match Journey::of(&id) {
        Some(Journey::Wallet | Journey::Rescue | Journey::Approval) => end_workflow(app, id).await,
        // Ignore the result: the checkers report a workflow that stays open.
        _ => drop(timeout(WORKER_WITHIN, app.client.closing_event(&id, "", Whose::Any)).await),
    };
    futures::future::join_all(Vec::from_iter(ids.into_iter().map(end))).await;
}

async fn end_workflow(app: &Application, id: String) {
    let reason = "the drill has ended";
    while (app.client.terminate(&id, reason).await).is_err_and(|error| repeatable(&error)) {
        sleep(POLL_INTERVAL).await;
    }
}

/// Waits until the gateway reaches a cluster.
async fn failover_version(app: &Application) -> i64 {
    loop {
        match app.client.namespace_required().await {
            Ok(described) => return described.failover_version,
            Err(_) => sleep(POLL_INTERVAL).await,
        }
    }
}

async fn until<F: Future<Output = bool>>(what: &str, is_met: impl Fn() -> F) -> Result<(), Status> {
    let deadline = Instant::now() + WORKER_WITHIN;
    while !is_met().await {
        if deadline <= Instant::now() {
            return Err(Status::deadline_exceeded(format!(
                "timed out waiting for {what}"
            )));
        }
        sleep(POLL_INTERVAL).await;
    }
    Ok(())
}
