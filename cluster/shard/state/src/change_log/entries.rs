//! The entries of a change log that are in memory.

use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

use proto_ids::{ClusterName, RunKey, maps::HashMap};

/// How long further changes of a run can defer its entry.
pub(super) const DEFER_MAX: Duration = Duration::from_secs(15);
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

/// The cluster that made a change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ChangeSource {
    /// This cluster, or several clusters.
    Local,
    /// This remote cluster. The run must be compared with it only if it may have lost the change.
    Received(ClusterName),
}

/// The effect of one commit on one run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RunChange {
    /// `None` if the run was deleted, which leaves nothing to compare.
    pub source: Option<ChangeSource>,
    /// The change in the number of runs.
    pub count: RunCount,
}

pub(super) struct Entry {
    /// The times of the first and the last change that the entry stands for.
    pub first: Instant,
    pub last: Instant,
    pub key: RunKey,
    /// Has no source either if a later entry stands for the change.
    pub change: RunChange,
}

impl Entry {
    /// A deletion changes no count if the run was missing, or was created in the same commit. An entry
    /// that has only lost its source to a later one is kept only if it has a count.
    pub fn is_deletion(&self) -> bool {
        let RunChange { source, count } = &self.change;
        count.runs < 0 || (source.is_none() && *count == RunCount::default())
    }
}

#[derive(Default)]
pub(super) struct Entries {
    pub by_position: BTreeMap<u64, Entry>,
    /// Entries up to this position may be gone.
    pub trimmed: u64,
    /// The position of each run's newest entry of this owner.
    newest: HashMap<RunKey, u64>,
    /// The same for earlier owners. Their changes have no known age, so they are never deferred.
    newest_inherited: HashMap<RunKey, u64>,
}

impl std::ops::AddAssign for RunCount {
    fn add_assign(&mut self, other: Self) {
        self.runs += other.runs;
        self.closed_runs += other.closed_runs;
    }
}

impl RunChange {
    /// Returns the change that stands for this one and a later one.
    #[must_use]
    pub fn followed_by(self, mut later: Self) -> Self {
        later.count += self.count;
        if later.source.is_some() && later.source != self.source {
            later.source = Some(ChangeSource::Local);
        }
        later
    }
}

impl Entries {
    pub fn after(trimmed: u64) -> Self {
        Self {
            trimmed,
            ..Self::default()
        }
    }

    /// Adds a change of this owner.
    pub fn append(&mut self, position: u64, key: &RunKey, change: RunChange, now: Instant) {
        let previous =
            (change.source.as_ref()).and_then(|_| self.newest.insert(key.clone(), position));
        self.insert(position, previous, key, change, now);
    }

    /// Adds a change of an earlier owner. Repeating the calls changes nothing that a reader needs.
    pub fn inherit(&mut self, position: u64, key: &RunKey, change: RunChange, now: Instant) {
        if position <= self.trimmed {
            return;
        }
        let newest = &mut self.newest_inherited;
        let previous = (change.source.as_ref()).and_then(|_| newest.insert(key.clone(), position));
        self.insert(
            position,
            previous.filter(|p| *p < position),
            key,
            change,
            now,
        );
    }

    pub fn newest_position(&self, key: &RunKey) -> Option<u64> {
        self.newest.get(key).copied()
    }

    pub fn finish_inheriting(&mut self) {
        self.newest_inherited = HashMap::default();
    }

    fn insert(
        &mut self,
        position: u64,
        previous: Option<u64>,
        key: &RunKey,
        mut change: RunChange,
        now: Instant,
    ) {
        let mut first = now;
        if let Some(previous) = previous
            && let Some(entry) = self.by_position.get_mut(&previous)
            && now < entry.first + DEFER_MAX
        {
            first = entry.first;
            if entry.change.source.take() != change.source {
                change.source = Some(ChangeSource::Local);
            }
            // The count stays where it is, because a reader may have added it already.
            if entry.change.count == RunCount::default() {
                self.by_position.remove(&previous);
            }
        }
        let entry = Entry {
            first,
            last: now,
            key: key.clone(),
            change,
        };
        self.by_position.insert(position, entry);
    }

    /// Drops the oldest entries beyond `capacity`.
    pub fn limit(&mut self, capacity: usize) {
        while self.by_position.len() > capacity {
            self.drop_oldest();
        }
    }

    pub fn trim(&mut self, through: u64, now: Instant) {
        while let Some((position, entry)) = self.by_position.first_key_value()
            && *position <= through
            && now >= entry.last + KEEP_AT_LEAST
        {
            self.drop_oldest();
        }
    }

    fn drop_oldest(&mut self) {
        let Some((position, entry)) = self.by_position.pop_first() else {
            return;
        };
        self.trimmed = self.trimmed.max(position);
        if self.newest.get(&entry.key) == Some(&position) {
            self.newest.remove(&entry.key);
        }
    }
}
