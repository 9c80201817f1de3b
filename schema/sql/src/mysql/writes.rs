//! The writes of a commit batch, as one statement for each table and kind of change.

use schema_store::{
    execution::{CommitBatch, LANE_COMMITS_KEPT, RowWrite, RunUpdate, ShardProgress},
    spill::SpillWrites,
};

use super::script::Script;
use crate::{
    literal::{Literal, literals},
    place::ancestors_encode,
    pointers::Pointers,
    trims::Trims,
};

/// The condition for [`workflow_key`].
pub(super) const BY_WORKFLOW: &str = "shard_id = ? AND namespace_id = ? AND workflow_id = ?";
/// The condition for [`run_key`].
pub(super) const BY_RUN: &str =
    "shard_id = ? AND namespace_id = ? AND workflow_id = ? AND run_id = ?";

pub(super) fn workflow_key(update: &RunUpdate) -> [Literal<'_>; 3] {
    literals![
        update.shard,
        &update.key.namespace_id,
        &update.key.workflow_id
    ]
}

pub(super) fn run_key(update: &RunUpdate) -> [Literal<'_>; 4] {
    let [shard, namespace, workflow] = workflow_key(update);
    literals![shard, namespace, workflow, &update.key.run_id]
}

/// Returns all writes of a batch whose conditions hold.
pub(super) fn script(batch: &CommitBatch, pointers: &Pointers<'_>, trims: &Trims<'_>) -> Script {
    let mut script = Script::new("write batch");
    write_runs(&mut script, &batch.updates);
    write_items(&mut script, &batch.updates);
    write_pointers(&mut script, &batch.updates, pointers);
    write_history(&mut script, &batch.updates);
    write_tasks(&mut script, &batch.updates);
    write_progress(&mut script, &batch.progress);
    write_spill(&mut script, &batch.spill);
    write_trims(&mut script, trims);
    record_commit(&mut script, &batch.lane, batch.seq);
    script
}

pub(super) fn record_commit(script: &mut Script, lane: &str, seq: i64) {
    script.push(
        "INSERT INTO lane_commit (lane, slot, seq, written_at) VALUES (?, ?, ?, unix_timestamp())
         ON DUPLICATE KEY UPDATE seq = VALUES(seq), written_at = VALUES(written_at)",
        &literals![lane, seq.rem_euclid(LANE_COMMITS_KEPT), seq],
    );
}

/// Pairs each part of each update with its update.
fn parts<'a, T: 'a>(
    updates: &'a [RunUpdate],
    of: fn(&RunUpdate) -> &Vec<T>,
) -> impl Iterator<Item = (&'a RunUpdate, &'a T)> + Clone {
    updates
        .iter()
        .flat_map(move |update| of(update).iter().map(move |part| (update, part)))
}

fn is_deletion(update: &&RunUpdate) -> bool {
    matches!(update.row, RowWrite::Delete)
}

fn write_runs(script: &mut Script, updates: &[RunUpdate]) {
    script.delete(
        "run",
        BY_RUN,
        updates.iter().filter(is_deletion).map(run_key),
    );
    let rows = updates.iter().filter_map(|update| {
        let RowWrite::Put {
            version,
            hot,
            start,
        } = &update.row
        else {
            return None;
        };
        let [shard, namespace, workflow, run] = run_key(update);
        Some(literals![
            shard,
            namespace,
            workflow,
            run,
            *version,
            hot,
            start.as_ref()
        ])
    });
    script.insert(
        "run",
        "shard_id, namespace_id, workflow_id, run_id, version, hot, start",
        "ON DUPLICATE KEY UPDATE version = VALUES(version), hot = VALUES(hot),
             start = coalesce(VALUES(start), start)",
        rows,
    );
}

fn write_items(script: &mut Script, updates: &[RunUpdate]) {
    let cleared = updates
        .iter()
        .filter(|update| update.items_replaced || is_deletion(update));
    script.delete("run_item", BY_RUN, cleared.map(run_key));
    let (mut deleted, mut written) = (Vec::new(), Vec::new());
    for (update, item) in parts(updates, |update| &update.items) {
        let [shard, namespace, workflow, run] = run_key(update);
        let [kind, id] = literals![item.key.kind, &item.key.id];
        match &item.value {
            None => deleted.push([shard, namespace, workflow, run, kind, id]),
            Some(value) => written.push([shard, namespace, workflow, run, kind, id, value.into()]),
        }
    }
    script.delete(
        "run_item",
        &format!("{BY_RUN} AND kind = ? AND id = ?"),
        deleted,
    );
    let key = "shard_id, namespace_id, workflow_id, run_id, kind, id";
    script.upsert("run_item", key, "value", written);
}

