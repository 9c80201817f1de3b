//! Calls that ask another cluster about one of its runs.

use std::collections::BTreeSet;

use proto_ids::{ClusterName, RunKey};
use proto_messages::{
    Wire,
    temporal::{
        api::common::v1::WorkflowExecution,
        server::api::{
            enums::v1::TaskType,
            persistence::v1::{ReplicationTaskInfo, WorkflowMutableState},
        },
    },
};
use proto_replication::temporal::server::api::adminservice::v1::{
    AddTasksRequest, DescribeMutableStateRequest, DescribeMutableStateResponse, add_tasks_request,
};
use replication_peer::{dlq::CATEGORY, remotes::request, wire};
use tonic::{Code, Status};

use super::context::{Applier, ApplyTarget};

impl Applier {
    /// Returns `None` if `cluster` does not have the run. An empty run id asks for the current run.
    pub(super) async fn describe_run(
        &self,
        at: &ApplyTarget,
        cluster: &ClusterName,
        key: &RunKey,
    ) -> Result<Option<DescribeMutableStateResponse>, Status> {
        let describe = request(DescribeMutableStateRequest {
            namespace: at.namespace.name.to_string(),
            execution: Some(WorkflowExecution {
                workflow_id: key.workflow_id.to_string(),
                run_id: key.run_id.to_string(),
            }),
            skip_force_reload: true,
            ..Default::default()
        });
        let mut admin = self.deps().remotes.admin(cluster)?;
        match admin.describe_mutable_state(describe).await {
            Ok(described) => Ok(Some(described.into_inner())),
            Err(error) if error.code() == Code::NotFound => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Asks `cluster` to resend a run and its activities if it still has the run.
    pub(super) async fn request_resend(
        &self,
        at: &ApplyTarget,
        cluster: &ClusterName,
        key: &RunKey,
    ) -> Result<(), Status> {
        let remotes = &self.deps().remotes;
        let Some(described) = self.describe_run(at, cluster, key).await? else {
            return Ok(());
        };
        // A Temporal cluster does not accept these tasks.
        if remotes.is_temporal(cluster, &key.namespace_id).await {
            return Ok(());
        }
        let state = described.database_mutable_state.unwrap_or_default();
        let resend = request(AddTasksRequest {
            shard_id: described.shard_id.parse().unwrap_or_default(),
            tasks: raw_resend_tasks(key, &state),
        });
        remotes.admin(cluster)?.add_tasks(resend).await?;
        Ok(())
    }
}

/// The version of the last event on the current branch of another cluster's run.
fn last_version(state: &WorkflowMutableState) -> Option<i64> {
    let branches = state.execution_info.as_ref()?.version_histories.as_ref()?;
    let current = usize::try_from(branches.current_version_history_index).ok()?;
    Some(branches.histories.get(current)?.items.last()?.version)
}

/// The tasks that resend another cluster's run and its activities, in the form that AddTasks takes.
fn raw_resend_tasks(key: &RunKey, state: &WorkflowMutableState) -> Vec<add_tasks_request::Task> {
    let of_type = |task_type: TaskType| ReplicationTaskInfo {
        namespace_id: key.namespace_id.to_string(),
        workflow_id: key.workflow_id.to_string(),
        run_id: key.run_id.to_string(),
        task_type: task_type.into(),
        version: last_version(state).unwrap_or_default(),
        ..Default::default()
    };
    let last_event = ReplicationTaskInfo {
        first_event_id: state.next_event_id.saturating_sub(1),
        next_event_id: state.next_event_id,
        ..of_type(TaskType::ReplicationHistory)
    };
    let activities: BTreeSet<i64> = state.activity_infos.keys().copied().collect();
    let activities = activities.into_iter().map(|id| ReplicationTaskInfo {
        scheduled_event_id: id,
        ..of_type(TaskType::ReplicationSyncActivity)
    });
    let encode = |task: ReplicationTaskInfo| add_tasks_request::Task {
        category_id: CATEGORY,
        blob: Some(wire::blob(task.to_wire())),
    };
    [last_event]
        .into_iter()
        .chain(activities)
        .map(encode)
        .collect()
}
