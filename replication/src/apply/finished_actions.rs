//! Keeps a schedule's finished triggers and backfills from being reapplied.

use cluster_core::{
    MutableState, VersionItem,
    component::schedule::{drop_finished_actions, requests_actions},
};
use cluster_shard::{ReadError, Shard};
use proto_ids::{EventId, RunKey};
use proto_messages::temporal::api::history::v1::HistoryEvent;
use replication_ndc::branch;
use tonic::Status;

use super::{rebuild, status};

/// Returns the events that a run lost, without the triggers and backfill times that their stored
/// branch has finished.
pub(super) async fn without_finished_actions(
    shard: &Shard,
    key: &RunKey,
    lost: &[HistoryEvent],
) -> Result<Vec<HistoryEvent>, Status> {
    let mut lost = lost.to_vec();
    let mut patches = lost.iter().filter(|event| requests_actions(event));
    let Some(first) = patches.next() else {
        return Ok(lost);
    };
    let last = patches.next_back().unwrap_or(first);
    let first = EventId::new(first.event_id);
    let last = VersionItem {
        event_id: last.event_id.into(),
        version: last.version.into(),
    };
    let longest_branch = |run: &MutableState| {
        let branches = run.versions.histories.iter();
        branches
            .filter(|local| run.schedule.is_some() && branch::contains(&local.items, last))
            .filter_map(|local| Some((local.last()?.event_id.next(), local.branch.clone())))
            .max_by_key(|(end, _)| *end)
    };
    let (end, branch) = match shard.read(key, longest_branch).await {
        Ok(Some(found)) => found,
        Ok(None) | Err(ReadError::NotFound) => return Ok(lost),
        Err(error) => return Err(status::read(error)),
    };
    let batches = rebuild::read_from(shard, key, &branch, first, end).await;
    let batches = batches.map_err(status::shard)?;
    drop_finished_actions(&mut lost, batches.iter().flat_map(|batch| &batch.events));
    Ok(lost)
}
