//! Delays the first writes after a forced failover until the pullers have stored what they collected.
//!
//! A busy standby's pullers keep a run's events in memory for a moment, and store them as soon as
//! they see the failover. A write that came before them would put them on a losing branch. Only the
//! number of such conflicts depends on this delay, so it can rely on time.

use std::time::Duration;

use namespaces::Namespace;
use parking_lot::RwLock;
use proto_ids::{FailoverVersion, NamespaceId, maps::HashMap};
use tokio::time::Instant;

/// The pullers count as empty once this host has applied no collected task for so long.
const QUIET: Duration = Duration::from_millis(300);

/// For each namespace, the version of the last collected task, and when it was applied.
#[derive(Default)]
pub(crate) struct CollectedTasks(RwLock<HashMap<NamespaceId, (FailoverVersion, Instant)>>);

impl CollectedTasks {
    pub(crate) fn note(&self, id: &NamespaceId, version: FailoverVersion) {
        self.0.write().insert(id.clone(), (version, Instant::now()));
    }

    /// Returns until when more tasks from before the last forced failover are expected, if any are.
    pub(crate) fn expected_until(&self, namespace: &Namespace) -> Option<Instant> {
        let (version, applied_at) = *self.0.read().get(&namespace.id)?;
        let until = applied_at + QUIET;
        (version < namespace.rewind_version && Instant::now() < until).then_some(until)
    }
}
