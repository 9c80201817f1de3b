//! Calls the handler of a Nexus operation, to start it or to cancel it, and tells the run how that went. The task is done when the run
//! knows, so a call is repeated after a crash or a failover, with the same request id.

mod system;

use std::time::Duration;

use cluster_core::{
    MutableState,
    component::nexus::{Answer, Answered, Ended, NexusOperationInfo},
    task::{NexusCall, Timeout},
};
use cluster_nexus::{
    OPERATION_TOKEN_MAX, REQUEST_TIMEOUT, SYSTEM_CALLBACK, link, operation, refusal,
    token::{self, CallbackToken},
};
use cluster_rpc::nexus::HeaderFilter;
use cluster_shard::{Outcome, QueuedTask, Shard};
use proto_ids::{EventId, RunKey, Timestamp};
use proto_messages::{
    meridian::{
        history::v1::TaskRepeat,
        matching::v1 as matching,
        nexus::v1::{DispatchNexusTaskRequest, NexusAnswer},
    },
    nexus::SYSTEM_ENDPOINT,
    temporal::api::{
        history::v1::{NexusOperationScheduledEventAttributes, history_event::Attributes},
        nexus::v1::{
            Link, Request, StartOperationRequest,
            endpoint_target::{Variant as Target, Worker},
            request::{Capabilities, Variant as Asked},
            response::Variant as Responded,
            start_operation_response::Variant as Started,
        },
        taskqueue::v1::TaskQueue,
    },
    time::duration_from_proto,
};

use super::{
    ExecutorDeps, other_runs,
    outbound::timed,
    outcome::{LATER, after_call, after_read, apply_to_run},
    transfer::namespace_name,
};
use crate::{
    events,
    settings::{NEXUS_CALLBACK_TEMPLATE, NEXUS_RETRY_FIRST, NEXUS_RETRY_MAX, NEXUS_TIMEOUT},
};

/// A call that is being made.
struct Calling<'a> {
    deps: &'a ExecutorDeps,
    run: &'a RunKey,
    namespace: String,
    operation: NexusOperationInfo,
    call: NexusCall,
    /// How far the clock of the run, and with it the operation's deadlines, are ahead of the wall clock.
    skipped: Duration,
    /// Set if the call may have been made before.
    repeat: Option<TaskRepeat>,
}

/// Executes the task.
pub async fn call(deps: &ExecutorDeps, shard: &Shard, task: &QueuedTask, id: EventId) -> Outcome {
    attempt(deps, shard, task, id)
        .await
        .unwrap_or_else(|outcome| outcome)
}

async fn attempt(
    deps: &ExecutorDeps,
    shard: &Shard,
    task: &QueuedTask,
    id: EventId,
) -> Result<Outcome, Outcome> {
    let run = &task.run;
    let look = |ms: &MutableState| {
        let operation = ms
            .nexus_operations
            .get(&id)
            .filter(|_| ms.is_pending(&task.task.kind) && !ms.execution_info.zombie)?;
        let (call, attempts) = operation.owed()?;
        Some((
            operation.clone(),
            call,
            (attempts.round, attempts.failures),
            ms.versions.current().branch.clone(),
            ms.time_skipping.skipped(),
        ))
    };
    let (operation, call, (round, failures), branch, skipped) = shard
        .read(run, look)
        .await
        .map_err(after_read)?
        .ok_or(Outcome::Done)?;
    let namespace = namespace_name(deps, run, run.namespace_id.as_str())
        .await?
        .ok_or(Outcome::Done)?;
    let scheduled = events::one(shard, run, &branch, operation.scheduled_batch_id, id).await;
    let scheduled = scheduled.map_err(|status| after_call(&status, run))?;
    let repeat = other_runs::repeat_of_event(deps, task, &scheduled);
    let Some(Attributes::NexusOperationScheduledEventAttributes(scheduled)) = scheduled.attributes
    else {
        return Err(Outcome::PermanentFailure(format!(
            "event {id} does not schedule a Nexus operation"
        )));
    };
    // The answer could not be kept, and the handler would be called again and again.
    if shard.is_held(&run.namespace_id) {
        return Err(Outcome::Retry(LATER));
    }
    let calling = Calling {
        deps,
        run,
        namespace,
        operation,
        call,
        skipped,
        repeat,
    };
    let answered = calling.make(scheduled).await?;
    let (answer, links) = read(
        answered,
        call,
        deps.outbound
            .pause((&NEXUS_RETRY_FIRST, &NEXUS_RETRY_MAX), failures),
    );
    calling.count(&answer);
    let answered = Answered {
        request_id: calling.operation.request_id,
        call,
        round,
        answer,
        links: link::for_event(&links),
    };
    Ok(apply_to_run(shard, run, answered.into()).await)
}

