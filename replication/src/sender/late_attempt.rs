//! Tells the new active cluster that this one had changed an activity before a failover.
//!
//! A row names only the activity, whose state may have been replaced or removed by the time it is
//! sent. The receiver needs the row's version for its ledger, so `start_version` carries it.

use cluster_core::{MutableState, TaskKind};
use cluster_shard::{QueuedTask, Shard};
use proto_messages::temporal::server::api::enums::v1::ReplicationTaskType;
use proto_replication::temporal::server::api::replication::v1::{
    ReplicationTask, SyncActivityTaskAttributes, replication_task::Attributes,
};
use replication_ndc::branch;
use replication_peer::wire;

use super::{hydrate, source::SourceError};

/// Completes the message that a standby has made of `row`. Only for Meridian clusters.
pub(super) async fn add_version(
    shard: &Shard,
    row: &QueuedTask,
    mut message: Option<ReplicationTask>,
) -> Result<Option<ReplicationTask>, SourceError> {
    let TaskKind::SyncActivity { scheduled_event_id } = row.task.kind else {
        return Ok(message);
    };
    let start_version = row.task.version.get();
    if let Some(task) = &mut message {
        if let Some(Attributes::SyncActivityTaskAttributes(state)) = &mut task.attributes {
            state.start_version = start_version;
        }
        return Ok(message);
    }
    // No state is older than this one, so no receiver takes it over.
    let empty_state = |run: &MutableState| {
        // If this cluster ended the activity itself, that event is the evidence.
        if run.last_version() <= row.task.version {
            return None;
        }
        let history = run.versions.current();
        Some(SyncActivityTaskAttributes {
            namespace_id: run.key.namespace_id.to_string(),
            workflow_id: run.key.workflow_id.to_string(),
            run_id: run.key.run_id.to_string(),
            scheduled_event_id: scheduled_event_id.get(),
            version: branch::version_of(&history.items, scheduled_event_id)?.get(),
            version_history: Some(wire::history_to_wire(history)),
            start_version,
            ..Default::default()
        })
    };
    let state = hydrate::present(shard.read(&row.run, empty_state).await)?.flatten();
    Ok(state.map(|state| {
        let attributes = Attributes::SyncActivityTaskAttributes(state);
        hydrate::task(row, ReplicationTaskType::SyncActivityTask, Some(attributes))
    }))
}
