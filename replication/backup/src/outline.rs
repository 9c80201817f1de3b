//! What a run's events say about its pending work and its relatives. Pure.
//!
//! It is far smaller than the run's state, so a dry run can keep one for every open run.

use std::collections::BTreeMap;

use proto_failover::meridian::backup::v1::RepeatedActivity;
use proto_ids::{NamespaceId, NamespaceName};
use proto_messages::temporal::api::{
    common::v1::{Callback, callback::Variant},
    enums::v1::VersioningBehavior,
    history::v1::{HistoryEvent, history_event::Attributes},
};
use xxhash_rust::xxh3::xxh3_64;

#[derive(Debug, Default)]
pub(crate) struct Outline {
    pub workflow_type: String,
    pub parent: Option<Relative>,
    /// Those that report the run's end.
    pub callback_urls: Vec<String>,
    /// By the event that began it.
    pub pending: BTreeMap<i64, Pending>,
    pub has_completed_task: bool,
    pub is_paused: bool,
    /// A hash of the override or the pin that the run had at its last completed workflow task.
    pub versioning: Option<u64>,
    /// A hash of its versioning override.
    versioning_override: Option<u64>,
}

#[derive(Debug)]
pub(crate) enum Pending {
    Activity(RepeatedActivity),
    Child(Relative),
    /// A signal or a cancellation request.
    Request(Relative),
    Operation {
        name: String,
        is_started: bool,
    },
}

/// Another workflow.
#[derive(Debug)]
pub(crate) struct Relative {
    pub namespace: String,
    pub namespace_id: String,
    pub workflow_id: String,
    /// A child is known by the first run of its chain. `None` until it has started.
    pub run_id: Option<String>,
}

/// Whether the namespace that an event names is the run's own.
pub(crate) fn is_own_namespace(
    own_name: &NamespaceName,
    own_id: &NamespaceId,
    name: &str,
    id: &str,
) -> bool {
    if id.is_empty() {
        name.is_empty() || name == own_name.as_str()
    } else {
        id == own_id.as_str()
    }
}

/// Describes the activity that the event schedules.
pub(crate) fn scheduled_activity(event: &HistoryEvent) -> Option<RepeatedActivity> {
    let Some(Attributes::ActivityTaskScheduledEventAttributes(a)) = &event.attributes else {
        return None;
    };
    Some(RepeatedActivity {
        activity_id: a.activity_id.clone(),
        activity_type: a.activity_type.clone().unwrap_or_default().name,
        has_finished: false,
    })
}

impl Relative {
    pub fn is_in(&self, name: &NamespaceName, id: &NamespaceId) -> bool {
        is_own_namespace(name, id, &self.namespace, &self.namespace_id)
    }

    pub fn text(&self) -> String {
        format!("{}/{}", self.namespace, self.workflow_id)
    }
}

impl Outline {
    pub fn add(&mut self, event: &HistoryEvent) {
        use Attributes as A;
        let Some(attributes) = &event.attributes else {
            return;
        };
        if let Some(id) = ended(attributes) {
            self.pending.remove(&id);
        }
        if let Some(pending) = begun(event) {
            self.pending.insert(event.event_id, pending);
        }
        match attributes {
            A::WorkflowExecutionStartedEventAttributes(a) => {
                self.workflow_type = a.workflow_type.clone().unwrap_or_default().name;
                self.parent = a.parent_workflow_execution.as_ref().map(|parent| Relative {
                    namespace: a.parent_workflow_namespace.clone(),
                    namespace_id: a.parent_workflow_namespace_id.clone(),
                    workflow_id: parent.workflow_id.clone(),
                    run_id: Some(parent.run_id.clone()),
                });
                self.add_callbacks(&a.completion_callbacks);
                self.versioning_override = a.versioning_override.as_ref().map(hash);
            }
            A::WorkflowExecutionOptionsUpdatedEventAttributes(a) => {
                self.add_callbacks(&a.attached_completion_callbacks);
                if a.unset_versioning_override || a.versioning_override.is_some() {
                    self.versioning_override = a.versioning_override.as_ref().map(hash);
                }
            }
            A::ChildWorkflowExecutionStartedEventAttributes(a) => {
                if let Some(Pending::Child(child)) = self.pending.get_mut(&a.initiated_event_id) {
                    child.run_id = a.workflow_execution.as_ref().map(|it| it.run_id.clone());
                }
            }
            A::NexusOperationStartedEventAttributes(a) => {
                let operation = self.pending.get_mut(&a.scheduled_event_id);
                if let Some(Pending::Operation { is_started, .. }) = operation {
                    *is_started = true;
                }
            }
            A::WorkflowTaskCompletedEventAttributes(a) => {
                self.has_completed_task = true;
                let is_pinned = a.versioning_behavior() == VersioningBehavior::Pinned;
                let pinned = a.deployment_version.as_ref().filter(|_| is_pinned);
                self.versioning = self.versioning_override.or(pinned.map(hash));
            }
            A::WorkflowExecutionPausedEventAttributes(_) => self.is_paused = true,
            A::WorkflowExecutionUnpausedEventAttributes(_) => self.is_paused = false,
            _ => {}
        }
    }

