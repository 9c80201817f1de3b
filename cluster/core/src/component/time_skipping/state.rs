//! The clock of a run, and how its times relate to those of the wall clock.

use std::time::Duration;

use proto_ids::Timestamp;
use proto_messages::{
    meridian::record::v1 as stored, temporal::api::common::v1::TimeSkippingConfig,
};

use crate::{MutableState, record::read_nanos, task::Task};

/// What a run has skipped and may yet skip. Empty for runs that have nothing to do with it.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct TimeSkipping(pub(super) Option<Box<stored::TimeSkipping>>);

impl TimeSkipping {
    /// How far the run's clock is ahead of the wall clock.
    pub fn skipped(&self) -> Duration {
        let own = self.0.as_ref();
        own.map_or(Duration::ZERO, |own| read_nanos(own.skipped))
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

impl MutableState {
    /// What the run's clock shows when the wall clock shows this. Zero, which is no time, stays zero.
    pub fn own_time(&self, wall: Timestamp) -> Timestamp {
        match wall.is_zero() {
            true => wall,
            false => wall.plus(self.time_skipping.skipped()),
        }
    }

    /// The reverse of [`Self::own_time`]. It holds for times since the last skip.
    pub fn wall_time(&self, own: Timestamp) -> Timestamp {
        match own.is_zero() {
            true => own,
            false => own.minus(self.time_skipping.skipped()),
        }
    }

    /// When the run started, by the wall clock.
    pub fn wall_start_time(&self) -> Timestamp {
        let inherited = self.time_skipping.0.as_ref().map_or(0, |own| own.inherited);
        self.start.start_time.minus(read_nanos(inherited))
    }

    /// Gives tasks that leave the core the time of the wall clock, by which queues wake them.
    pub(crate) fn set_wall_times(&self, tasks: &mut [Task]) {
        if self.time_skipping.0.is_some() {
            for task in tasks {
                task.fire_at = task.fire_at.map(|at| self.wall_time(at));
            }
        }
    }
}
