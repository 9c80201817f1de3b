//! A standalone activity on its way to a Temporal Server, which knows no events of one: each row goes as the whole state.

use cluster_core::{MutableState, TaskKind};
use cluster_shard::{QueuedTask, Shard};
use proto_messages::{
    attributes::Aliases,
    standalone::ARCHETYPE,
    temporal::server::api::{
        enums::v1::{ReplicationTaskType, TaskType},
        persistence::v1::ReplicationTaskInfo,
    },
};
use proto_replication::temporal::server::api::replication::v1::{
    ReplicationTask, SyncVersionedTransitionTaskAttributes, VersionedTransitionArtifact,
    replication_task::Attributes,
};
use replication_peer::wire;

use super::{
    hydrate::{self, present},
    source::SourceError,
};

/// The message of a row of the activity with this id. Of one that is gone from the active cluster it is the deletion.
pub(super) async fn message(
    shard: &Shard,
    row: &QueuedTask,
    activity_id: &str,
    aliases: &Aliases,
    is_active: bool,
) -> Result<Option<ReplicationTask>, SourceError> {
    let mut raw = ReplicationTaskInfo {
        workflow_id: activity_id.to_owned(),
        archetype_id: ARCHETYPE,
        ..hydrate::raw(row)
    };
    // A state that a crash could take back would give its transition's number to another one.
    let look = |run: &MutableState| run.to_activity_snapshot(aliases);
    let found = match row.task.kind {
        TaskKind::ReplicateDelete => None,
        _ => match present(shard.read_stored(&row.run, look).await)? {
            // A workflow with such an id, which a Temporal Server has let begin.
            Some(None) => return hydrate::message(shard, row, is_active).await,
            None if !is_active => return Ok(None),
            found => found.flatten(),
        },
    };
    // The state is not the one of this row any more, and goes out from the cluster that wrote it.
    if found
        .as_ref()
        .is_some_and(|(at, _)| at.namespace_failover_version > row.task.version.get())
    {
        return Ok(None);
    }
    let Some((at, state)) = found else {
        raw.set_task_type(TaskType::ReplicationDeleteExecution);
        return Ok(Some(ReplicationTask {
            raw_task_info: Some(raw),
            ..hydrate::task(row, ReplicationTaskType::DeleteExecutionTask, None)
        }));
    };
    let attributes = SyncVersionedTransitionTaskAttributes {
        versioned_transition_artifact: Some(VersionedTransitionArtifact {
            state_attributes: Some(wire::state::since(state, None)),
            ..Default::default()
        }),
        namespace_id: row.run.namespace_id.to_string(),
        workflow_id: activity_id.to_owned(),
        run_id: row.run.run_id.to_string(),
        archetype_id: ARCHETYPE,
    };
    let attributes = Attributes::SyncVersionedTransitionTaskAttributes(attributes);
    // As which the receiver keeps it among its dead letters.
    raw.set_task_type(TaskType::ReplicationSyncVersionedTransition);
    Ok(Some(ReplicationTask {
        versioned_transition: Some(at),
        raw_task_info: Some(raw),
        ..hydrate::task(
            row,
            ReplicationTaskType::SyncVersionedTransitionTask,
            Some(attributes),
        )
    }))
}
