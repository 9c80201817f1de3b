//! Ends an attempt whose worker was lost with the previously active cluster.

use proto_ids::EventId;
use proto_messages::temporal::api::{enums::v1::TimeoutType, failure::v1::Failure};

use super::{
    ActivityInfo,
    timeout::{time_out_with, timeout_failure},
};
use crate::{
    Refusal,
    decision::Decision,
    request::Decide,
    task::{TaskKind, Timeout},
};

/// Ends the running attempt like a missed heartbeat, so its retry policy decides what follows.
#[derive(Clone, Copy, Debug)]
pub struct TimeOutLostAttempt {
    /// The activity.
    pub scheduled_event_id: EventId,
}

impl Decide for TimeOutLostAttempt {
    fn decide(self, decision: &mut Decision<'_>) -> Result<(), Refusal> {
        let id = self.scheduled_event_id;
        let activity = decision.ms.activities.get(&id);
        if !activity.is_some_and(ActivityInfo::is_started) {
            return Err(Refusal::ActivityNotFound);
        }
        let failure = Failure {
            message: "activity worker did not reconnect after a failover".to_owned(),
            ..timeout_failure(TimeoutType::Heartbeat)
        };
        if time_out_with(decision, id, Timeout::Heartbeat, failure)? {
            decision.schedule_workflow_task()?;
        }
        Ok(())
    }
}

impl ActivityInfo {
    /// The task that checks the worker of the current attempt, once that has started.
    pub(super) fn worker_check(&self) -> Option<TaskKind> {
        self.is_started().then_some(TaskKind::WorkerCheck {
            scheduled_event_id: self.scheduled_event_id,
            attempt: self.attempt,
            stamp: self.stamp,
        })
    }
}
