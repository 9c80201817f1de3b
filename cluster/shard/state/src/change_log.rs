//! The log of a shard's changed runs, from which the standing verification against one remote
//! cluster reads. It is kept in memory, so a reader must be able to detect that entries are gone:
//! a position is valid only together with the id of its log.
//!
//! An owner that releases the shard stores a [`LogCheckpoint`]. The next owner continues the log
//! under a new id, because a restored database can present the same checkpoint twice.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::{Duration, Instant},
};

use proto_ids::{NamespaceId, RunKey, maps::HashMap};

/// A log that was not read for this long is dropped.
const EXPIRES_AFTER: Duration = Duration::from_secs(600);
/// An entry is read once its run has not changed for this long, so that a short workflow is
/// compared only once.
const QUIET_PERIOD: Duration = Duration::from_secs(3);
/// How long further changes of a run can defer its entry.
const DEFER_MAX: Duration = Duration::from_secs(15);
/// Entries are kept at least this long, for a comparison that has just loaded an older position.
const KEEP_AT_LEAST: Duration = Duration::from_secs(15);
/// The capacity of a continued log until its reader sets one.
const CAPACITY_UNTIL_READ: usize = 50_000;
/// The most entries in a checkpoint.
const CHECKPOINT_ENTRIES_MAX: usize = 20_000;
/// How many owners in a row can continue a log while its reader is absent.
const OWNERS_MAX: usize = 8;
/// The age that is reported for an earlier owner's entries. No real age exceeds it.
const UNKNOWN_AGE: Duration = Duration::from_secs(20 * 365 * 86_400);

/// A change in the number of runs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RunCount {
    /// Open and closed runs.
    pub runs: i64,
    /// Closed runs.
    pub closed_runs: i64,
}

/// A position in a [`ChangeLog`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LogPosition {
    /// The id of the log.
    pub log_id: u64,
    /// The number of the last entry that was read.
    pub position: u64,
}

/// The namespaces whose changes a reader needs. All shards of a host share one set.
#[derive(Clone, Debug, Default)]
pub struct LoggedNamespaces {
    /// The namespaces.
    pub ids: Arc<BTreeSet<NamespaceId>>,
    /// A hash of `ids`, with which a shard recognizes an unchanged set in constant time.
    pub fingerprint: u64,
}

/// The arguments of [`ChangeLog::read`].
#[derive(Clone, Debug, Default)]
pub struct LogRead {
    /// Changes of these namespaces are logged from now on.
    pub namespaces: LoggedNamespaces,
    /// Where reading continues.
    pub after: LogPosition,
    /// The position that the reader has stored. Entries up to it may be trimmed.
    pub stored: LogPosition,
    /// The maximum number of entries to read.
    pub limit: usize,
    /// The maximum number of entries to keep. The oldest are dropped first.
    pub capacity: usize,
    /// Turns every [`LoggedChange::Received`] in the log into a change that is read.
    pub recheck_received: bool,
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
    /// The changes in the number of runs.
    pub counts: BTreeMap<NamespaceId, RunCount>,
}

/// The content of an entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LoggedChange {
    /// The run must be compared.
    Run(RunKey),
    /// The remote cluster sent the change. The run must be compared only if that cluster may have
    /// lost the change since.
    Received(RunKey),
    /// The number of runs changed.
    Count(NamespaceId, RunCount),
}

/// The part of a log that its reader may still need.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LogCheckpoint {
    /// The last position of each owner, newest first.
    pub ends: Vec<LogPosition>,
    /// Entries up to this number are missing.
    pub trimmed: u64,
    /// The namespaces whose changes are logged.
    pub namespaces: Arc<BTreeSet<NamespaceId>>,
    /// The entries and their numbers.
    pub entries: Vec<(u64, LoggedChange)>,
}

/// The changed runs of a shard, in the order of their last change.
pub struct ChangeLog {
    id: u64,
    /// The last position of each earlier owner, newest first.
    earlier: Vec<LogPosition>,
    /// Only grows, so that a reader with an outdated list cannot hide changes from another reader.
    namespaces: LoggedNamespaces,
    capacity: usize,
    last_read: Instant,
    /// The number of the newest entry.
    last: u64,
    /// Entries up to this number may be gone.
    trimmed: u64,
    /// The position that the reader has stored.
    stored: u64,
    entries: BTreeMap<u64, Entry>,
    /// The number of each run's newest entry of this owner.
    newest: HashMap<RunKey, u64>,
}

