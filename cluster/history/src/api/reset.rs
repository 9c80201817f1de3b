//! ResetWorkflowExecution: a run that shares its beginning with another one takes its place. History is
//! read first, outside the run's lock; the transaction checks that nothing was added meanwhile, ends the
//! current run and makes the new one.

use std::collections::BTreeSet;

use prost::Message;
use proto_ids::{EventId, RunId, RunKey};
use proto_messages::{
    meridian::history::v1::ResetWorkflowExecutionRequest,
    temporal::api::{
        enums::v1::{ResetReapplyExcludeType, ResetReapplyType},
        history::v1::HistoryEvent,
        workflow::v1::{PostResetOperation, post_reset_operation::Variant},
        workflowservice::v1 as public,
    },
};
use tonic::Status;

use cluster_core::{
    BranchToken, EventBatch, MutableState, NewRun, Request, Reset,
    component::{
        close::Terminate,
        signal::{Signal, UpdateWorkflowOptions},
    },
};
use cluster_rpc::status;
use cluster_shard::{
    CurrentChange, DedupId, OwnedDecisionContext, PossibleDuplicate, Shard, ShardError, Txn,
    TxnError,
};

use crate::{
    api,
    change::{self, IDENTITY, RESETTER},
    engine::Engine,
    error::{self, HistoryError},
    events, repeats,
};

/// Runs may be written to while their history is read; after so many attempts the caller tries again.
const ATTEMPTS: usize = 10;
/// Limit on the events that a reset reapplies from the runs after the base. They become one history
/// batch, which has to fit in one replication message.
const REAPPLIED_BYTES_MAX: usize = 64 << 20;

/// History as it was read, and how far each run went then.
struct Found {
    base: RunKey,
    kept: Vec<EventBatch>,
    later: Vec<HistoryEvent>,
    /// The next event id of the base and, if other runs continued it, of the last of them.
    read: Vec<(RunId, EventId)>,
}

/// The extent of a run's history.
struct Extent {
    key: RunKey,
    branch: BranchToken,
    next_event_id: EventId,
    new_run_id: RunId,
}

/// How a transaction that made nothing ended.
enum Stop {
    /// A run was written to since it was read.
    Stale,
    Failed(HistoryError),
}

/// Serves the call.
pub async fn reset(
    engine: &Engine,
    request: ResetWorkflowExecutionRequest,
) -> Result<public::ResetWorkflowExecutionResponse, Status> {
    let api_request = api::required(request.request)?;
    let key = api::run_key(
        &request.namespace_id,
        api_request.workflow_execution.as_ref(),
    )?;
    let shard = engine.shard_of(&key).await?;
    let id = DedupId::Start(&api_request.request_id);
    let attempts = repeats::of_gateway(request.gateway_attempt, engine.now());
    let duplicate = attempts.map(|attempts| PossibleDuplicate { id, attempts });
    for _ in 0..ATTEMPTS {
        let params = reset_params(&api_request, RunId::default());
        let found = match read(&shard, &key, &params).await {
            Err(error) if duplicate.is_none() => return Err(error),
            // A repeat needs no base, which may have changed since the first attempt.
            found => found,
        };
        let decide = async |txn: &mut Txn| {
            if let Some(run_id) = made_before(txn, &key, &api_request.request_id, duplicate).await?
            {
                return Ok((None, run_id));
            }
            let found = found.map_err(|error| Stop::Failed(HistoryError::Status(error)))?;
            decide(txn, found, &api_request).await
        };
        let ended = shard
            .transact(&key.namespace_id, &key.workflow_id, decide)
            .await;
        match ended {
            Ok((old, run_id)) => {
                if let Some(old) = old {
                    engine.queries.unblock(&RunKey { run_id: old, ..key });
                }
                return Ok(public::ResetWorkflowExecutionResponse {
                    run_id: run_id.into(),
                });
            }
            Err(TxnError::Decided(Stop::Stale)) => {}
            Err(error) => {
                let error = error.map(|stop| match stop {
                    Stop::Stale => HistoryError::Busy("Workflow is busy.".to_owned()),
                    Stop::Failed(error) => error,
                });
                return Err(error::status(error.into(), &key));
            }
        }
    }
    Err(status::busy_workflow("Workflow is busy."))
}

