//! Lists every way in which an event links its run to something else, and gives each a rule. Pure.
//!
//! A copied run shares these links with its original, and must not act on them for it. They are
//! changed in the events, so the rules also hold after a reset, a continue-as-new or a failover.

use namespaces::{CopySource, Namespace};
use proto_ids::mutant::{self, Mutant};
use proto_messages::temporal::api::{common::v1::Callback, history::v1::history_event::Attributes};

use crate::outline::is_own_namespace;

/// The server treats a workflow of this namespace as one that does not exist.
const NO_NAMESPACE_ID: &str = "00000000-0000-0000-0000-000000000000";
/// A handler knows no operation with this token, so a cancellation has no effect.
const NO_OPERATION_TOKEN: &str = "detached-by-restore";

enum Link<'a> {
    /// A parent, a child, or the target of a signal or of a cancellation request.
    Workflow {
        namespace: &'a mut String,
        namespace_id: &'a mut String,
    },
    /// The callers that wait for the run or for an update.
    Callbacks(&'a mut Vec<Callback>),
    /// A Nexus handler would return the original's operation for it.
    OperationRequestId(&'a mut String),
    /// It would cancel the original's operation.
    OperationToken(&'a mut String),
}

pub(super) struct LinkRules<'a> {
    pub source: &'a CopySource,
    pub target: &'a Namespace,
    /// An operator has declared that the original is gone for good.
    pub keeps_callers: bool,
}

impl LinkRules<'_> {
    pub fn apply(&self, attributes: &mut Attributes) {
        for link in links(attributes) {
            match link {
                Link::Workflow {
                    namespace,
                    namespace_id,
                } => self.redirect(namespace, namespace_id),
                _ if self.keeps_callers || mutant::is(Mutant::CopyKeepsCallers) => {}
                Link::Callbacks(callbacks) => callbacks.clear(),
                Link::OperationRequestId(id) => *id = format!("{id}-{}", self.target.id),
                Link::OperationToken(token) if token.is_empty() => {}
                Link::OperationToken(token) => NO_OPERATION_TOKEN.clone_into(token),
            }
        }
    }

    /// The Go SDK compares the names in a replay, and the server acts on the ids.
    fn redirect(&self, name: &mut String, id: &mut String) {
        if name.is_empty() && id.is_empty() {
            return;
        }
        if !is_own_namespace(&self.source.name, &self.source.namespace_id, name, id) {
            return NO_NAMESPACE_ID.clone_into(id);
        }
        if !name.is_empty() {
            *name = self.target.name.to_string();
        }
        *id = self.target.id.to_string();
    }
}

