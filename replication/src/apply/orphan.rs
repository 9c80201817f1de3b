//! Children that a cluster started after it had lost its namespace. A child gets its first workflow task from its parent, and a parent
//! that lost gives it none: it would stay open for ever, and keep its id.

use std::time::Duration;

use cluster_core::{Task, TaskKind};
use cluster_shard::{ShardError, Txn};
use proto_ids::RunId;

/// How long the parent that won has to release the child or to replace it.
const LEFT_TO_PARENT: Duration = Duration::from_secs(60);

/// Has such a child begin by itself after a while, as the other children of a losing branch go on.
pub(super) async fn release_later(txn: &mut Txn, run_id: &RunId) -> Result<(), ShardError> {
    let active_since = txn.namespace().failover_version;
    let waiting = txn.peek(run_id).await?.filter(|run| {
        let info = &run.execution_info;
        run.start.parent.is_some()
            && run.is_running()
            && !info.zombie
            && !info.first_workflow_task_scheduled
    });
    let Some(version) = waiting
        .map(|run| run.last_version())
        .filter(|last| *last < active_since)
    else {
        return Ok(());
    };
    let fire_at = Some(txn.decision_context().borrowed().now.plus(LEFT_TO_PARENT));
    txn.add_tasks(
        run_id,
        vec![Task {
            version,
            fire_at,
            kind: TaskKind::WorkflowBackoff,
        }],
    )
}
