//! Keeps a child that its parent has recorded by the copy's time, although it started later.
//!
//! Histories are cut by the clocks of different hosts. The import therefore keeps the first event of
//! every child that started shortly after that time, and the activation asks its parent. A child that
//! is still missing afterwards was erased or deleted, and must not be started again.

use cluster_core::EventBatch;
use futures::{StreamExt, TryStreamExt, stream};
use proto_ids::Timestamp;
use proto_messages::{
    meridian::history::v1::DescribeWorkflowExecutionRequest,
    temporal::api::{
        common::v1::WorkflowExecution, history::v1::history_event::Attributes,
        workflowservice::v1 as public,
    },
};
use proto_replication::meridian::replication::v1::{
    ActivateRunsResponse, CopiedRunsRequest, ImportRunsRequest, LateChild, RecordKind, RunRecord,
};
use replication_backup_log::{READ_AHEAD, times};
use tonic::{Code, Status};

use super::cut::Cut;
use crate::{
    deps::BackupDeps,
    error::{Result, in_time},
};

const CHILDREN_AT_ONCE: usize = 16;

/// Keeps the first event of a run without kept events, if it may be such a child.
pub(super) fn keep_start(cut: &mut Cut, run_id: &str, at: Timestamp) {
    let Some(first) = cut.later.first() else {
        return;
    };
    let Some(Attributes::WorkflowExecutionStartedEventAttributes(a)) = &first.attributes else {
        return;
    };
    let time = times::from_wire(first.event_time);
    if a.parent_workflow_execution.is_some()
        && a.first_execution_run_id == run_id
        && at < time
        && time <= at.plus(READ_AHEAD)
    {
        cut.kept.push(EventBatch {
            events: vec![first.clone()],
        });
    }
}

/// Activates the children that their parents have recorded, and removes the others.
pub(super) async fn settle(
    deps: &BackupDeps,
    children: Vec<LateChild>,
) -> Result<Vec<ActivateRunsResponse>> {
    let children = Vec::from_iter(children.into_iter().map(|child| settle_one(deps, child)));
    stream::iter(children)
        .buffer_unordered(CHILDREN_AT_ONCE)
        .try_collect()
        .await
}

async fn settle_one(deps: &BackupDeps, late: LateChild) -> Result<ActivateRunsResponse> {
    let is_recorded = in_time(is_recorded(deps, &late)).await?;
    let child = late.child.unwrap_or_default();
    let shard_id = deps
        .shards
        .shard_of(&child.namespace_id, &child.workflow_id)
        .get();
    if is_recorded {
        let request = CopiedRunsRequest {
            shard_id,
            runs: vec![child],
            have_parents: true,
            ..CopiedRunsRequest::default()
        };
        return in_time(deps.shards.activate_runs(request)).await;
    }
    let removal = RunRecord {
        workflow_id: child.workflow_id,
        run_id: child.run_id,
        kind: RecordKind::Removed.into(),
        ..RunRecord::default()
    };
    let request = ImportRunsRequest {
        shard_id,
        namespace_id: child.namespace_id,
        records: vec![removal],
    };
    Ok(ActivateRunsResponse {
        rejected: in_time(deps.shards.import_runs(request)).await?.rejected,
        ..ActivateRunsResponse::default()
    })
}

async fn is_recorded(deps: &BackupDeps, late: &LateChild) -> std::result::Result<bool, Status> {
    let (Some(parent), Some(child)) = (late.parent.clone(), &late.child) else {
        return Ok(false);
    };
    if parent.namespace_id != child.namespace_id {
        return Ok(false);
    }
    let request = DescribeWorkflowExecutionRequest {
        namespace_id: parent.namespace_id,
        request: Some(public::DescribeWorkflowExecutionRequest {
            execution: Some(WorkflowExecution {
                workflow_id: parent.workflow_id,
                run_id: parent.run_id,
            }),
            ..Default::default()
        }),
    };
    match deps.history.describe_workflow_execution(request).await {
        Ok(found) => Ok(found
            .pending_children
            .iter()
            .any(|it| it.run_id == child.run_id)),
        Err(error) if error.code() == Code::NotFound => Ok(false),
        Err(error) => Err(error),
    }
}