/// Reads what the new run keeps, and what came after, of the base and of the runs that continued it.
async fn read(shard: &Shard, key: &RunKey, reset: &Reset) -> Result<Found, Status> {
    let finish = reset.finish_event_id;
    let extent = extent(shard, key).await?;
    let base = extent.key.clone();
    if finish <= EventId::new(1) || finish >= extent.next_event_id {
        let text = "Workflow task finish ID must be > 1 && <= workflow last event ID.";
        return Err(status::invalid_argument(text));
    }
    let first = EventId::new(1);
    let kept = events::all(shard, &base, &extent.branch, first, finish).await?;
    let later = events::all(shard, &base, &extent.branch, finish, extent.next_event_id).await?;
    let mut found = Found {
        base,
        kept: kept
            .into_iter()
            .map(|events| EventBatch { events })
            .collect(),
        later: later.into_iter().flatten().collect(),
        read: vec![(extent.key.run_id.clone(), extent.next_event_id)],
    };
    read_chain(shard, extent.new_run_id, reset, &mut found).await?;
    Ok(found)
}

/// Adds the events to reapply from the run `next` and from every run that continued it.
async fn read_chain(
    shard: &Shard,
    mut next: RunId,
    reset: &Reset,
    found: &mut Found,
) -> Result<(), Status> {
    // Replicated histories are input, so the chain can contain a cycle.
    let mut visited = BTreeSet::from([found.base.run_id.clone()]);
    let (mut last, mut bytes) = (None, 0);
    while !next.is_empty() && visited.insert(next.clone()) {
        let key = RunKey {
            run_id: next,
            ..found.base.clone()
        };
        let extent = match extent(shard, &key).await {
            Ok(extent) => extent,
            // A deleted run ends the chain, because only that run names its successor.
            Err(error) if error.code() == tonic::Code::NotFound => break,
            Err(error) => return Err(error),
        };
        let until = extent.next_event_id;
        let batches = events::all(shard, &key, &extent.branch, EventId::new(1), until).await?;
        for event in batches.into_iter().flatten().filter(|e| reset.reapplies(e)) {
            bytes += event.encoded_len();
            found.later.push(event);
        }
        if bytes > REAPPLIED_BYTES_MAX {
            return Err(status::failed_precondition(format!(
                "cannot reset to run {}: the runs that continued it have more than {} MiB of events \
                 to reapply. Reset to a later run, or exclude signals and updates from reapplication.",
                found.base.run_id,
                REAPPLIED_BYTES_MAX >> 20
            )));
        }
        last = Some((key.run_id, until));
        next = extent.new_run_id;
    }
    found.read.extend(last);
    Ok(())
}

async fn extent(shard: &Shard, key: &RunKey) -> Result<Extent, Status> {
    let look = |ms: &MutableState| Extent {
        key: ms.key.clone(),
        branch: ms.versions.current().branch.clone(),
        next_event_id: ms.execution_info.next_event_id,
        new_run_id: ms.execution_info.new_run_id.clone(),
    };
    shard
        .read(key, look)
        .await
        .map_err(|e| error::status(e.into(), key))
}

/// Returns the run that an earlier attempt of this reset has made.
async fn made_before(
    txn: &mut Txn,
    key: &RunKey,
    request_id: &str,
    duplicate: Option<PossibleDuplicate<'_>>,
) -> Result<Option<RunId>, ShardError> {
    if let Some(current) = txn.current().await?
        && !request_id.is_empty()
        && current.request_id == request_id
    {
        return Ok(Some(current.run_id));
    }
    let Some(request) = duplicate else {
        return Ok(None);
    };
    match Box::pin(txn.earlier_taker(key, request)).await? {
        None => Box::pin(txn.shard().deleted_taker(key, request)).await,
        earlier => Ok(earlier),
    }
}

/// The run that was ended, if any, and the new one.
async fn decide(
    txn: &mut Txn,
    found: Found,
    api_request: &public::ResetWorkflowExecutionRequest,
) -> Result<(Option<RunId>, RunId), Stop> {
    let current = txn.current().await?;
    for (run_id, next) in &found.read {
        if txn
            .peek(run_id)
            .await?
            .map(|ms| ms.execution_info.next_event_id)
            != Some(*next)
        {
            return Err(Stop::Stale);
        }
    }
    // The current run ends before the new one begins; other clusters order the two by that.
    let ending = txn.decision_context();
    let mut new = make(txn, found.base.clone(), found, api_request).await?;
    if let Some(current) = &current {
        new.mutable_state.follow(&current.run_id);
    }
    let new_run_id = new.mutable_state.key.run_id.clone();
    let mut ended = None;
    if let Some(current) = current
        && end(txn, &ending, &current.run_id, api_request).await?
    {
        ended = Some(current.run_id);
    }
    txn.insert(
        new.mutable_state,
        new.events,
        new.tasks,
        CurrentChange::Become,
    )?;
    Ok((ended, new_run_id))
}

