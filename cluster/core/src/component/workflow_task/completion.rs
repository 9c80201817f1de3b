//! A worker completes a workflow task. All commands are checked before the first event is written, so a
//! bad one costs nothing but the workflow task.

use cluster_deployments::version;
use proto_ids::EventId;
use proto_messages::temporal::api::{
    command::v1::command::Attributes as Command,
    common::v1::WorkerVersionStamp,
    deployment::v1::{WorkerDeploymentOptions, WorkerDeploymentVersion},
    enums::v1::{TimeoutType, VersioningBehavior, WorkerVersioningMode, WorkflowTaskFailedCause},
    failure::v1::Failure,
    history::v1::WorkflowTaskCompletedEventAttributes,
    workflowservice::v1::RespondWorkflowTaskCompletedRequest,
};

use super::{
    Sticky,
    attempt::{self, Failed},
    request::{self, Token},
    speculative::is_discardable,
};
use crate::{
    CacheEpoch, Durability, MutableState, Refusal, Reply,
    command::{CommandError, Commands},
    component::{activity, close},
    decision::Decision,
    event::Attributes,
    limits::{SERVER, server_failure},
    request::Decide,
};

/// Request id of a workflow task that is started with the answer to a completion.
const INLINE_START: &str = "request-from-RespondWorkflowTaskCompleted";

/// A worker completes the workflow task with commands.
#[derive(Clone, Debug)]
pub struct CompleteWorkflowTask {
    /// Event it was scheduled with.
    pub scheduled_event_id: EventId,
    /// Event it was started with.
    pub started_event_id: EventId,
    /// Attempt of the token.
    pub attempt: i32,
    /// The public request.
    pub request: Box<RespondWorkflowTaskCompletedRequest>,
    /// A query waits: schedule nothing for it, but do not count it as heartbeat either.
    pub queries_pending: bool,
    /// The run's epoch, which the worker's cached copy has from now on.
    pub cache_epoch: CacheEpoch,
}

impl CompleteWorkflowTask {
    fn token(&self) -> Token {
        Token {
            scheduled_event_id: self.scheduled_event_id,
            started_event_id: self.started_event_id,
            attempt: self.attempt,
        }
    }

    /// Refuses it unless the worker still holds the task.
    pub fn check(&self, ms: &MutableState) -> Result<(), Refusal> {
        self.token().check(ms).map(drop)
    }
}

impl Decide for CompleteWorkflowTask {
    fn decide(self, decision: &mut Decision<'_>) -> Result<(), Refusal> {
        complete(decision, self)
    }
}

/// A completion whose pages are larger than may be kept. The run ends: another attempt would send the same commands.
#[derive(Clone, Debug)]
pub struct OversizedCompletion(pub CompleteWorkflowTask);

impl Decide for OversizedCompletion {
    fn decide(self, decision: &mut Decision<'_>) -> Result<(), Refusal> {
        self.0.check(decision.ms)?;
        let text = "workflow task completion buffer size exceeds the per-workflow limit";
        let mut bad = CommandError::new(WorkflowTaskFailedCause::RequestTooLarge, text);
        bad.terminate = true;
        refuse(decision, bad, &self.0.request)
    }
}

