//! The log of a shard's changed runs, from which the verification and backups read.
//!
//! The log is served from memory, and stored in the outbox: each commit that changes a run marks its
//! outbox row, and marked rows are kept until every reader has stored a later position. A new owner
//! loads them, so a crash loses no entry. A reader detects a restored database, because a position
//! is valid only together with the random id of the owner that issued it.
//!
//! Other clusters rely on the **instance id** in the same way. It also changes when the shard removes
//! something that they keep.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::{Duration, Instant},
};

use proto_ids::{ClusterName, NamespaceId, RunKey, TaskId};

use crate::ownership::range_end;

mod entries;
mod lineage;
mod stored;
mod watches;
mod watching;

pub use entries::{ChangeSource, RunChange, RunCount};
pub use lineage::LogPosition;
pub use stored::{StoredChange, StoredLog};
pub use watching::ChangedRuns;

use entries::{DEFER_MAX, Entries};
use lineage::Lineage;
use watches::Watches;

/// A reader that has not read for this long no longer keeps rows in the outbox.
const KEEPS_ROWS_FOR: Duration = Duration::from_secs(300);
/// A reader that has not read for this long no longer keeps entries in memory.
const EXPIRES_AFTER: Duration = Duration::from_secs(600);
/// The same for a backup that has stopped in this cluster. A running one reads much more often.
const STOPPED_BACKUP_EXPIRES_AFTER: Duration = Duration::from_secs(30);
const BACKUP_PREFIX: &str = "backup/";
/// An entry is read once its run has not changed for this long, so that a short workflow is
/// compared only once.
const QUIET_PERIOD: Duration = Duration::from_secs(3);
/// The capacity until a reader sets one.
const CAPACITY_UNTIL_READ: usize = 250_000;
/// The age that is reported for an earlier owner's entries. No real age exceeds it.
const UNKNOWN_AGE: Duration = Duration::from_secs(20 * 365 * 86_400);

/// The arguments of [`ChangeLog::read`].
#[derive(Clone, Debug, Default)]
pub struct LogRead {
    /// The remote cluster with which the reader compares, or a [`backup_reader`].
    pub cluster: ClusterName,
    /// Changes of other namespaces are skipped.
    pub namespaces: BTreeSet<NamespaceId>,
    /// Where reading continues.
    pub after: LogPosition,
    /// The position that the reader has stored. Entries up to it may be trimmed.
    pub stored: LogPosition,
    /// The maximum number of entries to read.
    pub limit: usize,
    /// The maximum number of entries to keep. The oldest are dropped first.
    pub capacity: usize,
    /// Makes every logged change that was received from the cluster a change that is read.
    pub recheck_received: bool,
}

impl LogRead {
    /// Whether the reader is a [`backup_reader`].
    pub fn is_for_backup(&self) -> bool {
        self.cluster.as_str().starts_with(BACKUP_PREFIX)
    }
}

/// The result of [`ChangeLog::read`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LogPage {
    /// Where the next read continues.
    pub through: LogPosition,
    /// Changes after the requested position are missing from the log.
    pub is_lost: bool,
    /// The limit was reached.
    pub more: bool,
    /// Every change that is older than this lies at or before `through`.
    pub unread_age: Duration,
    /// The changed runs.
    pub runs: Vec<RunKey>,
    /// The deleted runs.
    pub deleted: Vec<RunKey>,
    /// The changes in the number of runs.
    pub counts: BTreeMap<NamespaceId, RunCount>,
}

/// Returns the name under which a namespace's backup reads the log.
pub fn backup_reader(namespace_id: &NamespaceId) -> ClusterName {
    ClusterName::new(format!("{BACKUP_PREFIX}{namespace_id}"))
}

/// The changed runs of a shard, in the order of their last change.
pub struct ChangeLog {
    owner: Lineage,
    instance: Lineage,
    /// Removals that have begun and have not finished.
    open_removals: usize,
    epoch: i64,
    /// This owner's first task id.
    first: u64,
    /// The position of the newest durable change.
    last: u64,
    entries: Entries,
    capacity: usize,
    readers: BTreeMap<ClusterName, Reader>,
    watches: Watches,
    /// Whether changes are marked in the outbox. Never reset, because a stored state relies on it.
    is_stored: bool,
    /// The owner's id in the last state that is known to be durable.
    durable_id: Option<u64>,
    /// Every change after this position has a marked row that is not trimmed. Never falls.
    complete_after: u64,
    /// The previous owner's state, until its rows are loaded.
    loading: Option<StoredLog>,
}

