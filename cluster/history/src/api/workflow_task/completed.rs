//! RespondWorkflowTaskCompleted: the worker's commands go through the core; queries it answered go to who
//! waits; the next workflow task and activities may go back with the answer.

use std::collections::{BTreeMap, BTreeSet};

use namespaces::Namespace;
use proto_ids::{EventId, FormatLevel, RunKey};
use proto_messages::{
    meridian::history::v1::RespondWorkflowTaskCompletedRequest,
    nexus::SYSTEM_ENDPOINT,
    temporal::api::{
        command::v1::{Command, command::Attributes},
        enums::v1::WorkflowTaskFailedCause,
        workflowservice::v1::RespondWorkflowTaskCompletedResponse,
    },
};
use tonic::Status;

use cluster_core::{
    CacheEpoch, DecisionContext, Limits, MessageAnswer, MutableState, OtherNamespace, Refusal,
    Reply, Transition,
    component::workflow_task::{CompleteWorkflowTask, OversizedCompletion},
};
use cluster_rpc::status;
use cluster_shard::Shard;

use super::{eviction, page};
use crate::{
    api::{self, activity::ActivityView},
    completion_pages::Paged,
    deliveries::Delivery,
    engine::Engine,
    poll::{Extent, TaskView},
    settings::{CROSS_NAMESPACE, SIGNAL_WITH_START_FROM_WORKFLOW},
    token,
};

/// Data for the answer and the buffered queries, taken under the run's lock.
struct Done {
    next_task: Option<TaskView>,
    activities: Vec<ActivityView>,
    /// The eager activities that start only after the standby has confirmed the completion.
    unstarted_activities: Vec<EventId>,
    deliveries: Vec<Delivery>,
    failed: Option<(WorkflowTaskFailedCause, String)>,
    heartbeat_over: bool,
    /// The worker's answers to messages that no event records.
    answers: Vec<MessageAnswer>,
    /// The worker has to forget what comes after this event; 0 for nothing.
    reset_history_event_id: i64,
    /// A workflow task is scheduled or started: queries that are left ride on it.
    task_pending: bool,
}

/// Serves the call.
pub async fn completed(
    engine: &Engine,
    request: RespondWorkflowTaskCompletedRequest,
) -> Result<RespondWorkflowTaskCompletedResponse, Status> {
    let mut public = api::required(request.request)?;
    let (key, task) = token::read_task(&request.namespace_id, &public.task_token)?;
    if let Some(evicted) = task.eviction {
        Box::pin(eviction::release(engine, &key, evicted)).await?;
        // This refusal makes the worker drop the run.
        return Err(status::not_found(
            "the run's history may have changed; the worker must replay it",
        ));
    }
    let namespace = engine.namespace(&key.namespace_id).await?;
    let shard = engine.shard_of(&key).await?;
    let identity = public.identity.clone();
    let answers = std::mem::take(&mut public.query_results);
    let queries_pending = answers.is_empty() && engine.queries.has_buffered(&key);
    let mut core_request = CompleteWorkflowTask {
        scheduled_event_id: EventId::new(task.scheduled_event_id),
        started_event_id: EventId::new(task.started_event_id),
        attempt: task.attempt,
        request: Box::new(public),
        queries_pending,
        cache_epoch: CacheEpoch::INITIAL,
    };
    let name = namespace.name.as_str();
    let is_oversized = match page::join(engine, name, (&key, &task), &mut core_request).await? {
        Paged::Kept => return Ok(Default::default()),
        Paged::Lost => return Err(status::completion_pages_lost()),
        Paged::Whole => false,
        Paged::Oversized => true,
    };
    let other_namespaces = other_namespaces(engine, &namespace, &core_request.request.commands)?;
    let nexus_endpoints =
        nexus_endpoints(engine, &namespace, &core_request.request.commands).await?;
    let updated = engine.update(&shard, &key, |ms, ctx| {
        let wider = (!other_namespaces.is_empty() || !nexus_endpoints.is_empty()).then(|| Limits {
            other_namespaces,
            nexus_endpoints,
            callback_key_id: namespace
                .signing_key()
                .filter(|_| engine.deps.clusters.all_sign_callbacks(&namespace))
                .map(|key| cluster_nexus::token::key_id(key)),
            ..ctx.limits.clone()
        });
        let ctx = &DecisionContext {
            limits: wider.as_ref().unwrap_or(ctx.limits),
            ..*ctx
        };
        token::check_started(ms, &task)?;
        core_request.cache_epoch = engine.cache_epoch(ms);
        let decided = match is_oversized {
            true => ms.handle(OversizedCompletion(core_request), ctx),
            false => ms.handle(core_request, ctx),
        };
        let transition = match decided {
            Err(Refusal::Closed(_)) => return Err(Refusal::WorkflowTaskNotFound),
            decided => decided?,
        };
        let mut done = Done::of(engine, &shard, ms, &transition, name);
        // Under the run's lock: a caller that sees that the run has no such update any more finds the answer. It promises
        // nothing that a failed commit could break.
        let told = std::mem::take(&mut done.answers);
        engine.message_waiters.answer(&ms.key, told);
        done.next_task = done.next_task.take().map(|view| {
            let mut queries = engine.queries.buffered(&ms.key);
            queries.retain(|id, _| !answers.contains_key(id));
            view.carrying(queries)
        });
        Ok((transition, done))
    });
    let updated = updated.await?;
    let (key, done) = (
        RunKey {
            run_id: updated.run_id,
            ..key
        },
        updated.value,
    );
    if let Some((_, text)) = done.failed {
        return Err(status::invalid_argument(text));
    }
    engine.queries.answer(&key, answers);
    if !done.task_pending {
        engine.queries.unblock(&key);
    }
    if done.heartbeat_over {
        return Err(status::not_found("workflow task heartbeat timeout"));
    }
    respond(engine, &shard, &key, &identity, done).await
}

