//! Workflow tasks: bring the run's counters up to date with the history that came along, decide,
//! answer, and go on with the next task of the run when the answer brings one.

use std::{
    sync::Arc,
    time::{SystemTime, UNIX_EPOCH},
};

use bytes::Bytes;
use proto_messages::{
    temporal::api::{
        command::v1::{Command, command::Attributes},
        common::v1::WorkflowExecution,
        enums::v1::{CommandType, QueryResultType, TaskQueueKind},
        history::v1::HistoryEvent,
        query::v1::WorkflowQueryResult,
        taskqueue::v1::{StickyExecutionAttributes, TaskQueue},
        workflowservice::v1::{
            GetWorkflowExecutionHistoryRequest, PollWorkflowTaskQueueRequest,
            PollWorkflowTaskQueueResponse, RespondQueryTaskCompletedRequest,
            RespondWorkflowTaskCompletedRequest, RespondWorkflowTaskCompletedResponse,
            RespondWorkflowTaskFailedRequest,
        },
    },
    time::duration_to_proto,
};
use tokio::{task::JoinSet, time::Instant};
use tonic::{Status, metadata::MetadataValue};

use super::{Caching, Context, POLL_TIMEOUT, WorkerEvent, activities, pause_after};
use crate::{
    client::CALL_TIMEOUT,
    connect::timed,
    script::{MARK_HEADER, Progress, payloads},
};

/// Polls and answers until dropped.
pub(super) async fn poll_forever(context: Arc<Context>, sticky: bool) {
    let queue = if sticky {
        TaskQueue {
            name: context.options.sticky_queue.clone(),
            kind: TaskQueueKind::Sticky as i32,
            normal_name: context.options.queue.clone(),
        }
    } else {
        TaskQueue {
            name: context.options.queue.clone(),
            kind: TaskQueueKind::Normal as i32,
            ..Default::default()
        }
    };
    let mut eager = JoinSet::new();
    loop {
        while eager.try_join_next().is_some() {}
        let request = PollWorkflowTaskQueueRequest {
            namespace: context.options.namespace.clone(),
            task_queue: Some(queue.clone()),
            identity: context.options.identity.clone(),
            ..Default::default()
        };
        let mut request = timed(request, POLL_TIMEOUT);
        if context.options.caching == Caching::LikeCore {
            let name = MetadataValue::from_static("meridian-load");
            request.metadata_mut().insert("client-name", name);
        }
        let polled = context
            .connections
            .api()
            .poll_workflow_task_queue(request)
            .await;
        match polled {
            Ok(task) => {
                let task = task.into_inner();
                if task.task_token.is_empty() {
                    continue;
                }
                if let Err(status) = answer_all(&context, task, &mut eager).await {
                    tracing::debug!(%status, "cannot respond to a workflow task");
                }
            }
            Err(status) => {
                context.observer.observe(WorkerEvent::PollFailed(&status));
                tokio::time::sleep(pause_after(&status)).await;
            }
        }
    }
}

/// Answers a task and those that come back with its answer. Eager activities run in `eager`, so
/// that they do not occupy the poller, as in an SDK.
async fn answer_all(
    context: &Arc<Context>,
    task: PollWorkflowTaskQueueResponse,
    eager: &mut JoinSet<()>,
) -> Result<(), Status> {
    let execution = task.workflow_execution.as_ref();
    let _turn = context
        .cache
        .turn(execution.map_or("", |e| &e.run_id))
        .await;
    let mut next = Some(task);
    while let Some(task) = next.take() {
        if task.query.is_some() {
            return answer_query(context, task).await;
        }
        let answered = answer(context, task).await?;
        for activity in answered.activity_tasks {
            let context = context.clone();
            eager.spawn(async move { activities::answer(&context, activity).await });
        }
        next = answered.workflow_task.filter(|t| !t.task_token.is_empty());
    }
    Ok(())
}

