//! Reads a change log through a watch.

use std::time::Instant;

use proto_ids::{NamespaceId, RunKey, maps::HashSet};

use super::{ChangeLog, LogPosition, RunCount};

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
        self.watches.end(name)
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