struct Reader {
    /// The position that the reader has stored.
    stored: u64,
    /// Rows up to this position were released while the reader was absent.
    released: u64,
    last_read: Instant,
}

impl ChangeLog {
    /// Creates the log of an owner whose task ids begin at `first`. `id` must be random and not 0.
    /// If the log continues `stored`, it cannot be read before [`Self::finish_loading`].
    pub fn new(
        id: u64,
        epoch: i64,
        first: TaskId,
        stored: Option<StoredLog>,
        now: Instant,
    ) -> Self {
        let first = first.get().unsigned_abs();
        let last = first.saturating_sub(1);
        let mut log = Self {
            owner: Lineage::new(id),
            instance: Lineage::new(id),
            open_removals: 0,
            epoch,
            first,
            last,
            entries: Entries::after(last),
            capacity: CAPACITY_UNTIL_READ,
            readers: BTreeMap::new(),
            watches: Watches::default(),
            is_stored: stored.is_some(),
            durable_id: None,
            complete_after: last,
            loading: None,
        };
        // After a rollback, other clusters have deleted and replaced runs that are unchanged here.
        if let Some(stored) = stored.filter(|stored| stored.epoch == epoch) {
            log.owner.earlier.clone_from(&stored.owners);
            log.instance.earlier.clone_from(&stored.instances);
            log.complete_after = stored.complete_after;
            log.entries = Entries::after(stored.complete_after);
            for cluster in &stored.readers {
                let reader = Reader::at(stored.complete_after, now);
                log.readers.insert(cluster.clone(), reader);
            }
            log.loading = Some(stored);
        }
        log
    }

    /// Returns the position after which the earlier owners' outbox rows have yet to be loaded.
    pub fn unloaded_after(&self) -> Option<u64> {
        let stored = self.loading.as_ref()?;
        Some(stored.complete_after.min(stored.last()))
    }

    /// Loads a marked row of an earlier owner.
    pub fn load(&mut self, position: u64, key: &RunKey, row: StoredChange, now: Instant) {
        let Some(stored) = &self.loading else {
            return;
        };
        if row.is_during_removal && stored.last() < position {
            self.instance.earlier.clear();
        }
        if position < stored.range_end {
            self.owner.extend_previous(position);
            self.instance.extend_previous(position);
        }
        let change = RunChange {
            source: (!row.is_deletion).then_some(ChangeSource::Local),
            count: row.count,
        };
        self.entries.inherit(position, key, change, now);
        self.entries.limit(self.capacity);
    }

    /// Makes the log readable.
    pub fn finish_loading(&mut self) {
        self.loading = None;
        self.entries.finish_inheriting();
    }

    /// Invalidates every position and instance id that was issued, so that all runs are compared
    /// again. `id` must be random and not 0.
    pub fn restart(&mut self, id: u64) {
        (self.owner, self.instance) = (Lineage::new(id), Lineage::new(id));
    }

    /// Marks changes in the outbox from now on. Returns true if they were not marked before.
    pub fn begin_storing(&mut self) -> bool {
        !std::mem::replace(&mut self.is_stored, true)
    }

    /// Returns the mark for the outbox row of a change whose commit is about to begin, if it needs one.
    pub fn mark(&mut self, position: u64, change: &RunChange) -> Option<StoredChange> {
        if !self.is_stored {
            self.complete_after = position;
        }
        self.is_stored.then_some(StoredChange {
            count: change.count,
            is_deletion: change.source.is_none(),
            is_during_removal: self.open_removals > 0,
        })
    }

    /// Logs a durable change.
    pub fn append(&mut self, position: u64, key: &RunKey, change: RunChange, now: Instant) {
        self.last = position;
        self.expire_readers(now);
        if self.is_read() {
            self.entries.append(position, key, change, now);
            self.entries.limit(self.capacity);
        }
    }