async fn answer(
    context: &Context,
    mut task: PollWorkflowTaskQueueResponse,
) -> Result<RespondWorkflowTaskCompletedResponse, Status> {
    let execution = task.workflow_execution.take().unwrap_or_default();
    if task.previous_started_event_id == 0 {
        context.observer.observe(WorkerEvent::FirstTask {
            workflow_id: &execution.workflow_id,
        });
    }
    let progress = progress_of(context, &mut task, &execution).await?;
    if !progress.has_started() {
        return fail(context, task.task_token).await;
    }
    let mark = format!(
        "{} in {}/{}",
        context.options.identity, execution.run_id, task.started_event_id
    );
    let mut answer = progress.answer(&task.messages, &mark);
    if context.options.marks_activities {
        // Two branches differ in the time.
        let mark = format!("\"{mark} at {}\"", task.started_time.unwrap_or_default());
        mark_activities(&mut answer.commands, mark.into());
    }
    let closing = answer.commands.last().is_some_and(|c| {
        matches!(
            c.command_type(),
            CommandType::CompleteWorkflowExecution | CommandType::ContinueAsNewWorkflowExecution
        )
    });
    let eager_requested = answer.commands.iter().filter(|c| is_eager(c)).count();
    let request = RespondWorkflowTaskCompletedRequest {
        task_token: task.task_token,
        commands: answer.commands,
        messages: answer.messages,
        identity: context.options.identity.clone(),
        sticky_attributes: context
            .options
            .sticky
            .map(|wait| StickyExecutionAttributes {
                worker_task_queue: Some(TaskQueue {
                    name: context.options.sticky_queue.clone(),
                    kind: TaskQueueKind::Sticky as i32,
                    normal_name: context.options.queue.clone(),
                }),
                schedule_to_start_timeout: Some(duration_to_proto(wait)),
            }),
        return_new_workflow_task: true,
        namespace: context.options.namespace.clone(),
        query_results: task
            .queries
            .into_keys()
            .map(|id| (id, query_result(&progress)))
            .collect(),
        ..Default::default()
    };
    if context.options.sticky.is_some() && !closing {
        // Before the answer: the next task may reach another loop before this call returns.
        context
            .cache
            .insert(&execution.run_id, progress, task.started_event_id);
    }
    let begun = Instant::now();
    let outcome = context
        .connections
        .api()
        .respond_workflow_task_completed(timed(request, CALL_TIMEOUT))
        .await;
    match outcome.as_ref().map(|r| r.get_ref().reset_history_event_id) {
        Ok(0) => {}
        Ok(_) => context.cache.discard_last_task(&execution.run_id),
        Err(_) => context.cache.remove(&execution.run_id),
    }
    context.observer.observe(WorkerEvent::WorkflowTaskAnswered {
        workflow_id: &execution.workflow_id,
        run_id: &execution.run_id,
        started_event_id: task.started_event_id,
        closing,
        eager_declined: outcome.as_ref().map_or(0, |response| {
            eager_requested.saturating_sub(response.get_ref().activity_tasks.len())
        }),
        took: begun.elapsed(),
        outcome: outcome.as_ref().map(|_| ()),
    });
    Ok(outcome?.into_inner())
}

/// Fails a task whose history starts no workflow. The run is not cached.
async fn fail(
    context: &Context,
    task_token: Bytes,
) -> Result<RespondWorkflowTaskCompletedResponse, Status> {
    let request = RespondWorkflowTaskFailedRequest {
        task_token,
        identity: context.options.identity.clone(),
        namespace: context.options.namespace.clone(),
        ..Default::default()
    };
    let mut api = context.connections.api();
    api.respond_workflow_task_failed(timed(request, CALL_TIMEOUT))
        .await?;
    Ok(Default::default())
}

