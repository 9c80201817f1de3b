//! Wakes tasks that scan all namespaces after a change.

use std::time::Duration;

use tokio::{sync::watch, time::Instant};

use super::Registry;

/// The least time between two scans that new namespaces cause, for each existing namespace.
const PAUSE_PER_NAMESPACE: Duration = Duration::from_micros(200);

/// A subscription for a task that scans all namespaces whenever it wakes.
///
/// An update or a removal wakes the task immediately, because it can be a failover. New namespaces
/// wake it at a pace that slows with their number. The scans therefore take a constant share of the
/// time, and registering N namespaces costs time linear in N.
#[derive(Debug)]
pub struct PacedWatch {
    registry: Registry,
    changed: watch::Receiver<u64>,
    updated: watch::Receiver<()>,
    woken_at: Instant,
}

impl PacedWatch {
    pub(super) fn new(registry: &Registry) -> Self {
        Self {
            registry: registry.clone(),
            changed: registry.0.changed.subscribe(),
            updated: registry.0.updated.subscribe(),
            woken_at: Instant::now(),
        }
    }

    /// Waits until the namespaces have to be scanned again. Cancelling this call loses no change.
    pub async fn changed(&mut self) {
        // The errors are ignored because `self.registry` keeps both senders alive.
        let _ = self.changed.clone().changed().await;
        let count = u32::try_from(self.registry.count()).unwrap_or(u32::MAX);
        let due = self.woken_at + PAUSE_PER_NAMESPACE * count;
        let _ = tokio::time::timeout_at(due, self.updated.changed()).await;
        self.changed.mark_unchanged();
        self.woken_at = Instant::now();
    }
}