struct Entry {
    /// The times of the first and the last change that the entry stands for.
    first: Instant,
    last: Instant,
    change: LoggedChange,
}

impl std::ops::AddAssign for RunCount {
    fn add_assign(&mut self, other: Self) {
        self.runs += other.runs;
        self.closed_runs += other.closed_runs;
    }
}

impl ChangeLog {
    /// Creates an empty log. `id` must be random and not 0.
    pub fn new(id: u64, now: Instant) -> Self {
        Self {
            id,
            earlier: Vec::new(),
            namespaces: LoggedNamespaces::default(),
            capacity: 0,
            last_read: now,
            last: 0,
            trimmed: 0,
            stored: 0,
            entries: BTreeMap::new(),
            newest: HashMap::default(),
        }
    }

    /// Continues the previous owner's log under a new id. No run may have changed in between.
    pub fn resume(id: u64, checkpoint: LogCheckpoint, now: Instant) -> Self {
        let entries = checkpoint.entries.into_iter().map(|(number, change)| {
            let entry = Entry {
                first: now,
                last: now,
                change,
            };
            (number, entry)
        });
        Self {
            namespaces: LoggedNamespaces {
                ids: checkpoint.namespaces,
                fingerprint: 0,
            },
            capacity: CAPACITY_UNTIL_READ,
            last: checkpoint.ends.first().map_or(0, |end| end.position),
            trimmed: checkpoint.trimmed,
            entries: entries.collect(),
            earlier: checkpoint.ends,
            ..Self::new(id, now)
        }
    }

    /// Returns what the next owner needs to continue the log, or `None` if that is too much.
    pub fn into_checkpoint(mut self) -> Option<LogCheckpoint> {
        let trimmed = self.trimmed.max(self.stored);
        let needed = self.entries.split_off(&(trimmed + 1));
        let end = LogPosition {
            log_id: self.id,
            position: self.last,
        };
        let ends = [end].into_iter().chain(self.earlier).take(OWNERS_MAX);
        (needed.len() <= CHECKPOINT_ENTRIES_MAX).then(|| LogCheckpoint {
            ends: ends.collect(),
            trimmed,
            namespaces: self.namespaces.ids,
            entries: needed.into_iter().map(|(n, e)| (n, e.change)).collect(),
        })
    }

    /// Whether the log has had no reader for so long that it should be dropped.
    pub fn is_expired(&self, now: Instant) -> bool {
        now >= self.last_read + EXPIRES_AFTER
    }

    /// Whether a reader has asked for the changes of the namespace.
    pub fn covers(&self, namespace_id: &NamespaceId) -> bool {
        self.namespaces.ids.contains(namespace_id)
    }

    /// Logs a durable change of a run.
    pub fn append_run(&mut self, key: &RunKey, now: Instant) {
        let first = self.supersede(key, now).map_or(now, |entry| entry.first);
        self.append(LoggedChange::Run(key.clone()), first, now);
    }

    /// Logs a durable change of a run that the remote cluster sent.
    pub fn append_received(&mut self, key: &RunKey, now: Instant) {
        match self.supersede(key, now) {
            Some(entry) => self.append(entry.change, entry.first, now),
            None => self.append(LoggedChange::Received(key.clone()), now, now),
        }
    }

    /// Removes the run's newest entry, if the entry that is appended next can stand for it.
    fn supersede(&mut self, key: &RunKey, now: Instant) -> Option<Entry> {
        let previous = self.newest.insert(key.clone(), self.last + 1)?;
        let is_recent = now < self.entries.get(&previous)?.first + DEFER_MAX;
        is_recent.then(|| self.entries.remove(&previous))?
    }

    /// Logs that runs were created, closed or deleted.
    pub fn append_count(&mut self, namespace_id: &NamespaceId, count: RunCount, now: Instant) {
        self.append(LoggedChange::Count(namespace_id.clone(), count), now, now);
    }