fn mark_activities(commands: &mut [Command], mark: Bytes) {
    for command in commands {
        if let Some(Attributes::ScheduleActivityTaskCommandAttributes(a)) = &mut command.attributes
        {
            let marks = payloads(mark.clone()).payloads.into_iter();
            let fields = &mut a.header.get_or_insert_default().fields;
            fields.extend(marks.map(|mark| (MARK_HEADER.to_owned(), mark)));
        }
    }
}

fn is_eager(command: &Command) -> bool {
    matches!(
        &command.attributes,
        Some(Attributes::ScheduleActivityTaskCommandAttributes(a)) if a.request_eager_execution
    )
}

/// The run's counters with this task's history taken in: continued from the cache if the task allows that,
/// else built from the first event on.
async fn progress_of(
    context: &Context,
    task: &mut PollWorkflowTaskQueueResponse,
    execution: &WorkflowExecution,
) -> Result<Progress, Status> {
    let events = task.history.take().unwrap_or_default().events;
    let first = events.first().map_or(0, |e| e.event_id);
    let continued = context
        .cache
        .take(&execution.run_id, first, task.previous_started_event_id);
    let mut progress = match (continued, first) {
        (Some(cached), _) => cached,
        (None, 1) => Progress::default(),
        (None, _) => {
            let mut progress = Progress::default();
            take_pages(context, execution, Bytes::new(), &mut progress).await?;
            return Ok(progress);
        }
    };
    take(context, &mut progress, &events);
    if !task.next_page_token.is_empty() {
        let token = task.next_page_token.clone();
        take_pages(context, execution, token, &mut progress).await?;
    }
    Ok(progress)
}

async fn take_pages(
    context: &Context,
    execution: &WorkflowExecution,
    mut token: Bytes,
    progress: &mut Progress,
) -> Result<(), Status> {
    loop {
        let request = GetWorkflowExecutionHistoryRequest {
            namespace: context.options.namespace.clone(),
            execution: Some(execution.clone()),
            next_page_token: token,
            ..Default::default()
        };
        let page = context
            .connections
            .api()
            .get_workflow_execution_history(timed(request, CALL_TIMEOUT))
            .await?
            .into_inner();
        take(context, progress, &page.history.unwrap_or_default().events);
        token = page.next_page_token;
        if token.is_empty() {
            return Ok(());
        }
    }
}

fn take(context: &Context, progress: &mut Progress, events: &[HistoryEvent]) {
    for event in events {
        if event.event_id <= progress.last_event() {
            continue;
        }
        if let Some(fired) = progress.take(event) {
            context.observer.observe(WorkerEvent::TimerFired(fired));
        }
    }
}

/// Now, in nanoseconds since the epoch, for comparing with event times.
pub(crate) fn wall_nanos() -> i128 {
    SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .map_or(0, |d| d.as_nanos() as i128)
}

/// Answers a query that came as a task of its own.
async fn answer_query(
    context: &Context,
    mut task: PollWorkflowTaskQueueResponse,
) -> Result<(), Status> {
    let execution = task.workflow_execution.take().unwrap_or_default();
    let progress = progress_of(context, &mut task, &execution).await?;
    let result = query_result(&progress);
    if context.options.sticky.is_some() {
        context
            .cache
            .insert(&execution.run_id, progress, task.previous_started_event_id);
    }
    let request = RespondQueryTaskCompletedRequest {
        task_token: task.task_token,
        completed_type: result.result_type,
        query_result: result.answer,
        namespace: context.options.namespace.clone(),
        ..Default::default()
    };
    context
        .connections
        .api()
        .respond_query_task_completed(timed(request, CALL_TIMEOUT))
        .await?;
    Ok(())
}

/// Scripts tell how many signals they have seen.
fn query_result(progress: &Progress) -> WorkflowQueryResult {
    WorkflowQueryResult {
        result_type: QueryResultType::Answered as i32,
        answer: Some(payloads(progress.signals().to_string().into())),
        ..Default::default()
    }
}
