//! StartWorkflowExecution, SignalWithStartWorkflowExecution and update-with-start: one transaction on the workflow id looks at
//! the current run, lets the id policies decide, and makes the new run, together with the end of the run
//! it replaces.

mod answer;
mod orphan;
mod policy;
mod retried;
mod with_update;

use std::time::Duration;

use proto_ids::{RunId, RunKey};
use proto_messages::{
    meridian::history::v1 as internal,
    temporal::api::{
        enums::v1::{EventType, WorkflowExecutionStatus, WorkflowIdConflictPolicy},
        update::v1::Request as UpdateRequest,
        workflowservice::v1 as public,
    },
    temporal::server::api::history::v1::VersionHistoryItem,
    time::duration_from_proto,
};
use tonic::Status;

use cluster_core::{
    MutableState, Start, VersionItem,
    component::{
        close::Terminate,
        signal::{Attach, Signal, SignalWithStart},
        start::Parent,
        versioning::check_override,
    },
    payload,
};
use cluster_rpc::status;
use cluster_shard::{CurrentChange, CurrentRecord, DedupId, OtherAttempts, Shard, Txn};

use crate::{
    api, change,
    engine::Engine,
    error::{self, HistoryError},
    poll::{Extent, TaskView},
    repeats, settings,
};
use policy::StartAction;
pub use with_update::update_with_start;

/// The parameters of a start, from whichever call it came.
struct StartParams {
    key: RunKey,
    start: Start,
    policies: policy::IdPolicies,
    /// Set for signal-with-start.
    signal: Option<Signal>,
    /// Set for update-with-start.
    update: Option<UpdateRequest>,
    /// The current branch of the parent's history, for a child.
    parent_branch: Vec<VersionItem>,
    /// Runs of one id keep a least interval.
    is_paced: bool,
    /// Set if another attempt of the call may have taken effect.
    other_attempts: Option<OtherAttempts>,
}

/// How a start ended.
struct Started {
    run_id: RunId,
    first_run_id: RunId,
    is_new: bool,
    /// The call was served before; the answer is the same.
    is_repeated: bool,
    /// The call is attached to a run that was there before it, under this request id.
    attached_request_id: Option<String>,
    status: WorkflowExecutionStatus,
    /// The first workflow task, when the caller gets it at once.
    task: Option<TaskView>,
}

/// Serves StartWorkflowExecution, for clients and for parents.
pub async fn start(
    engine: &Engine,
    request: internal::StartWorkflowExecutionRequest,
    timeout: Option<Duration>,
) -> Result<public::StartWorkflowExecutionResponse, Status> {
    let is_gateway_repeat = request
        .gateway_attempt
        .is_some_and(|attempt| attempt.is_repeat);
    let api_request = api::required(request.request)?;
    // A child's start is part of work that has begun.
    let _in_flight = match request.parent {
        None => engine.admit_start(timeout)?,
        Some(_) => None,
    };
    let key = key(&request.namespace_id, &api_request.workflow_id)?;
    let namespace = api_request.namespace.clone();
    let backoff = request
        .first_workflow_task_backoff
        .as_ref()
        .map(|d| duration_from_proto(Some(d)));
    let wants_eager = api_request.request_eager_execution && request.parent.is_none();
    let mut params = StartParams::new(
        engine,
        key,
        api_request,
        backoff,
        WorkflowIdConflictPolicy::Fail,
        request.gateway_attempt,
    );
    params.add_repeat(request.task_repeat);
    if let Some(mut parent_execution) = request.parent {
        params.start.versioning = parent_execution.versioning.take();
        params.parent_branch = branch(&parent_execution);
        params.start.time_skipping = parent_execution.time_skipping;
        params.start.parent = Some(parent(parent_execution));
    }
    params.start.eager &= wants_eager;
    params.start.activity = request.activity.map(Box::new);
    params.start.operation = request.operation;
    params.is_paced &= params.start.activity.is_none() && params.start.operation.is_none();
    let params_key = params.key.clone();
    let shard = engine.shard_of(&params_key).await?;
    let mut started = run(engine, &shard, Box::new(params)).await?;
    if started.is_repeated && wants_eager {
        started.task = Box::pin(answer::first_task(&shard, &params_key, &started.run_id)).await?;
    }
    // The client has never seen the response of the attempt that created the run.
    started.is_new |= started.is_repeated && is_gateway_repeat;
    answer::started(&shard, &params_key, &namespace, started).await
}

