//! The log of a shard's changed runs, from which the standing verification against one remote
//! cluster reads. It is kept in memory, so a reader must be able to detect that entries are gone:
//! a position is valid only together with the id of its log.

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

/// The changed runs of a shard, in the order of their last change.
pub struct ChangeLog {
    id: u64,
    /// Only grows, so that a reader with an outdated list cannot hide changes from another reader.
    namespaces: LoggedNamespaces,
    capacity: usize,
    last_read: Instant,
    /// The number of the newest entry.
    last: u64,
    /// Entries up to this number may be gone.
    trimmed: u64,
    entries: BTreeMap<u64, Entry>,
    /// The number of each run's newest entry.
    newest: HashMap<RunKey, u64>,
}

struct Entry {
    /// The times of the first and the last change that the entry stands for.
    first: Instant,
    last: Instant,
    change: Change,
}

enum Change {
    Run(RunKey),
    Count(NamespaceId, RunCount),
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
            namespaces: LoggedNamespaces::default(),
            capacity: 0,
            last_read: now,
            last: 0,
            trimmed: 0,
            entries: BTreeMap::new(),
            newest: HashMap::default(),
        }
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
        let mut first = now;
        if let Some(previous) = self.newest.insert(key.clone(), self.last + 1)
            && let Some(entry) = self.entries.get(&previous)
            && now < entry.first + DEFER_MAX
        {
            first = entry.first;
            self.entries.remove(&previous);
        }
        self.append(Change::Run(key.clone()), first, now);
    }

    /// Logs that runs were created, closed or deleted.
    pub fn append_count(&mut self, namespace_id: &NamespaceId, count: RunCount, now: Instant) {
        self.append(Change::Count(namespace_id.clone(), count), now, now);
    }

    /// Reads the next entries whose runs have been quiet for a while. A repeated read returns the
    /// same entries again.
    pub fn read(&mut self, read: &LogRead, now: Instant) -> LogPage {
        self.last_read = now;
        self.capacity = read.capacity;
        self.cover(&read.namespaces);
        let mut page = LogPage {
            through: read.after,
            ..LogPage::default()
        };
        if !self.has_all_after(read.after) {
            page.is_lost = true;
            page.through = LogPosition {
                log_id: self.id,
                position: self.last,
            };
            return page;
        }
        let unread = self.entries.range(read.after.position + 1..);
        for (index, (number, entry)) in unread.enumerate() {
            if now < entry.last + QUIET_PERIOD {
                let recent = self.entries.range(*number..).map(|(_, entry)| entry.first);
                page.unread_age = now - recent.min().unwrap_or(now);
                break;
            }
            if index == read.limit {
                page.more = true;
                page.unread_age = now - entry.last + DEFER_MAX;
                break;
            }
            page.through.position = *number;
            match &entry.change {
                Change::Run(key) => page.runs.push(key.clone()),
                Change::Count(id, count) => *page.counts.entry(id.clone()).or_default() += *count,
            }
        }
        if read.stored.log_id == self.id {
            self.trim(read.stored.position.min(read.after.position), now);
        }
        page
    }

    /// Returns all changes of a namespace after a position, including the newest. Returns `None`
    /// if the log does not have all of them.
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
                Change::Run(key) if key.namespace_id == *namespace_id => runs.push(key),
                Change::Count(id, count) if id == namespace_id => total += *count,
                _ => {}
            }
        }
        Some((runs, total))
    }

    fn has_all_after(&self, after: LogPosition) -> bool {
        after.log_id == self.id && (self.trimmed..=self.last).contains(&after.position)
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

    fn append(&mut self, change: Change, first: Instant, last: Instant) {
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
        if let Change::Run(key) = entry.change
            && self.newest.get(&key) == Some(&number)
        {
            self.newest.remove(&key);
        }
    }
}