fn write_pointers(script: &mut Script, updates: &[RunUpdate], pointers: &Pointers<'_>) {
    let (mut deleted, mut written) = (Vec::new(), Vec::new());
    for (index, record) in &pointers.writes {
        let key @ [shard, namespace, workflow] = workflow_key(&updates[*index]);
        match record {
            None => deleted.push(key),
            Some(record) => written.push(literals![
                shard,
                namespace,
                workflow,
                &record.run_id,
                &record.request_id,
                record.status,
                record.last_write_version,
                record.start_time,
                &record.first_run_id
            ]),
        }
    }
    script.delete("current_run", BY_WORKFLOW, deleted);
    script.upsert(
        "current_run",
        "shard_id, namespace_id, workflow_id",
        "run_id, request_id, status, last_write_version, start_time, first_run_id",
        written,
    );
}

/// If a batch writes a node or a branch twice, the later row replaces the earlier one.
fn write_history(script: &mut Script, updates: &[RunUpdate]) {
    let branches = parts(updates, |update| &update.branches);
    let ancestors: Vec<_> = branches
        .clone()
        .map(|(_, branch)| ancestors_encode(&branch.ancestors))
        .collect();
    let rows = branches
        .zip(&ancestors)
        .map(|((update, branch), ancestors)| {
            literals![update.shard, &branch.tree_id, &branch.branch_id, ancestors]
        });
    script.upsert(
        "history_branch",
        "shard_id, tree_id, branch_id",
        "ancestors",
        rows,
    );
    let rows = parts(updates, |update| &update.history).map(|(update, node)| {
        literals![
            update.shard,
            &node.tree_id,
            &node.branch_id,
            node.node_id,
            node.next_node_id,
            &node.data
        ]
    });
    script.upsert(
        "history_node",
        "shard_id, tree_id, branch_id, node_id",
        "next_node_id, data",
        rows,
    );
}

fn write_tasks(script: &mut Script, updates: &[RunUpdate]) {
    let rows = parts(updates, |update| &update.outbox).map(|(update, row)| {
        literals![update.shard, row.last_task_id, row.first_task_id, &row.data]
    });
    script.upsert(
        "outbox",
        "shard_id, last_task_id",
        "first_task_id, data",
        rows,
    );
    let rows = parts(updates, |update| &update.timers)
        .map(|(update, row)| literals![update.shard, row.fire_at, row.task_id, &row.data]);
    script.upsert("timer", "shard_id, fire_at, task_id", "data", rows);
}

fn write_progress(script: &mut Script, progress: &[ShardProgress]) {
    // The rows exist, since their fences hold. An upsert updates them all in one statement.
    script.insert(
        "shard",
        "shard_id, state, range_id, owner, acquired_at",
        "ON DUPLICATE KEY UPDATE state = VALUES(state)",
        progress
            .iter()
            .map(|p| literals![p.shard, &p.state, 0, "", 0]),
    );
}

fn write_spill(script: &mut Script, spill: &SpillWrites) {
    let pages = spill.pages.iter();
    let rows = pages.map(|(key, data)| literals![key.shard, &key.queue, key.position, data]);
    let key = "shard_id, queue_name, last_position";
    script.upsert("task_spill", key, "data", rows);
}

fn write_trims(script: &mut Script, trims: &Trims<'_>) {
    script.delete(
        "outbox",
        "shard_id = ? AND last_task_id BETWEEN ? AND ?",
        trims
            .outbox
            .iter()
            .map(|t| literals![t.shard, t.first, t.last]),
    );
    script.delete(
        "timer",
        "shard_id = ? AND (fire_at > ? OR fire_at = ? AND task_id >= ?)
             AND (fire_at < ? OR fire_at = ? AND task_id <= ?)",
        trims.timers.iter().map(|t| {
            let (first_at, first_id) = t.first;
            let (last_at, last_id) = t.last;
            literals![
                t.shard, first_at, first_at, first_id, last_at, last_at, last_id
            ]
        }),
    );
    script.delete(
        "task_spill",
        "shard_id = ? AND queue_name = ? AND last_position BETWEEN ? AND ?",
        trims
            .spill
            .iter()
            .map(|(queue, t)| literals![t.shard, *queue, t.first, t.last]),
    );
}
