//! Lists an activity that the old active cluster was running, or had tried, at a forced failover.
//!
//! Such an attempt leaves no event. Its late state is the only evidence.

use cluster_core::{Task, TaskKind};
use cluster_shard::Txn;
use proto_ids::{EventId, FailoverVersion, RunId};
use proto_replication::temporal::server::api::replication::v1::SyncActivityTaskAttributes;
use replication_ndc::branch;

use super::lateness::{DELAY, is_late};
use crate::apply::{context::LocalCluster, error::ApplyError};

/// Stages a ledger task for the scheduled event, if this cluster has run the activity too. Call it
/// for a state that was not taken over.
pub(crate) async fn stage_repeated_attempt(
    txn: &mut Txn,
    run_id: &RunId,
    state: &SyncActivityTaskAttributes,
    here: &LocalCluster,
) -> Result<(), ApplyError> {
    let attempted_under = FailoverVersion::new(state.start_version);
    // Such a state shows no attempt that this cluster has not either continued or listed as inherited.
    if txn.namespace().is_fenced(attempted_under) {
        return Ok(());
    }
    // A state of another version has replaced the one that the sender wrote.
    let may_have_run =
        state.started_event_id != 0 || state.attempt != 1 || state.version != state.start_version;
    if !may_have_run || state.start_version <= 0 || !is_late(txn.namespace(), attempted_under, here)
    {
        return Ok(());
    }
    let Some(run) = txn.peek(run_id).await? else {
        return Ok(());
    };
    let id = EventId::new(state.scheduled_event_id);
    let ran_here = match run.activities.get(&id) {
        Some(own) => {
            here.wrote(own.version)
                && attempted_under < own.version
                && (own.is_started() || 1 < own.attempt)
        }
        None => attempted_under < run.last_version(),
    };
    // A scheduled event on a losing branch has an entry of its own.
    let version = branch::version_of(&run.versions.current().items, id);
    let Some(version) = version.filter(|version| ran_here && *version <= attempted_under) else {
        return Ok(());
    };
    let task = Task {
        version,
        fire_at: Some(txn.decision_context().borrowed().now.plus(DELAY)),
        kind: TaskKind::Ledger {
            first_event_id: id,
            last_event_id: id,
            ends_local_activity: true,
        },
    };
    Ok(txn.add_tasks(run_id, vec![task])?)
}
