//! External payloads: data that an SDK keeps in a storage of its own, while the history only refers to it.

use std::collections::HashMap;

use crate::temporal::api::{
    common::v1::{Header, Memo, Payload, Payloads},
    failure::v1::{Failure, failure::FailureInfo},
    history::v1::{HistoryEvent, history_event::Attributes},
    sdk::v1::UserMetadata,
    update::v1::{Input, Outcome, Request, outcome},
};

/// The sum of some external payloads.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ExternalPayloads {
    /// How many there are.
    pub count: i64,
    /// Their size, as clients have told it.
    pub bytes: i64,
}

impl ExternalPayloads {
    /// Adds those that the event refers to.
    pub fn add(&mut self, event: &HistoryEvent) {
        event.add_to(self);
    }
}

/// What may hold payloads.
trait Holds {
    fn add_to(&self, sum: &mut ExternalPayloads);
}

impl Holds for Payload {
    fn add_to(&self, sum: &mut ExternalPayloads) {
        for external in &self.external_payloads {
            sum.count += 1;
            sum.bytes = sum.bytes.saturating_add(external.size_bytes.max(0));
        }
    }
}

impl<T: Holds> Holds for Option<T> {
    fn add_to(&self, sum: &mut ExternalPayloads) {
        self.iter().for_each(|inner| inner.add_to(sum));
    }
}

impl<T: Holds> Holds for HashMap<String, T> {
    fn add_to(&self, sum: &mut ExternalPayloads) {
        self.values().for_each(|inner| inner.add_to(sum));
    }
}

impl Holds for Payloads {
    fn add_to(&self, sum: &mut ExternalPayloads) {
        self.payloads.iter().for_each(|inner| inner.add_to(sum));
    }
}

impl Holds for Outcome {
    fn add_to(&self, sum: &mut ExternalPayloads) {
        match &self.value {
            Some(outcome::Value::Success(result)) => result.add_to(sum),
            Some(outcome::Value::Failure(failure)) => failure.add_to(sum),
            None => {}
        }
    }
}

impl Holds for Failure {
    fn add_to(&self, sum: &mut ExternalPayloads) {
        for failure in std::iter::successors(Some(self), |failure| failure.cause.as_deref()) {
            failure.encoded_attributes.add_to(sum);
            failure.failure_info.add_to(sum);
        }
    }
}

/// Messages, or the choices of one, each with its fields that may hold payloads.
macro_rules! holds {
    (in $choice:ident: $($variant:ident { $($field:ident),+ })*) => {
        impl Holds for $choice {
            fn add_to(&self, sum: &mut ExternalPayloads) {
                match self {
                    $(Self::$variant(inner) => { $(inner.$field.add_to(sum);)+ })*
                    _ => {}
                }
            }
        }
    };
    ($($message:ident { $($field:ident),+ })*) => {$(
        impl Holds for $message {
            fn add_to(&self, sum: &mut ExternalPayloads) {
                $(self.$field.add_to(sum);)+
            }
        }
    )*};
}

holds! {
    HistoryEvent { attributes, user_metadata }
    UserMetadata { summary, details }
    Header { fields }
    Memo { fields }
    Request { input }
    Input { header, args }
}

holds! { in FailureInfo:
    ApplicationFailureInfo { details }
    CanceledFailureInfo { details }
    TimeoutFailureInfo { last_heartbeat_details }
    ResetWorkflowFailureInfo { last_heartbeat_details }
}

holds! { in Attributes:
    WorkflowExecutionStartedEventAttributes { input, continued_failure, last_completion_result, memo, header }
    WorkflowExecutionCompletedEventAttributes { result }
    WorkflowExecutionFailedEventAttributes { failure }
    WorkflowExecutionCanceledEventAttributes { details }
    WorkflowExecutionTerminatedEventAttributes { details }
    WorkflowExecutionContinuedAsNewEventAttributes { input, last_completion_result, memo, header }
    WorkflowExecutionSignaledEventAttributes { input, header }
    WorkflowExecutionUpdateAdmittedEventAttributes { request }
    WorkflowExecutionUpdateAcceptedEventAttributes { accepted_request }
    WorkflowExecutionUpdateCompletedEventAttributes { outcome }
    WorkflowPropertiesModifiedEventAttributes { upserted_memo }
    WorkflowTaskFailedEventAttributes { failure }
    ActivityTaskScheduledEventAttributes { input, header }
    ActivityTaskStartedEventAttributes { last_failure }
    ActivityTaskCompletedEventAttributes { result }
    ActivityTaskFailedEventAttributes { failure }
    ActivityTaskTimedOutEventAttributes { failure }
    ActivityTaskCanceledEventAttributes { details }
    MarkerRecordedEventAttributes { details, header, failure }
    StartChildWorkflowExecutionInitiatedEventAttributes { input, memo, header }
    ChildWorkflowExecutionStartedEventAttributes { header }
    ChildWorkflowExecutionCompletedEventAttributes { result }
    ChildWorkflowExecutionFailedEventAttributes { failure }
    ChildWorkflowExecutionCanceledEventAttributes { details }
    SignalExternalWorkflowExecutionInitiatedEventAttributes { input, header }
}