/// Serves SignalWithStartWorkflowExecution.
pub async fn signal_with_start(
    engine: &Engine,
    request: internal::SignalWithStartWorkflowExecutionRequest,
    timeout: Option<Duration>,
) -> Result<public::SignalWithStartWorkflowExecutionResponse, Status> {
    let mut api_request = api::required(request.request)?;
    let _in_flight = engine.admit_start(timeout)?;
    let key = key(&request.namespace_id, &api_request.workflow_id)?;
    let signal = Signal {
        name: std::mem::take(&mut api_request.signal_name),
        input: api_request.signal_input.take(),
        header: api_request.header.clone(),
        identity: api_request.identity.clone(),
        request_id: api_request.request_id.clone(),
        links: api_request.links.clone(),
        ..Signal::default()
    };
    let namespace = api_request.namespace.clone();
    let request_id = api_request.request_id.clone();
    let use_existing = WorkflowIdConflictPolicy::UseExisting;
    let mut params = StartParams::new(
        engine,
        key,
        answer::start_request(api_request),
        None,
        use_existing,
        request.gateway_attempt,
    );
    params.add_repeat(request.task_repeat);
    params.signal = Some(signal);
    let shard = engine.shard_of(&params.key).await?;
    let key = params.key.clone();
    let started = run(engine, &shard, Box::new(params)).await?;
    let signal_link = api::link::to_request(
        &key,
        &started.run_id,
        &namespace,
        request_id,
        EventType::WorkflowExecutionSignaled,
    );
    Ok(public::SignalWithStartWorkflowExecutionResponse {
        signal_link: Some(signal_link),
        run_id: started.run_id.into(),
        first_execution_run_id: started.first_run_id.into(),
        started: started.is_new || started.is_repeated,
    })
}

async fn run(engine: &Engine, shard: &Shard, params: Box<StartParams>) -> Result<Started, Status> {
    let key = params.key.clone();
    let schedule = &params.start.request.cron_schedule;
    if !schedule.is_empty() {
        // Before the id policies, which may answer with a run that is there already.
        cluster_core::cron::validate(schedule, engine.now()).map_err(status::invalid_argument)?;
    }
    let decide = async |txn: &mut Txn| decide(txn, params).await;
    let ended = shard
        .transact(&key.namespace_id, &key.workflow_id, decide)
        .await;
    ended.map_err(|e| error::status(e.into(), &key))
}

async fn decide(txn: &mut Txn, mut params: Box<StartParams>) -> Result<Started, HistoryError> {
    let id = DedupId::Start(&params.policies.request_id);
    if let Some(started) = retried::in_earlier_run(txn, &params, id).await? {
        return Ok(started);
    }
    let Some(current) = txn.current().await? else {
        return make(txn, *params, None);
    };
    if let Some(started) = retried::find(txn, &params, &current).await? {
        return Ok(started);
    }
    let mut action = policy::start_action(&params.policies, &current, &params.key);
    if params.is_paced {
        action = policy::paced(
            action,
            &current,
            &params.key,
            &txn.decision_context().borrowed(),
        );
    }
    match action {
        StartAction::Create => make(txn, *params, Some(&current)),
        StartAction::Deduplicate => Ok(Started::existing(&current, true)),
        StartAction::UseExisting => {
            check_unused_override(txn, &params)?;
            if params.signal.is_some() {
                Box::pin(signal_existing(txn, *params, &current)).await
            } else {
                attach(txn, &params, &current).await
            }
        }
        StartAction::TerminateExisting => {
            params.key.run_id = change::new_run_id(&txn.decision_context().borrowed());
            end_existing(txn, &params, &current).await?;
            make(txn, *params, Some(&current))
        }
        StartAction::Reject(_) if orphan::end(txn, &params, &current).await? => {
            make(txn, *params, Some(&current))
        }
        StartAction::Reject(status) | StartAction::Later(status) => {
            Err(HistoryError::Status(*status))
        }
    }
}

