//! Scheduling and starting a workflow task, and the events of attempts that history does not hold.

use proto_ids::EventId;
use proto_messages::{
    temporal::api::{
        enums::v1::{EventType, TaskQueueKind},
        history::v1::{
            HistoryEvent, WorkflowTaskScheduledEventAttributes, WorkflowTaskStartedEventAttributes,
        },
        taskqueue::v1::TaskQueue,
    },
    time::{duration_to_proto, to_proto},
};

use super::WorkflowTask;
use crate::{MutableState, Refusal, decision::Decision, event::Attributes, task::TaskKind};

impl Decision<'_> {
    /// Schedules a workflow task unless one is pending or the run still waits for its first.
    pub(crate) fn schedule_workflow_task(&mut self) -> Result<(), Refusal> {
        if !self.ms.may_schedule_workflow_task() {
            return Ok(());
        }
        self.add_workflow_task_scheduled_event().map(|_| ())
    }

    /// [`Self::schedule_workflow_task`] for what a run is told even while its start is delayed.
    pub(crate) fn schedule_workflow_task_despite_delay(&mut self) -> Result<(), Refusal> {
        let (start, info) = (&self.ms.start, &self.ms.execution_info);
        let is_delayed =
            !info.first_workflow_task_scheduled && start.execution_time > start.start_time;
        let is_free = info.workflow_task.is_none() && info.pause.is_none();
        if is_delayed && is_free && self.ms.has_worker() {
            return self.add_workflow_task_scheduled_event().map(|_| ());
        }
        self.schedule_workflow_task()
    }

    /// Schedules a first attempt, whatever was pending.
    pub(crate) fn add_workflow_task_scheduled_event(&mut self) -> Result<EventId, Refusal> {
        self.write(Attributes::WorkflowTaskScheduledEventAttributes(
            WorkflowTaskScheduledEventAttributes {
                task_queue: Some(self.ms.workflow_task_queue()),
                start_to_close_timeout: Some(duration_to_proto(self.ms.start.task_timeout)),
                attempt: 1,
            },
        ))
    }

    /// After a workflow task ended badly: what waited is written, and then the next task is a first attempt;
    /// with nothing new, it is the next attempt of the same.
    pub(crate) fn flush_and_reschedule(&mut self) -> Result<(), Refusal> {
        if self.flush_buffered_events() {
            self.ms.execution_info.0.workflow_task = None;
        }
        self.schedule_workflow_task()
    }

    /// Starts the scheduled workflow task. Its started event opens a batch of its own.
    pub(crate) fn start_workflow_task(
        &mut self,
        request_id: &str,
        identity: &str,
    ) -> Result<(), Refusal> {
        let Some(task) = &self.ms.execution_info.workflow_task else {
            return Err(Refusal::WorkflowTaskNotFound);
        };
        let scheduled_event_id = task.scheduled_event_id.get();
        self.ms
            .announce_target_version(&self.ctx.limits.deployments);
        let suggest = self.ms.suggests_continue_as_new(self.ctx.limits);
        let attributes = WorkflowTaskStartedEventAttributes {
            scheduled_event_id,
            identity: identity.to_owned(),
            request_id: request_id.to_owned(),
            suggest_continue_as_new: !suggest.is_empty(),
            suggest_continue_as_new_reasons: suggest.into_vec(),
            history_size_bytes: self.ms.execution_info.history_size,
            target_worker_deployment_version_changed: self.ms.announced_target().is_some(),
            ..Default::default()
        };
        self.end_batch();
        self.write(Attributes::WorkflowTaskStartedEventAttributes(attributes))
            .map(|_| ())
    }

    /// Adds the dispatch of the pending workflow task, for attempts that have no events.
    pub(super) fn add_workflow_task(&mut self) {
        let Some(task) = &self.ms.execution_info.workflow_task else {
            return;
        };
        let (scheduled_event_id, attempt) = (task.scheduled_event_id, task.attempt);
        self.add_task(
            None,
            TaskKind::WorkflowTask {
                scheduled_event_id,
                attempt,
            },
        );
    }
}

impl MutableState {
    /// Whether none is pending, and the run does not wait for its first any more.
    pub(super) fn may_schedule_workflow_task(&self) -> bool {
        let info = &self.execution_info;
        let may_begin = info.first_workflow_task_scheduled && info.pause.is_none();
        self.is_running() && info.workflow_task.is_none() && may_begin
    }

    /// Whether a worker holds the workflow task.
    pub fn has_started_workflow_task(&self) -> bool {
        self.execution_info
            .workflow_task
            .as_ref()
            .is_some_and(|t| t.started_event_id != EventId::default())
    }

    /// The queue the next workflow task goes to.
    pub(super) fn workflow_task_queue(&self) -> TaskQueue {
        match &self.execution_info.sticky {
            Some(sticky) => TaskQueue {
                name: sticky.task_queue.clone(),
                kind: TaskQueueKind::Sticky.into(),
                normal_name: self.start.task_queue.clone(),
            },
            None => TaskQueue {
                name: self.start.task_queue.clone(),
                kind: TaskQueueKind::Normal.into(),
                normal_name: String::new(),
            },
        }
    }

    /// The two events a started attempt after the first, or a speculative one, would have: history does not hold them.
    pub fn transient_events(&self) -> Vec<HistoryEvent> {
        let Some(task) = self
            .execution_info
            .workflow_task
            .as_ref()
            .filter(|t| t.is_outside_history())
        else {
            return Vec::new();
        };
        let mut events = vec![task.scheduled_event(self.workflow_task_queue())];
        if task.started_event_id != EventId::default() {
            events.push(task.started_event(self, task.scheduled_event_id));
        }
        events
    }
}

impl WorkflowTask {
    /// Whether history does not hold its scheduled and started events (yet).
    pub(crate) fn is_outside_history(&self) -> bool {
        self.attempt > 1 || self.speculative
    }

    /// The scheduled event of this attempt.
    pub(super) fn scheduled_event(&self, task_queue: TaskQueue) -> HistoryEvent {
        let attributes = WorkflowTaskScheduledEventAttributes {
            task_queue: Some(task_queue),
            start_to_close_timeout: Some(duration_to_proto(self.timeout)),
            attempt: self.attempt,
        };
        HistoryEvent {
            event_id: self.scheduled_event_id.get(),
            event_time: Some(to_proto(self.scheduled_time)),
            event_type: EventType::WorkflowTaskScheduled.into(),
            version: self.version.get(),
            attributes: Some(Attributes::WorkflowTaskScheduledEventAttributes(attributes)),
            ..Default::default()
        }
    }

    /// The started event of this attempt.
    pub(super) fn started_event(
        &self,
        ms: &MutableState,
        scheduled_event_id: EventId,
    ) -> HistoryEvent {
        let attributes = WorkflowTaskStartedEventAttributes {
            scheduled_event_id: scheduled_event_id.get(),
            identity: self.identity.clone(),
            request_id: self.request_id.clone(),
            suggest_continue_as_new: self.suggest_continue_as_new,
            suggest_continue_as_new_reasons: self.suggest_continue_as_new_reasons.clone(),
            history_size_bytes: self.history_size,
            target_worker_deployment_version_changed: ms.announced_target().is_some(),
            ..Default::default()
        };
        HistoryEvent {
            event_id: self.started_event_id.get(),
            event_time: Some(to_proto(self.started_time)),
            event_type: EventType::WorkflowTaskStarted.into(),
            version: self.version.get(),
            attributes: Some(Attributes::WorkflowTaskStartedEventAttributes(attributes)),
            ..Default::default()
        }
    }
}
