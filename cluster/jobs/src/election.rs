//! Assigns work to the hosts of one service, by the hash ring.

use std::sync::Arc;

use cluster_membership::{Membership, Ring, Role};
use tokio::sync::watch;

/// This host's view of which keys it owns. Cheap to clone.
///
/// An election is not a lock. Hosts learn of a ring change at different times, so two of them can
/// own a key for a while, and the work must be safe to repeat. Never change a released key: during
/// a rolling upgrade, the releases would elect different hosts.
#[derive(Clone)]
pub struct Election {
    pub(crate) host_id: Arc<str>,
    pub(crate) ring: watch::Receiver<Arc<Ring>>,
}

impl Election {
    /// Elects among the hosts that have `role`.
    pub fn new(membership: &Membership, role: Role) -> Self {
        Self {
            host_id: membership.me().id.as_str().into(),
            ring: membership.watch(role),
        }
    }

    /// Whether the ring assigns `key` to this host now.
    pub fn owns(&self, key: &str) -> bool {
        let ring = self.ring.borrow();
        ring.owner(key)
            .is_some_and(|owner| *owner.id == *self.host_id)
    }
}