/// Makes the new run.
fn make(
    txn: &mut Txn,
    params: StartParams,
    previous: Option<&CurrentRecord>,
) -> Result<Started, HistoryError> {
    let StartParams {
        key,
        mut start,
        signal,
        update,
        ..
    } = params;
    let context = txn.decision_context();
    let ctx = context.borrowed();
    let run_id = match key.run_id.is_empty() {
        true => change::new_run_id(&ctx),
        false => key.run_id.clone(),
    };
    start.key = RunKey {
        run_id: run_id.clone(),
        ..key
    };
    start.signal = signal;
    let (mut ms, transition) = MutableState::start(start, &ctx).map_err(HistoryError::Refused)?;
    if let Some(previous) = previous {
        ms.follow(&previous.run_id);
    }
    if let Some(update) = update {
        // It waits in memory for the first workflow task, so there is nothing of it to store.
        ms.handle(update, &ctx).map_err(HistoryError::Refused)?;
    }
    let task = ms
        .execution_info
        .workflow_task
        .as_ref()
        .filter(|t| t.started_event_id.get() > 0);
    let started = Started {
        task: task.map(|t| TaskView::started(&ms, t, Extent::Full, Vec::new())),
        first_run_id: ms.start.first_run_id.clone(),
        run_id,
        is_new: true,
        is_repeated: false,
        attached_request_id: None,
        status: WorkflowExecutionStatus::Running,
    };
    txn.insert(
        ms,
        transition.events,
        transition.tasks,
        CurrentChange::Become,
    )?;
    Ok(started)
}

/// An open run ignores the override, but a request must not succeed only while a run is open.
fn check_unused_override(txn: &Txn, params: &StartParams) -> Result<(), HistoryError> {
    let request = &params.start.request;
    if let (Some(given), Some(queue)) = (&request.versioning_override, &request.task_queue) {
        let context = txn.decision_context();
        check_override(given, &queue.name, &context.borrowed().limits.deployments)
            .map_err(HistoryError::Refused)?;
    }
    Ok(())
}

async fn signal_existing(
    txn: &mut Txn,
    params: StartParams,
    current: &CurrentRecord,
) -> Result<Started, HistoryError> {
    let signal = SignalWithStart(params.signal.unwrap_or_default());
    change::apply_in_txn(txn, &current.run_id, signal.into()).await?;
    Ok(Started::existing(current, false))
}

/// Uses the run that is open, and attaches to it what the caller wants attached.
async fn attach(
    txn: &mut Txn,
    params: &StartParams,
    current: &CurrentRecord,
) -> Result<Started, HistoryError> {
    let request = &params.start.request;
    let Some(options) = &request.on_conflict_options else {
        return Ok(Started::existing(current, false));
    };
    let request_id = match options.attach_request_id {
        true => request.request_id.clone(),
        false => String::new(),
    };
    let links = match options.attach_links {
        true => request.links.clone(),
        false => Vec::new(),
    };
    let callbacks = match options.attach_completion_callbacks {
        true => request.completion_callbacks.clone(),
        false => Vec::new(),
    };
    let started = match request_id.is_empty() {
        true => Started::existing(current, false),
        false => Started::attached(current, &request_id),
    };
    let attach = Attach {
        request_id,
        links,
        callbacks,
    };
    change::apply_in_txn(txn, &current.run_id, attach.into()).await?;
    Ok(started)
}

