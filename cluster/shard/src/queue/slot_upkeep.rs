//! Keeps a shard's slot indexes in step with the concurrency limits.
//!
//! A new owner reads the runs that the slot log lists. A new limit needs one scan of the namespace.
//! Both write each run that holds a slot again, so only commits ever change an index.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use cluster_core::MutableState;
use cluster_runtime::{TaskKind, retry};
use cluster_shard_state::SlotIndex;
use futures::future::try_join_all;
use namespaces::Namespace;
use proto_ids::{
    NamespaceId, RunKey,
    mutant::{self, Mutant},
};

use super::namespace_scan::{PAGE, Scan};
use crate::{
    commit::{Progress, QueueWrite, Unit},
    error::ShardError,
    record,
    shard::Shard,
    slot_indexes::{Followed, SlotIndexes},
    slot_sessions::LimitedQueue,
};

const BACKOFF: retry::Policy =
    retry::Policy::exponential(Duration::from_millis(50), Duration::from_secs(2));

/// Pages of a slot log in one read.
const LOG_PAGES: usize = 256;

/// One run of the background task of an index.
#[derive(Clone)]
struct Upkeep {
    shard: Shard,
    namespace_id: NamespaceId,
    number: u64,
}

impl Shard {
    /// Creates the indexes of a shard that has just been acquired. Call it before the first write,
    /// or the logs could not be trusted to be complete.
    pub(crate) fn create_slot_indexes(&self) {
        let mut indexes = self.0.slot_indexes.lock();
        for namespace in self.0.host.with_concurrency_limits() {
            let limited = &self.0.host.limits.of(&namespace).limited_task_queues;
            if !limited.is_empty() {
                let index = SlotIndex::at_acquisition(limited);
                self.add_slot_index(&mut indexes, &namespace.id, index);
                self.start_slot_upkeep(&mut indexes, &namespace.id);
            }
        }
    }

    /// Updates the indexes that exist, and creates those of these namespaces.
    pub(crate) fn follow_all_concurrency_limits(&self, with_limits: &[Arc<Namespace>]) {
        let indexed = Vec::from_iter(self.0.slot_indexes.lock().by_namespace.keys().cloned());
        for id in indexed.iter().chain(with_limits.iter().map(|it| &it.id)) {
            self.follow_concurrency_limits(id);
        }
    }

    /// Makes a namespace's index follow its limited task queues.
    pub(crate) fn follow_concurrency_limits(&self, id: &NamespaceId) {
        let host = &self.0.host;
        // The registry is read under the lock, so that an older reading cannot replace a newer one.
        let mut indexes = self.0.slot_indexes.lock();
        let limits = host.deps.registry.by_id(id).map(|it| host.limits.of(&it));
        let none = BTreeSet::new();
        let limited = limits.as_ref().map_or(&none, |it| &it.limited_task_queues);
        if !limited.is_empty() {
            self.add_slot_index(&mut indexes, id, SlotIndex::default());
        }
        let followed = indexes.by_namespace.get_mut(id);
        let Some(followed) = followed.filter(|it| !it.index.follows(limited)) else {
            return;
        };
        for name in followed.index.follow(limited) {
            let namespace_id = id.clone();
            host.slot_sessions.end(&LimitedQueue { namespace_id, name });
        }
        self.start_slot_upkeep(&mut indexes, id);
    }

    /// Deletes a log that an earlier owner left, unless its namespace has limits.
    pub(super) fn drop_unused_slot_log(&self, id: &NamespaceId) {
        let mut indexes = self.0.slot_indexes.lock();
        if !indexes.by_namespace.contains_key(id) {
            self.add_slot_index(&mut indexes, id, SlotIndex::default());
            self.start_slot_upkeep(&mut indexes, id);
        }
    }

    fn add_slot_index(&self, indexes: &mut SlotIndexes, id: &NamespaceId, index: SlotIndex) {
        let entry = indexes.by_namespace.entry(id.clone());
        entry.or_insert_with(|| Followed {
            index,
            inherited_until: self.0.ownership.lock().next().get() - 1,
            upkeep: 0,
        });
    }

    fn start_slot_upkeep(&self, indexes: &mut SlotIndexes, id: &NamespaceId) {
        indexes.last_upkeep += 1;
        let upkeep = Upkeep {
            shard: self.clone(),
            namespace_id: id.clone(),
            number: indexes.last_upkeep,
        };
        if let Some(followed) = indexes.by_namespace.get_mut(id) {
            followed.upkeep = upkeep.number;
        }
        let tasks = &self.0.host.deps.tasks;
        tasks.spawn_restarting(TaskKind::Background, "slot-upkeep", move || {
            upkeep.clone().run()
        });
    }

