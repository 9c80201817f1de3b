//! Regeneration of tasks. When state that was ahead of the store is dropped, tasks may have been done on the basis of
//! it: the pending tasks of its runs are generated from what is stored, as new tasks. Until that is done the
//! acknowledgement levels of the shard stand still, so that a new owner of the shard finds the
//! old tasks if this one dies first.

use std::sync::Arc;

use cluster_core::Task;
use cluster_runtime::{TaskKind, retry};
use cluster_shard_state::Regeneration;

use crate::{
    cache::Entry,
    error::{ShardError, TxnError},
    record::DlqEntry,
    shard::Shard,
    txn::{Mode, Txn},
};

const PAUSES: retry::Policy = retry::Policy::exponential(
    std::time::Duration::from_millis(50),
    std::time::Duration::from_secs(5),
);

/// Held by the background task that regenerates tasks; dropped however that ends.
struct RegenerationGuard(Shard);

impl Drop for RegenerationGuard {
    fn drop(&mut self) {
        self.0.0.regenerations.lock().release();
        // The flusher sees whether anything is left.
        self.0.mark_dirty();
    }
}

/// Regenerates the pending tasks of the shard's runs that need it, in the background, unless a task does so already.
pub(crate) fn run(shard: &Shard) {
    if shard.is_lost() || !shard.0.regenerations.lock().claim() {
        return;
    }
    let guard = RegenerationGuard(shard.clone());
    let tasks = &shard.0.host.deps.tasks;
    tasks.spawn(TaskKind::Background, "regenerate-tasks", async move {
        let shard = &guard.0;
        let mut pauses = PAUSES.pauses();
        while !shard.is_lost() && shard.is_regenerating() {
            let mut any_failed = false;
            let owed = shard.0.regenerations.lock().all();
            for regeneration in owed {
                match shard.regenerate(&regeneration).await {
                    Ok(()) => shard.0.regenerations.lock().complete(&regeneration),
                    Err(_) if shard.is_lost() => return,
                    Err(error) => {
                        any_failed = true;
                        tracing::warn!(shard = %shard.id(), %error,
                            namespace = %regeneration.key.namespace_id,
                            workflow_id = %regeneration.key.workflow_id,
                            "cannot regenerate the tasks of a workflow; retrying");
                    }
                }
            }
            if any_failed {
                tokio::time::sleep(pauses.next_pause()).await;
            }
        }
    });
}

impl Shard {
    async fn regenerate(
        &self,
        regeneration: &Regeneration<Arc<Entry>>,
    ) -> Result<(), TxnError<ShardError>> {
        let mut txn = Txn::begin(self, regeneration.key.clone(), Mode::Replicating).await?;
        let context = txn.decision_context();
        let limits = context.borrowed().limits;
        for run_id in &regeneration.runs {
            let tasks: Vec<Task> = match txn.peek(run_id).await {
                Ok(Some(ms)) if ms.is_running() => ms.pending_tasks(limits),
                Ok(_) => continue,
                // It can be read only after a repair: it must not hold the whole shard until then.
                Err(ShardError::Corrupt(cause)) => {
                    let entry = DlqEntry::of_run(regeneration.workflow.run_key(run_id), cause);
                    let send_to_dlq = self.send_to_dlq(entry).await;
                    send_to_dlq.map_err(|e| TxnError::Shard(e.into()))?;
                    continue;
                }
                Err(error) => return Err(TxnError::Shard(error)),
            };
            txn.add_tasks(run_id, tasks).map_err(TxnError::Decided)?;
        }
        txn.end(Ok(())).await
    }
}
