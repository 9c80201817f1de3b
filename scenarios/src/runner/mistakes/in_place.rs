//! Terminates and deletes a parent and its child in the drill's namespace, and restores them there.

use std::time::Duration;

use anyhow::{Context, ensure};
use cluster_runtime::Random;
use proto_failover::meridian::backup::v1::{
    RestoreWorkflowsRequest, Source, WorkflowIds, WorkflowOutcome, WorkflowSelection,
    workflow_selection::Kind,
};
use proto_messages::temporal::api::enums::v1::EventType;
use scenarios_load::connect::timed;
use tokio::time::sleep;

use super::hand::{Workflow, retry};
use crate::{runner::backups::RESTORED_WITHIN, workload::Side, world::NAMESPACE};

const PARENT: &str = "undone";
const CHILD: &str = "undone-child";
/// A deletion that is not awaited is carried out within this time.
const DELETED_WITHIN: Duration = Duration::from_secs(15);

pub(super) async fn check(
    active: &Side,
    replicas: &[&Side],
    chance: &Random,
) -> anyhow::Result<()> {
    let [parent, child] = [PARENT, CHILD].map(|id| Workflow::new(active, NAMESPACE, id));
    parent.start_with_child(&child).await?;
    // The hosts' clocks may differ, so each run has a time of its own.
    let mut times = Vec::new();
    for workflow in [&parent, &child] {
        times.extend(
            workflow
                .events()
                .await?
                .first()
                .and_then(|event| event.event_time),
        );
    }
    let at = times
        .into_iter()
        .min_by_key(|time| (time.seconds, time.nanos));
    if chance.part() < 0.5 {
        child.terminate().await?;
        parent
            .wait_for(EventType::ChildWorkflowExecutionTerminated)
            .await?;
    }
    parent.terminate().await?;
    child
        .wait_for(EventType::WorkflowExecutionTerminated)
        .await?;
    for workflow in [&parent, &child] {
        if chance.part() < 0.5 {
            workflow.client.delete(workflow.id(), "").await?;
        }
    }
    sleep(DELETED_WITHIN.mul_f64(chance.part())).await;

    let request = RestoreWorkflowsRequest {
        namespace: NAMESPACE.to_owned(),
        source: Some(Source {
            kind: None,
            time: at,
        }),
        selection: Some(WorkflowSelection {
            kind: Some(Kind::Ids(WorkflowIds {
                workflow_ids: vec![PARENT.to_owned()],
            })),
        }),
        // The drill may have lost older objects.
        skip_damaged: true,
        dry_run: false,
    };
    // The bucket fails some calls.
    retry(|| restore(active, request.clone()))
        .await
        .context("cannot restore them")?;
    sleep(DELETED_WITHIN).await;
    child.complete().await?;
    parent
        .wait_for(EventType::ChildWorkflowExecutionCompleted)
        .await?;
    parent.complete().await?;
    for workflow in [parent, child] {
        let events = workflow.events().await?;
        for side in replicas {
            let replica = Workflow::new(side, NAMESPACE, workflow.id());
            retry(|| async {
                ensure!(replica.events().await? == events, "its events differ");
                Ok(())
            })
            .await
            .with_context(|| {
                format!(
                    "{} does not have the restored {}",
                    side.cluster,
                    workflow.id()
                )
            })?;
        }
    }
    Ok(())
}

async fn restore(active: &Side, request: RestoreWorkflowsRequest) -> anyhow::Result<()> {
    let mut client = active.backups();
    let mut messages = client
        .restore_workflows(timed(request, RESTORED_WITHIN))
        .await?
        .into_inner();
    let mut workflows = Vec::new();
    while let Some(message) = messages.message().await? {
        workflows.extend(message.workflows);
    }
    let restored = [WorkflowOutcome::Restored, WorkflowOutcome::AlreadyRestored];
    let has = |id: &str| {
        workflows
            .iter()
            .any(|it| it.workflow_id == id && restored.contains(&it.outcome()))
    };
    ensure!(has(PARENT) && has(CHILD), "the outcomes are {workflows:?}");
    Ok(())
}