    /// Releases what absent readers keep. Returns true if a reader still keeps rows in the outbox.
    pub fn expire_readers(&mut self, now: Instant) -> bool {
        self.readers.retain(|_, reader| {
            if now >= reader.last_read + KEEPS_ROWS_FOR {
                reader.released = self.last;
            }
            now < reader.last_read + EXPIRES_AFTER
        });
        if self.watches.sweep(now) {
            self.trim(now);
        }
        if !self.is_read() {
            self.entries = Entries::after(self.last);
        }
        self.is_stored && self.needed_after() < self.last
    }

    /// Drops the readers of backups that no longer run in this cluster. Each new owner inherits them
    /// with a new timeout, so they would keep their rows for as long as the shard keeps moving.
    pub fn expire_backups(&mut self, is_running: impl Fn(&NamespaceId) -> bool, now: Instant) {
        self.readers.retain(|name, reader| {
            // This host may not know yet that the backup has started.
            now < reader.last_read + STOPPED_BACKUP_EXPIRES_AFTER
                || (name.as_str().strip_prefix(BACKUP_PREFIX))
                    .is_none_or(|id| is_running(&NamespaceId::new(id)))
        });
    }

    /// Returns the state to store with the next trim of the outbox. A log that is not in use stores
    /// none, so that the next owner marks no rows.
    pub fn next_stored(&mut self, has_remotes: bool) -> Option<StoredLog> {
        let is_in_use = self.is_in_use(has_remotes);
        self.complete_after = if is_in_use {
            self.needed_after()
        } else {
            self.complete_after.max(self.last)
        };
        (self.is_stored && is_in_use).then(|| StoredLog {
            epoch: self.epoch,
            owners: self.owner.readable_ends(self.last, self.complete_after),
            instances: match self.open_removals {
                0 => self.instance.ends(self.last),
                _ => Vec::new(),
            },
            range_end: range_end(self.last.max(self.first)),
            complete_after: self.complete_after,
            readers: self.readers.keys().cloned().collect(),
        })
    }

    /// Whether a verification or a backup needs the log.
    pub fn is_in_use(&self, has_remotes: bool) -> bool {
        has_remotes || !self.readers.is_empty()
    }

    /// Whether the namespace's backup has yet to store a change that this owner made to the run, or
    /// any change of an earlier owner.
    pub fn awaits_backup(&self, key: &RunKey) -> bool {
        let reader = self.readers.get(&backup_reader(&key.namespace_id));
        let changed = self.entries.newest_position(key);
        reader.is_some_and(|reader| Some(reader.stored) < changed || reader.stored + 1 < self.first)
    }

    /// Whether the log is stored, but `stored` does not have this owner's id yet.
    pub fn is_unknown_to(&self, stored: Option<&StoredLog>) -> bool {
        let writer = stored.and_then(|stored| stored.owners.first());
        self.is_stored && writer.is_none_or(|end| end.log_id != self.owner.id)
    }

    /// Notes that a state from [`Self::next_stored`] is durable, which has this owner id.
    pub fn note_durable_id(&mut self, id: Option<u64>) {
        self.durable_id = id;
    }

    /// False while the log is stored, but a next owner would not accept this owner's positions.
    pub fn are_positions_safe(&self) -> bool {
        !self.is_stored || self.durable_id == Some(self.owner.id)
    }

    /// The instance id, with the position of the newest durable change.
    pub fn instance(&self) -> LogPosition {
        self.instance.at(self.last)
    }

    /// The earlier instance ids, each with the position up to which the shard has its changes. `None`
    /// while the log is loading.
    pub fn earlier_instances(&self) -> Option<Vec<LogPosition>> {
        self.loading
            .is_none()
            .then(|| self.instance.earlier.clone())
    }

    /// Notes that the next writes may remove something that other clusters keep.
    pub fn begin_removal(&mut self) {
        self.open_removals += 1;
    }

    /// Ends a removal. If it lost something, `new_instance_id` replaces all instance ids.
    pub fn finish_removal(&mut self, new_instance_id: Option<u64>) {
        self.open_removals = self.open_removals.saturating_sub(1);
        if let Some(id) = new_instance_id {
            self.instance = Lineage::new(id);
        }
    }