/// It names every event, so that a new one needs a decision here.
#[expect(deprecated, reason = "older handlers have only an operation id")]
fn links(attributes: &mut Attributes) -> Vec<Link<'_>> {
    use Attributes as A;
    macro_rules! workflow {
        ($event:ident) => {
            vec![Link::Workflow {
                namespace: &mut $event.namespace,
                namespace_id: &mut $event.namespace_id,
            }]
        };
    }
    match attributes {
        A::WorkflowExecutionStartedEventAttributes(a) => vec![
            Link::Workflow {
                namespace: &mut a.parent_workflow_namespace,
                namespace_id: &mut a.parent_workflow_namespace_id,
            },
            Link::Callbacks(&mut a.completion_callbacks),
        ],
        A::WorkflowExecutionOptionsUpdatedEventAttributes(a) => {
            let updates = a.workflow_update_options.iter_mut();
            let lists = updates.map(|update| &mut update.attached_completion_callbacks);
            let lists = lists.chain([&mut a.attached_completion_callbacks]);
            lists.map(Link::Callbacks).collect()
        }
        A::WorkflowExecutionUpdateAdmittedEventAttributes(a) => Vec::from_iter(
            a.request
                .as_mut()
                .map(|it| Link::Callbacks(&mut it.completion_callbacks)),
        ),
        A::WorkflowExecutionUpdateAcceptedEventAttributes(a) => {
            let request = a.accepted_request.as_mut();
            Vec::from_iter(request.map(|it| Link::Callbacks(&mut it.completion_callbacks)))
        }
        A::NexusOperationScheduledEventAttributes(a) => {
            vec![Link::OperationRequestId(&mut a.request_id)]
        }
        A::NexusOperationStartedEventAttributes(a) => vec![
            Link::OperationToken(&mut a.operation_token),
            Link::OperationToken(&mut a.operation_id),
        ],
        A::StartChildWorkflowExecutionInitiatedEventAttributes(a) => workflow!(a),
        A::StartChildWorkflowExecutionFailedEventAttributes(a) => workflow!(a),
        A::ChildWorkflowExecutionStartedEventAttributes(a) => workflow!(a),
        A::ChildWorkflowExecutionCompletedEventAttributes(a) => workflow!(a),
        A::ChildWorkflowExecutionFailedEventAttributes(a) => workflow!(a),
        A::ChildWorkflowExecutionCanceledEventAttributes(a) => workflow!(a),
        A::ChildWorkflowExecutionTimedOutEventAttributes(a) => workflow!(a),
        A::ChildWorkflowExecutionTerminatedEventAttributes(a) => workflow!(a),
        A::SignalExternalWorkflowExecutionInitiatedEventAttributes(a) => workflow!(a),
        A::SignalExternalWorkflowExecutionFailedEventAttributes(a) => workflow!(a),
        A::ExternalWorkflowExecutionSignaledEventAttributes(a) => workflow!(a),
        A::RequestCancelExternalWorkflowExecutionInitiatedEventAttributes(a) => workflow!(a),
        A::RequestCancelExternalWorkflowExecutionFailedEventAttributes(a) => workflow!(a),
        A::ExternalWorkflowExecutionCancelRequestedEventAttributes(a) => workflow!(a),
        A::WorkflowExecutionCompletedEventAttributes(_)
        | A::WorkflowExecutionFailedEventAttributes(_)
        | A::WorkflowExecutionTimedOutEventAttributes(_)
        | A::WorkflowExecutionTerminatedEventAttributes(_)
        | A::WorkflowExecutionCancelRequestedEventAttributes(_)
        | A::WorkflowExecutionCanceledEventAttributes(_)
        | A::WorkflowExecutionContinuedAsNewEventAttributes(_)
        | A::WorkflowExecutionSignaledEventAttributes(_)
        | A::WorkflowExecutionPausedEventAttributes(_)
        | A::WorkflowExecutionUnpausedEventAttributes(_)
        | A::WorkflowExecutionTimeSkippingTransitionedEventAttributes(_)
        | A::WorkflowExecutionUpdateRejectedEventAttributes(_)
        | A::WorkflowExecutionUpdateCompletedEventAttributes(_)
        | A::WorkflowTaskScheduledEventAttributes(_)
        | A::WorkflowTaskStartedEventAttributes(_)
        | A::WorkflowTaskCompletedEventAttributes(_)
        | A::WorkflowTaskTimedOutEventAttributes(_)
        | A::WorkflowTaskFailedEventAttributes(_)
        | A::ActivityTaskScheduledEventAttributes(_)
        | A::ActivityTaskStartedEventAttributes(_)
        | A::ActivityTaskCompletedEventAttributes(_)
        | A::ActivityTaskFailedEventAttributes(_)
        | A::ActivityTaskTimedOutEventAttributes(_)
        | A::ActivityTaskCancelRequestedEventAttributes(_)
        | A::ActivityTaskCanceledEventAttributes(_)
        | A::TimerStartedEventAttributes(_)
        | A::TimerFiredEventAttributes(_)
        | A::TimerCanceledEventAttributes(_)
        | A::MarkerRecordedEventAttributes(_)
        | A::UpsertWorkflowSearchAttributesEventAttributes(_)
        | A::WorkflowPropertiesModifiedEventAttributes(_)
        | A::WorkflowPropertiesModifiedExternallyEventAttributes(_)
        | A::ActivityPropertiesModifiedExternallyEventAttributes(_)
        | A::NexusOperationCompletedEventAttributes(_)
        | A::NexusOperationFailedEventAttributes(_)
        | A::NexusOperationCanceledEventAttributes(_)
        | A::NexusOperationTimedOutEventAttributes(_)
        | A::NexusOperationCancelRequestedEventAttributes(_)
        | A::NexusOperationCancelRequestCompletedEventAttributes(_)
        | A::NexusOperationCancelRequestFailedEventAttributes(_) => Vec::new(),
    }
}
