//! Waiting for an update. The run's state tells its stage, in whichever cluster it was reached;
//! only a refusal is told by the worker's answer itself.

use std::time::Duration;

use namespaces::{HostView, WriteRight};
use proto_ids::{RunId, RunKey};
use proto_messages::temporal::api::{
    enums::v1::UpdateWorkflowExecutionLifecycleStage as Stage,
    failure::v1::{ApplicationFailureInfo, Failure, failure::FailureInfo},
    history::v1::history_event::Attributes,
    nexus::v1::PropagatedSerializationContext,
    update::v1::{Outcome, outcome::Value},
};
use tokio::time::Instant;
use tonic::Status;

use cluster_core::{MessageEnd, version::BranchToken};
use cluster_rpc::status;
use cluster_shard::Shard;

use crate::{engine::Engine, error, events, message_waiters::MessageWaiter};
use cluster_core::component::update::UpdateStage;

/// How often an update in flight is looked after: memory that held it may be gone, or the namespace.
const RECHECK: Duration = Duration::from_secs(1);

/// How far an update has come, for the caller.
pub struct Reached {
    pub stage: Stage,
    pub outcome: Option<Outcome>,
    pub nexus_context: Option<PropagatedSerializationContext>,
}

/// How a wait ended.
pub enum Waited {
    Reached(Box<Reached>),
    /// The run does not know the update (any more).
    Unknown,
    /// The run is closed and did not take it; the run that goes on instead, if there is one.
    Closed(RunId),
}

impl Reached {
    fn at(stage: Stage, nexus_context: Option<PropagatedSerializationContext>) -> Waited {
        Waited::Reached(Box::new(Self {
            stage,
            outcome: None,
            nexus_context,
        }))
    }

    fn failed(failure: Failure, nexus_context: Option<PropagatedSerializationContext>) -> Waited {
        Waited::Reached(Box::new(Self {
            stage: Stage::Completed,
            outcome: Some(Outcome {
                value: Some(Value::Failure(failure)),
            }),
            nexus_context,
        }))
    }
}

/// Waits until the update has reached `wanted`, or returns how far it is when the long poll is over.
///
/// `nexus_context` is the caller's own. It applies only if the worker has already rejected the
/// update, because the run keeps nothing of a rejected update.
pub async fn wait(
    engine: &Engine,
    shard: &Shard,
    key: &RunKey,
    update_id: &str,
    wanted: Stage,
    waiter: &mut MessageWaiter,
    mut nexus_context: Option<PropagatedSerializationContext>,
) -> Result<Waited, Status> {
    let until = Instant::now() + engine.long_poll_limit(key);
    // Watched before looking, so that no change between the look and the wait is missed.
    let mut progress = shard.watch_run(key);
    loop {
        progress.mark_unchanged();
        let look = |ms: &cluster_core::MutableState| {
            (
                ms.update_stage(update_id),
                ms.versions.current().branch.clone(),
                ms.update_nexus_context(update_id).cloned(),
            )
        };
        let looked = shard.read(key, look).await;
        let (stage, branch, admitted_context) = looked.map_err(|e| error::status(e.into(), key))?;
        if stage != UpdateStage::Unknown {
            // The worker encodes the outcome for the first request, which may be another caller's.
            nexus_context = admitted_context;
        }
        let reached = match stage {
            UpdateStage::Completed {
                event_id,
                batch_first_event_id,
            } => {
                let outcome = outcome(shard, key, &branch, batch_first_event_id, event_id).await?;
                return Ok(Waited::Reached(Box::new(Reached {
                    stage: Stage::Completed,
                    outcome,
                    nexus_context,
                })));
            }
            UpdateStage::Abandoned => {
                return Ok(Reached::failed(abandoned(), nexus_context));
            }
            UpdateStage::Closed { new_run_id } => return Ok(Waited::Closed(new_run_id)),
            UpdateStage::Unknown => {
                return waiter
                    .answer()
                    .map_or(Ok(Waited::Unknown), |end| answered(end, nexus_context));
            }
            UpdateStage::Accepted => Stage::Accepted,
            UpdateStage::Admitted => Stage::Admitted,
        };
        if reached >= wanted || Instant::now() >= until {
            return Ok(Reached::at(reached, nexus_context));
        }
        check_namespace(engine, key).await?;
        tokio::select! {
            biased;
            end = waiter.answered() => return answered(end, nexus_context),
            changed = progress.changed() => if changed.is_err() {
                return Err(status::unavailable("workflow update was aborted"));
            },
            () = tokio::time::sleep_until(until.min(Instant::now() + RECHECK)) => {}
        }
    }
}

/// The result for the caller of a worker's answer that is no event.
fn answered(
    end: MessageEnd,
    nexus_context: Option<PropagatedSerializationContext>,
) -> Result<Waited, Status> {
    match end {
        MessageEnd::Rejected(failure) => Ok(Reached::failed(*failure, nexus_context)),
        MessageEnd::WorkflowTaskFailed => Err(status::workflow_not_ready(
            "Unable to perform workflow execution update due to unexpected workflow task failure.",
        )),
    }
}

/// Sends callers away, to come again, from a namespace that is on its way to another cluster or has got there.
async fn check_namespace(engine: &Engine, key: &RunKey) -> Result<(), Status> {
    let namespace = engine.namespace(&key.namespace_id).await?;
    let here = engine.deps.clusters.current_name();
    if namespace.write_right(&here, HostView::default()) != WriteRight::Granted {
        return Err(status::namespace_unavailable(namespace.name.as_str()));
    }
    Ok(())
}

async fn outcome(
    shard: &Shard,
    key: &RunKey,
    branch: &BranchToken,
    batch_first: proto_ids::EventId,
    event_id: proto_ids::EventId,
) -> Result<Option<Outcome>, Status> {
    let event = events::one(shard, key, branch, batch_first, event_id).await?;
    match event.attributes {
        Some(Attributes::WorkflowExecutionUpdateCompletedEventAttributes(a)) => Ok(a.outcome),
        _ => Err(Status::data_loss(format!(
            "event {event_id} is not the outcome of an update"
        ))),
    }
}

/// A caller that knows its update was accepted expects an outcome, whatever became of the run.
pub fn abandoned() -> Failure {
    Failure {
        message:
            "Workflow Update failed because the Workflow completed before the Update completed."
                .to_owned(),
        source: "Server".to_owned(),
        failure_info: Some(FailureInfo::ApplicationFailureInfo(
            ApplicationFailureInfo {
                r#type: "AcceptedUpdateCompletedWorkflow".to_owned(),
                non_retryable: true,
                ..Default::default()
            },
        )),
        ..Default::default()
    }
}
