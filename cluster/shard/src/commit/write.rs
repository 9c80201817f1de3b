//! Writes on their way to the store. A [`Write`] is what one transaction made of one workflow id; it is
//! committed whole or not at all, in the order in which its shard's writes were submitted.

use std::sync::Arc;

use bytes::Bytes;
use cluster_shard_state::RunWrite;
use schema_store::spill::SpillPosition;
use tokio::{sync::oneshot, time::Instant};

use super::{
    advance::Advance,
    port::{Followers, Owner, Workflow},
    ticket::{Failure, Ticket},
};

/// A transaction's write.
pub(crate) struct Write<S: Owner> {
    pub(crate) shard: S,
    pub(crate) workflow: Arc<S::Workflow>,
    /// The workflow's epoch it was made in.
    pub(crate) epoch: u64,
    pub(crate) runs: Vec<RunWrite>,
    pub(crate) ticket: Arc<Ticket>,
    pub(crate) bytes: usize,
    /// When it was handed to the lane.
    pub(crate) since: Instant,
}

/// A write of a shard's queues, to be stored with the next batch.
pub(crate) struct Progress<S> {
    pub(crate) shard: S,
    pub(crate) write: QueueWrite,
}

/// What a [`Progress`] stores.
pub(crate) enum QueueWrite {
    /// Queue positions, and what they allow to trim.
    Positions(Advance),
    /// Pages of spill queues. The sender is dropped if they are not stored.
    Pages(Vec<(SpillPosition, Bytes)>, oneshot::Sender<()>),
    /// Only the changes of the slot logs, which every batch of the shard has.
    SlotLogs,
}

/// A unit of work of a lane.
pub(crate) enum Unit<S: Owner> {
    Write(Box<Write<S>>),
    Progress(Progress<S>),
    /// Answered when everything before it has ended.
    Barrier(oneshot::Sender<()>),
}

impl<S> Progress<S> {
    /// The size of its pages.
    pub(super) fn bytes(&self) -> usize {
        match &self.write {
            QueueWrite::Positions(_) | QueueWrite::SlotLogs => 0,
            QueueWrite::Pages(pages, _) => pages.iter().map(|(_, data)| data.len()).sum(),
        }
    }

    /// Notes that its batch is stored.
    pub(super) fn stored(self)
    where
        S: Followers,
    {
        match self.write {
            QueueWrite::Positions(advance) => self.shard.positions_written(advance.log_id),
            QueueWrite::Pages(_, stored) => {
                let _ = stored.send(());
            }
            QueueWrite::SlotLogs => {}
        }
    }
}

impl<S: Owner> Write<S> {
    /// Whether what it was built on is no longer true.
    pub(super) fn is_invalid(&self) -> bool {
        self.shard.is_lost() || self.workflow.epoch() != self.epoch
    }

    /// Ends it without effect. What built on it fails with it.
    pub(super) fn fail(self, failure: Failure) {
        if self.shard.is_lost() {
            self.ticket.end(Err(Failure::Lost(self.shard.id())));
            return;
        }
        if self.workflow.epoch() == self.epoch {
            self.workflow.end_epoch();
            let runs = self.runs.iter().map(|r| r.key.run_id.clone()).collect();
            self.shard.failed(&self.workflow, runs);
        }
        self.ticket.end(Err(failure));
    }
}
