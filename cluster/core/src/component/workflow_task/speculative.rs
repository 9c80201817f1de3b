//! Speculative workflow tasks. One is scheduled when something in memory has to reach the worker, and it lives in
//! memory itself: a worker that has nothing to add leaves neither an event nor a write behind. Whatever is written
//! while one is pending gives it its events first; from then on it is a workflow task like any other.

use std::time::Duration;

use proto_ids::EventId;
use proto_messages::temporal::api::{
    protocol::v1::Message, workflowservice::v1::RespondWorkflowTaskCompletedRequest,
};

use super::WorkflowTask;
use crate::{
    MutableState, Refusal,
    decision::Decision,
    message::body_type,
    task::{TaskKind, Timeout},
};

/// How long one may wait on the normal queue. No stored task brings back what matching loses, so it is followed by
/// one that is stored after that time.
const SCHEDULE_TO_START: Duration = Duration::from_secs(5);

/// Most events that are sent to a worker again because the speculative workflow task that carried them was dropped.
const EVENTS_RESENT_MAX: i64 = 10;

/// The type of the one message that no event tells of.
const REJECTION: &str = "temporal.api.update.v1.Rejection";

impl Decision<'_> {
    /// Schedules a speculative workflow task unless one is pending. It does not wait for a delay of the run's first; only a
    /// child waits until its parent has recorded the start.
    pub(crate) fn schedule_speculative_workflow_task(&mut self) {
        let (ms, start) = (&self.ms, &self.ms.start);
        let is_delayed = start.execution_time > start.start_time;
        let info = &ms.execution_info;
        let may_begin = info.first_workflow_task_scheduled || is_delayed;
        if !ms.is_running() || info.workflow_task.is_some() || !may_begin || ms.is_paused() {
            return;
        }
        let (now, version) = (self.now(), self.version());
        let scheduled_event_id = self.ms.execution_info.next_event_id;
        self.ms.new_workflow_task(WorkflowTask {
            version,
            scheduled_event_id,
            attempt: 1,
            timeout: self.ms.start.task_timeout,
            scheduled_time: now,
            original_scheduled_time: now,
            speculative: true,
            ..Default::default()
        });
        self.add_workflow_task();
        let at = self.ms.sticky_deadline();
        let kind = TaskKind::WorkflowTaskTimeout {
            scheduled_event_id,
            attempt: 1,
            timeout: Timeout::ScheduleToStart,
        };
        self.add_task(Some(at.unwrap_or(now.plus(SCHEDULE_TO_START))), kind);
        self.change_in_memory();
    }

    /// Writes the events of a workflow task that was speculative until now.
    pub(crate) fn write_speculative(&mut self) -> Result<(), Refusal> {
        let task = self.ms.execution_info.workflow_task.clone();
        let Some(task) = task.filter(|t| t.speculative) else {
            return Ok(());
        };
        let mut scheduled = task.scheduled_event(self.ms.workflow_task_queue());
        scheduled.version = self.version().get();
        let id = self.write_event(scheduled)?;
        if task.started_event_id != EventId::default() {
            let mut started = task.started_event(self.ms, id);
            started.version = self.version().get();
            self.write_event(started)?;
        }
        Ok(())
    }

    /// Drops a speculative workflow task as if it had never been.
    pub(crate) fn drop_speculative(&mut self) {
        if self.ms.drop_speculative() {
            self.forget_speculative();
        }
    }
}

impl MutableState {
    /// The workflow task, if it is one that is stored.
    pub(crate) fn stored_workflow_task(&self) -> Option<&WorkflowTask> {
        let task = self.execution_info.workflow_task.as_ref();
        task.filter(|t| !t.speculative)
    }

    /// Whether the pending workflow task is speculative.
    pub(crate) fn has_speculative_workflow_task(&self) -> bool {
        let task = self.execution_info.workflow_task.as_ref();
        task.is_some_and(|t| t.speculative)
    }

    /// Forgets a speculative workflow task; false when there is none.
    pub(crate) fn drop_speculative(&mut self) -> bool {
        let dropped = self.has_speculative_workflow_task();
        if dropped {
            self.execution_info.0.workflow_task = None;
        }
        dropped
    }
}

/// Whether nothing of a speculative workflow task is worth keeping: the worker only refused what it was asked.
pub(super) fn is_discardable(
    ms: &MutableState,
    request: &RespondWorkflowTaskCompletedRequest,
) -> bool {
    let resends = request
        .capabilities
        .as_ref()
        .is_some_and(|c| c.discard_speculative_workflow_task_with_events);
    // After the last completed task come its started and its completed event.
    let info = &ms.execution_info;
    let new = info.next_event_id.get() - info.last_completed_started_event_id.get() - 2;
    ms.has_speculative_workflow_task()
        && request.commands.is_empty()
        && !request.force_create_new_workflow_task
        && new <= if resends { EVENTS_RESENT_MAX } else { 0 }
        && request.messages.iter().all(is_rejection)
}

fn is_rejection(message: &Message) -> bool {
    message
        .body
        .as_ref()
        .is_some_and(|body| body_type(&body.type_url) == REJECTION)
}
