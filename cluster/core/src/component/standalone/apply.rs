//! What the events of its run mean to a standalone activity. They belong to other components, which have applied them by now.

use proto_messages::{
    meridian::record::v1::{StandaloneActivity, StandaloneCancel},
    standalone,
    temporal::api::{
        activity::v1::{ActivityExecutionOutcome, activity_execution_outcome::Value},
        enums::v1::ActivityExecutionStatus as Status,
        failure::v1::{CanceledFailureInfo, Failure, TerminatedFailureInfo, failure::FailureInfo},
        history::v1::HistoryEvent,
    },
};

use super::{events::LAST_ATTEMPT, record::item_key};
use crate::{
    MutableState, apply::Scope, component::marker, event::Attributes as A, transition::Corrupt,
};

impl MutableState {
    /// Follows an event. A run that is a standalone activity tells so by its id and its division.
    pub(crate) fn standalone_follows(
        &mut self,
        event: &HistoryEvent,
        attributes: &A,
        scope: &mut Scope<'_>,
    ) -> Result<(), Corrupt> {
        if let A::WorkflowExecutionStartedEventAttributes(a) = attributes
            && self.key.workflow_id.activity_id().is_some()
            && standalone::is_of_division(a.search_attributes.as_ref())
        {
            self.standalone.0 = Some(Box::default());
        }
        let Some(own) = self.standalone.0.as_deref_mut() else {
            return Ok(());
        };
        match attributes {
            A::WorkflowExecutionStartedEventAttributes(_)
            | A::WorkflowExecutionOptionsUpdatedEventAttributes(_) => {
                own.links.extend_from_slice(&event.links);
            }
            A::WorkflowExecutionCancelRequestedEventAttributes(a) => {
                own.cancel = Some(StandaloneCancel {
                    reason: a.cause.clone(),
                    identity: a.identity.clone(),
                    time: event.event_time,
                });
            }
            A::MarkerRecordedEventAttributes(a) if a.marker_name == LAST_ATTEMPT => {
                own.last_attempt = Some(marker::detail(event, a)?);
            }
            _ => {
                let Some((status, value, retry_state)) = end_in(attributes, own) else {
                    return Ok(());
                };
                own.set_status(status);
                own.outcome = Some(ActivityExecutionOutcome {
                    value: Some(value),
                    retry_state,
                });
            }
        }
        scope.touch(item_key());
        Ok(())
    }
}

/// Status, outcome and retry state, if the event ends the activity.
fn end_in(attributes: &A, own: &StandaloneActivity) -> Option<(Status, Value, i32)> {
    let failed = |failure: &Option<Failure>| Value::Failure(failure.clone().unwrap_or_default());
    let ended = |message: &str, info| {
        Value::Failure(Failure {
            message: message.to_owned(),
            failure_info: Some(info),
            ..Default::default()
        })
    };
    Some(match attributes {
        A::ActivityTaskCompletedEventAttributes(a) => {
            let result = Value::Result(a.result.clone().unwrap_or_default());
            (Status::Completed, result, 0)
        }
        A::ActivityTaskFailedEventAttributes(a) => {
            (Status::Failed, failed(&a.failure), a.retry_state)
        }
        A::ActivityTaskTimedOutEventAttributes(a) => {
            (Status::TimedOut, failed(&a.failure), a.retry_state)
        }
        A::ActivityTaskCanceledEventAttributes(a) => {
            let info = FailureInfo::CanceledFailureInfo(CanceledFailureInfo {
                details: a.details.clone(),
                identity: own.cancel.clone().unwrap_or_default().identity,
            });
            (Status::Canceled, ended("Activity canceled", info), 0)
        }
        A::WorkflowExecutionTerminatedEventAttributes(a) => {
            let info = FailureInfo::TerminatedFailureInfo(TerminatedFailureInfo {
                identity: a.identity.clone(),
            });
            (Status::Terminated, ended(&a.reason, info), 0)
        }
        _ => return None,
    })
}
