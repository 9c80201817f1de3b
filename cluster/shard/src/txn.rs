//! The general transaction on one workflow id: read, decide, stage, submit. Everything staged is committed
//! together, and the next transaction builds on it before it is durable.

use std::sync::Arc;

use cluster_core::{
    BranchToken, Delta, Durability, EventBatch, IdSeed, Limits, MutableState, Reply, Task,
    TaskKind, Transition,
};
use cluster_shard_state::{QueuedTask, Rescheduled, WorkflowKey};
use namespaces::{HostView, Namespace, WriteRight};
use proto_ids::{FailoverVersion, RunId, Timestamp};
use schema_store::execution::BranchRecord;

use crate::{
    cache::Slot,
    confirmation::Reveals,
    error::{ShardError, TxnError},
    record,
    shard::Shard,
};

mod context;
mod current;
mod handed_out;
mod locked;
mod overwrite;
mod recent_runs;
mod removal;
mod staged;
mod stored_rows;
mod submit;

pub use context::OwnedDecisionContext;
pub use recent_runs::{DedupId, OtherAttempts, PossibleDuplicate, Sender};
pub use removal::Announcement;

use handed_out::HandedOut;
pub(crate) use locked::Locked;
pub use staged::CurrentChange;
use staged::{Staged, begins_workflow_task, node_of, stronger};

/// The condition under which a transaction may write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mode {
    /// Only while the namespace is active here and not in handover.
    Active,
    /// Always: events of other clusters, and deletions on a standby.
    Replicating,
}

/// A transaction in progress; the workflow id is locked. Dropping it half-way drops what it changed.
pub struct Txn {
    locked: Locked,
    namespace: Arc<Namespace>,
    limits: Arc<Limits>,
    mode: Mode,
    staged: Vec<Staged>,
    /// A run was handed out to be changed.
    touched: bool,
    /// Runs that were handed out and not staged since, as they were.
    handed_out: Vec<HandedOut>,
    invalidated: bool,
    finished: bool,
}

impl Txn {
    pub(crate) async fn begin<E>(
        shard: &Shard,
        key: WorkflowKey,
        mode: Mode,
    ) -> Result<Self, TxnError<E>> {
        let host = &shard.0.host;
        if !shard.0.lane.has_room() {
            let full = format!("commit lane {} is full", shard.0.lane.name());
            return Err(match host.deps.overload.store_outage() {
                Some(_) => TxnError::Shard(ShardError::Unavailable(full)),
                None => TxnError::Busy(full),
            });
        }
        let mut namespace = match host.namespace(&key.namespace_id).await {
            // What is left of a deleted namespace can still be deleted.
            Err(TxnError::NamespaceNotFound(id)) if mode == Mode::Replicating => {
                Arc::new(Namespace {
                    id,
                    ..Namespace::default()
                })
            }
            found => found?,
        };
        if mode == Mode::Active {
            namespace = shard.admit(namespace).await?;
        }
        let limits = host.limits.of(&namespace);
        let locked = Locked::lock(shard, key).await?;
        Ok(Self {
            locked,
            namespace,
            limits,
            mode,
            staged: Vec::new(),
            touched: false,
            handed_out: Vec::new(),
            invalidated: false,
            finished: false,
        })
    }

    /// The shard.
    pub fn shard(&self) -> &Shard {
        &self.locked.shard
    }

    /// The namespace as it was when the transaction began.
    pub fn namespace(&self) -> &Arc<Namespace> {
        &self.namespace
    }

    /// The right that the namespace's row gives this cluster. A transaction that applies another
    /// cluster's task is admitted without it, and must check it before it decides anything itself.
    pub fn write_right(&self) -> WriteRight {
        let here = self.shard().0.host.deps.clusters.current_name();
        self.namespace().write_right(&here, HostView::default())
    }

    /// A context for one decision, with a seed of its own.
    pub fn decision_context(&self) -> OwnedDecisionContext {
        OwnedDecisionContext {
            now: self.locked.shard.0.host.now(),
            version: self.namespace.failover_version,
            clock: self.locked.shard.0.ownership.lock().tick(),
            limits: self.limits.clone(),
            seed: IdSeed(self.locked.shard.0.host.deps.env.random.bytes()),
            principal: self.locked.shard.principal(),
        }
    }

