//! Keeps a host from acting on replicated namespaces while its view of them may be outdated.
//!
//! The gate is open until an instant that its driver keeps extending. It is therefore closed when a
//! frozen process continues, before any task has had the chance to notice the freeze. Single
//! namespaces can stay blocked while it is open.

use std::{collections::BTreeSet, time::Duration};

use namespaces::Namespace;
use proto_ids::NamespaceId;
use tokio::{sync::watch, time::Instant};

use crate::error::TxnError;

/// How long a transaction waits before it fails, so that its caller can retry.
const WAIT_MAX: Duration = Duration::from_secs(3);

/// Always open until [`Self::open_until`] is first called.
#[derive(Default)]
pub(crate) struct Gate(watch::Sender<State>);

#[derive(Default)]
struct State {
    until: Option<Instant>,
    blocked: BTreeSet<NamespaceId>,
}

impl Gate {
    /// Returns whether the gate was closed.
    pub(crate) fn open_until(&self, until: Instant) -> bool {
        let mut was_closed = false;
        self.0.send_modify(|state| {
            was_closed = !state.is_open();
            state.until = Some(until);
        });
        was_closed
    }

    /// Blocks exactly these namespaces. Returns those that are no longer blocked.
    pub(crate) fn block_only(&self, blocked: BTreeSet<NamespaceId>) -> BTreeSet<NamespaceId> {
        let mut released = BTreeSet::new();
        self.0.send_modify(|state| {
            released = &state.blocked - &blocked;
            state.blocked = blocked;
        });
        released
    }

    pub(crate) fn blocks(&self, namespace: &Namespace) -> bool {
        namespace.is_replicated() && !self.0.borrow().admits(&namespace.id)
    }

    /// Fails like a write during a handover if the namespace stays blocked.
    pub(crate) async fn wait<E>(&self, namespace: &Namespace) -> Result<(), TxnError<E>> {
        let mut changes = self.0.subscribe();
        let admitted = changes.wait_for(|state| state.admits(&namespace.id));
        let admitted = tokio::time::timeout(WAIT_MAX, admitted).await;
        admitted
            .map(drop)
            .map_err(|_| TxnError::Handover(namespace.name.clone()))
    }
}

impl State {
    fn is_open(&self) -> bool {
        self.until.is_none_or(|until| Instant::now() < until)
    }

    fn admits(&self, id: &NamespaceId) -> bool {
        self.is_open() && !self.blocked.contains(id)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn replicated(id: &str) -> Namespace {
        Namespace {
            id: id.into(),
            is_global: true,
            clusters: vec!["west".into(), "east".into()],
            ..Default::default()
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_blocked_namespace_does_not_delay_the_others() {
        let (gate, moved, other) = (Gate::default(), replicated("a"), replicated("b"));
        gate.block_only([moved.id.clone()].into());
        gate.open_until(Instant::now() + WAIT_MAX * 2);
        assert!(gate.blocks(&moved) && !gate.blocks(&other));
        assert!(gate.wait::<()>(&moved).await.is_err());

        assert_eq!(gate.block_only(BTreeSet::new()), [moved.id.clone()].into());
        assert!(gate.wait::<()>(&moved).await.is_ok());
        tokio::time::sleep(WAIT_MAX * 2).await;
        assert!(gate.blocks(&moved) && gate.blocks(&other));
    }
}
