//! Steps that every transaction of the applying side shares: loading a run and filtering its tasks.

use cluster_core::{
    MutableState,
    task::{Category, Task, TaskKind, Timeout},
};
use cluster_shard::{ShardError, Txn};
use proto_ids::RunId;

/// Tasks that replicated events lead to. They are verified here while another cluster is active and
/// executed when this one is; nothing is sent on, since every cluster reads from the one that wrote.
pub(super) fn keep_tasks(run: &MutableState, tasks: &mut Vec<Task>) {
    let is_start = |task: &Task| {
        matches!(
            task.kind,
            TaskKind::WorkflowTaskTimeout {
                timeout: Timeout::StartToClose,
                ..
            }
        )
    };
    if tasks.iter().any(is_start) {
        tasks.extend(run.task_in_flight());
    }
    filter_tasks(run, tasks);
}

/// [`keep_tasks`] for a run whose workflow task still has its transfer task in the queue.
pub(super) fn filter_tasks(run: &MutableState, tasks: &mut Vec<Task>) {
    tasks.retain(|task| {
        task.kind.category() != Category::Replication
            && (!run.execution_info.zombie
                || task.kind == TaskKind::Visibility
                || (!run.is_running() && task.kind.follows_close()))
    });
}

/// A run that was found before in this transaction.
pub(super) async fn loaded<'a>(
    txn: &'a mut Txn,
    run_id: &RunId,
) -> Result<&'a mut MutableState, ShardError> {
    txn.run(run_id).await?.ok_or_else(|| {
        ShardError::Corrupt(format!("run {run_id} disappeared during a transaction"))
    })
}
