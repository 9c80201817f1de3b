//! The readers of a change log that last for one command, such as a switchover.
//!
//! A watch gets every change of one namespace without delay, so that the last comparison before a
//! switchover does not grow with the namespace. It keeps entries in memory, but no rows in the outbox:
//! the shard's next owner does not know it, and reports that.

use std::time::{Duration, Instant};

use proto_ids::{NamespaceId, maps::HashMap};

/// A watch that is not read for this long is dropped.
const EXPIRES_AFTER: Duration = Duration::from_secs(600);
/// Concurrent watches of one namespace. A further one is lost at every read.
const WATCHES_MAX: usize = 64;
/// How often a commit visits all watches.
const SWEEP_EVERY: Duration = Duration::from_secs(10);

#[derive(Default)]
pub(super) struct Watches {
    by_namespace: HashMap<NamespaceId, HashMap<String, Watch>>,
    swept: Option<Instant>,
}

pub(super) struct Watch {
    began: Instant,
    pub last_read: Instant,
    /// Its caller needs no entry up to this position.
    pub position: u64,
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

    /// Returns when the watch began, if it exists.
    pub fn end(&mut self, name: &str) -> Option<Instant> {
        let all = &mut self.by_namespace;
        let ended = all.values_mut().find_map(|watches| watches.remove(name));
        all.retain(|_, watches| !watches.is_empty());
        ended.map(|watch| watch.began)
    }

    pub fn get_mut(&mut self, id: &NamespaceId, name: &str) -> Option<&mut Watch> {
        self.by_namespace.get_mut(id)?.get_mut(name)
    }

    /// Replaces a watch of the same name. Returns false if there are too many.
    pub fn begin(&mut self, id: &NamespaceId, name: &str, position: u64, now: Instant) -> bool {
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
