//! Activity tasks: each takes as long, and fails as often, as its input says.

use std::sync::Arc;

use bytes::Bytes;
use proto_messages::temporal::api::{
    failure::v1::{Failure, failure::FailureInfo},
    taskqueue::v1::TaskQueue,
    workflowservice::v1::{
        PollActivityTaskQueueRequest, PollActivityTaskQueueResponse,
        RespondActivityTaskCompletedRequest, RespondActivityTaskFailedRequest,
    },
};
use tokio::time::Instant;

use super::{Context, POLL_TIMEOUT, WorkerEvent, pause_after};
use crate::{
    client::CALL_TIMEOUT,
    connect::timed,
    script::{MARK_HEADER, duration, fails, payloads},
};

/// Polls and answers until dropped.
pub(super) async fn poll_forever(context: Arc<Context>) {
    loop {
        let request = PollActivityTaskQueueRequest {
            namespace: context.options.namespace.clone(),
            task_queue: Some(TaskQueue {
                name: context.options.queue.clone(),
                ..Default::default()
            }),
            identity: context.options.identity.clone(),
            ..Default::default()
        };
        let polled = context
            .connections
            .api()
            .poll_activity_task_queue(timed(request, POLL_TIMEOUT))
            .await;
        match polled {
            Ok(task) => {
                let task = task.into_inner();
                if !task.task_token.is_empty() {
                    answer(&context, task).await;
                }
            }
            Err(status) => {
                context.observer.observe(WorkerEvent::PollFailed(&status));
                tokio::time::sleep(pause_after(&status)).await;
            }
        }
    }
}

/// Completes one activity, or fails the attempt where its input says so.
pub(super) async fn answer(context: &Context, task: PollActivityTaskQueueResponse) {
    // Attempts count from 1; who does not count them does not mean one of those.
    if (1..=fails(task.input.as_ref())).contains(&task.attempt) {
        let request = RespondActivityTaskFailedRequest {
            task_token: task.task_token,
            failure: Some(Failure {
                message: "this attempt was to fail".to_owned(),
                failure_info: Some(FailureInfo::ApplicationFailureInfo(Default::default())),
                ..Default::default()
            }),
            identity: context.options.identity.clone(),
            namespace: context.options.namespace.clone(),
            ..Default::default()
        };
        let mut api = context.connections.api();
        let told = api.respond_activity_task_failed(timed(request, CALL_TIMEOUT));
        if let Err(status) = told.await {
            // It times out then, and the next attempt comes.
            tracing::debug!(%status, "cannot report an activity failure");
        }
        return;
    }
    if let Some(duration) = duration(task.input.as_ref()) {
        tokio::time::sleep(duration).await;
    }
    let mark = task
        .header
        .and_then(|mut header| header.fields.remove(MARK_HEADER));
    let result = mark.map_or(Bytes::from_static(b"\"done\""), |mark| mark.data);
    let execution = task.workflow_execution.unwrap_or_default();
    let request = RespondActivityTaskCompletedRequest {
        task_token: task.task_token,
        result: Some(payloads(result)),
        identity: context.options.identity.clone(),
        namespace: context.options.namespace.clone(),
        ..Default::default()
    };
    let begun = Instant::now();
    let outcome = context
        .connections
        .api()
        .respond_activity_task_completed(timed(request, CALL_TIMEOUT))
        .await;
    context.observer.observe(WorkerEvent::ActivityAnswered {
        workflow_id: &execution.workflow_id,
        run_id: &execution.run_id,
        activity_id: &task.activity_id,
        took: begun.elapsed(),
        outcome: outcome.as_ref().map(|_| ()),
    });
}
