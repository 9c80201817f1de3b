//! The stored form of what the first event fixed: `proto/internal/meridian/record/v1/start.proto`.

// State may gain a field before its record does; a test names every field and fails to compile then.
#![allow(clippy::needless_update)]

use prost::Message;
use proto_ids::{EventId, RunKey, Timestamp};
use proto_messages::meridian::record::v1 as stored;

use super::{BaseRun, Carried, Parent, StartInfo};
use crate::{
    VersionItem,
    record::{RecordError, decode_message, nanos, read_nanos},
};

pub(crate) fn encode(s: &StartInfo) -> Vec<u8> {
    let stored = stored::Start {
        workflow_type: Some(s.workflow_type.clone()),
        task_queue: s.task_queue.clone(),
        input: s.input.clone(),
        header: s.header.clone(),
        start_time: s.start_time.nanos(),
        execution_time: s.execution_time.nanos(),
        execution_timeout: nanos(s.execution_timeout),
        execution_expiration: s.execution_expiration.nanos(),
        run_timeout: nanos(s.run_timeout),
        task_timeout: nanos(s.task_timeout),
        parent: s.parent.as_ref().map(parent),
        root: s.root.clone(),
        request_id: s.request_id.clone(),
        identity: s.identity.clone(),
        first_run_id: s.first_run_id.to_string(),
        original_run_id: s.original_run_id.to_string(),
        continued_run_id: s.continued_run_id.to_string(),
        retry_policy: s.retry_policy.clone(),
        attempt: s.attempt,
        retry_expiration: s.retry_expiration.nanos(),
        cron_schedule: s.cron_schedule.clone(),
        continued_failure: s.continued_failure.clone(),
        last_completion_result: s.last_completion_result.clone(),
        user_metadata: s.user_metadata.clone(),
        priority: s.priority.clone(),
        nexus_context: s.nexus_context.as_deref().cloned(),
        carried: s.carried.as_ref().map(|c| stored::Carried {
            memo: c.memo.clone(),
            search_attributes: c.search_attributes.clone(),
        }),
        clock: s.clock,
        previous_run_id: s.previous_run_id.clone().unwrap_or_default().into(),
        base: s.base.as_ref().map(|base| stored::BaseRun {
            run_id: base.run_id.to_string(),
            event_id: base.last_shared.event_id.get(),
            version: base.last_shared.version.get(),
        }),
    };
    stored.encode_to_vec()
}

pub(crate) fn decode(data: &[u8]) -> Result<StartInfo, RecordError> {
    let s: stored::Start = decode_message("start part", data)?;
    Ok(StartInfo {
        workflow_type: s.workflow_type.unwrap_or_default(),
        task_queue: s.task_queue,
        input: s.input,
        header: s.header,
        start_time: Timestamp::from_nanos(s.start_time),
        execution_time: Timestamp::from_nanos(s.execution_time),
        execution_timeout: read_nanos(s.execution_timeout),
        execution_expiration: Timestamp::from_nanos(s.execution_expiration),
        run_timeout: read_nanos(s.run_timeout),
        task_timeout: read_nanos(s.task_timeout),
        parent: s.parent.map(read_parent),
        root: s.root,
        request_id: s.request_id,
        identity: s.identity,
        first_run_id: s.first_run_id.into(),
        original_run_id: s.original_run_id.into(),
        continued_run_id: s.continued_run_id.into(),
        retry_policy: s.retry_policy,
        attempt: s.attempt,
        retry_expiration: Timestamp::from_nanos(s.retry_expiration),
        cron_schedule: s.cron_schedule,
        continued_failure: s.continued_failure,
        last_completion_result: s.last_completion_result,
        user_metadata: s.user_metadata,
        priority: s.priority,
        nexus_context: s.nexus_context.map(Box::new),
        carried: s.carried.map(|c| Carried {
            memo: c.memo,
            search_attributes: c.search_attributes,
        }),
        clock: s.clock,
        previous_run_id: (!s.previous_run_id.is_empty()).then(|| s.previous_run_id.into()),
        base: s.base.map(|base| BaseRun {
            run_id: base.run_id.into(),
            last_shared: VersionItem {
                event_id: base.event_id.into(),
                version: base.version.into(),
            },
        }),
        ..StartInfo::default()
    })
}

fn parent(p: &Parent) -> stored::Parent {
    stored::Parent {
        namespace_id: p.key.namespace_id.to_string(),
        workflow_id: p.key.workflow_id.to_string(),
        run_id: p.key.run_id.to_string(),
        namespace: p.namespace.clone(),
        initiated_event_id: p.initiated_event_id.get(),
        initiated_event_version: p.initiated_event_version,
        root: p.root.clone(),
    }
}

fn read_parent(p: stored::Parent) -> Parent {
    Parent {
        key: RunKey::new(p.namespace_id, p.workflow_id, p.run_id),
        namespace: p.namespace,
        initiated_event_id: EventId::new(p.initiated_event_id),
        initiated_event_version: p.initiated_event_version,
        root: p.root,
        ..Parent::default()
    }
}