fn complete(decision: &mut Decision<'_>, completion: CompleteWorkflowTask) -> Result<(), Refusal> {
    let task = completion.token().check(decision.ms)?;
    let (mut request, queries_pending) = (*completion.request, completion.queries_pending);
    let original_scheduled_time = task.original_scheduled_time;
    if decision.ms.is_paused() && request.force_create_new_workflow_task {
        let text = "Workflow is paused and force create new workflow task is not allowed.";
        return Err(Refusal::Precondition(text.into()));
    }
    let dropped = is_discardable(decision.ms, &request);
    withhold_from_other_version(decision.ms, &mut request, dropped);
    let commands = Commands::take(&mut request)?;
    if let Err(bad) = commands.check(decision.ms, decision.ctx) {
        return refuse(decision, bad, &request);
    }
    if !commands.close_run() {
        decision.ms.check_room(decision.ctx.limits)?;
        decision.ms.check_size(decision.ctx.limits)?;
    }
    let only_heartbeats =
        request.force_create_new_workflow_task && commands.is_empty() && !queries_pending;
    let limit = decision.ctx.limits.workflow_task_heartbeat_timeout;
    if only_heartbeats && decision.now() > original_scheduled_time.plus(limit) {
        return end_heartbeats(decision);
    }
    let completed = if dropped {
        decision.drop_speculative();
        decision.durability = Durability::WriteBehind;
        0
    } else {
        write_transient(decision)?;
        write_completed(decision, &mut request)?
    };
    keep_sticky(decision, &mut request, completion.cache_epoch);
    let mut done = commands.write(decision, completed, &request.identity)?;
    let buffered = decision.flush_buffered_events();
    let mut new_task_started = false;
    let mut messages = Vec::new();
    if !decision.ms.is_running() {
        done.eager.clear();
    } else {
        if !request.force_create_new_workflow_task {
            done.answers.extend(decision.ms.end_sent_messages(false));
        }
        activity::start_eager(decision, &mut done.eager, &request.identity)?;
        let needed = buffered || done.needs_workflow_task || request.force_create_new_workflow_task;
        schedule_next(decision, needed, request.return_new_workflow_task)?;
        if let Some(task) = &mut decision.ms.execution_info.0.workflow_task {
            if only_heartbeats {
                task.original_scheduled_time = original_scheduled_time;
            }
            new_task_started = request.return_new_workflow_task;
        }
        if new_task_started {
            let again = !request.force_create_new_workflow_task;
            // The started event sets the workflow's clock, which must follow its earlier commands.
            decision.tick();
            messages = attempt::start_pending(decision, INLINE_START, &request.identity, again)?;
        }
    }
    decision.reply = Reply::WorkflowTaskCompleted {
        eager_activities: done.eager,
        new_task_started,
        messages,
        answers: done.answers,
        dropped,
        failed: None,
    };
    Ok(())
}

/// A worker whose version the run does not continue on gets no task that bypasses the routing.
fn withhold_from_other_version(
    ms: &MutableState,
    request: &mut RespondWorkflowTaskCompletedRequest,
    dropped: bool,
) {
    let worker = version::of_worker(request.deployment_options.as_ref());
    // A dropped task does not move the run to its worker's version.
    let is_visitor = dropped && ms.worker_version() != worker.as_ref();
    if !is_visitor && !ms.leaves_version(worker.as_ref()) {
        return;
    }
    request.sticky_attributes = None;
    request.return_new_workflow_task = false;
    for command in &mut request.commands {
        if let Some(Command::ScheduleActivityTaskCommandAttributes(a)) = &mut command.attributes {
            a.request_eager_execution = false;
        }
    }
}

/// Schedules the next workflow task: because something happened that the worker has to see, or because messages wait,
/// which leaves no trace when the worker gets it with this answer.
fn schedule_next(decision: &mut Decision<'_>, needed: bool, returned: bool) -> Result<(), Refusal> {
    if !needed && !decision.ms.has_waiting_messages() {
        return Ok(());
    }
    if !needed && returned {
        decision.schedule_speculative_workflow_task();
        return Ok(());
    }
    decision.schedule_workflow_task()
}

/// Writes the two events of an attempt after the first, which completed and so becomes history.
fn write_transient(decision: &mut Decision<'_>) -> Result<(), Refusal> {
    let Some(task) = decision
        .ms
        .execution_info
        .workflow_task
        .clone()
        .filter(|t| t.attempt > 1)
    else {
        return Ok(());
    };
    let mut scheduled = task.scheduled_event(decision.ms.workflow_task_queue());
    scheduled.version = decision.version().get();
    let id = decision.write_event(scheduled)?;
    let mut started = task.started_event(decision.ms, id);
    started.version = decision.version().get();
    decision.write_event(started)?;
    Ok(())
}

