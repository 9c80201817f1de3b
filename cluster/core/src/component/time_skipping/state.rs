//! What a run keeps of the time that it skips.

use std::time::Duration;

use proto_ids::Timestamp;
use proto_messages::{
    meridian::record::v1 as stored, temporal::api::common::v1::TimeSkippingConfig,
};

/// What a run has skipped and may yet skip. Empty for runs that have nothing to do with it.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct TimeSkipping(pub(super) Option<Box<stored::TimeSkipping>>);

impl TimeSkipping {
    /// How far the run's clock is ahead of the wall clock.
    pub fn skipped(&self) -> Duration {
        Duration::from_nanos(self.0.as_ref().map_or(0, |own| own.skipped))
    }

    /// The configuration as it holds now.
    pub fn config(&self) -> Option<&TimeSkippingConfig> {
        self.0.as_ref()?.config.as_ref()
    }

    /// Whether the run skips time when it is idle.
    pub fn is_enabled(&self) -> bool {
        self.config().is_some_and(|config| config.enabled)
    }

    /// Where the fast-forward ends that is under way.
    pub(super) fn pending_target(&self) -> Option<Timestamp> {
        let own = self.0.as_ref().filter(|_| self.is_enabled())?;
        let is_pending = own.fast_forward_target != 0 && !own.fast_forward_reached;
        is_pending.then(|| Timestamp::from_nanos(own.fast_forward_target))
    }
}
