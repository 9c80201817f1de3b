//! The watches of a shard's changes behind their lock. Commits pay for them only while there are any.

use std::sync::atomic::{AtomicBool, Ordering};

use cluster_shard_state::ChangedRuns;
use parking_lot::Mutex;
use proto_ids::{NamespaceId, RunKey};
use tokio::time::Instant;

use crate::commit::Committed;

/// The watchers of changes.
#[derive(Default)]
pub(crate) struct Changes {
    any: AtomicBool,
    watches: Mutex<cluster_shard_state::Changes>,
}

impl Changes {
    /// A commit of the run is durable.
    pub(crate) fn note(&self, _: &Committed, key: &RunKey) {
        if self.any.load(Ordering::SeqCst) {
            self.update(|watches| watches.note(key, Instant::now().into_std()));
        }
    }

    pub(crate) fn end(&self, name: &str) -> Option<Instant> {
        let began = self.update(|watches| watches.end(name));
        began.map(Instant::from_std)
    }

    pub(crate) fn since(
        &self,
        id: &NamespaceId,
        name: &str,
        after: u64,
        limit: usize,
    ) -> ChangedRuns {
        let now = Instant::now().into_std();
        self.update(|watches| watches.since(id, name, after, limit, now))
    }

    pub(crate) fn is_unchanged(&self, id: &NamespaceId, name: &str, after: u64) -> bool {
        let now = Instant::now().into_std();
        self.update(|watches| watches.is_unchanged(id, name, after, now))
    }

    pub(crate) fn update<T>(
        &self,
        change: impl FnOnce(&mut cluster_shard_state::Changes) -> T,
    ) -> T {
        let mut watches = self.watches.lock();
        // Set first: a commit that ends while a watch is added must wait for the lock.
        self.any.store(true, Ordering::SeqCst);
        let result = change(&mut watches);
        self.any.store(!watches.is_empty(), Ordering::Release);
        result
    }
}
