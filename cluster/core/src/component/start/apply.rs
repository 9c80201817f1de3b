//! The first event: what never changes afterwards, and the timers over the whole run.

use std::time::Duration;

use prost::Message;
use proto_ids::{EventId, RunId, RunKey, Timestamp};
use proto_messages::{
    schedule::TASK_QUEUE,
    temporal::api::{
        common::v1::Payloads,
        enums::v1::WorkflowExecutionStatus,
        history::v1::{HistoryEvent, WorkflowExecutionStartedEventAttributes},
        workflow::v1::ResetPoints,
    },
    time::{duration_from_proto, from_proto, to_proto},
};

use super::{Carried, Parent, StartInfo};
use crate::{
    MutableState,
    apply::Scope,
    event::{Attributes, corrupt, event_time},
    limits::COPIED_BYTES_MAX,
    task::TaskKind,
    transition::Corrupt,
};

pub(super) fn apply(
    ms: &mut MutableState,
    event: &HistoryEvent,
    attributes: &Attributes,
    scope: &mut Scope<'_>,
) -> Result<(), Corrupt> {
    use Attributes as A;
    if let A::WorkflowExecutionStartedEventAttributes(a) = attributes {
        ms.started(event, a, scope)?;
    }
    Ok(())
}

/// Workers read the input from history, so the state copies a large one only if the server reads it:
/// to start the next run, or to execute a batch job or a standalone activity.
fn copied_input(key: &RunKey, a: &WorkflowExecutionStartedEventAttributes) -> Option<Payloads> {
    let input = a.input.as_ref()?;
    let may_repeat = a.retry_policy.is_some() || !a.cron_schedule.is_empty();
    let is_run_by_server = key.workflow_id.activity_id().is_some()
        || a.task_queue.as_ref().is_some_and(|q| q.name == TASK_QUEUE);
    (may_repeat || is_run_by_server || input.encoded_len() <= COPIED_BYTES_MAX)
        .then(|| input.clone())
}

impl MutableState {
    fn started(
        &mut self,
        event: &HistoryEvent,
        a: &WorkflowExecutionStartedEventAttributes,
        scope: &mut Scope<'_>,
    ) -> Result<(), Corrupt> {
        if event.event_id != 1 {
            return Err(corrupt(event, "a run starts with its first event only"));
        }
        let at = self.begin_clock(event, a, scope);
        let backoff = duration_from_proto(a.first_workflow_task_backoff.as_ref());
        let own = |id: &str| {
            if id.is_empty() {
                self.key.run_id.clone()
            } else {
                RunId::new(id)
            }
        };
        let expiration = a.workflow_execution_expiration_time.as_ref();
        let expiration = self.own_time(expiration.map(from_proto).unwrap_or_default());
        let goes_on = a.retry_policy.is_some() || !a.cron_schedule.is_empty();
        self.start.0 = StartInfo {
            workflow_type: a.workflow_type.clone().unwrap_or_default(),
            task_queue: a
                .task_queue
                .as_ref()
                .map(|q| q.name.clone())
                .unwrap_or_default(),
            input: copied_input(&self.key, a),
            header: a.header.clone(),
            start_time: at,
            execution_time: at.plus(backoff),
            execution_timeout: duration_from_proto(a.workflow_execution_timeout.as_ref()),
            execution_expiration: expiration,
            run_timeout: duration_from_proto(a.workflow_run_timeout.as_ref()),
            task_timeout: duration_from_proto(a.workflow_task_timeout.as_ref()),
            parent: parent_of(a),
            root: a.root_workflow_execution.clone(),
            // The request id is not part of the event; a live start adds it afterwards.
            request_id: String::new(),
            identity: a.identity.clone(),
            first_run_id: own(&a.first_execution_run_id),
            original_run_id: own(&a.original_execution_run_id),
            continued_run_id: RunId::new(&a.continued_execution_run_id),
            retry_policy: a.retry_policy.clone(),
            attempt: a.attempt.max(1),
            retry_expiration: expiration,
            cron_schedule: a.cron_schedule.clone(),
            continued_failure: a.continued_failure.clone(),
            last_completion_result: a.last_completion_result.clone(),
            user_metadata: event.user_metadata.clone(),
            priority: a.priority.clone(),
            nexus_context: a
                .propagated_nexus_serialization_context
                .clone()
                .map(Box::new),
            carried: goes_on.then(|| Carried {
                memo: a.memo.clone(),
                search_attributes: a.search_attributes.clone(),
            }),
            clock: event.task_id,
            previous_run_id: None,
            base: None,
        };
        self.execution_info.0.status = WorkflowExecutionStatus::Running;
        self.execution_info.0.workflow_task_attempt = 1;
        self.execution_info.0.memo = a.memo.clone();
        self.execution_info.0.search_attributes = a.search_attributes.clone();
        self.execution_info.0.reset_points =
            earlier_reset_points(a, event_time(event), scope.limits.retention);
        scope.applied.delta.start = true;
        scope.now(event, TaskKind::Visibility);
        if let Some((at, kind)) = self.run_deadline() {
            scope.at(event, at, kind);
        }
        if !backoff.is_zero() {
            scope.at(event, self.start.execution_time, TaskKind::WorkflowBackoff);
        }
        if let Some(at) = self.orphan_check(scope.limits) {
            scope.at(event, at, TaskKind::WorkflowBackoff);
        }
        self.begin_versioning(a);
        self.add_callbacks(event, "", &a.completion_callbacks, scope);
        self.schedule_started(event, a, scope);
        self.batch_started(event, a, scope);
        Ok(())
    }
}

/// The points of the runs before this one, until their histories are deleted. The run that this one continues has just closed.
pub(super) fn earlier_reset_points(
    a: &WorkflowExecutionStartedEventAttributes,
    at: Timestamp,
    retention: Duration,
) -> Option<ResetPoints> {
    let mut earlier = a.prev_auto_reset_points.clone()?;
    earlier.points.retain(|point| {
        let expires = point.expire_time.as_ref().map(from_proto);
        expires.is_none_or(|expires| expires >= at)
    });
    for point in &mut earlier.points {
        if point.run_id == a.continued_execution_run_id {
            point.expire_time = Some(to_proto(at.plus(retention)));
        }
    }
    Some(earlier)
}

fn parent_of(a: &WorkflowExecutionStartedEventAttributes) -> Option<Parent> {
    let execution = a.parent_workflow_execution.as_ref()?;
    Some(Parent {
        key: RunKey::new(
            a.parent_workflow_namespace_id.as_str(),
            execution.workflow_id.as_str(),
            execution.run_id.as_str(),
        ),
        namespace: a.parent_workflow_namespace.clone(),
        initiated_event_id: EventId::new(a.parent_initiated_event_id),
        initiated_event_version: a.parent_initiated_event_version,
        root: a.root_workflow_execution.clone(),
    })
}
