//! The request that keeps an attempt from being "started" without a worker, while the response to
//! its poll waits for a standby.

use proto_ids::{EventId, Timestamp};

use super::{ActivityInfo, attempt::changed};
use crate::{Refusal, decision::Decision, request::Decide};

/// Undoes the start of an attempt that no worker has received, and dispatches the attempt again.
#[derive(Clone, Debug)]
pub struct WithdrawActivityStart {
    /// The activity.
    pub scheduled_event_id: EventId,
    /// The request that started the attempt.
    pub request_id: String,
}

impl Decide for WithdrawActivityStart {
    fn decide(self, decision: &mut Decision<'_>) -> Result<(), Refusal> {
        let version = decision.version();
        let found = decision.ms.activities.0.get_mut(&self.scheduled_event_id);
        // An event cannot be undone. Only an activity without a retry policy has one, and both
        // Meridian and Temporal give every activity a policy.
        let Some(activity) = found.filter(|activity| {
            activity.is_started()
                && activity.request_id == self.request_id
                && activity.started_event_id == EventId::default()
        }) else {
            return Err(Refusal::ActivityNotFound);
        };
        activity.version = version;
        // The stamp makes this state newer than the started one, which a standby may have.
        activity.stamp += 1;
        activity.attempt = activity.counted_attempt();
        activity.reset = false;
        activity.started_time = Timestamp::ZERO;
        activity.request_id.clear();
        activity.identity.clear();
        activity.disarm_attempt();
        let timeout = activity.arm().map(|(at, kind)| (Some(at), kind));
        for (at, kind) in activity.dispatch().into_iter().chain(timeout) {
            decision.add_task(at, kind);
        }
        changed(decision, self.scheduled_event_id);
        Ok(())
    }
}

impl ActivityInfo {
    /// Whether its retry policy limits the attempts, so that none may run twice.
    pub fn counts_attempts(&self) -> bool {
        (self.retry_policy.as_ref()).is_none_or(|policy| 0 < policy.maximum_attempts)
    }

    /// Whether this state follows from `started` by a [`WithdrawActivityStart`]. The stamp rises
    /// otherwise only through an operator's change, or when an attempt that was reset ends.
    pub fn withdraws(&self, started: &Self) -> bool {
        started.is_started()
            && !started.reset
            && !self.is_started()
            && self.attempt == started.attempt
            && self.changes == started.changes
            && started.stamp < self.stamp
    }
}
