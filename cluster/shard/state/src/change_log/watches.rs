//! The readers of a change log that last for one command, such as a switchover.
//!
//! A watch gets every change of one namespace without delay, so that the last comparison before a
//! switchover does not grow with the namespace. It keeps entries in memory, but no rows in the outbox:
//! the shard's next owner does not know it, and reports that.

use std::time::{Duration, Instant};

use proto_ids::{
    NamespaceId, RunKey,
    maps::{HashMap, HashSet},
};

use super::{ChangeLog, EXPIRES_AFTER, LogPosition, RunCount};

/// Concurrent watches of one namespace. A further one is lost at every read.
const WATCHES_MAX: usize = 64;
/// How often a commit visits all watches.
const SWEEP_EVERY: Duration = Duration::from_secs(10);

/// The result of [`ChangeLog::read_watch`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ChangedRuns {
    /// The watch is new or was lost, so earlier changes are unknown.
    pub began: bool,
    /// Where the next read continues.
    pub through: u64,
    /// The changed and the deleted runs, each once.
    pub runs: Vec<RunKey>,
    /// The limit was reached.
    pub more: bool,
}

#[derive(Default)]
pub(super) struct Watches {
    by_namespace: HashMap<NamespaceId, HashMap<String, Watch>>,
    swept: Option<Instant>,
}

struct Watch {
    began: Instant,
    last_read: Instant,
    /// Its caller needs no entry up to this position.
    position: u64,
}

impl Watches {
    pub fn is_empty(&self) -> bool {
        self.by_namespace.is_empty()
    }

    pub fn positions(&self) -> impl Iterator<Item = u64> {
        let watches = self.by_namespace.values().flat_map(HashMap::values);
        watches.map(|watch| watch.position)
    }

    /// Removes the watches that their callers have left. Returns false if that is not due yet.
    pub fn sweep(&mut self, now: Instant) -> bool {
        if self.is_empty() || self.swept.is_some_and(|swept| now < swept + SWEEP_EVERY) {
            return false;
        }
        self.swept = Some(now);
        self.by_namespace.retain(|_, watches| {
            watches.retain(|_, watch| now < watch.last_read + EXPIRES_AFTER);
            !watches.is_empty()
        });
        true
    }

    fn get_mut(&mut self, id: &NamespaceId, name: &str) -> Option<&mut Watch> {
        self.by_namespace.get_mut(id)?.get_mut(name)
    }

    /// Replaces a watch of the same name. Returns false if there are too many.
    fn begin(&mut self, id: &NamespaceId, name: &str, position: u64, now: Instant) -> bool {
        self.sweep(now);
        let watches = self.by_namespace.entry(id.clone()).or_default();
        if WATCHES_MAX <= watches.len() && !watches.contains_key(name) {
            return false;
        }
        let watch = Watch {
            began: now,
            last_read: now,
            position,
        };
        watches.insert(name.to_owned(), watch);
        true
    }
}

impl ChangeLog {
    /// Begins a watch at a position that a reader has stored. Returns how many runs have changed since,
    /// and by how much their number has. Returns `None` if the log does not have all those changes.
    pub fn resume_watch(
        &mut self,
        id: &NamespaceId,
        name: &str,
        after: LogPosition,
        now: Instant,
    ) -> Option<(usize, RunCount)> {
        let (runs, count) = self.changes_after(id, after)?;
        let changed = runs.len();
        let is_started = self.watches.get_mut(id, name).is_none()
            && self.watches.begin(id, name, after.position, now);
        is_started.then_some((changed, count))
    }

    /// Returns up to `limit` runs that have changed after a position. A repeated read returns them
    /// again. The first read only begins the watch, as does one whose entries the log has dropped.
    pub fn read_watch(
        &mut self,
        id: &NamespaceId,
        name: &str,
        after: u64,
        limit: usize,
        now: Instant,
    ) -> ChangedRuns {
        self.continue_watch(id, name, after, limit, now)
            .unwrap_or_else(|| {
                self.watches.begin(id, name, self.last, now);
                ChangedRuns {
                    began: true,
                    through: self.last,
                    ..ChangedRuns::default()
                }
            })
    }

    /// Whether the watch has no change after a position. Unlike [`Self::read_watch`], this never begins
    /// a watch, which would hide that the earlier one was lost.
    pub fn is_unchanged(&mut self, id: &NamespaceId, name: &str, after: u64, now: Instant) -> bool {
        let changed = self.continue_watch(id, name, after, 1, now);
        changed.is_some_and(|changed| changed.runs.is_empty())
    }

    /// Returns when the watch began, if it has lasted until now.
    pub fn end_watch(&mut self, name: &str) -> Option<Instant> {
        let all = &mut self.watches.by_namespace;
        let ended = all.values_mut().find_map(|watches| watches.remove(name));
        all.retain(|_, watches| !watches.is_empty());
        ended.map(|watch| watch.began)
    }

    fn continue_watch(
        &mut self,
        id: &NamespaceId,
        name: &str,
        after: u64,
        limit: usize,
        now: Instant,
    ) -> Option<ChangedRuns> {
        let watch = self.watches.get_mut(id, name)?;
        watch.last_read = now;
        watch.position = watch.position.max(after.min(self.last));
        if watch.position < self.entries.trimmed {
            return None;
        }
        let mut changed = ChangedRuns {
            through: self.last,
            ..ChangedRuns::default()
        };
        let mut seen = HashSet::default();
        let entries = self.entries.by_position.range(watch.position + 1..);
        for (position, entry) in entries.filter(|(_, entry)| entry.key.namespace_id == *id) {
            if changed.runs.len() == limit {
                (changed.through, changed.more) = (position - 1, true);
                break;
            }
            if seen.insert(&entry.key) {
                changed.runs.push(entry.key.clone());
            }
        }
        if changed.runs.is_empty() {
            // So that other namespaces' entries are neither kept for this watch, nor visited again.
            watch.position = changed.through;
        }
        Some(changed)
    }
}
