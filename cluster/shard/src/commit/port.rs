//! The ports of the commit lanes: what a lane asks of the shards whose writes it commits, and what it tells them. A
//! lane knows no queue, no cache and no watcher; they are notified of a commit here, with the proof that it happened.

use std::sync::Arc;

use cluster_shard_state::{
    Exhausted, LogChange, Ownership, Placement, QueuedTask, Rescheduled, RunChange, RunWrite,
    SpillKey, Stage, StartedAttempt, StoredChange, WorkflowKey,
};
use parking_lot::Mutex;
use proto_ids::{NamespaceId, RangeId, RunId, RunKey, ShardId, TaskId, Timestamp};
use schema_store::{execution::HistoryNode, spill::SpillWrites};

use super::{change::CommittedChange, ticket::Committed};

/// A shard as the owner of its range and of the state that writes are made of.
pub(crate) trait Owner: Clone + Send + Sync + 'static {
    /// The workflow id a write belongs to.
    type Workflow: Workflow;

    /// Which shard.
    fn id(&self) -> ShardId;

    /// Its range, and the ids given out of it.
    fn ownership(&self) -> &Mutex<Ownership>;

    /// Whether the ring gives the shard to this process.
    fn is_mine(&self) -> bool;

    /// Gives the shard up.
    fn lose(&self, why: &str);

    /// Writes to these runs did not become durable: what memory holds of them is void, and tasks may have been done
    /// on the basis of it.
    fn failed(&self, workflow: &Arc<Self::Workflow>, runs: Vec<RunId>);

    /// Whether it is lost.
    fn is_lost(&self) -> bool {
        self.ownership().lock().stage() == Stage::Lost
    }

    /// The range its writes name.
    fn range(&self) -> RangeId {
        self.ownership().lock().range()
    }
}

/// The state in memory of one workflow id. Writes of an epoch that is over are void.
pub(crate) trait Workflow: Send + Sync + 'static {
    /// Its name.
    fn key(&self) -> &WorkflowKey;

    /// The present epoch.
    fn epoch(&self) -> u64;

    /// Makes everything of the present epoch void.
    fn end_epoch(&self);
}

/// The receivers of the tasks, events and notifications of a shard's commits.
pub(crate) trait Followers {
    /// Notes tasks whose commit is about to begin: no trim computed meanwhile may pass them.
    fn register(&self, tasks: &[(QueuedTask, Placement)], rescheduled: &[Rescheduled]);

    /// Returns the mark for the outbox row of a change whose commit is about to begin, if it needs one.
    fn mark(&self, position: TaskId, change: &RunChange) -> Option<StoredChange>;

    /// Takes back [`Self::register`]: the commit did not happen.
    fn abort(&self, tasks: &[(QueuedTask, Placement)], rescheduled: &[Rescheduled]);

    /// Adds the changes of the slot logs to a batch that leaves these runs with these attempts.
    fn plan_slots(
        &self,
        writes: Vec<(RunKey, Vec<StartedAttempt>)>,
        spill: &mut SpillWrites,
    ) -> Result<Vec<SlotCommit>, Exhausted>;

    /// Takes what [`Self::plan_slots`] has returned, before the callers that wait for the batch.
    fn slots_committed(&self, proof: &Committed, commit: SlotCommit);

    /// Takes what follows from the commit of one run.
    fn committed(&self, proof: &Committed, run: CommittedRun);

    /// Is notified that all runs of a batch were given to [`Self::committed`].
    fn batch_committed(&self, proof: &Committed);

    /// Is notified of one transaction's writes, before the callers that wait for it.
    fn write_committed(&self, proof: &Committed, runs: &[RunWrite]);

    /// Whether positions taken before may be written now.
    fn may_write_positions(&self) -> bool;

    /// Which of the trims computed a moment ago still hold. Asked when every task of the batch, and of all before it,
    /// is registered.
    fn still_trims(
        &self,
        outbox: Option<TaskId>,
        timers: Option<(Timestamp, TaskId)>,
    ) -> (Option<TaskId>, Option<(Timestamp, TaskId)>);

    /// The positions are durable, and name this id of the change log.
    fn positions_written(&self, log_id: Option<u64>);

    /// The positions were not stored after all, nor was anything trimmed.
    fn positions_not_written(&self, trim_spill: Vec<(SpillKey, i64)>);
}

/// The consequences of a commit for one namespace's slot index.
pub(crate) struct SlotCommit {
    pub(crate) namespace_id: NamespaceId,
    pub(crate) writes: Vec<(RunKey, Vec<StartedAttempt>)>,
    /// With its position in the log.
    pub(crate) change: Option<(i64, LogChange)>,
}

/// The consequences of the commit of one run.
pub(crate) struct CommittedRun {
    pub(crate) run: RunKey,
    pub(crate) tasks: Vec<(QueuedTask, Placement)>,
    pub(crate) rescheduled: Vec<Rescheduled>,
    pub(crate) history: Vec<HistoryNode>,
    pub(crate) deleted: bool,
    pub(crate) is_closed: bool,
    pub(crate) change: Option<CommittedChange>,
}
