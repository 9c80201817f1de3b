//! Keeps a deposed cluster from handing out the tasks of a synchronous namespace, without a write.
//!
//! An activity has effects, so it needs a confirmation that the standby sent after the poll. A
//! workflow task has none until its result is confirmed, so it only needs confirmed events.

use std::time::Duration;

use proto_ids::{RunKey, TaskId};

use crate::{
    confirmation::{Reveals, Unconfirmed},
    error::{ShardError, UpdateError},
    shard::Shard,
};

/// The standby confirms on an idle stream every 4 s by default. No guarantee rests on this limit. It
/// bounds how long an isolated cluster can make workers run local activities in vain.
const SILENCE_MAX: Duration = Duration::from_secs(6);

/// The result of [`Shard::confirm_still_active`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StillActive {
    /// The standby had not taken over when the call began, and has the workflow's earlier writes.
    Confirmed,
    /// The shard has no task id left. Only a write renews them, and gets its own confirmation.
    NeedsWrite,
}

impl Shard {
    /// Returns a handle for which a workflow task's scheduling and start need no confirmation. It
    /// still waits for every other write of the workflow. If the standby has fallen silent, or the
    /// namespace is not synchronous, the handle is an ordinary one.
    #[must_use]
    pub fn ahead_by_workflow_task(&self, key: &RunKey) -> Self {
        let namespace = (self.0.host.deps.registry).synchronous_by_id(&key.namespace_id);
        let gate = self.confirmation_gate();
        let confirmed_at = namespace.and_then(|it| gate.last_confirmed_at(&it, &key.workflow_id));
        if gate.reveals == Reveals::Confirmed
            && confirmed_at.is_some_and(|at| at.elapsed() < SILENCE_MAX)
        {
            self.clone().revealing(Reveals::WorkflowTask)
        } else {
            self.clone()
        }
    }

    /// Waits for a confirmation that the standby sends after this call has begun. Fails as a write
    /// would.
    pub async fn confirm_still_active(&self, key: &RunKey) -> Result<StillActive, UpdateError> {
        let namespace = self.0.host.namespace(&key.namespace_id).await;
        let namespace = self.admit::<crate::error::Ended>(namespace?).await?;
        let Some(skipped) = self.skip_task_id().await? else {
            return Ok(StillActive::NeedsWrite);
        };
        let (gate, workflow) = (
            self.confirmation_gate(),
            (&key.namespace_id, &key.workflow_id),
        );
        let confirmed = Unconfirmed::new(StillActive::Confirmed);
        let confirmed = gate.release(confirmed, workflow, Some(&namespace), Some(skipped));
        Ok(confirmed.await?)
    }

    /// Moves the end of the replication queue past a new id, and returns that id. No stream has
    /// reported a position beyond it, so no earlier confirmation can cover it.
    async fn skip_task_id(&self) -> Result<Option<TaskId>, ShardError> {
        self.check()?;
        let Ok(id) = self.0.ownership.lock().take(1) else {
            return Ok(None);
        };
        let queues = &self.0.queues;
        queues.note_awaited(id);
        let has_open_ids = queues.state.lock().end() < id;
        // A batch in flight may have lower ids. Streams would skip its tasks if the end passed them.
        if has_open_ids && !self.0.lane.barrier().await {
            return Err(ShardError::Lost(self.id()));
        }
        // The lane loses the shard if it cannot learn the outcome of a batch.
        self.check()?;
        queues.state.lock().row_committed(id);
        queues.publish();
        Ok(Some(id))
    }
}
