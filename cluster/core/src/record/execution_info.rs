//! The stored form of the small state that most decisions change, and of the branches of the history:
//! `proto/internal/meridian/record/v1/execution_info.proto`.

// State may gain a field before its record does; a test names every field and fails to compile then.
#![allow(clippy::needless_update)]

use prost::Message;
use proto_ids::{EventId, FailoverVersion, RunId, Timestamp};
use proto_messages::{
    meridian::record::v1 as stored, temporal::api::enums::v1::WorkflowExecutionStatus,
};

use super::{RecordError, decode_message};
use crate::{
    BranchToken, MutableState, VersionHistories, VersionHistory, VersionItem,
    component::{
        activity::{pause, read_pause},
        buffer::Row,
        workflow_task::{Problems, read_sticky, read_workflow_task, sticky, workflow_task},
    },
    mutable_state::{ExecutionInfo, TransitionHistory},
    version::BranchAncestor,
};

pub(super) fn encode(w: &MutableState) -> Vec<u8> {
    let h = &w.execution_info;
    let stored = stored::ExecutionInfo {
        status: h.status as i32,
        zombie: h.zombie,
        next_event_id: h.next_event_id.get(),
        last_completed_started_event_id: h.last_completed_started_event_id.get(),
        history_size: h.history_size,
        external_payload_count: h.external_payloads.count,
        external_payload_bytes: h.external_payloads.bytes,
        state_transition_count: h.state_transition_count,
        last_update_time: h.last_update_time.nanos(),
        close_time: h.close_time.nanos(),
        close_event_id: h.close_event_id.get(),
        close_batch_first_event_id: h.close_batch_first_event_id.get(),
        new_run_id: h.new_run_id.to_string(),
        workflow_task: w.stored_workflow_task().map(workflow_task),
        first_workflow_task_scheduled: h.first_workflow_task_scheduled,
        sticky: h.sticky.as_ref().map(sticky),
        cancel_request: h.cancel_request.clone(),
        memo: h.memo.clone(),
        search_attributes: h.search_attributes.clone(),
        reset_points: h.reset_points.clone(),
        signal_count: h.signal_count,
        workflow_task_attempt: h.workflow_task_attempt,
        most_recent_build_id: h.most_recent_build_id.clone(),
        build_ids: h.build_ids.clone(),
        unversioned_deployment: h.unversioned_deployment.clone(),
        reapplied: h.reapplied.iter().map(reapplied).collect(),
        reset_run_id: h.reset_run_id.to_string(),
        sdk_name: h.sdk_name.clone(),
        sdk_version: h.sdk_version.clone(),
        workflow_task_heartbeat_since: h.workflow_task_heartbeat_since.nanos(),
        close_attempted: h.close_attempted,
        has_foreign_state: h.has_foreign_state,
        ended_by_conflict: h.ended_by_conflict,
        repair_time: h.repair_time.nanos(),
        remote_buffer: h.remote_buffer.events_in(Row::SHARED).to_vec(),
        deletion_version: h.deletion_version.get(),
        deletion_time: h.deletion_time.map(Timestamp::nanos),
        kept_version: h.kept_version.get(),
        receipts: h.receipts.clone(),
        last_running_clock: h.last_running_clock,
        pause: h.pause.as_ref().map(pause),
        failed_workflow_tasks: h.workflow_task_problems.attempts as u64,
        reported_problems: h.workflow_task_problems.told.clone(),
        versioning: h.versioning.clone(),
        task_versioning: h.task_versioning.clone(),
        versions: Some(versions(&w.versions)),
        transitions: w.transitions.to_record(),
    };
    stored.encode_to_vec()
}