#[expect(
    deprecated,
    reason = "older SDKs tell their build only in these fields"
)]
fn write_completed(
    decision: &mut Decision<'_>,
    request: &mut RespondWorkflowTaskCompletedRequest,
) -> Result<i64, Refusal> {
    let Some(task) = &decision.ms.execution_info.workflow_task else {
        return Err(Refusal::WorkflowTaskNotFound);
    };
    let options = request.deployment_options.take();
    let is_versioned =
        |o: &WorkerDeploymentOptions| o.worker_versioning_mode() == WorkerVersioningMode::Versioned;
    // Some SDKs report a default behaviour although their worker is not versioned.
    let behavior = match &options {
        Some(o) if !is_versioned(o) => VersioningBehavior::Unspecified.into(),
        _ => request.versioning_behavior,
    };
    let version = options
        .as_ref()
        .filter(|o| is_versioned(o) && !o.deployment_name.is_empty() && !o.build_id.is_empty());
    let version = version.map(|o| WorkerDeploymentVersion {
        build_id: o.build_id.clone(),
        deployment_name: o.deployment_name.clone(),
    });
    let attributes = WorkflowTaskCompletedEventAttributes {
        scheduled_event_id: task.scheduled_event_id.get(),
        started_event_id: task.started_event_id.get(),
        identity: request.identity.clone(),
        // To a server without versioning SDKs tell their build as a checksum, and in a replay look for it in the stamp.
        worker_version: request.worker_version_stamp.take().or_else(|| {
            (!request.binary_checksum.is_empty()).then(|| WorkerVersionStamp {
                build_id: request.binary_checksum.clone(),
                use_versioning: false,
            })
        }),
        binary_checksum: std::mem::take(&mut request.binary_checksum),
        sdk_metadata: request.sdk_metadata.take(),
        metering_metadata: request.metering_metadata.take(),
        versioning_behavior: behavior,
        worker_deployment_name: options.map(|o| o.deployment_name).unwrap_or_default(),
        deployment_version: version,
        ..Default::default()
    };
    let id = decision.write(Attributes::WorkflowTaskCompletedEventAttributes(attributes))?;
    Ok(id.get())
}

/// Prefers the queue of the worker that has the run in its cache now.
fn keep_sticky(
    decision: &mut Decision<'_>,
    request: &mut RespondWorkflowTaskCompletedRequest,
    cache_epoch: CacheEpoch,
) {
    let sticky = request.sticky_attributes.take().and_then(|mut s| {
        proto_messages::time::cap_duration(s.schedule_to_start_timeout.as_mut());
        let timeout =
            proto_messages::time::duration_from_proto(s.schedule_to_start_timeout.as_ref());
        let name = s.worker_task_queue?.name;
        (!name.is_empty()).then_some(Sticky {
            task_queue: name,
            schedule_to_start_timeout: timeout,
            cache_epoch,
        })
    });
    if decision.ms.execution_info.sticky != sticky {
        decision.ms.execution_info.0.sticky = sticky;
        decision.change();
    }
}

/// A bad command: the workflow task fails instead of completing.
fn refuse(
    decision: &mut Decision<'_>,
    bad: CommandError,
    request: &RespondWorkflowTaskCompletedRequest,
) -> Result<(), Refusal> {
    let text = bad.message();
    let attempt = decision
        .ms
        .execution_info
        .workflow_task
        .as_ref()
        .map_or(1, |t| t.attempt);
    let again = bad.cause == WorkflowTaskFailedCause::UnhandledCommand || bad.terminate;
    if attempt > 1 && !again {
        // The worker keeps making the same mistake: let the task time out, which slows it down.
        return Err(Refusal::Invalid(text));
    }
    #[expect(
        deprecated,
        reason = "workers without versioning tell their build only here"
    )]
    let failed = Failed {
        cause: bad.cause,
        failure: Some(Failure {
            source: String::new(),
            ..server_failure(text.clone(), false)
        }),
        identity: request.identity.clone(),
        binary_checksum: request.binary_checksum.clone(),
    };
    let answers = decision.ms.end_sent_messages(true);
    if bad.terminate {
        attempt::end_attempt(decision, failed)?;
        decision.flush_buffered_events();
        close::terminate(decision, text.clone(), None, SERVER.to_owned())?;
    } else {
        request::fail(decision, failed)?;
    }
    decision.reply = Reply::WorkflowTaskCompleted {
        eager_activities: Vec::new(),
        new_task_started: false,
        messages: Vec::new(),
        answers,
        dropped: false,
        failed: Some((bad.cause, text)),
    };
    Ok(())
}

/// A worker that only keeps its task alive for too long loses it.
fn end_heartbeats(decision: &mut Decision<'_>) -> Result<(), Refusal> {
    write_transient(decision)?;
    attempt::write_timed_out(decision, TimeoutType::StartToClose)?;
    decision.flush_and_reschedule()?;
    decision.reply = Reply::WorkflowTaskHeartbeatTimedOut;
    Ok(())
}
