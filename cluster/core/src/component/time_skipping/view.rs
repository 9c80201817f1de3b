//! The clock of a run as clients see it.

use proto_ids::Timestamp;
use proto_messages::temporal::api::{
    common::v1::{TimeSkippingFastForwardInfo, TimeSkippingInfo},
    workflowservice::v1::DescribeWorkflowExecutionResponse,
};

use super::TimeSkipping;
use crate::{MutableState, view::at};

impl TimeSkipping {
    /// The fast-forward that the configuration asks for, under way or not.
    pub fn fast_forward(&self) -> Option<TimeSkippingFastForwardInfo> {
        let own = self.0.as_ref().filter(|own| own.fast_forward_target != 0)?;
        let asked = self.config()?.fast_forward_config.as_ref()?;
        Some(TimeSkippingFastForwardInfo {
            fast_forward_duration: asked.duration,
            fast_forward_id: asked.id.clone(),
            target_time: at(Timestamp::from_nanos(own.fast_forward_target)),
            has_completed: own.fast_forward_reached,
        })
    }
}

pub(super) fn describe(
    ms: &MutableState,
    now: Timestamp,
    to: &mut DescribeWorkflowExecutionResponse,
) {
    let Some(own) = &ms.time_skipping.0 else {
        return;
    };
    let extended = to.workflow_extended_info.get_or_insert_default();
    extended.time_skipping_info = Some(TimeSkippingInfo {
        current_time: at(now),
        effective_config: own.config.clone(),
        fast_forward_info: ms.time_skipping.fast_forward(),
        current_session_skip_count: own.skip_count,
    });
}