    /// A run, to look at.
    pub async fn peek(&mut self, run_id: &RunId) -> Result<Option<&MutableState>, ShardError> {
        let at = self.locked.find(run_id).await?;
        Ok(at.map(|at| &self.locked.cached.runs[at].mutable_state))
    }

    /// A run, to decide on. A change of it has to be staged with [`Self::put`] or [`Self::replace`]; a caller
    /// that changed a run and then gives up calls [`Self::invalidate`]. (A refused request changes nothing;
    /// that is checked when the transaction ends.)
    pub async fn run(&mut self, run_id: &RunId) -> Result<Option<&mut MutableState>, ShardError> {
        let Some(at) = self.locked.find(run_id).await? else {
            return Ok(None);
        };
        self.touched = true;
        let ms = &mut self.locked.cached.runs[at].mutable_state;
        if !self.handed_out.iter().any(|h| h.run_id == *run_id) {
            self.handed_out.push(HandedOut::new(ms));
        }
        Ok(Some(ms))
    }

    /// Returns when the store has what earlier transactions on this workflow id wrote.
    pub(crate) async fn earlier_writes(&mut self) -> Result<(), ShardError> {
        self.locked.pending(()).durable().await.map(drop)
    }

    /// Invalidates what is in memory of this workflow id: it is dropped when the transaction ends, whatever it
    /// ends with, and nothing staged is written.
    pub fn invalidate(&mut self) {
        self.invalidated = true;
    }

    /// Stages a decision made on a loaded run: events on its current branch, its changed parts, tasks, and
    /// the run that continues it, which becomes current.
    pub fn put(&mut self, run_id: &RunId, transition: Transition) -> Result<Reply, ShardError> {
        if self.mode == Mode::Active && !matches!(transition.durability, Durability::None) {
            let meters = &self.shard().0.host.meters.runs;
            meters.count(self.namespace.name.as_str(), &transition);
        }
        let slot = self.slot(run_id)?;
        let branch = branch_of(&slot.mutable_state)?;
        let batches = transition.events.iter();
        let workflow_task_nodes = batches.filter(|batch| begins_workflow_task(batch)).count();
        let nodes = transition.events.into_iter().map(|b| node_of(&branch, b));
        let staged = self.stage(run_id);
        staged.workflow_task_nodes += workflow_task_nodes;
        staged.nodes.extend(nodes);
        staged.delta.merge(transition.delta);
        staged.tasks.extend(transition.tasks);
        staged.durability = stronger(staged.durability, transition.durability);
        if let Some(new) = transition.new_run {
            self.insert(
                new.mutable_state,
                new.events,
                new.tasks,
                CurrentChange::Become,
            )?;
        }
        Ok(transition.reply)
    }

    /// Stages a run that does not exist yet; `events` go to its current branch.
    pub fn insert(
        &mut self,
        ms: MutableState,
        events: Vec<EventBatch>,
        tasks: Vec<Task>,
        current: CurrentChange,
    ) -> Result<(), ShardError> {
        self.touched = true;
        let branch = branch_of(&ms)?;
        let run_id = ms.key.run_id.clone();
        let record = self.branch_record(&branch);
        self.locked
            .cached
            .runs
            .retain(|s| s.mutable_state.key.run_id != run_id);
        self.locked.cached.add(Slot {
            mutable_state: ms,
            row: 0,
            write_behind: None,
            ahead: false,
            last: None,
            execution_info_bytes: 0,
            start_bytes: 0,
            item_bytes: 0,
            checksum: None,
        });
        let staged = self.stage(&run_id);
        staged.delta = Delta {
            start: true,
            replaced: true,
            ..Delta::default()
        };
        staged
            .nodes
            .extend(events.into_iter().map(|b| node_of(&branch, b)));
        staged.branches.push(record);
        staged.tasks.extend(tasks);
        staged.durability = Durability::Durable;
        staged.current = current;
        Ok(())
    }

    /// Stages events on any branch of a loaded run, current or not. The version histories in its state are
    /// the caller's to extend.
    pub fn write_branch_events(
        &mut self,
        run_id: &RunId,
        branch: &BranchToken,
        events: Vec<EventBatch>,
    ) -> Result<(), ShardError> {
        self.slot(run_id)?;
        let staged = self.stage(run_id);
        staged
            .nodes
            .extend(events.into_iter().map(|b| node_of(branch, b)));
        staged.durability = Durability::Durable;
        Ok(())
    }