impl Calling<'_> {
    async fn make(
        &self,
        scheduled: NexusOperationScheduledEventAttributes,
    ) -> Result<NexusAnswer, Outcome> {
        let (outbound, operation) = (&self.deps.outbound, &self.operation);
        let now = Timestamp::from_nanos(outbound.clock.now_nanos()).plus(self.skipped);
        let left = operation.deadlines().map(|(at, _)| at.since(now)).min();
        let most = outbound
            .settings
            .get_for_namespace(&NEXUS_TIMEOUT, &self.namespace);
        let within = left.map_or(most, |left| left.min(most));
        if within.is_zero() {
            // Its timeout is about to end it.
            return Err(Outcome::Retry(LATER));
        }
        if operation.endpoint == SYSTEM_ENDPOINT {
            let called = Box::pin(system::call(self, scheduled, within)).await;
            return Ok(called.unwrap_or_else(|status| refusal::answer(refusal::of_status(&status))));
        }
        let here = outbound.clusters.current_name();
        let endpoint = self
            .deps
            .registry
            .endpoint(&here, &operation.endpoint_id, &operation.endpoint)
            .await;
        let Some((name, target)) = endpoint
            .map_err(|_| Outcome::Retry(LATER))?
            .and_then(|(_, spec)| Some((spec.name, spec.target?.variant?)))
        else {
            return Ok(refusal::answer(refusal::handler_error(
                "NOT_FOUND",
                "endpoint not registered",
            )));
        };
        let turn = outbound.targets.enter(&self.namespace, &name);
        let turn = turn.map_err(|wait| Outcome::Retry(wait.max(LATER)))?;
        let token = self.callback_token(&target)?;
        let request = |callback| Request {
            endpoint: name.clone(),
            ..self.request(scheduled, (callback, token), now, within)
        };
        let url = match target {
            // Workers that are away cost nothing but a place in their queue, and are given work as soon as they are back.
            Target::Worker(worker) => {
                return Ok(self
                    .call_worker(worker, request(SYSTEM_CALLBACK.to_owned()), within)
                    .await);
            }
            Target::External(external) => external.url,
        };
        let Some(callback) = self.callback_address() else {
            let setting = NEXUS_CALLBACK_TEMPLATE.name();
            return Ok(refusal::answer(refusal::call_error(format!(
                "an endpoint with a URL needs the setting {setting}"
            ))));
        };
        let request = request(callback);
        let answer = match outbound
            .call_outside(operation::write(&url, request.clone()), within)
            .await
        {
            Ok(response) => operation::read_answer(&request, response),
            Err(refused) => refusal::answer(*refused),
        };
        turn.end(!answer.refusal.as_ref().is_some_and(refusal::is_retryable));
        Ok(answer)
    }

    /// Returns the token with which the handler at `target` completes the operation.
    fn callback_token(&self, target: &Target) -> Result<CallbackToken, Outcome> {
        let mut token = CallbackToken {
            run: self.run.clone(),
            request_id: self.operation.request_id.clone(),
            scheduled_event_id: self.operation.scheduled_event_id,
            version: self.operation.version,
            signature: None,
        };
        if self.call == NexusCall::Cancel || !token.requires_signature() {
            return Ok(token);
        }
        let namespace = self.deps.registry.by_id(&self.run.namespace_id);
        let namespace = namespace.ok_or(Outcome::Retry(LATER))?;
        match (namespace.signing_key_for(&token), target) {
            (Some(key), Target::Worker(worker)) => token.sign(key, &worker.namespace),
            (Some(key), Target::External(_)) => token.sign(key, ""),
            // The key is in flight, or the worker service is about to create one.
            (None, _) if self.deps.outbound.clusters.all_sign_callbacks(&namespace) => {
                return Err(Outcome::Retry(LATER));
            }
            (None, _) => {}
        }
        Ok(token)
    }

    /// Where a handler outside tells of an operation's end; `None` when nobody has said.
    fn callback_address(&self) -> Option<String> {
        let template = self.deps.outbound.settings.get(&NEXUS_CALLBACK_TEMPLATE);
        let address = template
            .replace("{{.NamespaceName}}", &self.namespace)
            .replace("{{.NamespaceID}}", self.run.namespace_id.as_str());
        Some(address).filter(|address| !address.is_empty())
    }

    fn request(
        &self,
        scheduled: NexusOperationScheduledEventAttributes,
        (callback, token): (String, CallbackToken),
        now: Timestamp,
        within: Duration,
    ) -> Request {
        let (operation, mut header) = (&self.operation, scheduled.nexus_header);
        header.insert(REQUEST_TIMEOUT.to_owned(), cluster_nexus::duration(within));
        let asked = match self.call {
            NexusCall::Cancel => operation::cancel(
                &operation.service,
                &operation.operation,
                &operation.operation_token,
            ),
            NexusCall::Start => {
                let whole = operation
                    .deadlines()
                    .find(|(_, timeout)| *timeout == Timeout::ScheduleToClose);
                let running = Some(duration_from_proto(
                    operation.start_to_close_timeout.as_ref(),
                ))
                .filter(|length| !length.is_zero());
                if let Some(left) = whole
                    .map(|(at, _)| at.since(now))
                    .into_iter()
                    .chain(running)
                    .min()
                {
                    header
                        .entry("operation-timeout".to_owned())
                        .or_insert(cluster_nexus::duration(left));
                }
                let id = operation.scheduled_event_id;
                Asked::StartOperation(StartOperationRequest {
                    service: scheduled.service,
                    operation: scheduled.operation,
                    request_id: scheduled.request_id,
                    callback,
                    // Handlers expect a payload, if only one that says there is nothing.
                    payload: scheduled.input.or_else(|| Some(cluster_nexus::nothing())),
                    callback_header: [(token::HEADER.to_owned(), token.write())].into(),
                    links: vec![link::to_operation(&self.namespace, self.run, id.get())],
                })
            }
        };
        Request {
            header,
            capabilities: Some(Capabilities {
                temporal_failure_responses: true,
            }),
            variant: Some(asked),
            ..Request::default()
        }
    }

    async fn call_worker(
        &self,
        worker: Worker,
        mut request: Request,
        within: Duration,
    ) -> NexusAnswer {
        HeaderFilter::new(&self.deps.outbound.settings, None).apply(&mut request);
        let Some(namespace) = self
            .deps
            .registry
            .by_name(&worker.namespace.as_str().into())
        else {
            return refusal::answer(refusal::handler_error(
                "UNAVAILABLE",
                "invalid endpoint target",
            ));
        };
        let here = || async {
            let call = matching::DispatchNexusTaskRequest {
                namespace_id: namespace.id.to_string(),
                task_queue: Some(TaskQueue {
                    name: worker.task_queue.clone(),
                    ..TaskQueue::default()
                }),
                request: Some(request.clone()),
            };
            self.deps
                .matching
                .dispatch_nexus_task(timed(call, within))
                .await
        };
        let there = || DispatchNexusTaskRequest {
            namespace: worker.namespace.clone(),
            task_queue: worker.task_queue.clone(),
            request: Some(request.clone()),
            ..Default::default()
        };
        self.deps
            .outbound
            .call_namespace(namespace.clone(), within, here, there)
            .await
    }

    fn count(&self, answer: &Answer) {
        let outcome = match answer {
            Answer::Started(_) => "pending",
            Answer::Ended(Ended::Succeeded(_)) | Answer::CancelTaken => "successful",
            Answer::Ended(Ended::Failed(_)) => "operation-unsuccessful",
            Answer::Refused { failure, again } => {
                tracing::info!(run = %self.run, endpoint = self.operation.endpoint, call = ?self.call, text = refusal::text(failure), ?again,
                    "call to a Nexus handler failed");
                "handler-error"
            }
        };
        let method = match self.call {
            NexusCall::Start => "StartOperation",
            NexusCall::Cancel => "CancelOperation",
        };
        let labels = [
            self.namespace.as_str(),
            &self.operation.endpoint,
            method,
            outcome,
        ];
        self.deps.outbound.requests.with_label_values(&labels).inc();
    }
}

