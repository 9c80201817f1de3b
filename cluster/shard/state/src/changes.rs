//! The runs of a namespace that were written since the last look. A comparison of a namespace with another
//! cluster goes through all runs once and afterwards only through these, so that the last look, while writes
//! are held back, is short however many runs there are. Kept in memory by the owner of the shard: a new owner
//! knows nothing of what changed before, and says so.

use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

use proto_ids::{NamespaceId, RunKey, maps::HashMap};

/// A watch that was not read for so long is forgotten.
const FORGET_AFTER: Duration = Duration::from_secs(600);

/// Changed runs that one watch keeps; with more it is forgotten and begins anew.
const CHANGED_MAX: usize = 500_000;

/// Concurrent watches of one namespace on one shard; further ones do not begin.
const WATCHES_MAX: usize = 64;

/// The watches of a shard's changes, by namespace and name. A commit visits only those of its
/// own namespace.
#[derive(Default)]
pub struct Changes(HashMap<NamespaceId, HashMap<String, Watch>>);

struct Watch {
    began: Instant,
    polled: Instant,
    /// Number of the last change.
    last: u64,
    /// Runs by the number of their last change.
    runs: BTreeMap<u64, RunKey>,
    numbers: HashMap<RunKey, u64>,
}

/// The changed runs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ChangedRuns {
    /// The watch begins only now: what changed before is not known.
    pub began: bool,
    /// The position up to which changes were looked at, for the next call.
    pub through: u64,
    /// Each run once.
    pub runs: Vec<RunKey>,
    /// There are more runs.
    pub more: bool,
}

impl Changes {
    /// Whether there is no watcher.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Notes that a commit of the run is durable.
    pub fn note(&mut self, key: &RunKey, now: Instant) {
        let Some(watches) = self.0.get_mut(&key.namespace_id) else {
            return;
        };
        watches.retain(|_, watch| watch.is_kept(now));
        watches.values_mut().for_each(|watch| watch.note(key));
        if watches.is_empty() {
            self.0.remove(&key.namespace_id);
        }
    }

    /// Begins a watch that already holds `runs`. Returns false if the watch exists, or if there are
    /// too many watches.
    pub fn begin_with(
        &mut self,
        id: &NamespaceId,
        name: &str,
        runs: &[&RunKey],
        now: Instant,
    ) -> bool {
        self.0.retain(|_, watches| {
            watches.retain(|_, watch| watch.is_kept(now));
            !watches.is_empty()
        });
        let watches = self.0.entry(id.clone()).or_default();
        if watches.len() >= WATCHES_MAX || watches.contains_key(name) {
            return false;
        }
        let mut watch = Watch::new(now);
        runs.iter().for_each(|key| watch.note(key));
        watches.insert(name.to_owned(), watch);
        true
    }

    /// Ends a watch. When it began, if it lasted until now.
    pub fn end(&mut self, name: &str) -> Option<Instant> {
        let ended = self.0.values_mut().find_map(|watches| watches.remove(name));
        self.0.retain(|_, watches| !watches.is_empty());
        ended.map(|watch| watch.began)
    }

    /// Whether the watch exists and has no change after `after`. Unlike [`Self::since`], this never
    /// begins a watch, which would hide that the earlier one was lost.
    pub fn is_unchanged(&mut self, id: &NamespaceId, name: &str, after: u64, now: Instant) -> bool {
        let exists = (self.0.get(id)).is_some_and(|watches| watches.contains_key(name));
        exists && self.since(id, name, after, 1, now).runs.is_empty()
    }

    /// Returns the runs of the namespace that changed after the look numbered `after`. The first call of a watch only
    /// begins it.
    pub fn since(
        &mut self,
        id: &NamespaceId,
        name: &str,
        after: u64,
        limit: usize,
        now: Instant,
    ) -> ChangedRuns {
        let Some(watch) = self.0.get_mut(id).and_then(|watches| watches.get_mut(name)) else {
            self.begin_with(id, name, &[], now);
            return ChangedRuns {
                began: true,
                ..ChangedRuns::default()
            };
        };
        watch.polled = now;
        if after >= watch.last {
            watch.runs.clear();
            watch.numbers.clear();
        }
        let mut found = watch.runs.range(after.saturating_add(1)..);
        let page: Vec<_> = found.by_ref().take(limit).collect();
        let more = found.next().is_some();
        ChangedRuns {
            began: false,
            through: match page.last() {
                Some((number, _)) if more => **number,
                _ => watch.last,
            },
            runs: page.into_iter().map(|(_, key)| key.clone()).collect(),
            more,
        }
    }
}

impl Watch {
    fn new(now: Instant) -> Self {
        Self {
            began: now,
            polled: now,
            last: 0,
            runs: BTreeMap::new(),
            numbers: HashMap::default(),
        }
    }

    fn is_kept(&self, now: Instant) -> bool {
        now < self.polled + FORGET_AFTER && self.numbers.len() < CHANGED_MAX
    }

    fn note(&mut self, key: &RunKey) {
        self.last += 1;
        if let Some(before) = self.numbers.insert(key.clone(), self.last) {
            self.runs.remove(&before);
        }
        self.runs.insert(self.last, key.clone());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_watch_that_exists_can_be_unchanged() {
        let (mut changes, now) = (Changes::default(), Instant::now());
        let key = RunKey::new("namespace", "workflow", "run");
        let id = &key.namespace_id;
        assert!(!changes.is_unchanged(id, "watch", 0, now));
        assert!(changes.since(id, "watch", 0, 10, now).began);
        assert!(changes.is_unchanged(id, "watch", 0, now));
        changes.note(&key, now);
        assert!(!changes.is_unchanged(id, "watch", 0, now));
        let changed = changes.since(id, "watch", 0, 10, now);
        assert_eq!(changed.runs, std::slice::from_ref(&key));
        assert!(changes.is_unchanged(id, "watch", changed.through, now));
    }
}
