//! The environment of a process: everything through which the outside reaches it but its store. A node takes it by
//! constructor, and nothing in it asks the machine directly; so a whole cluster can run in simulated time over a
//! simulated network, and again the same way from the same seed.
//!
//! Timers are not part of it: they are tokio's, which runs on simulated time wherever its clock is paused.

use std::sync::Arc;

use proto_ids::Release;

use crate::{
    clock::{SharedClock, SystemClock},
    network::{SharedNetwork, SystemNetwork},
    random::Random,
};

/// The environment of one process. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Env {
    /// The wall clock.
    pub clock: SharedClock,
    /// Ports and connections.
    pub network: SharedNetwork,
    /// Ids and random numbers.
    pub random: Random,
    /// Whether time stands still while code runs. Delays then say nothing of how much the process has to do, and
    /// admission control does not look at them.
    pub is_simulated: bool,
    /// The build that this process runs.
    pub release: Arc<Release>,
}

impl Env {
    /// The machine itself.
    pub fn system() -> Self {
        Self {
            clock: SystemClock::shared(),
            network: SystemNetwork::shared(),
            random: Random::system(),
            is_simulated: false,
            release: Arc::new(Release::current("")),
        }
    }

    /// Returns the same environment for another build.
    #[must_use]
    pub fn with_release(self, release: Release) -> Self {
        let release = Arc::new(release);
        Self { release, ..self }
    }

    /// The same with another wall clock.
    #[must_use]
    pub fn with_clock(self, clock: SharedClock) -> Self {
        Self { clock, ..self }
    }
}
