//! Commits a batch: one round trip locks the shards and reads the guards, and a second writes.
//!
//! Every writer of a shard's rows holds the lock on the shard's row, so guards need no locks of
//! their own. An acquisition needs that lock too, and so waits for a commit in flight.

use std::collections::{BTreeSet, HashMap};

use proto_ids::{RunKey, ShardId};
use schema_store::{
    CommitError, StoreError,
    execution::{CommitBatch, Expected, LANE_COMMITS_KEPT, PROBE_LANE_SUFFIX},
};
use sqlx::mysql::MySqlRow;

use super::{
    Backend,
    database::{ATTEMPTS, decode},
    error::{Failure, fail_commit},
    lookups::PointerKey,
    script::{Lock, Script},
    writes::{self, BY_RUN, BY_WORKFLOW, run_key, workflow_key},
};
use crate::{literal::literals, pointers::Pointers, pool, stats::Stats, text::Text};

/// These change nothing, but need the locks and privileges of a real commit.
const TOUCH_TABLES: [&str; 8] = [
    "DELETE FROM run WHERE FALSE",
    "DELETE FROM run_item WHERE FALSE",
    "DELETE FROM current_run WHERE FALSE",
    "DELETE FROM history_branch WHERE FALSE",
    "DELETE FROM history_node WHERE FALSE",
    "DELETE FROM outbox WHERE FALSE",
    "DELETE FROM timer WHERE FALSE",
    "DELETE FROM task_spill WHERE FALSE",
];

/// The stored values that a batch's conditions refer to.
#[derive(Default)]
struct Stored {
    ranges: HashMap<ShardId, i64>,
    versions: HashMap<(ShardId, RunKey), i64>,
    current_runs: HashMap<PointerKey, String>,
    /// The sequence number in the slot of the batch that this one follows.
    followed: Option<i64>,
}

impl Backend {
    pub(super) async fn write_batch(&self, batch: CommitBatch) -> Result<(), CommitError> {
        batch.check()?;
        let pointers = Pointers::of(&batch.updates).map_err(CommitError::Conflict)?;
        let stats = &self.commits.stats;
        let trims = self.floors.bound(&batch);
        let mut attempt = 1;
        loop {
            let select = |script: &mut Script| Stored::select(script, &batch, &pointers);
            let begun = self.commits.begin_with("check batch", select).await;
            let (tx, rows) = begun.map_err(not_written)?;
            let stored = Stored::from_rows(&rows).map_err(not_written)?;
            stored
                .check(&batch, &pointers)
                .inspect_err(|_| Stats::add(&stats.commits_refused, 1))?;
            let mut script = writes::script(&batch, &pointers, &trims);
            if batch.lane.ends_with(PROBE_LANE_SUFFIX) {
                TOUCH_TABLES
                    .iter()
                    .for_each(|statement| script.push(statement, &[]));
            }
            match tx.commit_with(script).await {
                Ok(()) => break,
                // A range deletion also locks the next row, which can belong to another lane.
                Err(error) if Failure::of(&error) == Failure::Deadlock && attempt < ATTEMPTS => {
                    attempt += 1
                }
                Err(error) => return Err(fail_commit(error)),
            }
        }
        self.floors.raise(&batch);
        stats.committed(batch.updates.len());
        Ok(())
    }
}

impl Stored {
    /// The first column of each row names its table.
    fn select(script: &mut Script, batch: &CommitBatch, pointers: &Pointers<'_>) {
        let shards: BTreeSet<_> = batch.fences.iter().map(|fence| fence.shard).collect();
        script.lock(
            Lock::Exclusive,
            "SELECT 'shard', shard_id, range_id FROM shard",
            "shard_id = ?",
            shards.into_iter().map(|shard| literals![shard]),
        );
        script.select(
            "SELECT 'lane', seq FROM lane_commit",
            "lane = ? AND slot = ?",
            batch
                .follows
                .map(|seq| literals![&batch.lane, seq.rem_euclid(LANE_COMMITS_KEPT)]),
        );
        let guarded = batch
            .updates
            .iter()
            .filter(|update| update.expected != Expected::Any);
        script.select(
            "SELECT 'run', shard_id, namespace_id, workflow_id, run_id, version FROM run",
            BY_RUN,
            guarded.map(run_key),
        );
        let guarded = pointers
            .guards
            .iter()
            .map(|(index, _)| &batch.updates[*index]);
        script.select(
            "SELECT 'current', shard_id, namespace_id, workflow_id, run_id FROM current_run",
            BY_WORKFLOW,
            guarded.map(workflow_key),
        );
    }

    fn from_rows(rows: &[MySqlRow]) -> Result<Self, StoreError> {
        let mut stored = Self::default();
        for row in rows {
            match decode::<(&str, i64)>(row)? {
                ("lane", seq) => stored.followed = Some(seq),
                ("shard", _) => {
                    let (Text(_), shard, range) = decode(row)?;
                    stored.ranges.insert(ShardId::new(shard), range);
                }
                ("run", _) => {
                    let (Text(_), shard, Text(namespace), Text(workflow), Text(run), version) =
                        decode(row)?;
                    let key = RunKey::new(namespace, workflow, run);
                    stored.versions.insert((ShardId::new(shard), key), version);
                }
                _ => {
                    let (Text(_), shard, Text(namespace), Text(workflow), Text(run)) = decode(row)?;
                    let key = (ShardId::new(shard), namespace.into(), workflow.into());
                    stored.current_runs.insert(key, run);
                }
            }
        }
        Ok(stored)
    }

    fn check(&self, batch: &CommitBatch, pointers: &Pointers<'_>) -> Result<(), CommitError> {
        if self.followed < batch.follows {
            return Err(CommitError::RolledBack);
        }
        let fences = batch.fences.iter();
        let lost = fences.filter(|fence| self.ranges.get(&fence.shard) != Some(&fence.range.get()));
        let lost: Vec<_> = lost.map(|fence| fence.shard).collect();
        if !lost.is_empty() {
            return Err(CommitError::Fenced(lost));
        }
        let mut failed = BTreeSet::new();
        for (index, update) in batch.updates.iter().enumerate() {
            let stored = self.versions.get(&(update.shard, update.key.clone()));
            let stored = stored.copied().map_or(Expected::Absent, Expected::Version);
            if update.expected != Expected::Any && update.expected != stored {
                failed.insert(index);
            }
        }
        for (index, expected) in &pointers.guards {
            let update = &batch.updates[*index];
            let key = (
                update.shard,
                update.key.namespace_id.clone(),
                update.key.workflow_id.clone(),
            );
            if self.current_runs.get(&key).map(String::as_str) != *expected {
                failed.insert(*index);
            }
        }
        if failed.is_empty() {
            return Ok(());
        }
        let key = |index: usize| batch.updates[index].key.clone();
        Err(CommitError::Conflict(failed.into_iter().map(key).collect()))
    }
}

/// Maps an error from before the first write.
fn not_written(error: StoreError) -> CommitError {
    match error {
        StoreError::Invalid(text) | StoreError::Corrupt(text) => CommitError::Refused(text),
        other => CommitError::Unavailable(pool::reason(other)),
    }
}