async fn make(
    txn: &mut Txn,
    base: RunKey,
    mut found: Found,
    api_request: &public::ResetWorkflowExecutionRequest,
) -> Result<NewRun, Stop> {
    let context = txn.decision_context();
    let ctx = context.borrowed();
    let reset = reset_params(api_request, change::new_run_id(&ctx));
    // The last run's buffered events were acknowledged, but are not in its history yet.
    if let [_, (last, _)] = &found.read[..]
        && let Some(ms) = txn.peek(last).await?
    {
        let buffered = ms
            .unwritten_events()
            .iter()
            .filter(|event| reset.reapplies(event));
        found.later.extend(buffered.cloned());
    }
    let Some(ms) = txn.run(&base.run_id).await? else {
        return Err(Stop::Stale);
    };
    let mut new = MutableState::reset(ms, found.kept, found.later, &reset, &ctx)
        .map_err(|refusal| Stop::Failed(HistoryError::Refused(refusal)))?;
    let context = txn.decision_context();
    for operation in &api_request.post_reset_operations {
        let asked = after_reset(operation, api_request)?;
        let done = new.mutable_state.handle(asked, &context.borrowed());
        let done = done.map_err(|refusal| Stop::Failed(HistoryError::Refused(refusal)))?;
        new.events.extend(done.events);
        new.tasks.extend(done.tasks);
    }
    if let Some(ms) = txn.run(&base.run_id).await?
        && let Some(transition) = ms.replaced_by(&reset.new_run_id, &context.borrowed())
    {
        txn.put(&base.run_id, transition)?;
    }
    Ok(new)
}

/// Ends the current run if it is open.
async fn end(
    txn: &mut Txn,
    ending: &OwnedDecisionContext,
    run_id: &RunId,
    api_request: &public::ResetWorkflowExecutionRequest,
) -> Result<bool, Stop> {
    let is_open = txn
        .peek(run_id)
        .await?
        .is_some_and(MutableState::is_running);
    if is_open {
        let request = Terminate {
            reason: api_request.reason.clone(),
            identity: RESETTER.to_owned(),
            ..Default::default()
        };
        change::apply_in_txn_at(txn, ending, run_id, request.into())
            .await
            .map_err(Stop::Failed)?;
    }
    Ok(is_open)
}

fn reset_params(api_request: &public::ResetWorkflowExecutionRequest, new_run_id: RunId) -> Reset {
    let exclude = api_request
        .reset_reapply_exclude_types
        .iter()
        .filter_map(|t| ResetReapplyExcludeType::try_from(*t).ok());
    // The older way to say the same.
    let also: &[_] = match api_request.reset_reapply_type() {
        ResetReapplyType::Signal => &[ResetReapplyExcludeType::Update],
        ResetReapplyType::None => &[
            ResetReapplyExcludeType::Signal,
            ResetReapplyExcludeType::Update,
        ],
        ResetReapplyType::Unspecified | ResetReapplyType::AllEligible => &[],
    };
    Reset {
        new_run_id,
        finish_event_id: EventId::new(api_request.workflow_task_finish_event_id),
        reason: api_request.reason.clone(),
        request_id: api_request.request_id.clone(),
        identity: if api_request.identity.is_empty() {
            IDENTITY.to_owned()
        } else {
            api_request.identity.clone()
        },
        exclude: exclude.chain(also.iter().copied()).collect(),
    }
}

fn after_reset(
    operation: &PostResetOperation,
    api_request: &public::ResetWorkflowExecutionRequest,
) -> Result<Request, Stop> {
    match &operation.variant {
        Some(Variant::UpdateWorkflowOptions(update)) => Ok(UpdateWorkflowOptions {
            options: update
                .workflow_execution_options
                .clone()
                .unwrap_or_default(),
            paths: update.update_mask.clone().unwrap_or_default().paths,
            identity: api_request.identity.clone(),
        }
        .into()),
        Some(Variant::SignalWorkflow(signal)) => Ok(Signal {
            name: signal.signal_name.clone(),
            input: signal.input.clone(),
            header: signal.header.clone(),
            identity: api_request.identity.clone(),
            ..Signal::default()
        }
        .into()),
        None => {
            let text = "this post-reset operation is not supported";
            Err(Stop::Failed(HistoryError::Status(status::unimplemented(
                text,
            ))))
        }
    }
}

impl From<cluster_shard::ShardError> for Stop {
    fn from(error: cluster_shard::ShardError) -> Self {
        Self::Failed(error.into())
    }
}
