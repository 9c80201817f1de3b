//! Workers with Nexus handlers: their polls and their answers. Older ones tell failures in the form of Nexus, which is made
//! Temporal's here.

use cluster_nexus::{OPERATION_TOKEN_MAX, failure};
use cluster_rpc::status;
use proto_messages::{
    meridian::{matching::v1 as matching, nexus::v1::NexusAnswer},
    temporal::api::{
        enums::v1::{TaskQueueKind, TaskQueueType},
        failure::v1::{Failure, NexusHandlerFailureInfo, failure::FailureInfo},
        nexus::v1::{
            self as nexus, response::Variant as Responded,
            start_operation_response::Variant as Started,
        },
        taskqueue::v1::TaskQueue,
        workflowservice::v1::{
            PollNexusTaskQueueRequest, PollNexusTaskQueueResponse, RecordWorkerHeartbeatRequest,
            RespondNexusTaskCompletedRequest, RespondNexusTaskCompletedResponse,
            RespondNexusTaskFailedRequest, RespondNexusTaskFailedResponse,
        },
    },
};
use tonic::Status;

use super::{deployments::Registration, poll_activity, workers};
use crate::{
    edge::{Call, Serve},
    frontend::Host,
    token, validate,
};

impl Serve for PollNexusTaskQueueRequest {
    fn worker_identity(&self) -> &str {
        &self.identity
    }

    #[expect(deprecated, reason = "older SDKs still send it")]
    async fn serve(
        mut self,
        host: &Host,
        call: &Call,
    ) -> Result<PollNexusTaskQueueResponse, Status> {
        let limits = host.limits(call.namespace.name.as_str());
        validate::length("Identity", &self.identity, limits)?;
        validate::task_queue(self.task_queue.as_mut(), limits)?;
        if self
            .task_queue
            .as_ref()
            .is_some_and(|queue| queue.kind() == TaskQueueKind::Sticky)
        {
            return Err(status::invalid_argument(
                "Nexus tasks have no sticky task queue.",
            ));
        }
        let version = validate::poller_version(
            self.worker_version_capabilities.as_ref(),
            self.deployment_options.as_ref(),
            limits,
        )?;
        let queue = self.task_queue.as_ref();
        if let Some(registration) =
            Registration::needed(call, version, queue, TaskQueueType::Nexus)?
        {
            Box::pin(registration.store(host, call)).await?;
        }
        let worker_heartbeat = std::mem::take(&mut self.worker_heartbeat);
        if !worker_heartbeat.is_empty() {
            let told = RecordWorkerHeartbeatRequest {
                worker_heartbeat,
                ..Default::default()
            };
            // The worker tells it again, and the poll matters more.
            let _ = Box::pin(workers::record(host, call, told)).await;
        }
        let request = matching::PollNexusTaskQueueRequest {
            namespace_id: call.namespace_id(),
            request: Some(self),
            poller_id: call.poller_id.clone(),
        };
        host.matching
            .poll_nexus_task_queue(call.onward(request))
            .await
    }

    async fn end_poll(&self, host: &Host, call: &Call) {
        let request = matching::CancelOutstandingPollRequest {
            namespace_id: call.namespace_id(),
            task_queue: self.task_queue.clone(),
            task_queue_type: TaskQueueType::Nexus as i32,
            poller_id: call.poller_id.clone(),
        };
        poll_activity::cancel(host, request).await;
    }
}

impl Serve for RespondNexusTaskCompletedRequest {
    async fn serve(
        self,
        host: &Host,
        call: &Call,
    ) -> Result<RespondNexusTaskCompletedResponse, Status> {
        let mut response = self.response.filter(|response| response.variant.is_some());
        match response
            .as_mut()
            .and_then(|response| response.variant.as_mut())
        {
            Some(Responded::StartOperation(started)) => check_started(&mut started.variant)?,
            Some(Responded::CancelOperation(_)) => {}
            None => return Err(status::invalid_argument("Response is not set on request.")),
        }
        respond(
            host,
            call,
            &self.task_token,
            NexusAnswer {
                response,
                refusal: None,
            },
        )
        .await?;
        Ok(RespondNexusTaskCompletedResponse {})
    }
}

impl Serve for RespondNexusTaskFailedRequest {
    #[expect(deprecated, reason = "older SDKs still send it")]
    async fn serve(
        self,
        host: &Host,
        call: &Call,
    ) -> Result<RespondNexusTaskFailedResponse, Status> {
        let mut refusal = match (self.error, self.failure) {
            (Some(error), _) => {
                let info = NexusHandlerFailureInfo {
                    r#type: error.error_type,
                    retry_behavior: error.retry_behavior,
                };
                Failure {
                    failure_info: Some(FailureInfo::NexusHandlerFailureInfo(info)),
                    cause: Some(Box::new(of_older_worker(error.failure.as_ref())?)),
                    ..Failure::default()
                }
            }
            (
                _,
                Some(
                    told @ Failure {
                        failure_info: Some(FailureInfo::NexusHandlerFailureInfo(_)),
                        ..
                    },
                ),
            ) => told,
            (_, Some(_)) => {
                return Err(status::invalid_argument(
                    "request Failure must contain error or failure with NexusHandlerFailureInfo",
                ));
            }
            (_, None) => {
                return Err(status::invalid_argument(
                    "request must contain error or failure",
                ));
            }
        };
        validate::failure(Some(&mut refusal));
        respond(
            host,
            call,
            &self.task_token,
            cluster_nexus::refusal::answer(refusal),
        )
        .await?;
        Ok(RespondNexusTaskFailedResponse {})
    }
}

#[expect(deprecated, reason = "older SDKs still send these")]
fn check_started(started: &mut Option<Started>) -> Result<(), Status> {
    match started {
        Some(Started::AsyncSuccess(running)) => {
            if running.operation_token.is_empty() {
                running.operation_token = std::mem::take(&mut running.operation_id);
            }
            match running.operation_token.len() {
                0 => {
                    return Err(status::invalid_argument(
                        "missing operation token in response",
                    ));
                }
                1..=OPERATION_TOKEN_MAX => {}
                length => {
                    return Err(status::invalid_argument(format!(
                        "operation token length exceeds allowed limit ({length}/{OPERATION_TOKEN_MAX})"
                    )));
                }
            }
        }
        Some(Started::OperationError(error)) => {
            let failed = failure::in_state(
                &error.operation_state,
                of_older_worker(error.failure.as_ref())?,
            );
            *started = Some(Started::Failure(failed));
        }
        Some(Started::Failure(failed)) => validate::failure(Some(failed)),
        Some(Started::SyncSuccess(_)) | None => {}
    }
    Ok(())
}

fn of_older_worker(told: Option<&nexus::Failure>) -> Result<Failure, Status> {
    let read = told.map_or_else(|| Some(Failure::default()), failure::of_older_worker);
    read.ok_or_else(|| status::invalid_argument("failure details must be JSON serializable"))
}

/// Gives the answer to the matching host that waits for it.
async fn respond(
    host: &Host,
    call: &Call,
    task_token: &[u8],
    answer: NexusAnswer,
) -> Result<(), Status> {
    let token = token::nexus(task_token)?;
    let request = matching::RespondNexusTaskRequest {
        namespace_id: call.namespace_id(),
        task_queue: Some(TaskQueue {
            name: token.task_queue,
            ..TaskQueue::default()
        }),
        task_id: token.task_id,
        answer: Some(answer),
    };
    host.matching
        .respond_nexus_task(call.onward(request))
        .await
        .map(drop)
}