async fn end_existing(
    txn: &mut Txn,
    params: &StartParams,
    current: &CurrentRecord,
) -> Result<(), HistoryError> {
    let reason = match params.policies.is_old_terminate {
        true => "TerminateIfRunning WorkflowIdReusePolicy Policy",
        false => "TerminateExisting WorkflowIdConflictPolicy",
    };
    let terminate = Terminate {
        reason: reason.to_owned(),
        details: Some(payload::text(&format!(
            "terminated by new runID: {}",
            params.key.run_id
        ))),
        identity: change::IDENTITY.to_owned(),
        ..Default::default()
    };
    change::apply_in_txn(txn, &current.run_id, terminate.into()).await?;
    Ok(())
}

impl StartParams {
    fn new(
        engine: &Engine,
        key: RunKey,
        request: public::StartWorkflowExecutionRequest,
        backoff: Option<Duration>,
        default_conflict: WorkflowIdConflictPolicy,
        attempt: Option<internal::GatewayAttempt>,
    ) -> Self {
        let policies = policy::IdPolicies::of(&request, default_conflict);
        let is_paced =
            (engine.deps.settings).get_for_namespace(&settings::PACED_IDS, &request.namespace);
        let holds_tasks = || {
            let namespace = engine.deps.registry.by_id(&key.namespace_id);
            namespace.is_some_and(|namespace| namespace.holds_tasks())
        };
        let start = Start {
            attempt: 1,
            first_workflow_task_backoff: backoff.unwrap_or_default(),
            eager: request.request_eager_execution
                && !holds_tasks()
                && (engine.deps.settings)
                    .get_for_namespace(&namespaces::limits::EAGER_START, &request.namespace),
            request: Box::new(request),
            ..Start::default()
        };
        Self {
            key,
            start,
            policies,
            signal: None,
            update: None,
            parent_branch: Vec::new(),
            is_paced,
            other_attempts: repeats::of_gateway(attempt, engine.now()),
        }
    }

    fn add_repeat(&mut self, repeat: Option<internal::TaskRepeat>) {
        self.other_attempts = self.other_attempts.or(repeats::of_task(repeat));
    }
}

impl Started {
    fn existing(current: &CurrentRecord, is_repeated: bool) -> Self {
        let status = WorkflowExecutionStatus::try_from(current.status).unwrap_or_default();
        Self {
            run_id: current.run_id.clone(),
            first_run_id: current.first_run_id.clone(),
            is_new: false,
            is_repeated,
            attached_request_id: None,
            status,
            task: None,
        }
    }

    fn attached(current: &CurrentRecord, request_id: &str) -> Self {
        Self {
            attached_request_id: Some(request_id.to_owned()),
            ..Self::existing(current, false)
        }
    }
}

fn key(namespace_id: &str, workflow_id: &str) -> Result<RunKey, Status> {
    if workflow_id.is_empty() {
        return Err(status::invalid_argument(
            "WorkflowId is not set on request.",
        ));
    }
    Ok(RunKey::new(namespace_id, workflow_id, ""))
}

fn branch(parent: &internal::ParentExecution) -> Vec<VersionItem> {
    let items = parent.version_history_items.iter();
    let item = |item: &VersionHistoryItem| VersionItem {
        event_id: item.event_id.into(),
        version: item.version.into(),
    };
    items.map(item).collect()
}

fn parent(parent: internal::ParentExecution) -> Parent {
    let execution = parent.execution.unwrap_or_default();
    Parent {
        key: RunKey::new(parent.namespace_id, execution.workflow_id, execution.run_id),
        namespace: parent.namespace,
        initiated_event_id: parent.initiated_event_id.into(),
        initiated_event_version: parent.initiated_event_version,
        root: parent.root_execution,
    }
}
