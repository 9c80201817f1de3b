//! Stages a run's deletion for the other clusters. It must be the run's last replication task.

use cluster_core::{Task, TaskKind};
use proto_ids::RunId;

use super::Txn;
use crate::error::ShardError;

/// A stored replication task that deletes a run which still exists in this cluster.
#[derive(Clone, Copy, Debug)]
pub struct Announcement {
    /// The version of the run's row that was committed with the task.
    row_version: i64,
}

impl Txn {
    /// Stages the task that deletes a loaded run in the other clusters.
    pub(crate) fn announce_deletion(&mut self, run_id: &RunId) -> Result<Announcement, ShardError> {
        let failover_version = self.namespace.failover_version;
        let slot = self.slot(run_id)?;
        let announcement = Announcement {
            row_version: slot.row + 1,
        };
        let task = Task {
            // The higher version makes a deposed cluster refresh the namespace, and not keep the run.
            version: slot.mutable_state.last_version().max(failover_version),
            fire_at: None,
            kind: TaskKind::ReplicateDelete,
        };
        self.add_tasks(run_id, vec![task])?;
        Ok(announcement)
    }

    /// Announces a deletion again if the run has been written since, as by a client's retry.
    ///
    /// That write's replication task follows the deletion, so a standby fetches the run again.
    pub(crate) fn renew_announcement(
        &mut self,
        run_id: &RunId,
        announcement: Announcement,
    ) -> Result<(), ShardError> {
        if self.slot(run_id)?.row != announcement.row_version {
            self.announce_deletion(run_id)?;
        }
        Ok(())
    }
}
