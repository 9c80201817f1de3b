//! What a script does with other workflows: it starts children and waits for their end, signals or cancels others, and calls
//! Nexus operations.

use std::time::Duration;

use proto_messages::{
    temporal::api::{
        command::v1::{
            Command, ContinueAsNewWorkflowExecutionCommandAttributes,
            RequestCancelExternalWorkflowExecutionCommandAttributes,
            ScheduleNexusOperationCommandAttributes,
            SignalExternalWorkflowExecutionCommandAttributes,
            StartChildWorkflowExecutionCommandAttributes, command::Attributes as Of,
        },
        common::v1::{Payloads, WorkflowExecution},
        enums::v1::{CommandType, ParentClosePolicy},
        history::v1::{HistoryEvent, history_event::Attributes as Event},
    },
    time::duration_to_proto,
};

use super::{ENDPOINT, Script, Step, command};
use crate::client::{task_queue, workflow_type};

/// How long a child may take: one that nobody works on must not keep its parent for ever.
const CHILD_MAX: Duration = Duration::from_secs(3_600);

/// The children and signals of a run by its history.
#[derive(Clone, Debug, Default)]
pub(super) struct Others {
    pub(super) children_asked: u32,
    /// Those that did not start are among them: their workflow id was taken.
    pub(super) children_ended: u32,
    /// Signals, requests to cancel, and operations.
    pub(super) requests_asked: u32,
    /// Those whose workflow was not there are among them.
    pub(super) requests_ended: u32,
}

impl Others {
    /// Takes the next event in.
    pub(super) fn take(&mut self, event: &HistoryEvent) {
        match &event.attributes {
            Some(Event::StartChildWorkflowExecutionInitiatedEventAttributes(_)) => {
                self.children_asked += 1;
            }
            Some(
                Event::StartChildWorkflowExecutionFailedEventAttributes(_)
                | Event::ChildWorkflowExecutionCompletedEventAttributes(_)
                | Event::ChildWorkflowExecutionFailedEventAttributes(_)
                | Event::ChildWorkflowExecutionCanceledEventAttributes(_)
                | Event::ChildWorkflowExecutionTimedOutEventAttributes(_)
                | Event::ChildWorkflowExecutionTerminatedEventAttributes(_),
            ) => self.children_ended += 1,
            Some(
                Event::SignalExternalWorkflowExecutionInitiatedEventAttributes(_)
                | Event::RequestCancelExternalWorkflowExecutionInitiatedEventAttributes(_)
                | Event::NexusOperationScheduledEventAttributes(_),
            ) => {
                self.requests_asked += 1;
            }
            Some(
                Event::ExternalWorkflowExecutionSignaledEventAttributes(_)
                | Event::SignalExternalWorkflowExecutionFailedEventAttributes(_)
                | Event::ExternalWorkflowExecutionCancelRequestedEventAttributes(_)
                | Event::RequestCancelExternalWorkflowExecutionFailedEventAttributes(_)
                | Event::NexusOperationCompletedEventAttributes(_)
                | Event::NexusOperationFailedEventAttributes(_),
            ) => self.requests_ended += 1,
            _ => {}
        }
    }
}

/// Starts a child. Its workflow id tells its parent.
pub(super) fn child(parent: &str, nth: u32, queue: &str, steps: &[Step]) -> Command {
    command(
        CommandType::StartChildWorkflowExecution,
        Of::StartChildWorkflowExecutionCommandAttributes(
            StartChildWorkflowExecutionCommandAttributes {
                workflow_id: format!("{parent}-child-{nth}"),
                workflow_type: Some(workflow_type()),
                task_queue: Some(task_queue(queue)),
                input: Some(script(steps)),
                workflow_run_timeout: Some(duration_to_proto(CHILD_MAX)),
                parent_close_policy: ParentClosePolicy::Abandon as i32,
                ..Default::default()
            },
        ),
    )
}

/// The command of a step that turns to another workflow's open run.
pub(super) fn request(step: &Step) -> Option<Command> {
    match step {
        Step::Signal { workflow, name } => Some(signal(workflow, name)),
        Step::Cancel(workflow) => Some(cancel(workflow)),
        Step::Operation(steps) => Some(operation(steps)),
        _ => None,
    }
}

fn operation(steps: &[Step]) -> Command {
    command(
        CommandType::ScheduleNexusOperation,
        Of::ScheduleNexusOperationCommandAttributes(ScheduleNexusOperationCommandAttributes {
            endpoint: ENDPOINT.to_owned(),
            service: "scripts".to_owned(),
            operation: "play".to_owned(),
            input: script(steps).payloads.pop(),
            ..Default::default()
        }),
    )
}

fn cancel(workflow_id: &str) -> Command {
    command(
        CommandType::RequestCancelExternalWorkflowExecution,
        Of::RequestCancelExternalWorkflowExecutionCommandAttributes(
            RequestCancelExternalWorkflowExecutionCommandAttributes {
                workflow_id: workflow_id.to_owned(),
                ..Default::default()
            },
        ),
    )
}

fn signal(workflow_id: &str, name: &str) -> Command {
    command(
        CommandType::SignalExternalWorkflowExecution,
        Of::SignalExternalWorkflowExecutionCommandAttributes(
            SignalExternalWorkflowExecutionCommandAttributes {
                execution: Some(WorkflowExecution {
                    workflow_id: workflow_id.to_owned(),
                    run_id: String::new(),
                }),
                signal_name: name.to_owned(),
                ..Default::default()
            },
        ),
    )
}

/// Goes on in a new run.
pub(super) fn next_run(queue: &str, steps: &[Step]) -> Command {
    command(
        CommandType::ContinueAsNewWorkflowExecution,
        Of::ContinueAsNewWorkflowExecutionCommandAttributes(
            ContinueAsNewWorkflowExecutionCommandAttributes {
                workflow_type: Some(workflow_type()),
                task_queue: Some(task_queue(queue)),
                input: Some(script(steps)),
                ..Default::default()
            },
        ),
    )
}

fn script(steps: &[Step]) -> Payloads {
    let script = Script {
        steps: steps.to_vec(),
        ..Default::default()
    };
    script.input(0)
}
