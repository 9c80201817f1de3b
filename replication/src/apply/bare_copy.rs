//! A reset run that has only the events that it shares with its base.

use cluster_core::MutableState;
use cluster_shard::{Shard, Txn};
use proto_ids::RunKey;
use tonic::Status;

use super::status;

/// Whether the run was forked from its base, and none of its own events have arrived.
pub(super) fn is_bare_copy(run: &MutableState) -> bool {
    let shared = run.versions.current().branch.ancestors.last();
    run.execution_info.zombie && shared.is_some_and(|s| s.end == run.execution_info.next_event_id)
}

/// Removes the run if it is a bare copy. That loses nothing, because the base has all of its events.
pub(super) async fn remove_if_bare(shard: &Shard, key: &RunKey) -> Result<(), Status> {
    let remove = async |txn: &mut Txn| {
        let is_bare = |run: &&MutableState| is_bare_copy(run) && run.versions.histories.len() == 1;
        let bare = txn.peek(&key.run_id).await?.filter(is_bare);
        let branch = bare.map(|run| run.versions.current().branch.clone());
        if branch.is_some() {
            txn.delete(&key.run_id)?;
        }
        Ok(branch)
    };
    let removed = Box::pin(shard.replicate(&key.namespace_id, &key.workflow_id, remove)).await;
    if let Some(branch) = removed.map_err(|error| status::txn(error, key))?
        && let Err(error) = shard.delete_branch(&branch).await
    {
        tracing::warn!(run = %key, %error, "cannot delete the branch of an incomplete reset");
    }
    Ok(())
}
