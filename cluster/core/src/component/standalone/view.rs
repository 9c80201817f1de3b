//! A standalone activity as clients see it.

use proto_ids::{EventId, Timestamp};
use proto_messages::{
    meridian::record::v1::{LastAttempt, StandaloneActivity},
    standalone::{self, SCHEDULED_EVENT},
    temporal::api::{
        activity::v1::{ActivityExecutionInfo, activity_execution_outcome::Value},
        common::v1::ActivityType,
        enums::v1::{ActivityExecutionStatus as Status, PendingActivityState},
        failure::v1::Failure,
        workflowservice::v1::{
            DescribeActivityExecutionRequest, DescribeActivityExecutionResponse,
        },
    },
    time::{duration_from_proto, duration_to_proto},
};

use crate::{
    MutableState,
    component::activity::{ActivityInfo, activity_state},
    view::{at, lasting},
};

impl MutableState {
    /// The pending activity of a run that is a standalone one. It stays when the run is terminated.
    pub(super) fn own_activity(&self) -> Option<&ActivityInfo> {
        let is_one = self.standalone.is_some();
        is_one.then(|| self.activities.get(&EventId::new(SCHEDULED_EVENT)))?
    }

    /// How that stands.
    pub(crate) fn standalone_attempt(&self) -> Option<Box<LastAttempt>> {
        let activity = self.own_activity()?;
        Some(Box::new(LastAttempt {
            number: activity.attempt,
            started_time: at(activity.started_time),
            worker_identity: match activity.is_started() {
                true => activity.identity.clone(),
                false => activity.last_worker_identity.clone(),
            },
            earlier_failure: activity.last_failure.clone(),
            earlier_complete_time: at(activity.last_attempt_complete_time),
            heartbeat_time: at(activity.last_heartbeat_time),
            heartbeat_details: activity.heartbeat_details.clone(),
            options: Some(activity.options()),
            terminate_request_id: String::new(),
            request_ids: activity.request_ids.as_deref().cloned(),
        }))
    }

    /// The attempt that it is at, or ended with.
    pub(super) fn last_attempt(&self, own: &StandaloneActivity) -> LastAttempt {
        let pending = || self.standalone_attempt().map(|attempt| *attempt);
        own.last_attempt
            .clone()
            .or_else(pending)
            .unwrap_or_default()
    }

    /// The last failure of an attempt, and when the last attempt ended.
    pub(super) fn last_end(
        &self,
        own: &StandaloneActivity,
        last: &LastAttempt,
    ) -> (Option<Failure>, Option<prost_types::Timestamp>) {
        let outcome = own.outcome.as_ref().and_then(|o| o.value.as_ref());
        let closed = at(self.execution_info.close_time);
        match (own.status(), outcome) {
            (Status::Completed, _) => (last.earlier_failure.clone(), closed),
            (Status::Failed | Status::TimedOut, Some(Value::Failure(failure)))
                if last.started_time.is_some() =>
            {
                (Some(failure.clone()), closed)
            }
            _ => (last.earlier_failure.clone(), last.earlier_complete_time),
        }
    }

    /// The description at a moment, without a token to poll with, and with the fields of search attributes for their names. `None` for
    /// a run that is no standalone activity.
    pub fn describe_activity(
        &self,
        wanted: &DescribeActivityExecutionRequest,
        now: Timestamp,
    ) -> Option<DescribeActivityExecutionResponse> {
        let own = self.standalone.as_deref()?;
        let mut info = self.activity_info(own);
        info.heartbeat_details
            .take_if(|_| !wanted.include_heartbeat_details);
        info.last_failure.take_if(|_| !wanted.include_last_failure);
        if let Some(activity) = self.own_activity().filter(|_| self.is_running()) {
            info.set_run_state(activity_state(activity));
            if info.run_state() == PendingActivityState::Paused {
                info.set_status(Status::Paused);
            }
            let (ended, next) = (
                activity.last_attempt_complete_time,
                activity.attempt_scheduled_time,
            );
            if info.run_state() == PendingActivityState::Scheduled && next > now {
                info.next_attempt_schedule_time = at(next);
                info.current_retry_interval =
                    (!ended.is_zero()).then(|| duration_to_proto(next.since(ended)));
            }
        }
        Some(DescribeActivityExecutionResponse {
            run_id: self.key.run_id.to_string(),
            info: Some(info),
            input: self.start.input.clone().filter(|_| wanted.include_input),
            outcome: own.outcome.clone().filter(|_| wanted.include_outcome),
            callbacks: self.describe_activity_callbacks(now),
            ..Default::default()
        })
    }

    fn activity_info(&self, own: &StandaloneActivity) -> ActivityExecutionInfo {
        let (start, run) = (&self.start, &self.execution_info);
        let last = self.last_attempt(own);
        let (last_failure, last_attempt_complete_time) = self.last_end(own, &last);
        let options = last.options.unwrap_or_default();
        let allowed = duration_from_proto(options.schedule_to_close_timeout.as_ref());
        let delay = start.execution_time.since(start.start_time);
        ActivityExecutionInfo {
            activity_id: self
                .key
                .workflow_id
                .activity_id()
                .unwrap_or_default()
                .to_owned(),
            run_id: self.key.run_id.to_string(),
            activity_type: Some(ActivityType {
                name: start.workflow_type.name.clone(),
            }),
            status: standalone::status(run.status).into(),
            task_queue: options.task_queue.unwrap_or_default().name,
            schedule_to_close_timeout: options.schedule_to_close_timeout,
            schedule_to_start_timeout: options.schedule_to_start_timeout,
            start_to_close_timeout: options.start_to_close_timeout,
            heartbeat_timeout: options.heartbeat_timeout,
            retry_policy: options.retry_policy,
            priority: options.priority,
            heartbeat_details: last.heartbeat_details,
            last_heartbeat_time: last.heartbeat_time,
            last_started_time: last.started_time,
            attempt: last.number,
            last_worker_identity: last.worker_identity,
            last_failure,
            last_attempt_complete_time,
            schedule_time: at(start.start_time),
            execution_time: at(start.execution_time),
            start_delay: lasting(delay).filter(|_| !delay.is_zero()),
            expiration_time: at(start.execution_time.plus(allowed)).filter(|_| !allowed.is_zero()),
            close_time: at(run.close_time),
            execution_duration: lasting(run.close_time.since(start.start_time))
                .filter(|_| !self.is_running()),
            state_transition_count: run.state_transition_count,
            state_size_bytes: run.history_size,
            search_attributes: Some(standalone::own_attributes(run.search_attributes.clone())),
            header: start.header.clone(),
            user_metadata: start.user_metadata.clone(),
            canceled_reason: own.cancel.clone().unwrap_or_default().reason,
            links: own.links.clone(),
            propagated_nexus_serialization_context: start.nexus_context.as_deref().cloned(),
            ..Default::default()
        }
    }
}
