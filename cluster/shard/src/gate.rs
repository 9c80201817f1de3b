//! Keeps a host from acting on replicated namespaces while its view of them may be outdated.
//!
//! The gate is open until an instant that its driver keeps extending. It is therefore closed when a
//! frozen process continues, before any task has had the chance to notice the freeze.

use std::time::Duration;

use namespaces::Namespace;
use tokio::{sync::watch, time::Instant};

use crate::error::TxnError;

/// How long a transaction waits before it fails, so that its caller can retry.
const WAIT_MAX: Duration = Duration::from_secs(3);

/// Always open until [`Self::open_until`] is first called.
#[derive(Default)]
pub(crate) struct Gate(watch::Sender<Option<Instant>>);

impl Gate {
    /// Returns whether the gate was closed.
    pub(crate) fn open_until(&self, until: Instant) -> bool {
        !is_open(&self.0.send_replace(Some(until)))
    }

    pub(crate) fn blocks(&self, namespace: &Namespace) -> bool {
        namespace.is_replicated() && !is_open(&self.0.borrow())
    }

    /// Fails like a write during a handover if the gate stays closed.
    pub(crate) async fn wait<E>(&self, namespace: &Namespace) -> Result<(), TxnError<E>> {
        let mut changes = self.0.subscribe();
        let opened = tokio::time::timeout(WAIT_MAX, changes.wait_for(is_open)).await;
        opened
            .map(drop)
            .map_err(|_| TxnError::Handover(namespace.name.clone()))
    }
}

fn is_open(until: &Option<Instant>) -> bool {
    until.is_none_or(|until| Instant::now() < until)
}