    /// Reads the next entries whose runs have been quiet for a while. A repeated read returns the
    /// same entries again. Returns `None` while the log is loading.
    pub fn read(&mut self, read: &LogRead, now: Instant) -> Option<LogPage> {
        if self.loading.is_some() {
            return None;
        }
        self.capacity = read.capacity;
        let is_lost = !self.has_all_after(read.after);
        let reader = self.readers.entry(read.cluster.clone());
        let reader = reader.or_insert(Reader::at(self.entries.trimmed, now));
        reader.last_read = now;
        if is_lost {
            reader.stored = self.last;
            return Some(LogPage {
                through: self.owner.at(self.last),
                is_lost,
                ..LogPage::default()
            });
        }
        if self.owner.contains(read.stored) {
            reader.stored = read.stored.position.min(read.after.position);
        }
        let page = self.page(read, now);
        self.trim(now);
        Some(page)
    }

    fn is_read(&self) -> bool {
        !self.readers.is_empty() || !self.watches.is_empty()
    }

    /// Drops the entries that no reader and no watch needs.
    fn trim(&mut self, now: Instant) {
        let stored = self.readers.values().map(|reader| reader.stored);
        let needed_after = stored.chain(self.watches.positions()).min();
        self.entries.trim(needed_after.unwrap_or(self.last), now);
    }

    fn page(&mut self, read: &LogRead, now: Instant) -> LogPage {
        let received = Some(ChangeSource::Received(read.cluster.clone()));
        if read.recheck_received {
            let entries = self.entries.by_position.values_mut();
            for entry in entries.filter(|entry| entry.change.source == received) {
                entry.change.source = Some(ChangeSource::Local);
            }
        }
        let mut page = LogPage {
            through: self.owner.at(self.last),
            ..LogPage::default()
        };
        let unread = self.entries.by_position.range(read.after.position + 1..);
        let mut unread = unread.filter(|(_, e)| read.namespaces.contains(&e.key.namespace_id));
        for index in 0.. {
            let Some((position, entry)) = unread.next() else {
                break;
            };
            let is_own = self.first <= *position;
            let is_recent = is_own && now < entry.last + QUIET_PERIOD;
            if is_recent || index == read.limit {
                page.through.position = position - 1;
                page.more = !is_recent;
                page.unread_age = if is_recent {
                    now - unread.fold(entry.first, |first, (_, later)| first.min(later.first))
                } else if is_own {
                    now - entry.last + DEFER_MAX
                } else {
                    UNKNOWN_AGE
                };
                break;
            }
            if entry.change.source.is_some() && entry.change.source != received {
                page.runs.push(entry.key.clone());
            }
            if entry.is_deletion() {
                page.deleted.push(entry.key.clone());
            }
            if entry.change.count != RunCount::default() {
                let count = page.counts.entry(entry.key.namespace_id.clone());
                *count.or_default() += entry.change.count;
            }
        }
        page
    }

    /// Returns all changes of a namespace after a position, including the newest and the received
    /// ones. Returns `None` if the log does not have all of them.
    pub fn changes_after(
        &self,
        namespace_id: &NamespaceId,
        after: LogPosition,
    ) -> Option<(Vec<&RunKey>, RunCount)> {
        if self.loading.is_some() || !self.has_all_after(after) {
            return None;
        }
        let (mut runs, mut total) = (Vec::new(), RunCount::default());
        let entries = self.entries.by_position.range(after.position + 1..);
        for (_, entry) in entries.filter(|(_, entry)| entry.key.namespace_id == *namespace_id) {
            runs.extend(entry.change.source.as_ref().map(|_| &entry.key));
            total += entry.change.count;
        }
        Some((runs, total))
    }

    fn has_all_after(&self, after: LogPosition) -> bool {
        self.owner.contains(after) && (self.entries.trimmed..=self.last).contains(&after.position)
    }

    /// The position after which a reader needs the rows, as far as the outbox still has them.
    fn needed_after(&self) -> u64 {
        let needed = self.readers.values().map(|r| r.stored.max(r.released));
        let needed = needed.min().unwrap_or(self.last);
        needed.max(self.entries.trimmed).max(self.complete_after)
    }
}

impl Reader {
    fn at(stored: u64, now: Instant) -> Self {
        Self {
            stored,
            released: 0,
            last_read: now,
        }
    }
}
