//! When a synchronous namespace was last unable to accept its workers' calls.

use std::time::Duration;

use proto_ids::{
    NamespaceId, Timestamp,
    mutant::{self, Mutant},
};

use crate::shard::Shard;

/// The time that a load balancer and an SDK's backoff take to bring a worker back.
const RECONNECT_WITHIN: Duration = Duration::from_secs(5);

impl Shard {
    /// Returns when workers could reach the namespace again after its last forced failover, or after
    /// this host last waited in vain for its standby or acquired a shard. `None` if it was never
    /// synchronous.
    pub fn last_outage_end(&self, id: &NamespaceId) -> Option<Timestamp> {
        if mutant::is(Mutant::OutageTimesOutHeartbeats) {
            return None;
        }
        let host = &self.0.host;
        let namespace = host.deps.registry.synchronous_by_id(id);
        let takeover = namespace.and_then(|namespace| namespace.last_forced_failover());
        // An operator can end a stall by making the namespace asynchronous.
        let stall = host.last_stalls.lock().get(id).copied();
        takeover.max(stall).map(|at| at.plus(RECONNECT_WITHIN))
    }
}
