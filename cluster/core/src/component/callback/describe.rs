//! Callbacks as the descriptions of workflows and standalone activities show them.

use proto_ids::Timestamp;
use proto_messages::temporal::api::{
    activity::v1 as activity,
    callback::v1 as generic,
    enums::v1::CallbackState,
    failure::v1::{ApplicationFailureInfo, Failure, failure::FailureInfo},
    workflow::v1::{
        self as view,
        callback_info::{
            Trigger, UpdateWorkflowExecutionCompleted, WorkflowClosed, trigger::Variant,
        },
    },
    workflowservice::v1::DescribeWorkflowExecutionResponse,
};

use super::CallbackInfo;
use crate::{MutableState, view::at};

pub(super) fn describe(
    ms: &MutableState,
    now: Timestamp,
    response: &mut DescribeWorkflowExecutionResponse,
) {
    let callbacks = ms.callbacks.values();
    response.callbacks = callbacks.map(|callback| told(ms, callback, now)).collect();
}

impl MutableState {
    /// Returns the callbacks of a standalone activity.
    pub(crate) fn describe_activity_callbacks(
        &self,
        now: Timestamp,
    ) -> Vec<activity::CallbackInfo> {
        use activity::callback_info::{ActivityClosed, Trigger, trigger::Variant};
        let describe = |callback| {
            let info = told(self, callback, now);
            activity::CallbackInfo {
                trigger: Some(Trigger {
                    variant: Some(Variant::ActivityClosed(ActivityClosed {})),
                }),
                info: Some(generic::CallbackInfo {
                    callback: info.callback,
                    registration_time: info.registration_time,
                    state: info.state,
                    attempt: info.attempt,
                    last_attempt_complete_time: info.last_attempt_complete_time,
                    last_attempt_failure: info.last_attempt_failure,
                    next_attempt_schedule_time: info.next_attempt_schedule_time,
                    ..Default::default()
                }),
            }
        };
        self.callbacks.values().map(describe).collect()
    }
}

pub(super) fn told(
    ms: &MutableState,
    callback: &CallbackInfo,
    now: Timestamp,
) -> view::CallbackInfo {
    let backs_off = callback.attempt > 0 && callback.next_attempt > now;
    let state = match callback.state {
        CallbackState::Scheduled if !ms.calls_back(callback) => CallbackState::Standby,
        CallbackState::Scheduled if backs_off => CallbackState::BackingOff,
        state => state,
    };
    let failure = || Failure {
        message: callback.last_failure.clone(),
        failure_info: Some(FailureInfo::ApplicationFailureInfo(
            ApplicationFailureInfo {
                non_retryable: state == CallbackState::Failed,
                ..Default::default()
            },
        )),
        ..Default::default()
    };
    view::CallbackInfo {
        callback: Some(callback.callback.clone()),
        trigger: Some(Trigger {
            variant: Some(match callback.update_id.clone() {
                id if id.is_empty() => Variant::WorkflowClosed(WorkflowClosed {}),
                update_id => {
                    Variant::UpdateWorkflowExecutionCompleted(UpdateWorkflowExecutionCompleted {
                        update_id,
                    })
                }
            }),
        }),
        registration_time: at(callback.registered),
        state: state.into(),
        attempt: callback.attempt,
        last_attempt_complete_time: at(callback.last_attempt),
        last_attempt_failure: (!callback.last_failure.is_empty()).then(failure),
        next_attempt_schedule_time: match state {
            CallbackState::BackingOff => at(callback.next_attempt),
            _ => None,
        },
        ..Default::default()
    }
}