    /// Reads the next entries whose runs have been quiet for a while. A repeated read returns the
    /// same entries again.
    pub fn read(&mut self, read: &LogRead, now: Instant) -> LogPage {
        self.last_read = now;
        self.capacity = read.capacity;
        self.cover(&read.namespaces);
        if read.recheck_received {
            for entry in self.entries.values_mut() {
                if let LoggedChange::Received(key) = &entry.change {
                    entry.change = LoggedChange::Run(key.clone());
                }
            }
        }
        let mut page = LogPage {
            through: LogPosition {
                log_id: self.id,
                ..read.after
            },
            ..LogPage::default()
        };
        if !self.has_all_after(read.after) {
            page.is_lost = true;
            page.through.position = self.last;
            return page;
        }
        let inherited = self.earlier.first().map_or(0, |end| end.position);
        let unread = self.entries.range(read.after.position + 1..);
        for (index, (number, entry)) in unread.enumerate() {
            let is_own = inherited < *number;
            if is_own && now < entry.last + QUIET_PERIOD {
                let recent = self.entries.range(*number..).map(|(_, entry)| entry.first);
                page.unread_age = now - recent.min().unwrap_or(now);
                break;
            }
            if index == read.limit {
                page.more = true;
                page.unread_age = match is_own {
                    true => now - entry.last + DEFER_MAX,
                    false => UNKNOWN_AGE,
                };
                break;
            }
            page.through.position = *number;
            match &entry.change {
                LoggedChange::Run(key) => page.runs.push(key.clone()),
                LoggedChange::Received(_) => {}
                LoggedChange::Count(id, count) => {
                    *page.counts.entry(id.clone()).or_default() += *count
                }
            }
        }
        if self.is_own_position(read.stored) {
            self.stored = read.stored.position.min(read.after.position);
            self.trim(self.stored, now);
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
        if !self.has_all_after(after) || !self.covers(namespace_id) {
            return None;
        }
        let (mut runs, mut total) = (Vec::new(), RunCount::default());
        for (_, entry) in self.entries.range(after.position + 1..) {
            match &entry.change {
                LoggedChange::Run(key) | LoggedChange::Received(key)
                    if key.namespace_id == *namespace_id =>
                {
                    runs.push(key)
                }
                LoggedChange::Count(id, count) if id == namespace_id => total += *count,
                _ => {}
            }
        }
        Some((runs, total))
    }

    fn has_all_after(&self, after: LogPosition) -> bool {
        self.is_own_position(after) && (self.trimmed..=self.last).contains(&after.position)
    }

    fn is_own_position(&self, at: LogPosition) -> bool {
        let is_within = |end: &LogPosition| at.log_id == end.log_id && at.position <= end.position;
        at.log_id == self.id || self.earlier.iter().any(is_within)
    }

    fn cover(&mut self, wanted: &LoggedNamespaces) {
        if self.namespaces.fingerprint == wanted.fingerprint {
            return;
        }
        let known = &self.namespaces.ids;
        self.namespaces = LoggedNamespaces {
            ids: match known.is_subset(&wanted.ids) {
                true => wanted.ids.clone(),
                false => Arc::new(known.union(&wanted.ids).cloned().collect()),
            },
            fingerprint: wanted.fingerprint,
        };
    }

    fn append(&mut self, change: LoggedChange, first: Instant, last: Instant) {
        self.last += 1;
        let entry = Entry {
            first,
            last,
            change,
        };
        self.entries.insert(self.last, entry);
        while self.entries.len() > self.capacity {
            self.drop_oldest();
        }
    }

    fn trim(&mut self, through: u64, now: Instant) {
        while let Some((number, entry)) = self.entries.first_key_value()
            && *number <= through
            && now >= entry.last + KEEP_AT_LEAST
        {
            self.drop_oldest();
        }
    }

    fn drop_oldest(&mut self) {
        let Some((number, entry)) = self.entries.pop_first() else {
            return;
        };
        self.trimmed = number;
        if let LoggedChange::Run(key) | LoggedChange::Received(key) = entry.change
            && self.newest.get(&key) == Some(&number)
        {
            self.newest.remove(&key);
        }
    }
}
