//! Namespaces whose writes are refused on this process, and until when. A barrier is a moment on the process's own
//! clock, asked for with each write. It ends by itself, so nothing can lift it too early or forget to.

use std::time::Duration;

use parking_lot::{RwLock, RwLockReadGuard};
use proto_ids::{NamespaceId, maps::HashMap};
use tokio::time::Instant;

/// The namespaces frozen by an explicit barrier. Writers hold it for reading while they submit, so that after the
/// write lock was taken every later write sees the change.
#[derive(Debug, Default)]
pub(crate) struct Frozen(RwLock<HashMap<NamespaceId, Instant>>);

/// The barriers as they are while a write is submitted.
pub(crate) struct Barriers<'a>(RwLockReadGuard<'a, HashMap<NamespaceId, Instant>>);

impl Frozen {
    pub(crate) fn read(&self) -> Barriers<'_> {
        Barriers(self.0.read())
    }

    pub(crate) fn insert(&self, namespace_id: &NamespaceId, until: Instant) {
        let mut frozen = self.0.write();
        let now = Instant::now();
        frozen.retain(|_, until| now < *until);
        let latest = frozen.entry(namespace_id.clone()).or_insert(until);
        *latest = until.max(*latest);
    }

    /// Returns when every writer that was submitting has finished.
    pub(crate) fn wait_for_submitters(&self) {
        drop(self.0.write());
    }

    pub(crate) fn remove(&self, namespace_id: &NamespaceId) {
        self.0.write().remove(namespace_id);
    }

    /// Namespaces that are frozen, and how much longer.
    pub(crate) fn all(&self) -> Vec<(NamespaceId, Duration)> {
        let now = Instant::now();
        let frozen = self.0.read();
        let held = frozen.iter().filter(|(_, until)| now < **until);
        held.map(|(id, until)| (id.clone(), *until - now)).collect()
    }
}

impl Barriers<'_> {
    /// Whether writes of any namespace are refused now.
    pub(crate) fn any(&self) -> bool {
        self.0.values().any(|until| Instant::now() < *until)
    }

    /// Whether writes of the namespace are refused now.
    pub(crate) fn contains(&self, namespace_id: &NamespaceId) -> bool {
        let until = self.0.get(namespace_id);
        until.is_some_and(|until| Instant::now() < *until)
    }
}
