//! Whether the standby of a synchronous namespace confirms, whatever the workload.
//!
//! Writes wait for the standby's stream, and queries for a call to it. The controller and the health
//! route both use one measure of these two, so a cluster tries to continue alone before it fails the route.

use std::time::Duration;

use namespaces::Namespace;
use tokio::time::Instant;

use super::{
    Monitor,
    state::{Patience, Signal},
};
use crate::settings::FAILURE_TIMEOUT;

/// A cluster that can continue alone has done so by then.
const CUT_OFF_AFTER: Duration = Duration::from_secs(2);

impl Monitor {
    /// Whether the standby has been overdue for so long that it may have taken over.
    pub fn is_cut_off(&self, namespace: &Namespace) -> bool {
        let (Some(_), Some(standby)) =
            (namespace.automatic_policy(), namespace.confirming_standby())
        else {
            return false;
        };
        // A host that has just started cannot know for how long the standby has been silent. The
        // takeover may have happened while this cluster was down.
        let has_never_responded = self.peer(standby).state.borrow().has_never_responded();
        has_never_responded || Some(CUT_OFF_AFTER) <= self.standby_overdue_for(namespace)
    }

    /// Returns for how long the standby of a namespace that is active here has been overdue.
    pub(crate) fn standby_overdue_for(&self, namespace: &Namespace) -> Option<Duration> {
        let standby = self.peer(namespace.confirming_standby()?);
        let patience = Patience::automatic(self.settings.get(&FAILURE_TIMEOUT));
        let calls = standby
            .state
            .borrow()
            .overdue_for(Signal::Services, &patience, Instant::now());
        calls.max(self.probe.unconfirmed_for(namespace.id.as_str()))
    }
}
