//! Operator requests to pending activities. For a standalone activity they are deduplicated, and
//! rejected in more states than for the activities of a workflow.

use proto_ids::EventId;
use proto_messages::standalone::SCHEDULED_EVENT;

use super::request_ids::{OperatorKind, RequestKind};
use crate::{
    DecisionContext, MutableState, Refusal, Transition,
    component::activity::{
        PauseActivity, ResetActivity, UnpauseActivity, UpdateActivityOptions, set_request_ids,
    },
    decision::Decision,
    request::Decide,
};

/// An operator's request to the activities of a workflow, or to a standalone activity.
#[derive(Clone, Debug)]
pub struct OperateActivities {
    /// The change.
    pub operation: ActivityOperation,
    /// Deduplicates the request to a standalone activity, unless it is empty.
    pub request_id: String,
}

/// A change that an operator requests.
#[derive(Clone, Debug)]
pub enum ActivityOperation {
    /// Pauses activities.
    Pause(PauseActivity),
    /// Unpauses activities.
    Unpause(UnpauseActivity),
    /// Resets activities.
    Reset(ResetActivity),
    /// Changes the options of activities.
    UpdateOptions(UpdateActivityOptions),
}

impl ActivityOperation {
    fn kind(&self) -> OperatorKind {
        match self {
            Self::Pause(_) => OperatorKind::Pause,
            Self::Unpause(_) => OperatorKind::Unpause,
            Self::Reset(_) => OperatorKind::Reset,
            Self::UpdateOptions(_) => OperatorKind::UpdateOptions,
        }
    }
}

impl MutableState {
    /// Decides the request. Unlike [`Self::handle`], it accepts a retry after a standalone
    /// activity has ended.
    pub fn operate_activities(
        &mut self,
        request: OperateActivities,
        ctx: &DecisionContext<'_>,
    ) -> Result<Transition, Refusal> {
        if self.standalone.is_some() {
            let kind = request.operation.kind();
            if let Some(retry) = self.deduplicate(RequestKind::Operator(kind), &request.request_id)
            {
                return Ok(retry);
            }
            if let Some(reason) = self.rejection(kind) {
                return Err(Refusal::Precondition(reason.to_owned()));
            }
        }
        self.handle(request, ctx)
    }

    /// Returns why the standalone activity does not accept a new request of this kind.
    fn rejection(&self, kind: OperatorKind) -> Option<&'static str> {
        let Some(activity) = self.own_activity().filter(|_| self.is_running()) else {
            return Some("activity is not running");
        };
        if activity.cancel_requested_event_id != EventId::default() {
            Some("activity has a pending cancellation")
        } else if activity.reset {
            Some("activity has a pending reset")
        } else if kind == OperatorKind::Unpause && activity.pause.is_none() {
            Some("activity is not paused")
        } else {
            None
        }
    }
}

impl Decide for OperateActivities {
    fn decide(self, decision: &mut Decision<'_>) -> Result<(), Refusal> {
        let kind = self.operation.kind();
        match self.operation {
            ActivityOperation::Pause(request) => request.decide(decision),
            ActivityOperation::Unpause(request) => request.decide(decision),
            ActivityOperation::Reset(request) => request.decide(decision),
            ActivityOperation::UpdateOptions(request) => request.decide(decision),
        }?;
        if let Some(activity) = decision.ms.own_activity()
            && !self.request_id.is_empty()
        {
            let mut ids = activity.request_ids.as_deref().cloned().unwrap_or_default();
            *kind.slot(&mut ids) = self.request_id;
            set_request_ids(decision, EventId::new(SCHEDULED_EVENT), ids);
        }
        Ok(())
    }
}
