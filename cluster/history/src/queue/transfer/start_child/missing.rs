//! Ends the wait for a child that a restored parent has recorded, but that the restore does not have.
//!
//! The child was erased, deleted or lost with a damaged object. Starting it again would repeat its
//! work, so the parent is told that it was terminated.

use cluster_core::component::child::ChildClosed;
use cluster_shard::{Outcome, Shard};
use proto_messages::temporal::api::{
    common::v1::WorkflowExecution,
    history::v1::{HistoryEvent, history_event::Attributes},
};
use tonic::{Code, Status};

use super::Wanted;
use crate::queue::{
    ExecutorDeps,
    outcome::apply_to_run,
    standby::{describe, first_run_of},
};

pub(super) async fn is_missing_from_copy(
    deps: &ExecutorDeps,
    wanted: &Wanted,
) -> Result<bool, Status> {
    let (child, namespace_id) = (&wanted.child, &wanted.parent.namespace_id);
    let namespace = deps.registry.by_id(namespace_id);
    let is_copy = namespace.is_some_and(|n| n.copy.is_some() && !n.is_replicated());
    let is_local = child.namespace_id.is_empty() || child.namespace_id == namespace_id.as_str();
    // A reset also checks the started children, which may have expired since.
    if !is_copy || !is_local || wanted.is_reset {
        return Ok(false);
    }
    // The first run of a long chain may have expired, so the current run is checked too.
    for run_id in [child.run_id.as_str(), ""] {
        let execution = WorkflowExecution {
            workflow_id: child.workflow_id.clone(),
            run_id: run_id.to_owned(),
        };
        match describe(&deps.history, namespace_id.as_str(), execution).await {
            Ok(found) if !run_id.is_empty() || first_run_of(&found) == child.run_id.as_str() => {
                return Ok(false);
            }
            Ok(_) => {}
            Err(error) if error.code() == Code::NotFound => {}
            Err(error) => return Err(error),
        }
    }
    Ok(true)
}

pub(super) async fn report_terminated(shard: &Shard, wanted: Wanted) -> Outcome {
    let child = wanted.child;
    let terminated = Attributes::WorkflowExecutionTerminatedEventAttributes(Default::default());
    let closed = ChildClosed {
        initiated_event_id: child.initiated_event_id,
        initiated_version: child.version,
        child: WorkflowExecution {
            workflow_id: child.workflow_id,
            run_id: child.run_id.to_string(),
        },
        event: Box::new(HistoryEvent {
            attributes: Some(terminated),
            ..HistoryEvent::default()
        }),
        first_run_id: child.run_id,
        is_displaced: false,
    };
    apply_to_run(shard, &wanted.parent, closed.into()).await
}