    /// Stages a branch that begins now (a fork).
    pub fn new_branch(&mut self, run_id: &RunId, branch: &BranchToken) -> Result<(), ShardError> {
        self.slot(run_id)?;
        let record = self.branch_record(branch);
        let staged = self.stage(run_id);
        staged.branches.push(record);
        staged.durability = Durability::Durable;
        Ok(())
    }

    /// Stages a whole new state of an existing run (another branch won, or a snapshot arrived).
    pub fn replace(&mut self, ms: MutableState, tasks: Vec<Task>) -> Result<(), ShardError> {
        let run_id = ms.key.run_id.clone();
        self.slot(&run_id)?.mutable_state = ms;
        self.touched = true;
        let staged = self.stage(&run_id);
        staged.delta.merge(Delta {
            start: true,
            replaced: true,
            ..Delta::default()
        });
        staged.tasks.extend(tasks);
        staged.durability = Durability::Durable;
        Ok(())
    }

    /// Stages tasks that no change of state comes with.
    pub fn add_tasks(&mut self, run_id: &RunId, tasks: Vec<Task>) -> Result<(), ShardError> {
        self.slot(run_id)?;
        let staged = self.stage(run_id);
        staged.tasks.extend(tasks);
        staged.durability = Durability::Durable;
        Ok(())
    }

    /// Takes back the staged tasks that the run's later batches have made obsolete.
    pub fn drop_obsolete_tasks(&mut self, run_id: &RunId) {
        let mut runs = self.locked.cached.runs.iter().map(|s| &s.mutable_state);
        if let Some(run) = runs.find(|run| run.key.run_id == *run_id) {
            let own = self.staged.iter_mut().filter(|s| s.run_id == *run_id);
            own.for_each(|staged| staged.drop_obsolete_tasks(run));
        }
    }

    /// Stages the removal of a loaded run; the current pointer goes with it when it names this run, and its
    /// visibility row follows. History is deleted apart.
    pub fn delete(&mut self, run_id: &RunId) -> Result<(), ShardError> {
        let version = self.slot(run_id)?.mutable_state.last_version();
        let staged = self.stage(run_id);
        staged.delete = true;
        staged.tasks.push(Task {
            version,
            fire_at: None,
            kind: TaskKind::Visibility,
        });
        staged.durability = Durability::Durable;
        self.touched = true;
        Ok(())
    }

    /// Stages the task that deletes a run in the other clusters.
    pub(crate) fn send_deletion(&mut self, run_id: &RunId, version: FailoverVersion) {
        let staged = self.stage(run_id);
        staged.tasks.push(Task {
            version,
            fire_at: None,
            kind: TaskKind::ReplicateDelete,
        });
        staged.durability = Durability::Durable;
    }

    /// Reschedules a stored task to a timer row.
    pub(crate) fn reschedule(&mut self, task: Arc<QueuedTask>, fire_at: Timestamp) {
        let run_id = task.run.run_id.clone();
        let staged = self.stage(&run_id);
        staged.rescheduled.push(Rescheduled { task, fire_at });
        staged.durability = Durability::Durable;
    }

    /// Stages write-behind state of at least this age.
    pub(crate) fn stage_write_behind(&mut self, older_than: std::time::Duration) {
        let old = |s: &&Slot| {
            s.write_behind
                .as_ref()
                .is_some_and(|b| b.since.elapsed() >= older_than)
        };
        let runs = self.locked.cached.runs.iter().filter(old);
        let runs: Vec<_> = runs.map(|s| s.mutable_state.key.run_id.clone()).collect();
        for run_id in runs {
            self.stage(&run_id).durability = Durability::Durable;
        }
        if self
            .locked
            .cached
            .runs
            .iter()
            .all(|s| s.write_behind.is_none())
        {
            // It was dropped with the state it belonged to.
            let shard = &self.locked.shard;
            shard.forget_write_behind(&self.locked.entry.key);
        }
    }

