//! What a run hands on. Children and next runs always begin at its time; whether they skip depends on its configuration.

use std::time::Duration;

use proto_messages::{
    temporal::api::common::v1::{TimeSkippingConfig, TimeSkippingStatePropagation},
    time::{duration_from_proto, duration_to_proto, to_proto},
};

use super::TimeSkipping;

/// The configuration and the state that another run begins with.
type Inherited = (
    Option<TimeSkippingConfig>,
    Option<TimeSkippingStatePropagation>,
);

impl TimeSkipping {
    /// The next run of a chain goes on with the same fast-forward, and with the skips that are left.
    pub(crate) fn for_next_run(&self) -> Inherited {
        let enabled = self.0.as_ref().filter(|_| self.is_enabled());
        let state = TimeSkippingStatePropagation {
            fast_forward_target_time: self.pending_target().map(to_proto),
            initial_skip_count: enabled.map_or(0, |own| own.skip_count),
            ..self.clock_alone().unwrap_or_default()
        };
        (
            enabled.and_then(|own| own.config.clone()),
            (state != TimeSkippingStatePropagation::default()).then_some(state),
        )
    }

    /// A child has no fast-forward, and as many skips of its own as its parent was given.
    pub(crate) fn for_child(&self) -> Inherited {
        let passed_on =
            |config: &&TimeSkippingConfig| config.enabled && !config.disable_propagation;
        let config = self.config().filter(passed_on);
        let config = config.map(|config| TimeSkippingConfig {
            enabled: true,
            max_session_skip_count: config.max_session_skip_count,
            ..Default::default()
        });
        (config, self.clock_alone())
    }

    fn clock_alone(&self) -> Option<TimeSkippingStatePropagation> {
        let skipped = self.skipped();
        (!skipped.is_zero()).then(|| TimeSkippingStatePropagation {
            initial_skipped_duration: Some(duration_to_proto(skipped)),
            ..Default::default()
        })
    }
}

/// How far the clock of a run that begins with this state is ahead of the wall clock.
pub(crate) fn skipped_before(state: Option<&TimeSkippingStatePropagation>) -> Duration {
    duration_from_proto(state.and_then(|state| state.initial_skipped_duration.as_ref()))
}
