//! Nexus operations that the workflow has scheduled. Their handlers are called until they answer; events tell all but the calls
//! that have failed.

mod answer;
mod apply;
mod attempts;
mod cancel;
mod describe;
mod record;
mod replica;
mod schedule;
pub(crate) mod standalone;
mod standalone_view;
mod state;
pub mod system;
mod tasks;

use proto_ids::EventId;
use proto_messages::temporal::api::enums::v1::{EventType, WorkflowTaskFailedCause as Cause};

pub use self::{
    answer::{Answer, Answered, CompleteOperation, Ended},
    state::{Attempts, Cancellation, NexusOperationInfo, NexusOperations, OperationAttempts},
};
pub(crate) use self::{
    answer::{is_report, reapply},
    state::Earlier,
};
use super::Component;
use crate::{MutableState, command::command, task::TaskType};

pub(super) const COMPONENT: Component = Component {
    events: &[
        EventType::NexusOperationScheduled,
        EventType::NexusOperationStarted,
        EventType::NexusOperationCancelRequested,
        EventType::NexusOperationCancelRequestCompleted,
        EventType::NexusOperationCancelRequestFailed,
        EventType::NexusOperationCompleted,
        EventType::NexusOperationFailed,
        EventType::NexusOperationCanceled,
        EventType::NexusOperationTimedOut,
    ],
    apply: apply::apply,
    results: &[
        EventType::NexusOperationCompleted,
        EventType::NexusOperationFailed,
        EventType::NexusOperationCanceled,
        EventType::NexusOperationTimedOut,
    ],
    commands: &[
        command!(
            ScheduleNexusOperation,
            ScheduleNexusOperationCommandAttributes,
            schedule,
            Cause::BadScheduleNexusOperationAttributes
        ),
        command!(
            RequestCancelNexusOperation,
            RequestCancelNexusOperationCommandAttributes,
            cancel,
            Cause::BadRequestCancelNexusOperationAttributes
        ),
    ],
    tasks: &[TaskType::NexusCall, TaskType::NexusTimeout],
    fire: answer::time_out,
    is_pending: tasks::is_pending,
    pending_tasks: tasks::pending_tasks,
    rows: Some(record::MARKED_ROWS),
    broken,
    replicate: replica::replicate,
    describe: describe::describe,
    ..Component::NONE
};

fn broken(ms: &MutableState) -> Option<&'static str> {
    let wrong = |(id, o): (&EventId, &NexusOperationInfo)| {
        *id != o.scheduled_event_id || !ms.is_written(*id)
    };
    let any = ms.nexus_operations.iter().any(wrong);
    any.then_some("a pending Nexus operation was scheduled")
}