/// The other namespaces that commands name and may name. Two that can fail over apart would lose sight of each other.
fn other_namespaces(
    engine: &Engine,
    own: &Namespace,
    commands: &[Command],
) -> Result<Vec<OtherNamespace>, Status> {
    let named = commands
        .iter()
        .filter_map(|c| c.other_namespace(own.name.as_str()));
    let is_allowed = |_: &&str| engine.deps.settings.get(&CROSS_NAMESPACE) && !own.is_replicated();
    let mut found = Vec::new();
    for name in named.filter(is_allowed).collect::<BTreeSet<_>>() {
        let other = engine.deps.registry.by_name(&name.into());
        let other = other.ok_or_else(|| status::namespace_not_found(name))?;
        if !other.is_replicated() && !other.is_deleted() && engine.is_active(&other) {
            found.push(OtherNamespace {
                name: name.to_owned(),
                id: other.id.to_string(),
                search_attribute_aliases: other.custom_search_attribute_aliases.clone(),
            });
        }
    }
    Ok(found)
}

/// The ids of the Nexus endpoints that commands name, up to the first that there is not.
async fn nexus_endpoints(
    engine: &Engine,
    namespace: &Namespace,
    commands: &[Command],
) -> Result<BTreeMap<String, String>, Status> {
    let mut found = BTreeMap::new();
    for command in commands {
        let Some(Attributes::ScheduleNexusOperationCommandAttributes(a)) = &command.attributes
        else {
            continue;
        };
        if found.contains_key(&a.endpoint) {
            continue;
        }
        if a.endpoint == SYSTEM_ENDPOINT && has_system_endpoint(engine, namespace) {
            found.insert(a.endpoint.clone(), String::new());
            continue;
        }
        let here = engine.deps.clusters.current_name();
        let endpoint = Box::pin(engine.deps.registry.endpoint(&here, "", &a.endpoint)).await;
        match endpoint.map_err(|error| status::unavailable(error.to_string()))? {
            Some((id, _)) => found.insert(a.endpoint.clone(), id),
            None => break,
        };
    }
    Ok(found)
}

/// A host below level 4 would fail the operation, because it does not know the endpoint.
fn has_system_endpoint(engine: &Engine, namespace: &Namespace) -> bool {
    let (settings, clusters) = (&engine.deps.settings, &engine.deps.clusters);
    settings.get_for_namespace(&SIGNAL_WITH_START_FROM_WORKFLOW, namespace.name.as_str())
        && clusters.all_reached(namespace, FormatLevel::V4)
}

async fn respond(
    engine: &Engine,
    shard: &Shard,
    key: &RunKey,
    identity: &str,
    mut done: Done,
) -> Result<RespondWorkflowTaskCompletedResponse, Status> {
    let mut answer = RespondWorkflowTaskCompletedResponse {
        reset_history_event_id: done.reset_history_event_id,
        ..Default::default()
    };
    if let Some(view) = done.next_task {
        answer.workflow_task = Some(view.answer(shard, Vec::new()).await?);
    }
    for id in done.unstarted_activities {
        let start = api::activity::start_confirmed_eager(engine, shard, key, id, identity);
        if let Some((view, delivery)) = Box::pin(start).await {
            done.activities.push(view);
            done.deliveries.push(delivery);
        }
    }
    for view in done.activities {
        answer.activity_tasks.push(view.into_task(shard).await?);
    }
    done.deliveries.into_iter().for_each(Delivery::complete);
    Ok(answer)
}

impl Done {
    fn of(
        engine: &Engine,
        shard: &Shard,
        ms: &MutableState,
        transition: &Transition,
        namespace: &str,
    ) -> Self {
        let mut done = Self {
            next_task: None,
            activities: Vec::new(),
            unstarted_activities: Vec::new(),
            deliveries: Vec::new(),
            failed: None,
            answers: Vec::new(),
            reset_history_event_id: 0,
            heartbeat_over: matches!(transition.reply, Reply::WorkflowTaskHeartbeatTimedOut),
            task_pending: ms.execution_info.workflow_task.is_some(),
        };
        if let Reply::WorkflowTaskCompleted {
            eager_activities,
            new_task_started,
            messages,
            answers,
            dropped,
            failed,
        } = &transition.reply
        {
            let eager = eager_activities
                .iter()
                .filter_map(|id| ms.activities.get(id));
            for activity in eager {
                if activity.is_started() {
                    done.activities
                        .push(ActivityView::new(ms, activity, namespace));
                    done.deliveries.push(
                        engine
                            .deliveries
                            .of_activity(shard, &ms.key, activity, None),
                    );
                } else {
                    done.unstarted_activities.push(activity.scheduled_event_id);
                }
            }
            let task = ms
                .execution_info
                .workflow_task
                .as_ref()
                .filter(|_| *new_task_started);
            done.next_task = task.map(|t| {
                done.deliveries
                    .push(engine.deliveries.of_workflow_task(shard, ms));
                // The worker has just had the rest.
                let extent = Extent::SinceLastCompleted;
                let view = TaskView::started(ms, t, extent, ms.transient_events());
                view.with_messages(messages.clone())
            });
            done.failed = failed.clone();
            done.answers = answers.clone();
            if *dropped {
                let last = ms.execution_info.last_completed_started_event_id;
                done.reset_history_event_id = last.get();
            }
        }
        done
    }
}
