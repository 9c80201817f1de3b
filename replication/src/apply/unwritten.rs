//! Receives another cluster's buffered events and requests to delete a run.

use cluster_core::{EventBatch, MutableState, NonHistoryState, Task, TaskKind, VersionItem};
use cluster_shard::Txn;
use proto_ids::{FailoverVersion, RunId};
use proto_messages::temporal::api::history::v1::HistoryEvent;
use replication_ndc::{
    BatchDecision, BranchRole, Incoming,
    divergence::{BranchCopy, KeptCopy},
};

use super::{error::ApplyError, transaction::loaded};

/// Removes what this cluster cannot store yet from `state`, and returns the tasks for the rest.
pub(super) async fn admit(
    txn: &mut Txn,
    run_id: &RunId,
    state: &mut NonHistoryState,
) -> Result<Vec<Task>, ApplyError> {
    if state.buffered.is_none() && state.deletion_version == FailoverVersion::default() {
        return Ok(Vec::new());
    }
    let context = txn.decision_context();
    let limits = context.borrowed().limits;
    state.buffer_layout = limits.buffer_layout;
    if !limits.replicates_unwritten_requests {
        state.buffered = None;
        state.deletion_version = FailoverVersion::default();
    }
    let run = loaded(txn, run_id).await?;
    // The sender reads the request with every batch, so it can arrive before the run's end.
    if run.is_running() && !run.execution_info.zombie {
        state.deletion_version = FailoverVersion::default();
    }
    let is_new = run.execution_info.deletion_version < state.deletion_version;
    let task = Task {
        version: run.last_version(),
        fire_at: None,
        kind: TaskKind::InheritDeletion,
    };
    Ok(Vec::from_iter(is_new.then_some(task)))
}

/// Whether the state's buffered events come after others that the run is missing.
pub(super) fn has_gap(run: &MutableState, state: &NonHistoryState) -> bool {
    (state.buffered.as_ref()).is_some_and(|buffered| run.has_gap_before(buffered))
}

/// Returns the requests in the run's remote buffer that `batches` would drop without containing them.
///
/// Their writer never had them: it is a third cluster, or its database went back in time. This
/// cluster may then have the only copy.
pub(super) fn passed_over(
    run: &MutableState,
    items: &[VersionItem],
    batches: &[EventBatch],
) -> Vec<HistoryEvent> {
    let buffer = &run.execution_info.remote_buffer;
    if buffer.is_empty() {
        return Vec::new();
    }
    let replaces_end = batches.iter().any(|batch| {
        let incoming = Incoming {
            items,
            first: batch.first_event_id(),
            next: batch.next_event_id(),
            version: batch.version(),
        };
        matches!(incoming.against(&run.versions),
            Ok(BatchDecision::Apply(plan)) if plan.role != BranchRole::NonCurrent)
    });
    if !replaces_end {
        return Vec::new();
    }
    let copy = |events| BranchCopy {
        events,
        is_verified: true,
    };
    let events = batches.iter().flat_map(|batch| &batch.events);
    let winner = KeptCopy {
        branches: &[copy(events.cloned().collect())],
        buffered: &[],
        reapplied: &Default::default(),
        failover_version: run.last_version(),
    };
    winner.missing_by_content(&[copy(buffer.to_vec())])
}
