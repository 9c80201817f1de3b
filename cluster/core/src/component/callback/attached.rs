//! What a run knows of its callbacks as a whole.

use proto_messages::temporal::api::{common::v1::Callback, enums::v1::CallbackState};

use super::CallbackInfo;
use crate::{Limits, MutableState, Refusal};

impl MutableState {
    /// Whether a callback has to be invoked, now or later.
    pub(super) fn calls_back(&self, callback: &CallbackInfo) -> bool {
        let is_continued = || !self.execution_info.reset_run_id.is_empty();
        callback.state == CallbackState::Scheduled && !(callback.ended_by_reset && is_continued())
    }

    /// The callbacks that the run which continues this one takes over.
    pub(crate) fn callbacks_to_carry(&self) -> Vec<Callback> {
        let all = self
            .callbacks
            .values()
            .filter(|callback| callback.update_id.is_empty());
        let standby = all.filter(|callback| callback.state == CallbackState::Standby);
        standby.map(|callback| callback.callback.clone()).collect()
    }

    /// Refuses more callbacks than a run may have.
    pub(crate) fn check_callbacks(&self, more: usize, limits: &Limits) -> Result<(), Refusal> {
        let (has, most) = (self.callbacks.len(), limits.callbacks_limit);
        if more == 0 || has + more <= most {
            return Ok(());
        }
        Err(Refusal::Precondition(format!(
            "cannot attach more than {most} callbacks to a workflow ({has} callbacks already attached)"
        )))
    }
}
