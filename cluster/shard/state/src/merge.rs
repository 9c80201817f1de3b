//! Makes one batch of many writes. Several writes of one run become one [`RunUpdate`]: the guard of the
//! first, the state of the last, the union of the items, all the history, all the tasks.

use cluster_core::Task;
use proto_ids::{RunKey, ShardId, Timestamp, maps::HashMap};
use schema_store::execution::{Expected, HistoryNode, ItemWrite, RowWrite, RunUpdate};

use crate::{
    change_log::RunChange,
    slot_index::StartedAttempt,
    task::Rescheduled,
    write::{RunWrite, WorkflowKey},
};

/// One run's part of a batch.
pub struct MergedRun {
    /// Which of the merged writes came first.
    pub write: usize,
    /// The update, without rows for its tasks yet.
    pub update: RunUpdate,
    /// Tasks without ids yet.
    pub tasks: Vec<(Task, Timestamp)>,
    /// Tasks that are stored already and move to a timer row.
    pub rescheduled: Vec<Rescheduled>,
    /// Its entry in the change log, if any of the writes is a change.
    pub change: Option<RunChange>,
    /// Whether the last of the writes with the run's state leaves it closed or deleted.
    pub is_closed: bool,
    /// From the last of the writes that has them.
    pub slot_attempts: Option<Vec<StartedAttempt>>,
}

/// Merges as many writes as one batch can express, from the front; each is one transaction's, on one workflow id.
/// Returns the parts and how many writes they hold; at least one.
pub fn merge<'a>(
    writes: impl ExactSizeIterator<Item = (ShardId, &'a WorkflowKey, &'a [RunWrite])>,
) -> (Vec<MergedRun>, usize) {
    let mut batch = Batch::default();
    let count = writes.len();
    for (n, (shard, workflow, runs)) in writes.enumerate() {
        if !batch.takes(shard, runs) {
            return (batch.merged, n.max(1));
        }
        for run in runs {
            batch.add(n, shard, workflow, run.clone());
        }
    }
    (batch.merged, count)
}

#[derive(Default)]
struct Batch {
    merged: Vec<MergedRun>,
    by_run: HashMap<(ShardId, RunKey), usize>,
    /// Which part holds the current pointer of a workflow id.
    pointers: HashMap<(ShardId, WorkflowKey), usize>,
}

impl Batch {
    /// A run that was deleted in this batch cannot come back in it, and one that was made in it cannot be
    /// deleted in it: there is no single guard for either.
    fn takes(&self, shard: ShardId, runs: &[RunWrite]) -> bool {
        runs.iter().all(|run| {
            let Some(&at) = self.by_run.get(&(shard, run.key.clone())) else {
                return true;
            };
            let before = &self.merged[at].update;
            let deleted = matches!(before.row, RowWrite::Delete);
            let undone = matches!(run.row, RowWrite::Delete) && before.expected == Expected::Absent;
            !deleted && !undone
        })
    }

    fn add(&mut self, write: usize, shard: ShardId, workflow: &WorkflowKey, run: RunWrite) {
        let key = (shard, run.key.clone());
        let change = run.change();
        let tasks = run.tasks.into_iter().map(|t| (t, run.at));
        let (at, current) = match self.by_run.get(&key) {
            None => {
                let at = self.merged.len();
                self.by_run.insert(key, at);
                self.merged.push(MergedRun {
                    write,
                    update: RunUpdate {
                        shard,
                        key: run.key,
                        expected: run.expected,
                        row: run.row,
                        items: run.items,
                        items_replaced: run.items_replaced,
                        current: None,
                        branches: run.branches,
                        history: run.history,
                        outbox: Vec::new(),
                        timers: Vec::new(),
                    },
                    tasks: tasks.collect(),
                    rescheduled: run.rescheduled,
                    change,
                    is_closed: false,
                    slot_attempts: None,
                });
                (at, run.current)
            }
            Some(&at) => {
                let merged = &mut self.merged[at];
                let update = &mut merged.update;
                if update.expected == Expected::Any {
                    update.expected = run.expected;
                }
                merge_items(update, run.items, run.items_replaced);
                merge_row(&mut update.row, run.row);
                if matches!(update.row, RowWrite::Delete) {
                    update.items.clear();
                    update.items_replaced = false;
                }
                update.branches.extend(run.branches);
                merge_history(&mut update.history, run.history);
                merged.tasks.extend(tasks);
                let changes = merged.change.take().into_iter().chain(change);
                merged.change = changes.reduce(RunChange::followed_by);
                // Two moves of a task can name the same row, which PostgreSQL cannot write twice
                // in one statement.
                for moved in run.rescheduled {
                    let id = moved.task.task_id;
                    merged.rescheduled.retain(|known| known.task.task_id != id);
                    merged.rescheduled.push(moved);
                }
                (at, run.current)
            }
        };
        if let Some(progress) = run.progress {
            self.merged[at].is_closed = progress.closed;
        }
        if run.slot_attempts.is_some() {
            self.merged[at].slot_attempts = run.slot_attempts;
        }
        let Some(current) = current else { return };
        match self.pointers.get(&(shard, workflow.clone())) {
            Some(&holder) => {
                if let Some(held) = &mut self.merged[holder].update.current {
                    held.record = current.record;
                }
            }
            None => {
                self.pointers.insert((shard, workflow.clone()), at);
                self.merged[at].update.current = Some(current);
            }
        }
    }
}

fn merge_row(row: &mut RowWrite, later: RowWrite) {
    match (row, later) {
        (_, RowWrite::Keep) => {}
        (
            RowWrite::Put {
                version,
                hot,
                start,
            },
            RowWrite::Put {
                version: v,
                hot: h,
                start: s,
            },
        ) => {
            (*version, *hot) = (v, h);
            if s.is_some() {
                *start = s;
            }
        }
        (row, later) => *row = later,
    }
}

fn merge_items(update: &mut RunUpdate, later: Vec<ItemWrite>, replaced: bool) {
    if replaced {
        update.items.clear();
        update.items_replaced = true;
    }
    if update.items.is_empty() {
        update.items = later;
        return;
    }
    let mut places: HashMap<_, _> = update
        .items
        .iter()
        .enumerate()
        .map(|(n, i)| (i.key.clone(), n))
        .collect();
    for item in later {
        match places.get(&item.key) {
            Some(&n) => update.items[n] = item,
            None => {
                places.insert(item.key.clone(), update.items.len());
                update.items.push(item);
            }
        }
    }
}

/// A node that is written twice counts once, as it was written last.
fn merge_history(history: &mut Vec<HistoryNode>, later: Vec<HistoryNode>) {
    for node in later {
        let follows = |last: &HistoryNode| {
            last.branch_id == node.branch_id && last.next_node_id <= node.node_id
        };
        if history.last().is_none_or(follows) {
            history.push(node);
            continue;
        }
        let same = |n: &HistoryNode| {
            n.node_id == node.node_id && n.branch_id == node.branch_id && n.tree_id == node.tree_id
        };
        match history.iter_mut().rev().find(|n| same(n)) {
            Some(found) => *found = node,
            None => history.push(node),
        }
    }
}