pub(super) fn decode(
    data: &[u8],
) -> Result<(ExecutionInfo, VersionHistories, TransitionHistory), RecordError> {
    let h: stored::ExecutionInfo = decode_message("execution info", data)?;
    let status = WorkflowExecutionStatus::try_from(h.status)
        .map_err(|_| RecordError::Unknown("status", h.status.to_string()))?;
    let versions = read_versions(h.versions.unwrap_or_default())?;
    let execution_info = ExecutionInfo {
        status,
        zombie: h.zombie,
        next_event_id: EventId::new(h.next_event_id),
        last_completed_started_event_id: EventId::new(h.last_completed_started_event_id),
        history_size: h.history_size,
        external_payloads: proto_messages::ExternalPayloads {
            count: h.external_payload_count,
            bytes: h.external_payload_bytes,
        },
        state_transition_count: h.state_transition_count,
        last_update_time: Timestamp::from_nanos(h.last_update_time),
        close_time: Timestamp::from_nanos(h.close_time),
        close_event_id: EventId::new(h.close_event_id),
        close_batch_first_event_id: EventId::new(h.close_batch_first_event_id),
        new_run_id: h.new_run_id.into(),
        workflow_task: h.workflow_task.map(read_workflow_task),
        first_workflow_task_scheduled: h.first_workflow_task_scheduled,
        sticky: h.sticky.map(read_sticky),
        cancel_request: h.cancel_request,
        memo: h.memo,
        search_attributes: h.search_attributes,
        reset_points: h.reset_points,
        signal_count: h.signal_count,
        workflow_task_attempt: h.workflow_task_attempt,
        most_recent_build_id: h.most_recent_build_id,
        build_ids: h.build_ids,
        unversioned_deployment: h.unversioned_deployment,
        reapplied: h.reapplied.into_iter().map(read_reapplied).collect(),
        reset_run_id: h.reset_run_id.into(),
        sdk_name: h.sdk_name,
        sdk_version: h.sdk_version,
        workflow_task_heartbeat_since: Timestamp::from_nanos(h.workflow_task_heartbeat_since),
        close_attempted: h.close_attempted,
        has_foreign_state: h.has_foreign_state,
        ended_by_conflict: h.ended_by_conflict,
        repair_time: Timestamp::from_nanos(h.repair_time),
        remote_buffer: h.remote_buffer.into_iter().collect(),
        deletion_version: FailoverVersion::new(h.deletion_version),
        deletion_time: h.deletion_time.map(Timestamp::from_nanos),
        kept_version: FailoverVersion::new(h.kept_version),
        receipts: h.receipts,
        last_running_clock: h.last_running_clock,
        pause: h.pause.map(read_pause),
        versioning: h.versioning,
        task_versioning: h.task_versioning,
        workflow_task_problems: Problems {
            attempts: h.failed_workflow_tasks as usize,
            told: h.reported_problems,
        },
        ..ExecutionInfo::default()
    };
    let transitions = TransitionHistory::from_record(h.transitions);
    Ok((execution_info, versions, transitions))
}

fn reapplied(r: &(RunId, i64, i64)) -> stored::ReappliedEvent {
    stored::ReappliedEvent {
        run_id: r.0.to_string(),
        event_id: r.1,
        version: r.2,
    }
}

fn read_reapplied(r: stored::ReappliedEvent) -> (RunId, i64, i64) {
    (r.run_id.into(), r.event_id, r.version)
}

fn versions(from: &VersionHistories) -> stored::VersionHistories {
    let branch = |h: &VersionHistory| stored::VersionHistory {
        tree_id: h.branch.tree_id.clone(),
        branch_id: h.branch.branch_id.clone(),
        ancestors: h
            .branch
            .ancestors
            .iter()
            .map(|a| stored::BranchAncestor {
                branch_id: a.branch_id.clone(),
                begin: a.begin.get(),
                end: a.end.get(),
            })
            .collect(),
        items: h
            .items
            .iter()
            .map(|i| stored::VersionHistoryItem {
                event_id: i.event_id.get(),
                version: i.version.get(),
            })
            .collect(),
        digest: h
            .digest
            .map(|d| d.as_bytes().to_vec().into())
            .unwrap_or_default(),
    };
    stored::VersionHistories {
        current: from.current as u32,
        branches: from.histories.iter().map(branch).collect(),
    }
}

fn read_versions(from: stored::VersionHistories) -> Result<VersionHistories, RecordError> {
    let histories: Vec<_> = from
        .branches
        .into_iter()
        .map(|b| VersionHistory {
            digest: crate::BranchDigest::from_bytes(&b.digest),
            branch: BranchToken {
                tree_id: b.tree_id,
                branch_id: b.branch_id,
                ancestors: b
                    .ancestors
                    .into_iter()
                    .map(|a| BranchAncestor {
                        branch_id: a.branch_id,
                        begin: EventId::new(a.begin),
                        end: EventId::new(a.end),
                    })
                    .collect(),
            },
            items: b
                .items
                .into_iter()
                .map(|i| VersionItem {
                    event_id: EventId::new(i.event_id),
                    version: FailoverVersion::new(i.version),
                })
                .collect(),
        })
        .collect();
    let current = from.current as usize;
    if current >= histories.len().max(1) {
        return Err(RecordError::Unknown("current branch", current.to_string()));
    }
    Ok(VersionHistories { current, histories })
}
