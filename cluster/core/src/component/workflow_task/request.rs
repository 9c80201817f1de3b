//! Requests about the workflow task. Completion has a file of its own.

use proto_ids::{EventId, Timestamp};
use proto_messages::temporal::api::{
    common::v1::Priority, enums::v1::WorkflowTaskFailedCause, failure::v1::Failure,
};

use super::{
    WorkflowTask,
    attempt::{Failed, end_attempt, fail_in_flight, start_pending},
};
use crate::{
    Durability, MutableState, Refusal, Reply,
    component::{activity::is_same_priority, close},
    decision::Decision,
    limits::SERVER,
    message::Carry,
    request::Decide,
};

/// A worker takes the workflow task.
#[derive(Clone, Debug)]
pub struct StartWorkflowTask {
    /// Event it was scheduled with.
    pub scheduled_event_id: EventId,
    /// Attempt the task was made for; 0 for any.
    pub attempt: i32,
    /// Dedup id of this attempt to start.
    pub request_id: String,
    /// The identity of the worker that takes it.
    pub identity: String,
    /// What the task was queued with; `None` for any. When it has changed since, the task waits in another place as well.
    pub priority: Option<Priority>,
}

impl Decide for StartWorkflowTask {
    fn decide(self, decision: &mut Decision<'_>) -> Result<(), Refusal> {
        let Some(task) = &decision.ms.execution_info.workflow_task else {
            return Err(Refusal::WorkflowTaskNotFound);
        };
        if task.scheduled_event_id != self.scheduled_event_id
            || (self.attempt != 0 && task.attempt != self.attempt)
        {
            return Err(Refusal::WorkflowTaskNotFound);
        }
        if task.started_event_id != EventId::default() {
            if task.request_id != self.request_id {
                return Err(Refusal::AlreadyStarted);
            }
            let messages = decision.ms.send_messages(Carry::Sent);
            decision.reply = Reply::WorkflowTaskStarted {
                transient: decision.ms.transient_events(),
                messages,
            };
            return Ok(());
        }
        let priority = decision.ms.start.priority.clone().unwrap_or_default();
        if self
            .priority
            .is_some_and(|queued| !is_same_priority(Some(&queued), Some(&priority)))
        {
            return Err(Refusal::WorkflowTaskNotFound);
        }
        let has_news = task.scheduled_event_id != decision.ms.execution_info.next_event_id;
        if task.attempt > 1 && (has_news || task.version < decision.version()) {
            // Events or a failover came after the failure, so this is not the same task tried again.
            decision.add_workflow_task_scheduled_event()?;
        }
        let messages = start_pending(decision, &self.request_id, &self.identity, true)?;
        decision.durability = Durability::WriteBehind;
        decision.reply = Reply::WorkflowTaskStarted {
            transient: decision.ms.transient_events(),
            messages,
        };
        Ok(())
    }
}

/// The attempt of a workflow task that a worker holds.
#[derive(Clone, Copy)]
pub(super) struct Token {
    pub(super) scheduled_event_id: EventId,
    pub(super) started_event_id: EventId,
    pub(super) attempt: i32,
}

impl Token {
    /// The task, while the worker still holds it.
    pub(super) fn check<'a>(&self, ms: &'a MutableState) -> Result<&'a WorkflowTask, Refusal> {
        ms.execution_info
            .workflow_task
            .as_ref()
            .filter(|t| {
                t.started_event_id != EventId::default()
                    && t.scheduled_event_id == self.scheduled_event_id
                    && t.started_event_id == self.started_event_id
                    && t.attempt == self.attempt
            })
            .ok_or(Refusal::WorkflowTaskNotFound)
    }
}

/// A worker fails the workflow task.
#[derive(Clone, Debug)]
pub struct FailWorkflowTask {
    /// Event it was scheduled with.
    pub scheduled_event_id: EventId,
    /// Event it was started with.
    pub started_event_id: EventId,
    /// Attempt of the token.
    pub attempt: i32,
    /// Why.
    pub cause: WorkflowTaskFailedCause,
    /// The failure.
    pub failure: Option<Failure>,
    /// The identity of the worker that failed it.
    pub identity: String,
    /// The worker's binary.
    pub binary_checksum: String,
}

impl Decide for FailWorkflowTask {
    fn decide(self, decision: &mut Decision<'_>) -> Result<(), Refusal> {
        let token = Token {
            scheduled_event_id: self.scheduled_event_id,
            started_event_id: self.started_event_id,
            attempt: self.attempt,
        };
        token.check(decision.ms)?;
        let failed = Failed {
            cause: self.cause,
            failure: self.failure,
            identity: self.identity,
            binary_checksum: self.binary_checksum,
        };
        fail(decision, failed)
    }
}

