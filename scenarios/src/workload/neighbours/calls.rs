//! The neighbours' Nexus operations, whose handler is in the drill's namespace and follows it.

use std::time::Duration;

use futures::future::join_all;
use proto_messages::temporal::api::{
    enums::v1::NexusOperationWaitStage,
    nexus::v1::{Response, StartOperationResponse, response, start_operation_response},
    workflowservice::v1 as api,
};
use scenarios_load::{
    client::Client,
    connect::{local, timed},
};
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;
use tonic::Status;

use super::{CALL, Neighbours};
use crate::workload::{Side, heartbeats::queue};

/// The name of the endpoint, and of its task queue.
pub(in crate::workload) const ENDPOINT: &str = "neighbours";
const PAUSE: Duration = Duration::from_millis(200);

impl Neighbours {
    /// Runs one operation after the other until it is stopped.
    pub(in crate::workload) async fn call(self, sides: Vec<Side>, stop: CancellationToken) {
        let handlers = sides.iter().map(async |side| {
            while !stop.is_cancelled() {
                if handle(&side.client).await.is_err() {
                    sleep(PAUSE).await;
                }
            }
        });
        let callers = async {
            for (nth, client) in (0_u64..).zip(self.clients.iter().cycle()) {
                let began = Instant::now();
                loop {
                    let has_ended = operate(client, &format!("operation-{nth}")).await;
                    // An operation that never ends counts too.
                    let longest = began.elapsed().max(*self.longest.lock());
                    *self.longest.lock() = longest;
                    sleep(PAUSE).await;
                    if has_ended.unwrap_or(false) {
                        break;
                    }
                }
            }
        };
        let both = futures::future::join(join_all(handlers), callers);
        stop.run_until_cancelled(both).await;
    }
}

/// Starts the operation unless it exists, and returns whether it has ended.
async fn operate(client: &Client, id: &str) -> Result<bool, Status> {
    let (mut api, namespace) = (client.connections().api(), client.namespace());
    let request = api::StartNexusOperationExecutionRequest {
        namespace: namespace.to_owned(),
        request_id: id.to_owned(),
        operation_id: id.to_owned(),
        endpoint: ENDPOINT.to_owned(),
        service: "bank".to_owned(),
        operation: "pay".to_owned(),
        ..Default::default()
    };
    let started = api.start_nexus_operation_execution(timed(request, CALL));
    let request = api::PollNexusOperationExecutionRequest {
        namespace: namespace.to_owned(),
        operation_id: id.to_owned(),
        run_id: started.await?.into_inner().run_id,
        wait_stage: NexusOperationWaitStage::Closed.into(),
    };
    let polled = api.poll_nexus_operation_execution(timed(request, CALL));
    Ok(polled.await?.get_ref().outcome.is_some())
}

/// Completes the next operation, if the client's own cluster is active.
async fn handle(client: &Client) -> Result<(), Status> {
    let (mut api, namespace) = (client.connections().api(), client.namespace());
    let request = api::PollNexusTaskQueueRequest {
        namespace: namespace.to_owned(),
        task_queue: Some(queue(ENDPOINT)),
        ..Default::default()
    };
    let task = api.poll_nexus_task_queue(local(request, CALL)).await?;
    let success = start_operation_response::Variant::SyncSuccess(Default::default());
    let variant = Some(response::Variant::StartOperation(StartOperationResponse {
        variant: Some(success),
    }));
    let request = api::RespondNexusTaskCompletedRequest {
        namespace: namespace.to_owned(),
        task_token: task.into_inner().task_token,
        response: Some(Response { variant }),
        ..Default::default()
    };
    let completed = api.respond_nexus_task_completed(local(request, CALL));
    completed.await.map(drop)
}