    /// Writes a run again if it holds a slot, which adds it to the index and the log.
    async fn recount_slots(&self, run: RunKey) -> Result<(), ShardError> {
        let holds_slots =
            |ms: &MutableState| self.slot_attempts(ms).is_some_and(|all| !all.is_empty());
        self.rewrite_run(&run, holds_slots, |_, _| Some(Vec::new()))
            .await
    }
}

impl Upkeep {
    async fn run(self) {
        let may_retry = |error: &_| {
            (self.shard).may_retry(error, "cannot count the started attempts; retrying")
        };
        let steps = || async {
            self.load().await?;
            self.scan().await?;
            self.update_log().await
        };
        // The next owner repeats the steps if the shard is lost.
        tokio::select! {
            biased;
            () = self.shard.lost() => {}
            _ = retry::retry(&BACKOFF, may_retry, steps) => {}
        }
    }

    /// Returns `None` if a later run has replaced this one.
    fn with<T>(&self, f: impl FnOnce(&mut Followed) -> T) -> Option<T> {
        let mut indexes = self.shard.0.slot_indexes.lock();
        let followed = indexes.by_namespace.get_mut(&self.namespace_id)?;
        (followed.upkeep == self.number).then(|| f(followed))
    }

    async fn load(&self) -> Result<(), ShardError> {
        let unloaded = self.with(|it| (!it.index.is_loaded()).then_some(it.inherited_until));
        let Some(until) = unloaded.flatten() else {
            return Ok(());
        };
        let mut pages = Vec::new();
        let mut complete = BTreeSet::new();
        let mut is_damaged = false;
        for (position, data) in self.read_log(until).await? {
            match record::decode_slot_page(&self.namespace_id, &data) {
                Ok((runs, listed)) => {
                    pages.push((position, runs));
                    complete = listed.unwrap_or(complete);
                }
                Err(error) => {
                    tracing::error!(shard = %self.shard.id(), namespace = %self.namespace_id, %error,
                        "cannot decode a page of the slot log; scanning the namespace instead");
                    pages.push((position, Vec::new()));
                    is_damaged = true;
                }
            }
        }
        if is_damaged {
            complete.clear();
        }
        let listed = BTreeSet::from_iter(pages.iter().flat_map(|(_, runs)| runs).cloned());
        let mut listed = Vec::from_iter(listed);
        if mutant::is(Mutant::SlotsForgotten) {
            listed.clear();
        }
        for runs in listed.chunks(PAGE) {
            try_join_all(runs.iter().map(|run| self.shard.recount_slots(run.clone()))).await?;
        }
        self.with(|it| it.index.finish_load(pages, &complete));
        Ok(())
    }

    async fn read_log(&self, until: i64) -> Result<Vec<(i64, bytes::Bytes)>, ShardError> {
        let store = &self.shard.0.host.deps.store.execution;
        let mut after = self.shard.slot_log_position(&self.namespace_id, 0);
        let mut pages = Vec::new();
        loop {
            let more = store.spill_read(&after, until, LOG_PAGES).await?;
            let next = more.get(LOG_PAGES - 1).map(|(position, _)| *position);
            pages.extend(more);
            match next {
                Some(position) => after.position = position,
                None => return Ok(pages),
            }
        }
    }

    async fn scan(&self) -> Result<(), ShardError> {
        if self.with(|it| it.index.needs_scan()) != Some(true) {
            return Ok(());
        }
        // A write in flight may have been encoded without the new task queue, and may create its run.
        self.shard.0.lane.barrier().await;
        let is_wanted = || self.with(|_| ()).is_some();
        let visit = |run| self.shard.recount_slots(run);
        let scan = (self.shard).scan_namespace(&self.namespace_id, is_wanted, visit);
        if scan.await? == Scan::Complete {
            self.with(|it| it.index.finish_scan());
        }
        Ok(())
    }

    /// Every batch of the shard updates its logs, so this only causes a batch.
    async fn update_log(&self) -> Result<(), ShardError> {
        let is_outdated = || self.with(|it| it.index.is_log_outdated()) == Some(true);
        if !is_outdated() {
            return Ok(());
        }
        let shard = self.shard.clone();
        {
            let _submitting = self.shard.0.host.frozen.read();
            shard.check()?;
            let write = QueueWrite::SlotLogs;
            (self.shard.0.lane).push(Unit::Progress(Progress { shard, write }));
        }
        self.shard.0.lane.barrier().await;
        if is_outdated() {
            return Err(ShardError::Dropped("the slot log was not stored".into()));
        }
        Ok(())
    }
}
