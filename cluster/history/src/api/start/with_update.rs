//! ExecuteMultiOperation, which is a start with an update. One transaction finds the run that takes the update, or makes
//! it with the update inside; then the call waits as an update does.

use std::time::Duration;

use proto_ids::RunKey;
use proto_messages::{
    meridian::history::v1 as internal,
    temporal::api::{
        enums::v1::{UpdateWorkflowExecutionLifecycleStage as Stage, WorkflowIdConflictPolicy},
        errordetails::v1::NamespaceNotActiveFailure,
        update::v1::Request as UpdateRequest,
        workflowservice::v1::{
            self as public,
            execute_multi_operation_response::{Response, response::Response as Of},
        },
    },
};
use tonic::{Code, Status};

use cluster_core::component::update::UpdateStage;
use cluster_rpc::status;
use cluster_shard::{CurrentRecord, DedupId, Shard, Txn};

use super::{StartParams, Started, answer, attach, decide, key, retried};
use crate::{
    api::{
        self,
        update::{Waited, answer as update_answer, wait},
    },
    change,
    engine::Engine,
    error::{self, HistoryError},
    message_waiters::MessageWaiter,
    repeats::identify_update,
};

/// How often the update is brought to a run before the caller has to come again.
const ATTEMPTS: usize = 10;

/// A call, with what is the same in all its attempts.
struct UpdateWithStart<'a> {
    engine: &'a Engine,
    shard: &'a Shard,
    key: &'a RunKey,
    start: &'a public::StartWorkflowExecutionRequest,
    update: &'a UpdateRequest,
    gateway_attempt: Option<internal::GatewayAttempt>,
}

/// The run that has the update, and the wait for the worker's answer.
struct Placed {
    started: Started,
    run: RunKey,
    waiter: MessageWaiter,
}

/// Serves the call.
pub async fn update_with_start(
    engine: &Engine,
    request: internal::ExecuteMultiOperationRequest,
    timeout: Option<Duration>,
) -> Result<public::ExecuteMultiOperationResponse, Status> {
    let start = api::required(request.start)?;
    let update_request = api::required(request.update)?;
    let wait_policy = update_request.wait_policy.unwrap_or_default();
    let mut update = api::required(update_request.request)?;
    let key = key(&request.namespace_id, &start.workflow_id)?;
    let shard = engine.shard_of(&key).await?;
    let update_id = &update.meta.clone().unwrap_or_default().update_id;
    let expected = &engine.expected_updates;
    let attempt = expected.resume(&key, update_id, request.gateway_attempt);
    identify_update(&mut update, attempt);
    let stage = if attempt.is_some_and(|attempt| attempt.is_draining) {
        Stage::Admitted
    } else {
        wait_policy.lifecycle_stage()
    };
    let call = UpdateWithStart {
        engine,
        shard: &shard,
        key: &key,
        start: &start,
        update: &update,
        gateway_attempt: attempt,
    };
    // The run that this call made, if it did: the answers of later attempts tell of it too.
    let mut is_new = false;
    let mut has_met_closing = false;
    for _ in 0..ATTEMPTS {
        let mut placed = call.place(timeout).await?;
        is_new |= placed.started.is_new;
        placed.started.is_new = is_new;
        let (run, waiter) = (&placed.run, &mut placed.waiter);
        let context = update.propagated_nexus_serialization_context.clone();
        let waited = wait(
            engine,
            &shard,
            run,
            call.update_id(),
            stage,
            waiter,
            context,
        )
        .await;
        let failed = match waited {
            Ok(Waited::Reached(reached)) => {
                expected.record(&key, update_id, attempt, reached.stage);
                let updated = update_answer(&start.namespace, run, &update, *reached);
                let started = answer::started(&shard, run, &start.namespace, placed.started);
                return Ok(both(started.await?, updated));
            }
            // The memory that held it is gone.
            Ok(Waited::Unknown) => continue,
            Ok(Waited::Closed(next)) if !next.is_empty() => {
                let text = "workflow operation can not be applied because workflow is closing";
                status::busy_workflow(text)
            }
            // The run was there before and ended without it: a new one can take it. Once, then the caller decides.
            Ok(Waited::Closed(_)) if !is_new && !has_met_closing => {
                has_met_closing = true;
                continue;
            }
            Ok(Waited::Closed(_)) => {
                let text = "workflow update was aborted by closing workflow";
                match is_new {
                    true => status::not_found(text),
                    false => Status::aborted(text),
                }
            }
            Err(refused) => refused,
        };
        let start = if is_new {
            Ok(())
        } else {
            Err(status::operation_aborted())
        };
        return Err(of_operation(failed, |failed| (start, Err(failed))));
    }
    Err(status::unavailable("workflow update was aborted"))
}