/// Fails the started workflow task and schedules the next one.
pub(super) fn fail(decision: &mut Decision<'_>, failed: Failed) -> Result<(), Refusal> {
    let cause = failed.cause;
    if cause == WorkflowTaskFailedCause::GrpcMessageTooLarge {
        // Trying again would send the same message. The task fails with the run's end, whatever its own cause.
        let reason = "GrpcMessageTooLarge".to_owned();
        return close::terminate(decision, reason, None, SERVER.to_owned());
    }
    end_attempt(decision, failed)?;
    decision.flush_and_reschedule()
}

/// Forgets the sticky queue. A task already scheduled there stays there, but is dispatched again:
/// matching drops the tasks of a worker that has shut down, and then sends this request.
#[derive(Clone, Copy, Debug)]
pub struct ResetSticky;

impl Decide for ResetSticky {
    fn decide(self, decision: &mut Decision<'_>) -> Result<(), Refusal> {
        let info = &mut decision.ms.execution_info.0;
        let waits_there = info.workflow_task.as_ref().is_some_and(|t| t.sticky);
        if info.sticky.is_some() && !waits_there {
            info.sticky = None;
            decision.change();
        }
        if waits_there && !decision.ms.has_started_workflow_task() {
            // If this dispatch is lost, the schedule-to-start timeout still moves the task.
            decision.add_workflow_task();
            decision.change_in_memory();
        }
        Ok(())
    }
}

/// Moves a workflow task that waits for a stopped worker to the normal queue. The task does not time
/// out, so history gets no event.
#[derive(Clone, Copy, Debug)]
pub struct MoveToNormalQueue {
    /// The task's scheduled event.
    pub scheduled_event_id: EventId,
}

impl Decide for MoveToNormalQueue {
    fn decide(self, decision: &mut Decision<'_>) -> Result<(), Refusal> {
        let info = &mut decision.ms.execution_info.0;
        let Some(task) = info.workflow_task.as_mut().filter(|task| {
            task.sticky
                && task.scheduled_event_id == self.scheduled_event_id
                && task.started_event_id == EventId::default()
        }) else {
            return Ok(());
        };
        task.sticky = false;
        task.task_queue.clone_from(&decision.ms.start.task_queue);
        // Storing the change turns a speculative task into a normal one, which dispatches it.
        let needs_dispatch = !task.speculative;
        info.sticky = None;
        decision.change();
        if needs_dispatch {
            decision.add_workflow_task();
        }
        Ok(())
    }
}

/// Reschedules a workflow task that was started under an earlier failover version, instead of
/// waiting for its timeout. Every request does that first, so this one adds nothing.
#[derive(Clone, Copy, Debug)]
pub struct TakeOverWorkflowTask;

impl Decide for TakeOverWorkflowTask {
    fn decide(self, _: &mut Decision<'_>) -> Result<(), Refusal> {
        Ok(())
    }
}

/// Reschedules a started workflow task that no worker has received. The next attempt is a first one,
/// because no worker is at fault.
#[derive(Clone, Copy, Debug)]
pub struct WithdrawWorkflowTaskStart {
    /// Identifies the start. Event ids do not, because tasks outside history reuse them.
    pub started_time: Timestamp,
}

impl Decide for WithdrawWorkflowTaskStart {
    fn decide(self, decision: &mut Decision<'_>) -> Result<(), Refusal> {
        let task = decision.ms.execution_info.workflow_task.as_ref();
        if task.is_none_or(|task| task.started_time != self.started_time) {
            return Err(Refusal::WorkflowTaskNotFound);
        }
        fail(
            decision,
            Failed::by_server(WorkflowTaskFailedCause::FailoverCloseCommand),
        )
    }
}

/// Releases the first workflow task of a child whose parent has recorded its start.
#[derive(Clone, Copy, Debug)]
pub struct ScheduleFirstWorkflowTask;

impl Decide for ScheduleFirstWorkflowTask {
    fn decide(self, decision: &mut Decision<'_>) -> Result<(), Refusal> {
        let ms = &decision.ms;
        let waits_for_time = ms.start.execution_time > ms.start.start_time;
        if ms.execution_info.first_workflow_task_scheduled || waits_for_time {
            return Ok(());
        }
        decision.add_workflow_task_scheduled_event().map(|_| ())
    }
}

/// Schedules a workflow task although the run has no new events, so that a worker replays it.
#[derive(Clone, Copy, Debug)]
pub struct RequestWorkflowTask;

impl Decide for RequestWorkflowTask {
    fn decide(self, decision: &mut Decision<'_>) -> Result<(), Refusal> {
        decision.schedule_workflow_task()
    }
}

/// Gives buffered events their place in history, at the price of the workflow task in flight: before a planned failover
/// other clusters have to get them. The next attempt is a first one, since the worker is not at fault.
#[derive(Clone, Copy, Debug)]
pub struct FlushBufferedEvents;

impl Decide for FlushBufferedEvents {
    fn decide(self, decision: &mut Decision<'_>) -> Result<(), Refusal> {
        if decision.ms.buffered.is_empty() {
            return Ok(());
        }
        fail_in_flight(decision, WorkflowTaskFailedCause::FailoverCloseCommand)?;
        decision.flush_and_reschedule()
    }
}
