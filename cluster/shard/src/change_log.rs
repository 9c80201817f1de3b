//! Serves a shard's change log to the verification and to backups, and loads it from the outbox for a new owner.

use std::time::Duration;

use cluster_shard_state::{ChangeLog, ChangedRuns, LogPage, LogPosition, LogRead, RunCount};
use proto_ids::{
    FormatLevel, NamespaceId, RunKey, TaskId,
    mutant::{self, Mutant},
};
use tokio::time::Instant;

use crate::{error::ShardError, record, shard::Shard};

/// Outbox rows read at once.
const PAGE: usize = 2_000;
/// How long a comparison waits for the log of a new owner, before it reads all runs instead.
const LOAD_TIMEOUT: Duration = Duration::from_secs(3);

/// An operation that may remove a run, or a part of it, that other clusters keep.
///
/// If it fails or is cancelled, the run may be gone while the instance id is unchanged. The shard's
/// next owner therefore inherits no instance id, unless every removal is known to have finished.
#[must_use]
pub struct RunRemoval<'a>(&'a Shard);

impl RunRemoval<'_> {
    /// Ends a removal that made the shard lose something. Changes [`Shard::instance_id`].
    pub fn finish_with_loss(self) {
        let id = self.0.new_log_id();
        self.finish(Some(id));
    }

    /// Ends a removal that removed nothing that other clusters keep.
    pub fn finish_without_loss(self) {
        self.finish(None);
    }

    fn finish(self, new_instance_id: Option<u64>) {
        self.0.with_log(|log| log.finish_removal(new_instance_id));
        self.0.mark_dirty();
    }
}

impl Shard {
    /// Whether the shard is being released or is lost. Its log may then belong to the next owner.
    pub fn is_closed(&self) -> bool {
        self.check().is_err()
    }

    /// Reads the log of changed runs. Returns `None` while a new owner loads it, and to a backup
    /// until that owner has stored its id.
    pub fn read_change_log(&self, read: &LogRead) -> Option<LogPage> {
        self.store_change_log();
        let page = self.with_log(|log| log.read(read, Instant::now().into_std()))?;
        if page.is_lost {
            self.mark_dirty();
        } else if read.is_for_backup() && !self.with_log(|log| log.are_positions_safe()) {
            // The backup would trade a valid position for one that the next owner may not know, and
            // that loss would cost it its chain.
            self.mark_dirty();
            return None;
        }
        Some(page)
    }

    /// Whether the backup of the run's namespace has yet to store the run's last change.
    pub fn awaits_backup(&self, key: &RunKey) -> bool {
        self.with_log(|log| log.awaits_backup(key))
    }

    pub(crate) fn is_backed_up_here(&self, id: &NamespaceId) -> bool {
        let deps = &self.0.host.deps;
        let namespace = deps.registry.by_id(id);
        namespace.is_some_and(|n| n.backup().is_some() && n.lives_in(&deps.clusters.current_name()))
    }

    /// Starts a watch for [`Self::changed_runs`] that already holds the namespace's changes after
    /// a position in the log. Returns the number of changed runs, and by how much the number of runs
    /// changed.
    ///
    /// Returns `None`, and starts no watch, if the log does not have all of those changes.
    pub async fn watch_from_change_log(
        &self,
        namespace_id: &NamespaceId,
        watch: &str,
        after: LogPosition,
    ) -> Option<(usize, RunCount)> {
        let loaded = self.0.change_log_loaded.cancelled();
        tokio::time::timeout(LOAD_TIMEOUT, loaded).await.ok()?;
        self.with_log(|log| log.resume_watch(namespace_id, watch, after, Instant::now().into_std()))
    }

    /// Returns the runs of the namespace whose commits became durable after a position. The first call
    /// of a watch only begins it.
    pub fn changed_runs(
        &self,
        namespace_id: &NamespaceId,
        watch: &str,
        after: u64,
        limit: usize,
    ) -> ChangedRuns {
        let now = Instant::now().into_std();
        self.with_log(|log| log.read_watch(namespace_id, watch, after, limit.max(1), now))
    }

    /// Whether the watch exists, and [`Self::changed_runs`] would return no run.
    pub fn is_unchanged(&self, namespace_id: &NamespaceId, watch: &str, after: u64) -> bool {
        self.with_log(|log| log.is_unchanged(namespace_id, watch, after, Instant::now().into_std()))
    }

    /// Ends a watch. Returns when it began, if it has lasted until now.
    pub fn changed_runs_end(&self, watch: &str) -> Option<Instant> {
        self.with_log(|log| log.end_watch(watch))
            .map(Instant::from_std)
    }

    /// A random id that changes with each owner, and whenever the shard may have lost runs.
    pub fn instance_id(&self) -> u64 {
        self.instance().log_id
    }

    /// [`Self::instance_id`], with a position that covers every durable change.
    pub fn instance(&self) -> LogPosition {
        self.with_log(|log| log.instance())
    }

    /// Returns [`Self::instance`], and the earlier instances with the positions up to which the shard
    /// has their changes. A cluster whose result rests on anything else compares the shard's runs
    /// again. Returns `None` while a new owner loads the log.
    pub fn instances(&self) -> Option<(LogPosition, Vec<LogPosition>)> {
        self.store_change_log();
        self.with_log(|log| Some((log.instance(), log.earlier_instances()?)))
    }

    /// Call it before a write that may remove what other clusters keep.
    pub fn begin_removal(&self) -> RunRemoval<'_> {
        self.with_log(ChangeLog::begin_removal);
        RunRemoval(self)
    }

    /// Makes all clusters compare the shard's runs again.
    pub(crate) fn restart_change_log(&self) {
        let id = self.new_log_id();
        self.with_log(|log| log.restart(id));
    }

    /// Loads the marked outbox rows below `first`, this owner's first task id.
    pub(crate) async fn load_change_log(&self, first: TaskId) -> Result<(), ShardError> {
        let store = &self.0.host.deps.store.execution;
        let after = self.with_log(|log| log.unloaded_after());
        let mut next = after.map(|position| TaskId::new(position.cast_signed()));
        while let Some(after) = next.filter(|_| !mutant::is(Mutant::StoredChangesIgnored)) {
            let rows = store.outbox_read(self.id(), after, PAGE).await?;
            let now = Instant::now().into_std();
            for row in rows.iter().filter(|row| row.last_task_id < first) {
                let position = row.last_task_id.get().unsigned_abs();
                match record::decode_change(&row.data) {
                    Ok(Some((key, mark))) => {
                        self.with_log(|log| log.load(position, &key, mark, now))
                    }
                    Ok(None) => {}
                    // The row may have had a mark.
                    Err(_) => self.restart_change_log(),
                }
            }
            let last = rows.get(PAGE - 1).map(|row| row.last_task_id);
            next = last.filter(|last| *last < first);
        }
        self.with_log(ChangeLog::finish_loading);
        self.0.change_log_loaded.cancel();
        Ok(())
    }

    /// A level 4 owner would change runs without marks, and leave the stored state behind.
    fn store_change_log(&self) {
        let is_supported = self.0.host.deps.clusters.format_level() >= FormatLevel::V5;
        if is_supported && self.with_log(ChangeLog::begin_storing) {
            self.mark_dirty();
        }
    }

    fn with_log<T>(&self, change: impl FnOnce(&mut ChangeLog) -> T) -> T {
        change(&mut self.0.queues.state.lock().change_log)
    }

    fn new_log_id(&self) -> u64 {
        self.0.host.deps.env.random.number().max(1)
    }
}
