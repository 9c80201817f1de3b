//! Finds the children whose start the winning side does not know.
//!
//! Such a child keeps its events, but its parent starts another child, which repeats its activities.

use cluster_core::{MutableState, VersionItem};
use cluster_rpc::ReplicationClient;
use namespaces::Registry;
use proto_ids::{RunId, RunKey};
use proto_messages::temporal::{
    api::common::v1::WorkflowExecution, server::api::persistence::v1::WorkflowExecutionInfo,
};
use proto_replication::temporal::server::api::adminservice::v1::DescribeMutableStateRequest;
use replication_ndc::branch;
use replication_peer::wire;
use tonic::{Code, Status};

/// How many generations are checked. A deeper descendant may be repeated, as far as the ledger knows.
const ANCESTORS_MAX: usize = 16;

/// Returns false only if the event that initiated `run` survives, and that of each ancestor too. An
/// event that has not arrived yet may still lose.
pub(super) async fn may_start_again(
    shards: &ReplicationClient,
    registry: &Registry,
    run: &MutableState,
) -> Result<bool, Status> {
    let Some(parent) = &run.start.parent else {
        return Ok(false);
    };
    let mut key = parent.key.clone();
    let mut initiated = VersionItem {
        event_id: parent.initiated_event_id,
        version: parent.initiated_event_version.into(),
    };
    for _ in 0..ANCESTORS_MAX {
        let current_key = RunKey {
            run_id: RunId::default(),
            ..key.clone()
        };
        let (Some(parent), Some(current)) = (
            describe(shards, registry, &key).await?,
            describe(shards, registry, &current_key).await?,
        ) else {
            return Ok(true);
        };
        let has_workflow_id = parent.first_execution_run_id == current.first_execution_run_id;
        if !has_workflow_id || !is_on_current_branch(&parent, initiated) {
            return Ok(true);
        }
        if parent.parent_workflow_id.is_empty() {
            return Ok(false);
        }
        key = RunKey {
            namespace_id: parent.parent_namespace_id.as_str().into(),
            workflow_id: parent.parent_workflow_id.as_str().into(),
            run_id: parent.parent_run_id.as_str().into(),
        };
        initiated = VersionItem {
            event_id: parent.parent_initiated_id.into(),
            version: parent.parent_initiated_version.into(),
        };
    }
    Ok(true)
}

fn is_on_current_branch(run: &WorkflowExecutionInfo, event: VersionItem) -> bool {
    let current = run.version_histories.as_ref().and_then(|all| {
        let index = usize::try_from(all.current_version_history_index).ok()?;
        all.histories.get(index)
    });
    current.is_some_and(|history| branch::contains(&wire::items_from_wire(&history.items), event))
}

/// Reads a run of any shard. Returns `None` if it is missing or damaged.
async fn describe(
    shards: &ReplicationClient,
    registry: &Registry,
    key: &RunKey,
) -> Result<Option<WorkflowExecutionInfo>, Status> {
    let Some(namespace) = registry.by_id(&key.namespace_id) else {
        return Ok(None);
    };
    let request = DescribeMutableStateRequest {
        namespace: namespace.name.to_string(),
        execution: Some(WorkflowExecution {
            workflow_id: key.workflow_id.to_string(),
            run_id: key.run_id.to_string(),
        }),
        skip_force_reload: true,
        ..Default::default()
    };
    match shards
        .describe_mutable_state(namespace.id.as_str(), request)
        .await
    {
        Ok(found) => Ok(found
            .cache_mutable_state
            .and_then(|state| state.execution_info)),
        Err(error) => match error.code() {
            Code::NotFound | Code::DataLoss | Code::InvalidArgument => Ok(None),
            _ => Err(error),
        },
    }
}
