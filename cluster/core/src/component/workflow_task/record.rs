//! The stored form of the workflow task and of the sticky queue: `proto/internal/meridian/record/v1/workflow_task.proto`.

// State may gain a field before its record does; a test names every field and fails to compile then.
#![allow(clippy::needless_update)]

use proto_ids::{EventId, FailoverVersion, Timestamp};
use proto_messages::meridian::record::v1 as stored;

use super::{Sticky, WorkflowTask};
use crate::{
    CacheEpoch,
    record::{nanos, read_nanos},
};

pub(crate) fn sticky(s: &Sticky) -> stored::StickyTaskQueue {
    stored::StickyTaskQueue {
        task_queue: s.task_queue.clone(),
        schedule_to_start_timeout: nanos(s.schedule_to_start_timeout),
        cache_epoch: s.cache_epoch.get(),
    }
}

pub(crate) fn read_sticky(s: stored::StickyTaskQueue) -> Sticky {
    Sticky {
        task_queue: s.task_queue,
        schedule_to_start_timeout: read_nanos(s.schedule_to_start_timeout),
        cache_epoch: CacheEpoch::new(s.cache_epoch),
        ..Sticky::default()
    }
}

pub(crate) fn workflow_task(s: &WorkflowTask) -> stored::WorkflowTask {
    stored::WorkflowTask {
        version: s.version.get(),
        scheduled_event_id: s.scheduled_event_id.get(),
        started_event_id: s.started_event_id.get(),
        request_id: s.request_id.clone(),
        attempt: s.attempt,
        timeout: nanos(s.timeout),
        scheduled_time: s.scheduled_time.nanos(),
        started_time: s.started_time.nanos(),
        original_scheduled_time: s.original_scheduled_time.nanos(),
        task_queue: s.task_queue.clone(),
        sticky: s.sticky,
        identity: s.identity.clone(),
        suggest_continue_as_new: s.suggest_continue_as_new,
        suggest_continue_as_new_reasons: s.suggest_continue_as_new_reasons.clone(),
        history_size: s.history_size,
    }
}

pub(crate) fn read_workflow_task(s: stored::WorkflowTask) -> WorkflowTask {
    WorkflowTask {
        version: FailoverVersion::new(s.version),
        scheduled_event_id: EventId::new(s.scheduled_event_id),
        started_event_id: EventId::new(s.started_event_id),
        request_id: s.request_id,
        attempt: s.attempt,
        timeout: read_nanos(s.timeout),
        scheduled_time: Timestamp::from_nanos(s.scheduled_time),
        started_time: Timestamp::from_nanos(s.started_time),
        original_scheduled_time: Timestamp::from_nanos(s.original_scheduled_time),
        task_queue: s.task_queue,
        sticky: s.sticky,
        identity: s.identity,
        suggest_continue_as_new: s.suggest_continue_as_new,
        suggest_continue_as_new_reasons: s.suggest_continue_as_new_reasons,
        history_size: s.history_size,
        ..WorkflowTask::default()
    }
}