impl UpdateWithStart<'_> {
    fn update_id(&self) -> &str {
        self.update.meta.as_ref().map_or("", |m| &m.update_id)
    }

    /// Brings the update to the run that is there, or to a new one.
    async fn place(&self, timeout: Option<Duration>) -> Result<Placed, Status> {
        let _in_flight = self.engine.admit_start(timeout)?;
        let mut params = StartParams::new(
            self.engine,
            self.key.clone(),
            self.start.clone(),
            None,
            WorkflowIdConflictPolicy::Fail,
            self.gateway_attempt,
        );
        let decide = async |txn: &mut Txn| {
            let found = match txn.current().await? {
                Some(current) => self.update_existing(txn, &params, &current).await?,
                None => None,
            };
            let started = match found {
                Some(Ok(started)) => started,
                Some(Err(refused)) => return Ok(Err(refused)),
                None => {
                    params.update = Some(self.update.clone());
                    decide(txn, Box::new(params)).await?
                }
            };
            let run = RunKey {
                run_id: started.run_id.clone(),
                ..self.key.clone()
            };
            // Before the run is unlocked, and so before a worker can have it.
            let waiter = self.engine.message_waiters.wait(&run, self.update_id());
            Ok(Ok(Placed {
                started,
                run,
                waiter,
            }))
        };
        let (namespace_id, workflow_id) = (&self.key.namespace_id, &self.key.workflow_id);
        let ended = self.shard.transact(namespace_id, workflow_id, decide).await;
        let aborted = || Err(status::operation_aborted());
        match ended {
            Ok(Ok(placed)) => Ok(placed),
            Ok(Err(refused)) => {
                let refused = error::status(refused, self.key);
                Err(of_operation(refused, |refused| (aborted(), Err(refused))))
            }
            Err(refused) => {
                let refused = error::status(refused.into(), self.key);
                Err(of_operation(refused, |refused| (Err(refused), aborted())))
            }
        }
    }

    /// Updates the run that has the id, when the call may use it: it knows the update already, or this very call made
    /// it, or the conflict policy allows it. `None` leaves the run to the rules of a start.
    async fn update_existing(
        &self,
        txn: &mut Txn,
        params: &StartParams,
        current: &CurrentRecord,
    ) -> Result<Option<Result<Started, HistoryError>>, HistoryError> {
        let id = DedupId::Update(self.update);
        if let Some(started) = retried::in_earlier_run(txn, params, id).await? {
            return Ok(Some(Ok(started)));
        }
        let Some(ms) = txn.peek(&current.run_id).await? else {
            return Ok(None);
        };
        let stage = ms.update_stage(self.update_id());
        let is_known = matches!(stage, UpdateStage::Admitted | UpdateStage::Accepted);
        let is_repeated = params.policies.request_id == current.request_id;
        let uses_existing = params.policies.conflict == WorkflowIdConflictPolicy::UseExisting;
        let started = Started::existing(current, false);
        if matches!(stage, UpdateStage::Completed { .. }) {
            return Ok(Some(Ok(started)));
        }
        if !ms.is_running() || !(is_known || is_repeated || uses_existing) {
            return Ok(None);
        }
        let request = self.update.clone().into();
        if let Err(refused) = change::apply_in_txn(txn, &current.run_id, request).await {
            return match refused {
                HistoryError::Refused(_) => Ok(Some(Err(refused))),
                other => Err(other),
            };
        }
        if uses_existing && !is_repeated {
            attach(txn, params, current).await?;
        }
        Ok(Some(Ok(started)))
    }
}

/// The status of the whole call when one operation was refused. What says where or when to call again stays as it is:
/// those on the way back act on it.
fn of_operation(
    refused: Status,
    ends: impl FnOnce(Status) -> (Result<(), Status>, Result<(), Status>),
) -> Status {
    let is_routing = match refused.code() {
        Code::Unavailable | Code::Internal | Code::DataLoss => true,
        Code::Aborted => !refused.details().is_empty(),
        _ => status::decode_detail::<NamespaceNotActiveFailure>(&refused).is_some(),
    };
    if is_routing {
        return refused;
    }
    let (start, update) = ends(refused);
    status::update_with_start(start, update)
}

fn both(
    start: public::StartWorkflowExecutionResponse,
    update: public::UpdateWorkflowExecutionResponse,
) -> public::ExecuteMultiOperationResponse {
    let responses = [Of::StartWorkflow(start), Of::UpdateWorkflow(update)];
    public::ExecuteMultiOperationResponse {
        responses: responses.map(|of| Response { response: Some(of) }).into(),
    }
}