    /// Returns the pending activities by their scheduled events.
    pub fn activities(&self) -> impl Iterator<Item = (i64, &RepeatedActivity)> {
        self.pending
            .iter()
            .filter_map(|(id, pending)| match pending {
                Pending::Activity(activity) => Some((*id, activity)),
                _ => None,
            })
    }

    /// Returns the children that have started and not ended, by their initiating events.
    pub fn children(&self) -> impl Iterator<Item = (i64, &Relative)> {
        self.pending
            .iter()
            .filter_map(|(id, pending)| match pending {
                Pending::Child(child) if child.run_id.is_some() => Some((*id, child)),
                _ => None,
            })
    }

    fn add_callbacks(&mut self, callbacks: &[Callback]) {
        for callback in callbacks {
            if let Some(Variant::Nexus(nexus)) = &callback.variant {
                // The query may have a secret.
                let url = nexus.url.split('?').next().unwrap_or_default();
                self.callback_urls.push(url.to_owned());
            }
        }
    }
}

fn hash(message: &impl prost::Message) -> u64 {
    xxh3_64(&message.encode_to_vec())
}

/// Returns the work that the event begins.
pub(crate) fn begun(event: &HistoryEvent) -> Option<Pending> {
    use Attributes as A;
    macro_rules! relative {
        ($event:ident, $workflow_id:expr) => {
            Relative {
                namespace: $event.namespace.clone(),
                namespace_id: $event.namespace_id.clone(),
                workflow_id: $workflow_id.clone(),
                run_id: None,
            }
        };
    }
    Some(match event.attributes.as_ref()? {
        A::StartChildWorkflowExecutionInitiatedEventAttributes(a) => {
            Pending::Child(relative!(a, a.workflow_id))
        }
        A::SignalExternalWorkflowExecutionInitiatedEventAttributes(a) => {
            Pending::Request(relative!(a, a.workflow_execution.as_ref()?.workflow_id))
        }
        A::RequestCancelExternalWorkflowExecutionInitiatedEventAttributes(a) => {
            Pending::Request(relative!(a, a.workflow_execution.as_ref()?.workflow_id))
        }
        A::NexusOperationScheduledEventAttributes(a) => Pending::Operation {
            name: format!("{}/{}/{}", a.endpoint, a.service, a.operation),
            is_started: false,
        },
        _ => Pending::Activity(scheduled_activity(event)?),
    })
}

/// Returns the event that began what these attributes end.
fn ended(attributes: &Attributes) -> Option<i64> {
    use Attributes as A;
    Some(match attributes {
        A::ActivityTaskCompletedEventAttributes(a) => a.scheduled_event_id,
        A::ActivityTaskFailedEventAttributes(a) => a.scheduled_event_id,
        A::ActivityTaskTimedOutEventAttributes(a) => a.scheduled_event_id,
        A::ActivityTaskCanceledEventAttributes(a) => a.scheduled_event_id,
        A::NexusOperationCompletedEventAttributes(a) => a.scheduled_event_id,
        A::NexusOperationFailedEventAttributes(a) => a.scheduled_event_id,
        A::NexusOperationCanceledEventAttributes(a) => a.scheduled_event_id,
        A::NexusOperationTimedOutEventAttributes(a) => a.scheduled_event_id,
        A::StartChildWorkflowExecutionFailedEventAttributes(a) => a.initiated_event_id,
        A::ChildWorkflowExecutionCompletedEventAttributes(a) => a.initiated_event_id,
        A::ChildWorkflowExecutionFailedEventAttributes(a) => a.initiated_event_id,
        A::ChildWorkflowExecutionCanceledEventAttributes(a) => a.initiated_event_id,
        A::ChildWorkflowExecutionTimedOutEventAttributes(a) => a.initiated_event_id,
        A::ChildWorkflowExecutionTerminatedEventAttributes(a) => a.initiated_event_id,
        A::SignalExternalWorkflowExecutionFailedEventAttributes(a) => a.initiated_event_id,
        A::ExternalWorkflowExecutionSignaledEventAttributes(a) => a.initiated_event_id,
        A::RequestCancelExternalWorkflowExecutionFailedEventAttributes(a) => a.initiated_event_id,
        A::ExternalWorkflowExecutionCancelRequestedEventAttributes(a) => a.initiated_event_id,
        _ => return None,
    })
}
