//! The child of a parent that has closed without recording the child's start.
//!
//! Such a child is normally never created. After a failover it may be running, because the old
//! active cluster recorded its start in an event that this cluster has not received.

use proto_ids::RunId;
use proto_messages::temporal::api::common::v1::WorkflowExecution;
use tonic::Code;

use cluster_shard::{Outcome, QueuedTask};

use super::{Wanted, close};
use crate::{
    poll,
    queue::{
        ExecutorDeps,
        outcome::after_call,
        standby::{describe, first_run_of, is_open},
    },
};

/// Applies the parent close policy to the child, if an earlier active cluster has started it.
pub(super) async fn apply_policy(
    deps: &ExecutorDeps,
    task: &QueuedTask,
    wanted: Wanted,
) -> Outcome {
    let Wanted {
        parent,
        mut child,
        is_replaced,
        ..
    } = wanted;
    let namespace = deps.registry.by_id(&parent.namespace_id);
    // A copy has the original's run ids, and would take the original's child for its own.
    let has_failed_over =
        namespace.is_some_and(|it| task.task.version < it.failover_version && it.copy.is_none());
    // The run that a reset made takes the children over.
    if !has_failed_over || is_replaced {
        return Outcome::Done;
    }
    if child.namespace_id.is_empty() {
        child.namespace_id = parent.namespace_id.to_string();
    }
    let current = WorkflowExecution {
        workflow_id: child.workflow_id.clone(),
        run_id: String::new(),
    };
    let found = match describe(&deps.history, &child.namespace_id, current).await {
        Ok(found) => found,
        Err(error) if error.code() == Code::NotFound => return Outcome::Done,
        Err(error) => return after_call(&error, &parent),
    };
    let info = found.workflow_execution_info.as_ref();
    let its_parent = info.and_then(|info| info.parent_execution.as_ref());
    if !is_open(&found) || its_parent != Some(&poll::execution(&parent)) {
        return Outcome::Done;
    }
    child.run_id = RunId::new(first_run_of(&found));
    close::apply_policy(deps, &parent, &child).await
}
