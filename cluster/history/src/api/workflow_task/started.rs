//! RecordWorkflowTaskStarted: matching has a poller in hand. The whole answer of the poll is made here,
//! from state in memory. "Started" is not acknowledged to a client, so the answer does not wait for its commit.

use std::collections::HashMap;

use proto_ids::EventId;
use proto_messages::{
    meridian::history::v1::RecordWorkflowTaskStartedRequest,
    temporal::api::{
        enums::v1::TaskQueueKind, history::v1::HistoryEvent, query::v1::WorkflowQuery,
        taskqueue::v1::TaskQueue, workflowservice::v1::PollWorkflowTaskQueueResponse,
    },
};
use tonic::Status;

use cluster_core::{
    CacheEpoch, Durability, MutableState, Refusal, Reply, Transition,
    component::{
        versioning::Dispatched,
        workflow_task::{StartWorkflowTask, TakeOverWorkflowTask},
    },
};
use cluster_deployments::version;
use cluster_rpc::status;

use super::eviction;
use crate::{
    api,
    deliveries::Delivery,
    engine::Engine,
    poll::{Extent, TaskView},
};

/// Serves the call.
pub async fn started(
    engine: &Engine,
    request: RecordWorkflowTaskStartedRequest,
) -> Result<PollWorkflowTaskQueueResponse, Status> {
    let key = api::run_key(&request.namespace_id, request.execution.as_ref())?;
    let shard = engine.shard_since(&key, request.range_id).await?;
    let shard = shard.ahead_by_workflow_task(&key);
    let poll = request.poll_request.unwrap_or_default();
    let queue = poll.task_queue.clone().unwrap_or_default();
    let durable = request.durable;
    let start = StartWorkflowTask {
        scheduled_event_id: EventId::new(request.scheduled_event_id),
        attempt: request.attempt,
        request_id: request.request_id,
        identity: poll.identity.clone(),
        priority: request.priority,
    };
    let core_request = Dispatched {
        start,
        worker: version::of_worker(poll.deployment_options.as_ref()),
        directive: request.directive,
        sticky: queue.kind() == TaskQueueKind::Sticky,
    };
    let mut delivery = Delivery::default();
    let updated = engine.update(&shard, &key, |ms, ctx| {
        // Writing the previous cluster's buffer replaces this task. The start would be refused for
        // that, which stores nothing, and matching would drop the run's only task.
        if !ms.execution_info.remote_buffer.is_empty() {
            return Ok((ms.handle(TakeOverWorkflowTask, ctx)?, None));
        }
        let epoch = engine.cache_epoch(ms);
        let extent = extent(ms, &queue, epoch);
        let mut transition = ms.handle(core_request, ctx)?;
        if !ms.has_started_workflow_task() {
            return Ok((transition, None));
        }
        delivery = engine.deliveries.of_workflow_task(&shard, ms);
        let queries = buffered_queries(engine, ms, &transition);
        api::promote(&mut transition, durable);
        let (view, fresh) = view(ms, &transition, extent)?;
        Ok((
            transition,
            Some((view.carrying(queries), fresh, extent, epoch)),
        ))
    });
    let started = updated.await?.value;
    let (view, fresh, extent, epoch) =
        started.ok_or_else(|| status::not_found("the task has been scheduled again"))?;
    let mut task = view.answer(&shard, fresh).await?;
    if request.needs_eviction && extent == Extent::Full && engine.evicts(epoch) {
        task = Box::pin(eviction::hold(engine, &key, epoch, poll, task)).await?;
    }
    delivery.complete();
    Ok(task)
}

/// The queries that ride on this task. A start that only repeats an earlier one takes none: a query that
/// came in between may follow a signal the task does not show. Those that wait go with the next task.
fn buffered_queries(
    engine: &Engine,
    ms: &MutableState,
    transition: &Transition,
) -> HashMap<String, WorkflowQuery> {
    match transition.durability {
        Durability::WriteBehind | Durability::Volatile => engine.queries.buffered(&ms.key),
        _ => HashMap::default(),
    }
}

fn view(
    ms: &MutableState,
    transition: &Transition,
    extent: Extent,
) -> Result<(TaskView, Vec<HistoryEvent>), Refusal> {
    let task = ms
        .execution_info
        .workflow_task
        .as_ref()
        .ok_or(Refusal::WorkflowTaskNotFound)?;
    let (transient, messages) = match &transition.reply {
        Reply::WorkflowTaskStarted {
            transient,
            messages,
        } => (transient.clone(), messages.clone()),
        _ => Default::default(),
    };
    // Only events that nobody waits for may be shown before their commit.
    let fresh = match transition.durability {
        Durability::WriteBehind => transition
            .events
            .iter()
            .flat_map(|b| b.events.iter().cloned())
            .collect(),
        _ => Vec::new(),
    };
    let view = TaskView::started(ms, task, extent, transient);
    Ok((view.with_messages(messages), fresh))
}

/// A worker that polled its sticky queue has the run in its cache, as long as that queue is still the run's
/// and the history has not gone backwards since.
fn extent(ms: &MutableState, queue: &TaskQueue, epoch: CacheEpoch) -> Extent {
    let is_sticky = queue.kind == TaskQueueKind::Sticky as i32;
    let is_ours = ms
        .execution_info
        .sticky
        .as_ref()
        .is_some_and(|s| s.task_queue == queue.name && s.cache_epoch == epoch);
    if is_sticky && is_ours {
        Extent::SinceLastCompleted
    } else {
        Extent::Full
    }
}
