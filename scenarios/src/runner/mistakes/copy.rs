//! Copies a namespace whose runs have links to another one, and ends the copied runs.
//!
//! Only a local namespace can have children in another, so it is not the drill's own.

use std::time::Duration;

use anyhow::{Context, ensure};
use cluster_runtime::Random;
use proto_failover::meridian::backup::v1::{CopyName, Source, StartCopyRequest, source::Kind};
use proto_messages::temporal::api::{
    command::v1::{ScheduleNexusOperationCommandAttributes, command::Attributes},
    common::v1::{Callback, callback},
    enums::v1::{CommandType, EventType},
    nexus::v1::{Response, StartOperationResponse, request, response, start_operation_response},
    workflowservice::v1 as api,
};
use scenarios_load::{client::CALL_TIMEOUT, connect::timed};
use tokio::time::sleep;

use super::hand::{Workflow, command, queue, retry};
use crate::{runner::backups::fill, workload::Side, world::add_endpoint_in};

const INSIDE: &str = "linked";
const OUTSIDE: &str = "outside";
const COPY: &str = "linked-copy";
/// Also the name of its task queue.
const ENDPOINT: &str = "linked";
/// Far longer than the tasks of a close take.
const EFFECTS_WITHIN: Duration = Duration::from_secs(5);

pub(super) async fn check(side: &Side, chance: &Random) -> anyhow::Result<()> {
    let [inside, outside, copied] =
        [INSIDE, OUTSIDE, COPY].map(|it| move |id| Workflow::new(side, it, id));
    for namespace in [inside(""), outside("")] {
        namespace.client.register_namespace().await?;
    }
    add_endpoint_in(side.client.connections(), ENDPOINT, INSIDE, ENDPOINT).await?;
    inside("parent").start_with_child(&outside("child")).await?;
    outside("parent").start_with_child(&inside("child")).await?;
    call(&outside("caller"), &inside("handler")).await?;
    // One child is rescued with its parent, and one alone.
    for (order, payment) in [("order", "payment"), ("lost-order", "rescued-payment")] {
        inside(order).start_with_child(&inside(payment)).await?;
        inside(order).terminate().await?;
        inside(payment)
            .wait_for(EventType::WorkflowExecutionTerminated)
            .await?;
        sleep(EFFECTS_WITHIN).await;
        inside(payment).reset().await?;
    }
    inside("order").reset().await?;
    sleep(EFFECTS_WITHIN).await;
    let mut watched = Vec::new();
    for workflow in ["parent", "child", "caller"].map(outside) {
        watched.push((workflow.events().await?, workflow));
    }

    let source = Source {
        kind: Some(Kind::Namespace(INSIDE.to_owned())),
        time: None,
    };
    let request = StartCopyRequest {
        namespace: COPY.to_owned(),
        source: Some(source),
        ..StartCopyRequest::default()
    };
    fill(side, request)
        .await
        .context("cannot copy the namespace")?;
    let resumes_first = chance.part() < 0.5;
    if resumes_first {
        resume(side).await?;
    }
    let [handler, parent, child] = ["handler", "parent", "child"].map(copied);
    retry(|| handler.terminate()).await?;
    for workflow in [parent, child] {
        if chance.part() < 0.5 {
            workflow.terminate().await?;
        } else {
            workflow.client.delete(workflow.id(), "").await?;
        }
    }
    resume(side).await?;
    sleep(EFFECTS_WITHIN).await;

    for (before, workflow) in watched {
        ensure!(
            workflow.events().await? == before,
            "the copy has changed {}",
            workflow.name()
        );
    }
    for (id, harm) in [
        ("payment", EventType::WorkflowExecutionTerminated),
        ("rescued-payment", EventType::WorkflowExecutionTerminated),
        ("order", EventType::ChildWorkflowExecutionTerminated),
    ] {
        ensure!(
            !copied(id).has(harm).await?,
            "the copy of {id} has the event {harm:?}"
        );
    }
    // Otherwise the check above would pass without a link.
    inside("handler").complete().await?;
    outside("caller")
        .wait_for(EventType::NexusOperationCompleted)
        .await
}

async fn resume(side: &Side) -> anyhow::Result<()> {
    let namespace = COPY.to_owned();
    side.backups()
        .resume_copy(timed(CopyName { namespace }, 3 * CALL_TIMEOUT))
        .await?;
    Ok(())
}

/// Starts `caller`, whose Nexus operation starts `handler`.
async fn call(caller: &Workflow, handler: &Workflow) -> anyhow::Result<()> {
    let operation = ScheduleNexusOperationCommandAttributes {
        endpoint: ENDPOINT.to_owned(),
        service: "bank".to_owned(),
        operation: "pay".to_owned(),
        ..Default::default()
    };
    let operation = Attributes::ScheduleNexusOperationCommandAttributes(operation);
    caller.start(Vec::new()).await?;
    caller
        .respond(vec![command(
            CommandType::ScheduleNexusOperation,
            operation,
        )])
        .await?;
    let mut api = handler.client.connections().api();
    let poll = api::PollNexusTaskQueueRequest {
        namespace: INSIDE.to_owned(),
        task_queue: queue(ENDPOINT),
        ..Default::default()
    };
    let task = api
        .poll_nexus_task_queue(timed(poll, 3 * CALL_TIMEOUT))
        .await?
        .into_inner();
    let Some(request::Variant::StartOperation(start)) = task.request.and_then(|it| it.variant)
    else {
        anyhow::bail!("the Nexus operation does not reach its handler");
    };
    let nexus = callback::Nexus {
        url: start.callback,
        header: start.callback_header,
    };
    let callback = Callback {
        variant: Some(callback::Variant::Nexus(nexus)),
        ..Default::default()
    };
    handler.start(vec![callback]).await?;
    let started = start_operation_response::Async {
        operation_token: handler.id().to_owned(),
        ..Default::default()
    };
    let variant = Some(response::Variant::StartOperation(StartOperationResponse {
        variant: Some(start_operation_response::Variant::AsyncSuccess(started)),
    }));
    let response = api::RespondNexusTaskCompletedRequest {
        namespace: INSIDE.to_owned(),
        task_token: task.task_token,
        response: Some(Response { variant }),
        ..Default::default()
    };
    api.respond_nexus_task_completed(timed(response, CALL_TIMEOUT))
        .await?;
    caller.wait_for(EventType::NexusOperationStarted).await
}
