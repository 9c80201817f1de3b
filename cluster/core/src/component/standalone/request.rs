//! Cancelling and terminating a standalone activity, and what follows any request: the run does what a workflow would.

use proto_ids::EventId;
use proto_messages::{camel, meridian::record::v1::LastAttempt};

use super::{events, request_ids::RequestKind};
use crate::{
    DecisionContext, Durability, MutableState, Refusal, Transition,
    component::{cancel::RequestCancel, close},
    decision::Decision,
    payload,
    request::Decide,
};

/// Asks a standalone activity to cancel, or terminates it.
#[derive(Clone, Debug, Default)]
pub struct EndActivity {
    /// It ends at once, whatever its worker does.
    pub terminates: bool,
    /// The reason.
    pub reason: String,
    /// The identity of the caller.
    pub identity: String,
    /// Dedup id: the same request again succeeds, also after the activity has ended.
    pub request_id: String,
}

impl MutableState {
    /// Decides that request. Unlike others it has an answer when the run is closed.
    pub fn end_activity(
        &mut self,
        request: EndActivity,
        ctx: &DecisionContext<'_>,
    ) -> Result<Transition, Refusal> {
        let Some(own) = self.standalone.as_deref() else {
            return Err(Refusal::ActivityNotFound);
        };
        let (kind, already) = match request.terminates {
            true => (RequestKind::Terminate, "already terminated"),
            false => (RequestKind::Cancel, "cancellation already requested"),
        };
        if let Some(retry) = self.deduplicate(kind, &request.request_id) {
            return Ok(retry);
        }
        let status = own.status().as_str_name();
        let status = camel(status.trim_start_matches("ACTIVITY_EXECUTION_STATUS_"));
        let refusal = match self.last_request_id(kind) {
            Some(id) if self.is_running() || request.terminates => {
                format!("{already} with request ID {id}")
            }
            _ if self.is_running() => return self.handle(request, ctx),
            _ if request.terminates => format!("invalid transition from {status}"),
            _ => format!("activity is in terminal state {status}"),
        };
        Err(Refusal::Precondition(refusal))
    }
}

impl Decide for EndActivity {
    fn decide(self, decision: &mut Decision<'_>) -> Result<(), Refusal> {
        if !self.terminates {
            let request = RequestCancel {
                reason: self.reason,
                identity: self.identity,
                request_id: self.request_id,
                ..Default::default()
            };
            return request.decide(decision);
        }
        let mut attempt = decision.ms.standalone_attempt().unwrap_or_default();
        attempt.terminate_request_id = self.request_id;
        decision.write(events::last_attempt(&attempt))?;
        close::terminate(decision, self.reason, None, self.identity)
    }
}

/// Passes a request to cancel the run on to its activity, and ends the run when the activity has ended. `before` is the activity as it
/// was before the decision, and none for a run that is no standalone activity.
pub(crate) fn settle(
    decision: &mut Decision<'_>,
    before: Option<Box<LastAttempt>>,
) -> Result<(), Refusal> {
    let Some(before) = before.filter(|_| decision.ms.is_running()) else {
        return Ok(());
    };
    let cancel = decision
        .ms
        .standalone
        .as_ref()
        .and_then(|own| own.cancel.clone());
    if let (Some(cancel), Some(activity)) = (cancel, decision.ms.own_activity()) {
        let is_started = activity.is_started();
        if activity.cancel_requested_event_id == EventId::default() {
            decision.write(events::cancel_requested())?;
        }
        if !is_started {
            decision.write(events::canceled(Some(payload::text(&cancel.reason))))?;
        }
    }
    if decision.ms.own_activity().is_none() {
        let status = decision.ms.standalone.as_ref().map(|own| own.status());
        decision.write(events::last_attempt(&before))?;
        decision.write(events::end_of_run(status.unwrap_or_default()))?;
    }
    // Of two sides the later one wins, also when all it did was to give out an attempt. So it is in a Temporal Server.
    if decision.version() > decision.ms.last_version() && !decision.is_idle() {
        decision.durability = Durability::Durable;
        decision.write(events::taken_over())?;
    }
    Ok(())
}
