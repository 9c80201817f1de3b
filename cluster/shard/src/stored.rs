//! What is stored of a shard, as its next owner would find it at this moment: for tools and checks. The shard is not
//! owned for it, and nothing is changed.

use std::{collections::BTreeMap, sync::Arc};

use cluster_core::{MutableState, task::Category};
use cluster_shard_state::{AckLevels, QueuedTask, Reader};
use namespaces::Namespace;
use proto_ids::{FormatLevel, ShardId, TaskId, Timestamp};
use schema_store::{
    Store, execution::RunRecord, spill::SpillPosition, visibility::VisibilityRecord,
};

use crate::{
    error::ShardError,
    queue::attribute_backfill::{index_by_field, needs_scan, scan_queue},
    record::{self, RecordError},
};

/// Rows read at once.
const PAGE: usize = 512;

/// The runs and tasks of a shard.
pub struct StoredShard {
    /// Every run.
    pub runs: Vec<MutableState>,
    /// Every task that is not done: what a new owner would take over, and what is kept for other clusters.
    pub tasks: Vec<QueuedTask>,
    /// Readers of the replication queue by name; see [`crate::reader_name`].
    pub readers: BTreeMap<String, Reader>,
}

impl StoredShard {
    /// Reads it. `Corrupt` when a row cannot be decoded.
    pub async fn read(store: &Store, shard: ShardId) -> Result<Self, ShardError> {
        let levels = match store.shard.shard_get(shard).await? {
            Some(stored) if !stored.state.is_empty() => decoded(&stored.state)?,
            _ => AckLevels::default(),
        };
        let mut found = Self {
            runs: Vec::new(),
            tasks: Vec::new(),
            readers: BTreeMap::new(),
        };
        found.read_runs(store, shard).await?;
        found.read_outbox(store, shard, &levels).await?;
        found.read_timers(store, shard).await?;
        found.read_spill(store, shard).await?;
        found.readers = levels.readers;
        Ok(found)
    }

    async fn read_runs(&mut self, store: &Store, shard: ShardId) -> Result<(), ShardError> {
        let mut after = None;
        loop {
            let keys = store.execution.run_list(shard, after, PAGE).await?;
            for key in &keys {
                let stored = store.execution.run_load(shard, key).await?;
                let run = stored.map(|stored: RunRecord| record::decode(key.clone(), stored));
                self.runs.extend(run.transpose().map_err(corrupt)?);
            }
            if keys.len() < PAGE {
                return Ok(());
            }
            after = keys.last().cloned();
        }
    }

    async fn read_outbox(
        &mut self,
        store: &Store,
        shard: ShardId,
        levels: &AckLevels,
    ) -> Result<(), ShardError> {
        let mut after = TaskId::default();
        loop {
            let rows = store.execution.outbox_read(shard, after, PAGE).await?;
            for row in &rows {
                after = row.last_task_id;
                let tasks = record::decode_tasks(&row.data).map_err(corrupt)?;
                let is_left = |t: &QueuedTask| t.task_id > levels.of(t.task.kind.category());
                self.tasks.extend(tasks.into_iter().filter(is_left));
            }
            if rows.len() < PAGE {
                return Ok(());
            }
        }
    }

    async fn read_timers(&mut self, store: &Store, shard: ShardId) -> Result<(), ShardError> {
        let mut after = (Timestamp::from_nanos(i64::MIN), TaskId::default());
        loop {
            let rows = store
                .execution
                .timer_read(shard, after, Timestamp::MAX, PAGE);
            let rows = rows.await?;
            for row in &rows {
                after = (row.fire_at, row.task_id);
                let tasks = record::decode_tasks(&row.data).map_err(corrupt)?;
                self.tasks.extend(tasks);
            }
            if rows.len() < PAGE {
                return Ok(());
            }
        }
    }

    async fn read_spill(&mut self, store: &Store, shard: ShardId) -> Result<(), ShardError> {
        for extent in store.execution.spill_list(shard).await? {
            if record::slot_log_namespace(&extent.queue).is_some() {
                continue;
            }
            let after = SpillPosition {
                shard,
                queue: extent.queue,
                position: i64::MIN,
            };
            let pages = store.execution.spill_read(&after, i64::MAX, usize::MAX);
            for (_, data) in pages.await? {
                let (_, tasks) = record::decode_spill_page(&data).map_err(corrupt)?;
                let tasks = tasks.into_iter().map(|spilled| spilled.task);
                self.tasks.extend(tasks.map(Arc::unwrap_or_clone));
            }
        }
        Ok(())
    }

    /// The tasks of a run that are not done.
    pub fn tasks_of<'a>(&'a self, run: &'a MutableState) -> impl Iterator<Item = &'a QueuedTask> {
        self.tasks.iter().filter(|task| task.run == run.key)
    }
}

/// The visibility row that a run has to have, but for its version.
pub fn visibility_of(run: &MutableState) -> VisibilityRecord {
    crate::queue::visibility_row::record_of(run, 0)
}

/// Moves the search attributes of `row`, which [`visibility_of`] built for `run`, to the fields
/// that they have in `namespace`.
pub fn index_attributes(run: &MutableState, namespace: &Namespace, row: &mut VisibilityRecord) {
    let aliases = &namespace.custom_search_attribute_aliases;
    index_by_field(run, aliases, &mut row.search_attributes);
}

/// Returns true if the shard has yet to reindex its runs for the namespace's search attributes.
pub async fn is_reindex_pending(
    store: &Store,
    shard: ShardId,
    namespace: &Namespace,
) -> Result<bool, ShardError> {
    let mut aliases = namespace.custom_search_attribute_aliases.iter();
    let has_attributes = aliases.next().is_some();
    let queue = scan_queue(FormatLevel::V3, shard);
    Ok(has_attributes && needs_scan(&*store.queue, &queue, namespace).await?)
}

/// Whether a task of this category is executed by the cluster itself, one way or another.
pub fn is_executed(category: Category) -> bool {
    matches!(category, Category::Transfer | Category::Timer)
}

fn decoded(levels: &[u8]) -> Result<AckLevels, ShardError> {
    record::decode_ack_levels(levels).map_err(corrupt)
}

fn corrupt(error: RecordError) -> ShardError {
    ShardError::Corrupt(error.to_string())
}