    /// Ends the transaction: what is staged goes to the lane, the lock is given up, and the answer waits for
    /// the last write of this workflow id that it may have seen.
    pub(crate) async fn end<T, E>(mut self, result: Result<T, E>) -> Result<T, TxnError<E>> {
        self.check_handed_out();
        let awaited = self.last_task_before_workflow_task();
        let submitted = match &result {
            Ok(_) if self.invalidated => Err(TxnError::Shard(ShardError::Dropped(
                "the transaction was invalidated".to_owned(),
            ))),
            Ok(_) => self.submit().await,
            Err(_) => Ok(()),
        };
        // Not before: a transaction that is cancelled while it submits leaves changes that will never be written.
        self.finished = true;
        if self.invalidated || submitted.is_err() || (result.is_err() && !self.staged.is_empty()) {
            self.locked.invalidate();
        }
        if awaited.is_some() {
            self.locked.cached.before_workflow_task = awaited;
        }
        let is_refusal = result.is_err();
        let answer = self.locked.pending(result);
        let (mut shard, began) = self.locked.stopwatch();
        let (mode, namespace, entry) =
            (self.mode, self.namespace.clone(), self.locked.entry.clone());
        drop(self);
        submitted?;
        let answer = answer.durable().await?;
        // A refusal commits nothing, so it would not tell a former owner that its state is outdated.
        if is_refusal && shard.serves_call() {
            Box::pin(shard.confirm()).await?;
        }
        match mode {
            Mode::Active => shard.0.host.background.transaction(began),
            Mode::Replicating => shard = shard.revealing(Reveals::Unconfirmed),
        }
        let (gate, workflow) = (
            shard.confirmation_gate(),
            (&namespace.id, &entry.key.workflow_id),
        );
        let answer = gate
            .release(answer, workflow, Some(&namespace), awaited)
            .await?;
        answer.map_err(TxnError::Decided)
    }

    /// The same without waiting for anything.
    pub(crate) async fn end_unawaited(mut self) -> Result<(), TxnError<()>> {
        let submitted = self.submit().await;
        self.finished = true;
        if submitted.is_err() {
            self.locked.invalidate();
        }
        submitted
    }

    /// A run that was changed and not staged is a decision that was given up half-way: nothing of it may stay.
    fn check_handed_out(&mut self) {
        for handed_out in std::mem::take(&mut self.handed_out) {
            let Some(at) = self.locked.loaded(&handed_out.run_id) else {
                continue;
            };
            let ms = &self.locked.cached.runs[at].mutable_state;
            if handed_out.is_changed(ms) {
                tracing::error!(shard = %self.locked.shard.id(), run = %ms.key,
                    "a run was modified in memory but not staged for commit; reloading it");
                self.invalidated = true;
            }
        }
    }

    fn slot(&mut self, run_id: &RunId) -> Result<&mut Slot, ShardError> {
        match self.locked.loaded(run_id) {
            Some(at) => Ok(&mut self.locked.cached.runs[at]),
            None => Err(ShardError::Corrupt(format!(
                "run {run_id} is staged but was never loaded"
            ))),
        }
    }

    fn stage(&mut self, run_id: &RunId) -> &mut Staged {
        self.handed_out.retain(|h| h.run_id != *run_id);
        let at = self
            .staged
            .iter()
            .position(|s| s.run_id == *run_id)
            .unwrap_or_else(|| {
                self.staged.push(Staged {
                    run_id: run_id.clone(),
                    delete: false,
                    overwrites: false,
                    delta: Delta::default(),
                    nodes: Vec::new(),
                    workflow_task_nodes: 0,
                    branches: Vec::new(),
                    tasks: Vec::new(),
                    rescheduled: Vec::new(),
                    durability: Durability::None,
                    current: CurrentChange::Keep,
                });
                self.staged.len() - 1
            });
        &mut self.staged[at]
    }

    fn branch_record(&self, branch: &BranchToken) -> BranchRecord {
        record::branch_record(self.locked.shard.id(), branch)
    }
}

impl Drop for Txn {
    fn drop(&mut self) {
        // Cancelled half-way: what was changed in memory was never staged, or never submitted.
        if !self.finished && (self.touched || !self.staged.is_empty()) {
            self.locked.invalidate();
        }
    }
}

fn branch_of(ms: &MutableState) -> Result<BranchToken, ShardError> {
    let versions = &ms.versions;
    match versions.histories.get(versions.current) {
        Some(history) => Ok(history.branch.clone()),
        None => Err(ShardError::Corrupt(format!("run {} has no branch", ms.key))),
    }
}
