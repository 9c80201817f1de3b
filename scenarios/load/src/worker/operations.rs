//! Nexus tasks: the input of an operation is a script. One without steps is answered at once; any other is played by a workflow,
//! whose end is the operation's.

use std::sync::Arc;

use proto_messages::temporal::api::{
    common::v1::{Callback, Payloads, callback},
    failure::v1::{Failure, NexusHandlerFailureInfo, failure::FailureInfo},
    nexus::v1::{
        Response, StartOperationRequest, StartOperationResponse,
        request::Variant as Asked,
        response::Variant as Answered,
        start_operation_response::{Async, Sync, Variant as Started},
    },
    workflowservice::v1::{
        PollNexusTaskQueueRequest, PollNexusTaskQueueResponse, RespondNexusTaskCompletedRequest,
        RespondNexusTaskFailedRequest, StartWorkflowExecutionRequest,
    },
};
use tonic::Status;

use super::{Context, POLL_TIMEOUT, WorkerEvent, pause_after};
use crate::{
    client::{CALL_TIMEOUT, task_queue, workflow_type},
    connect::timed,
    script::Script,
};

/// Polls and answers until dropped.
pub(super) async fn poll_forever(context: Arc<Context>) {
    loop {
        let request = PollNexusTaskQueueRequest {
            namespace: context.options.namespace.clone(),
            task_queue: Some(task_queue(&context.options.queue)),
            identity: context.options.identity.clone(),
            ..Default::default()
        };
        match context
            .connections
            .api()
            .poll_nexus_task_queue(timed(request, POLL_TIMEOUT))
            .await
        {
            Ok(task) => {
                if let Err(status) = answer(&context, task.into_inner()).await {
                    // Its caller comes again.
                    tracing::debug!(%status, "cannot respond to a Nexus task");
                }
            }
            Err(status) => {
                context.observer.observe(WorkerEvent::PollFailed(&status));
                tokio::time::sleep(pause_after(&status)).await;
            }
        }
    }
}

async fn answer(context: &Context, task: PollNexusTaskQueueResponse) -> Result<(), Status> {
    let Some(Asked::StartOperation(asked)) = task.request.and_then(|request| request.variant)
    else {
        return Ok(());
    };
    let (namespace, task_token, mut api) = (
        context.options.namespace.clone(),
        task.task_token,
        context.connections.api(),
    );
    match start(context, asked).await {
        Ok(started) => {
            let started = StartOperationResponse {
                variant: Some(started),
            };
            let response = Some(Response {
                variant: Some(Answered::StartOperation(started)),
            });
            let request = RespondNexusTaskCompletedRequest {
                namespace,
                task_token,
                response,
                ..Default::default()
            };
            api.respond_nexus_task_completed(timed(request, CALL_TIMEOUT))
                .await
                .map(drop)
        }
        Err(refused) => {
            let info = NexusHandlerFailureInfo {
                r#type: "UNAVAILABLE".to_owned(),
                ..Default::default()
            };
            let failure = Some(Failure {
                message: refused.message().to_owned(),
                failure_info: Some(FailureInfo::NexusHandlerFailureInfo(info)),
                ..Default::default()
            });
            let request = RespondNexusTaskFailedRequest {
                namespace,
                task_token,
                failure,
                ..Default::default()
            };
            api.respond_nexus_task_failed(timed(request, CALL_TIMEOUT))
                .await
                .map(drop)
        }
    }
}

/// The workflow is called after the request, so that one which is repeated finds it.
async fn start(context: &Context, asked: StartOperationRequest) -> Result<Started, Status> {
    let input = Payloads {
        payloads: Vec::from_iter(asked.payload),
    };
    if Script::read(Some(&input)).steps.is_empty() {
        return Ok(Started::SyncSuccess(Sync::default()));
    }
    let workflow_id = format!("handler-{}", asked.request_id);
    let callback = callback::Nexus {
        url: asked.callback,
        header: asked.callback_header,
    };
    let request = StartWorkflowExecutionRequest {
        namespace: context.options.namespace.clone(),
        workflow_id: workflow_id.clone(),
        workflow_type: Some(workflow_type()),
        task_queue: Some(task_queue(&context.options.queue)),
        input: Some(input),
        request_id: asked.request_id,
        completion_callbacks: vec![Callback {
            variant: Some(callback::Variant::Nexus(callback)),
            ..Default::default()
        }],
        ..Default::default()
    };
    context
        .connections
        .api()
        .start_workflow_execution(timed(request, CALL_TIMEOUT))
        .await?;
    Ok(Started::AsyncSuccess(Async {
        operation_token: workflow_id,
        ..Default::default()
    }))
}
