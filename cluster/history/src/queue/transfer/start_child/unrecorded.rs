//! The child of a parent that has closed without recording the child's start.
//!
//! Such a child is normally never created. It exists if the task was interrupted after its first
//! step, or if a failover has lost the parent's record.

use proto_ids::RunId;
use proto_messages::temporal::api::common::v1::WorkflowExecution;
use tonic::{Code, Status};

use cluster_core::component::child::ChildExecutionInfo;
use cluster_shard::{Outcome, QueuedTask};

use super::{Wanted, follow_closed_parent};
use crate::queue::{
    ExecutorDeps,
    outcome::after_call,
    standby::{describe, first_run_of, is_open},
};

/// Applies the parent close policy to the child, if an earlier attempt has started it.
pub(super) async fn apply_policy(
    deps: &ExecutorDeps,
    task: &QueuedTask,
    wanted: Wanted,
) -> Outcome {
    let namespace_id = &wanted.parent.namespace_id;
    // A copy has the original's ids, and would take the original's child for its own.
    let is_copy = (deps.registry.by_id(namespace_id)).is_some_and(|it| it.copy.is_some());
    // The run that a reset made takes the children over.
    if is_copy || wanted.is_replaced {
        return Outcome::Done;
    }
    let mut child = wanted.child;
    if child.namespace_id.is_empty() {
        child.namespace_id = namespace_id.to_string();
    }
    match first_run_if_open(deps, &child).await {
        Ok(Some(run_id)) => {
            child.run_id = run_id;
            follow_closed_parent(deps, task, &child).await
        }
        Ok(None) => Outcome::Done,
        Err(error) if error.code() == Code::NotFound => Outcome::Done,
        Err(error) => after_call(&error, &task.run),
    }
}

/// Returns the child's first run, if its workflow id has an open run that belongs to this child.
async fn first_run_if_open(
    deps: &ExecutorDeps,
    child: &ChildExecutionInfo,
) -> Result<Option<RunId>, Status> {
    let run = |run_id: &str| WorkflowExecution {
        workflow_id: child.workflow_id.clone(),
        run_id: run_id.to_owned(),
    };
    let current = describe(&deps.history, &child.namespace_id, run("")).await?;
    if !is_open(&current) {
        return Ok(None);
    }
    // The parent may have started another child with the same workflow id, and another policy.
    let first_run_id = first_run_of(&current);
    let first = describe(&deps.history, &child.namespace_id, run(first_run_id)).await?;
    let requests = first.workflow_extended_info.unwrap_or_default();
    let is_this_child = (requests.request_id_infos).contains_key(&child.create_request_id);
    Ok(is_this_child.then(|| RunId::new(first_run_id)))
}
