//! Passes a shard's change logs and instance ids to its next owner, so that the verification of
//! replicas continues after a restart or a shard move.
//!
//! The checkpoint is the owner's last commit. A database that has it therefore has all of that
//! owner's writes. It is valid only for the range that directly follows, so no write lies in
//! between. After a crash there is no valid checkpoint, and the shard's runs are compared again.

use std::time::Duration;

use cluster_membership::Role;
use proto_ids::{FormatLevel, ShardId};
use schema_store::shard::ShardRecord;
use tokio::time::{sleep, timeout};

use crate::{
    commit::{Advance, Progress, QueueWrite, Unit},
    error::ShardError,
    host::Host,
    record,
    shard::Shard,
};

/// How long a new owner waits for the checkpoint of a host that is still running.
const RELEASE_TIMEOUT: Duration = Duration::from_millis(500);
const POLL_INTERVAL: Duration = Duration::from_millis(10);

impl Shard {
    /// Stores the checkpoint. The shard must be closed, and all its writes must have ended.
    pub(crate) async fn store_checkpoint(&self) -> Result<(), ShardError> {
        let host = &self.0.host;
        if self.is_lost() || !uses_checkpoints(host) {
            return Ok(());
        }
        let checkpoint = self.0.changes.take_checkpoint();
        // The queue positions in memory may rest on writes that were dropped.
        let stored = host.deps.store.shard.shard_get(self.id()).await?;
        let stored = stored.ok_or(ShardError::Lost(self.id()))?;
        let state = record::with_checkpoint(&stored.state, self.range(), checkpoint);
        self.0.lane.push(Unit::Progress(Progress {
            shard: self.clone(),
            write: QueueWrite::Positions(Advance {
                state: state.map_err(|error| ShardError::Corrupt(error.to_string()))?,
                ..Advance::default()
            }),
        }));
        self.0.lane.barrier().await;
        Ok(())
    }

    /// Continues from the checkpoint in a row that was just acquired. Returns false if the row has
    /// no valid one.
    pub(crate) fn resume_checkpoint(&self, acquired: &ShardRecord) -> bool {
        match record::decode_checkpoint(&acquired.state) {
            Some((range, checkpoint)) if range.next() == acquired.range => {
                let random = &self.0.host.deps.env.random;
                self.0.changes.resume(checkpoint, random);
                true
            }
            _ => false,
        }
    }
}

/// Gives a running owner time to notice the new ring and to store its checkpoint. Acquiring the
/// shard earlier would fence that commit.
pub(crate) async fn wait_for_release(host: &Host, id: ShardId) {
    let deps = &host.deps;
    let ring = || deps.membership.ring(Role::History);
    if ring().len() <= 1 || !uses_checkpoints(host) {
        return;
    }
    let is_held = |row: ShardRecord| {
        let is_running = (ring().get(&row.owner)).is_some_and(|m| !deps.membership.is_me(m));
        let checkpoint = record::decode_checkpoint(&row.state);
        is_running && checkpoint.is_none_or(|(range, _)| range != row.range)
    };
    let released = async {
        // If the store fails, the acquisition reports it.
        while (deps.store.shard.shard_get(id).await).is_ok_and(|row| row.is_some_and(is_held)) {
            sleep(POLL_INTERVAL).await;
        }
    };
    if timeout(RELEASE_TIMEOUT, released).await.is_err() {
        tracing::debug!(shard = %id, "acquiring a shard that its owner has not released");
    }
}

/// A level 3 frontend drops the instance ids from the responses to comparisons, so a peer could not
/// tell which owner its result rests on.
fn uses_checkpoints(host: &Host) -> bool {
    host.deps.clusters.format_level() >= FormatLevel::V4 && !host.remotes().is_empty()
}
