//! The writes of one transaction to one run.

use cluster_core::{MutableState, Task, TaskKind};
use proto_ids::{ClusterName, EventId, NamespaceId, RunId, RunKey, Timestamp, WorkflowId};
use schema_store::execution::{
    BranchRecord, CurrentWrite, Expected, HistoryNode, ItemWrite, RowWrite,
};

use crate::{
    change_log::{ChangeSource, RunChange, RunCount},
    slot_index::StartedAttempt,
    task::Rescheduled,
};

/// Names a workflow id in its namespace.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct WorkflowKey {
    /// The namespace.
    pub namespace_id: NamespaceId,
    /// The workflow id.
    pub workflow_id: WorkflowId,
}

/// The write of a transaction to one run.
#[derive(Clone)]
pub struct RunWrite {
    /// The run.
    pub key: RunKey,
    /// The guard: what must be stored before.
    pub expected: Expected,
    /// The write to the run's row.
    pub row: RowWrite,
    /// Items that changed.
    pub items: Vec<ItemWrite>,
    /// All stored items go before `items` are written.
    pub items_replaced: bool,
    /// The write to the current pointer of the workflow id.
    pub current: Option<CurrentWrite>,
    /// Branches that begin with it.
    pub branches: Vec<BranchRecord>,
    /// Batches of events.
    pub history: Vec<HistoryNode>,
    /// Tasks that have no ids yet.
    pub tasks: Vec<Task>,
    /// Tasks that are stored already and move from the outbox to a timer row.
    pub rescheduled: Vec<Rescheduled>,
    /// When it was made.
    pub at: Timestamp,
    /// The progress that watchers are notified of afterwards.
    pub progress: Option<RunProgress>,
    /// The namespace's active cluster, if the write only applies changes that this cluster made.
    pub applied_from: Option<ClusterName>,
    /// Another cluster has deleted the run, which this cluster never had.
    pub is_deletion_of_missing: bool,
    /// The attempts that hold slots afterwards. `None` if the namespace has no concurrency limit, or
    /// the write leaves the run as it is.
    pub slot_attempts: Option<Vec<StartedAttempt>>,
}

/// The durable progress of a run, as far as long polls need it. The default value means that nothing was
/// committed since the watch began: subscribe first, then read.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RunProgress {
    /// Id of the next event.
    pub next_event_id: EventId,
    /// The current branch.
    pub branch_id: String,
    /// Started event of the last completed workflow task.
    pub last_completed_started_event_id: EventId,
    /// Whether the run is closed.
    pub closed: bool,
    /// The run that continues this one; empty for none.
    pub new_run_id: RunId,
    /// The run was deleted.
    pub deleted: bool,
    /// The time of the first buffered event.
    pub oldest_buffered: Option<Timestamp>,
}

impl RunWrite {
    /// Whether the run, its history or its place changes: a task that only moves to another row changes nothing.
    fn is_change(&self) -> bool {
        !matches!(self.row, RowWrite::Keep) || self.current.is_some() || !self.history.is_empty()
    }

    /// Such a write raises the row's version and changes nothing else. If it were logged, a backup would
    /// find the run gone, and report that it had missed a change.
    fn only_announces_deletion(&self) -> bool {
        matches!(&self.tasks[..], [task] if task.kind == TaskKind::ReplicateDelete)
            && matches!(self.row, RowWrite::Put { .. })
            && self.history.is_empty()
            && self.items.is_empty()
            && self.current.is_none()
    }

    /// The write's entry in the change log, if it is a change.
    pub(crate) fn change(&self) -> Option<RunChange> {
        if self.is_deletion_of_missing {
            return Some(RunChange {
                source: None,
                count: RunCount::default(),
            });
        }
        (self.is_change() && !self.only_announces_deletion()).then(|| RunChange {
            source: match (&self.row, &self.applied_from) {
                (RowWrite::Delete, _) => None,
                (_, Some(cluster)) => Some(ChangeSource::Received(cluster.clone())),
                (_, None) => Some(ChangeSource::Local),
            },
            count: self.run_count(),
        })
    }

    /// By how much the write changes the number of runs. The closed runs are an estimate: it assumes
    /// that only closed runs are deleted, and that a closed run gets no more events.
    pub fn run_count(&self) -> RunCount {
        let is_closed = self
            .progress
            .as_ref()
            .is_some_and(|progress| progress.closed);
        match self.row {
            RowWrite::Keep => RunCount::default(),
            RowWrite::Delete => RunCount {
                runs: -1,
                closed_runs: -1,
            },
            RowWrite::Put { .. } => RunCount {
                runs: i64::from(matches!(self.expected, Expected::Absent)),
                closed_runs: i64::from(is_closed && !self.history.is_empty()),
            },
        }
    }

    /// A write that leaves the run's row as it is.
    pub fn keep(key: RunKey, expected: Expected, at: Timestamp) -> Self {
        Self {
            key,
            expected,
            row: RowWrite::Keep,
            items: Vec::new(),
            items_replaced: false,
            current: None,
            branches: Vec::new(),
            history: Vec::new(),
            tasks: Vec::new(),
            rescheduled: Vec::new(),
            at,
            progress: None,
            applied_from: None,
            is_deletion_of_missing: false,
            slot_attempts: None,
        }
    }

    /// About how many bytes it puts into a batch.
    pub fn bytes(&self) -> usize {
        let row = match &self.row {
            RowWrite::Put { hot, start, .. } => hot.len() + start.as_ref().map_or(0, |s| s.len()),
            RowWrite::Delete | RowWrite::Keep => 0,
        };
        let items = self.items.iter();
        let items: usize = items
            .map(|i| 40 + i.value.as_ref().map_or(0, |v| v.len()))
            .sum();
        let history: usize = self.history.iter().map(|n| 100 + n.data.len()).sum();
        200 + row + items + history + 64 * self.tasks.len()
    }
}

impl RunProgress {
    /// The progress of a run in this state.
    pub fn of(ms: &MutableState) -> Self {
        let current = ms.versions.histories.get(ms.versions.current);
        Self {
            next_event_id: ms.execution_info.next_event_id,
            branch_id: current
                .map(|h| h.branch.branch_id.clone())
                .unwrap_or_default(),
            last_completed_started_event_id: ms.execution_info.last_completed_started_event_id,
            closed: !ms.is_running(),
            new_run_id: ms.execution_info.new_run_id.clone(),
            deleted: false,
            oldest_buffered: ms.buffered.first().map(|event| {
                proto_messages::time::from_proto(&event.event_time.unwrap_or_default())
            }),
        }
    }
}