/// What an answer means to the run, and its links. The pause is that before another attempt.
fn read(answered: NexusAnswer, call: NexusCall, pause: Duration) -> (Answer, Vec<Link>) {
    let started = match answered.response.and_then(|response| response.variant) {
        Some(Responded::StartOperation(started)) => started.variant,
        _ => None,
    };
    let failure = match (answered.refusal, call, started) {
        (Some(failure), ..) => failure,
        (_, NexusCall::Cancel, _) => return (Answer::CancelTaken, Vec::new()),
        (.., Some(Started::SyncSuccess(done))) => {
            let result = done.payload.unwrap_or_else(cluster_nexus::nothing);
            return (Answer::Ended(Ended::Succeeded(Some(result))), done.links);
        }
        (.., Some(Started::AsyncSuccess(running))) => match running.operation_token.len() {
            ..=OPERATION_TOKEN_MAX => {
                return (Answer::Started(running.operation_token), running.links);
            }
            length => refusal::final_call_error(format!(
                "invalid operation token: length exceeds allowed limit ({length}/{OPERATION_TOKEN_MAX})"
            )),
        },
        (.., Some(Started::Failure(failure))) => {
            return (Answer::Ended(Ended::Failed(failure)), Vec::new());
        }
        _ => refusal::handler_error("INTERNAL", "empty outcome"),
    };
    let again = refusal::is_retryable(&failure).then_some(pause);
    (Answer::Refused { failure, again }, Vec::new())
}
