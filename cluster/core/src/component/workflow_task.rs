//! Workflow tasks. A first attempt lives in history; an attempt after a failure lives in state only (transient)
//! until it completes, and takes the ids it would have got. A speculative one lives in memory only.

mod apply;
mod attempt;
mod build_ids;
mod completion;
mod describe;
mod fire;
mod problem;
mod record;
mod replica;
mod request;
mod speculative;
mod state;
mod tasks;
mod transient;

use proto_ids::EventId;
use proto_messages::temporal::api::enums::v1::EventType;

pub(crate) use self::{
    attempt::{end_by_server, fail_in_flight, limit_buffer},
    record::{read_sticky, read_workflow_task, sticky, workflow_task},
};
pub use self::{
    completion::{CompleteWorkflowTask, OversizedCompletion},
    request::{
        FailWorkflowTask, FlushBufferedEvents, MoveToNormalQueue, RequestWorkflowTask, ResetSticky,
        ScheduleFirstWorkflowTask, StartWorkflowTask, TakeOverWorkflowTask,
        WithdrawWorkflowTaskStart,
    },
    state::{Problems, Sticky, WorkflowTask},
};
use super::Component;
use crate::{MutableState, task::TaskType};

pub(super) const COMPONENT: Component = Component {
    events: &[
        EventType::WorkflowTaskScheduled,
        EventType::WorkflowTaskStarted,
        EventType::WorkflowTaskCompleted,
        EventType::WorkflowTaskTimedOut,
        EventType::WorkflowTaskFailed,
    ],
    apply: apply::apply,
    tasks: &[TaskType::WorkflowTask, TaskType::WorkflowTaskTimeout],
    fire: fire::fire,
    is_pending: tasks::is_pending,
    pending_tasks: tasks::pending_tasks,
    broken,
    replicate: replica::replicate,
    describe: describe::describe,
    ..Component::NONE
};

fn broken(ms: &MutableState) -> Option<&'static str> {
    let wrong = |task: &WorkflowTask| {
        let started = task.started_event_id != EventId::default();
        task.attempt < 1
            || started == task.started_time.is_zero()
            // What follows a failure has the id its event would get, until another event takes it; a speculative
            // one has it always.
            || (task.attempt == 1 && task.speculative == ms.is_written(task.scheduled_event_id))
            || (started && task.started_event_id <= task.scheduled_event_id)
    };
    let any = ms.execution_info.workflow_task.as_ref().is_some_and(wrong);
    any.then_some("a workflow task was scheduled, and then started")
}
