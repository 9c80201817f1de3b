//! The configuration of time skipping, which has to be switched on for the namespace. The texts are Temporal's.

use cluster_rpc::status;
use proto_messages::{temporal::api::common::v1::TimeSkippingConfig, time};

use super::{Checked, length, refuse};
use crate::limits::{self, Limits};

/// Checks a configuration, and fills in the number of skips where it names none.
pub(crate) fn time_skipping(
    config: Option<&mut TimeSkippingConfig>,
    limits: Limits<'_>,
) -> Checked {
    let Some(config) = config else {
        return Ok(());
    };
    time_skipping_is_on(limits)?;
    if config.max_session_skip_count <= 0 {
        let default = limits.get(&limits::TIME_SKIPS).max(1);
        config.max_session_skip_count = i32::try_from(default).unwrap_or(i32::MAX);
    }
    let Some(fast_forward) = &mut config.fast_forward_config else {
        return Ok(());
    };
    if fast_forward.enable_fast_forward_propagation {
        return super::unsupported("enable_fast_forward_propagation");
    }
    time::cap_duration(fast_forward.duration.as_mut());
    if time::duration_from_proto(fast_forward.duration.as_ref()).is_zero() {
        return refuse("Time skipping config invalid: fast_forward duration must be positive");
    }
    fast_forward_id(&fast_forward.id, limits)?;
    if !config.enabled {
        return refuse("time_skipping_config: cannot set fast_forward when enabled is false");
    }
    Ok(())
}

/// Refuses where the namespace does not have the feature.
pub(crate) fn time_skipping_is_on(limits: Limits<'_>) -> Checked {
    match limits.is_on(&limits::TIME_SKIPPING) {
        true => Ok(()),
        false => Err(status::unimplemented(
            "The Time-Skipping feature is not enabled for namespace.",
        )),
    }
}

/// Checks the id by which a fast-forward is waited for.
pub(crate) fn fast_forward_id(id: &str, limits: Limits<'_>) -> Checked {
    if id.trim().is_empty() {
        return refuse("Time skipping config invalid: fast_forward_id must be set");
    }
    length("FastForwardId", id, limits)
}
