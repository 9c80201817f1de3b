//! Reads the change logs of all shards for one backup.

use std::{collections::BTreeMap, time::Duration};

use proto_ids::NamespaceId;
use proto_replication::meridian::replication::v1::{
    ChangeLogPosition, PollShardChangesRequest, ShardChanges,
};

use crate::deps::BackupDeps;

/// The entries that one poll reads from all shards together.
const ENTRIES_MAX: usize = 50_000;
const SHARD_ENTRIES_MIN: usize = 50;
const POLL_TIMEOUT: Duration = Duration::from_secs(3);

/// Whether the backup has begun to read a shard's log.
pub(super) fn is_set(position: &ChangeLogPosition) -> bool {
    position.log_id != 0
}

/// Returns the changes after `positions`, by the index of their shard. The shards trim their logs
/// up to `stored`, so the database must have those positions.
pub(super) async fn poll(
    deps: &BackupDeps,
    namespace_id: &NamespaceId,
    positions: &[ChangeLogPosition],
    stored: &[ChangeLogPosition],
) -> BTreeMap<usize, ShardChanges> {
    let request = PollShardChangesRequest {
        for_backup: true,
        namespace_ids: vec![namespace_id.to_string()],
        positions: positions.to_vec(),
        stored_positions: stored.to_vec(),
        limit: (ENTRIES_MAX / positions.len().max(1)).max(SHARD_ENTRIES_MIN) as u32,
        ..PollShardChangesRequest::default()
    };
    let mut by_shard = BTreeMap::<usize, Vec<ShardChanges>>::new();
    for changes in deps.shards.poll_shard_changes(request, POLL_TIMEOUT).await {
        let shard_id = changes.progress.as_ref().map_or(0, |own| own.shard_id);
        let index = usize::try_from(shard_id - 1).ok();
        if let Some(index) = index.filter(|index| *index < positions.len()) {
            by_shard.entry(index).or_default().push(changes);
        }
    }
    // If two hosts report a shard, one of them has lost it and does not have its new changes.
    let unique = by_shard
        .into_iter()
        .filter(|(_, reports)| reports.len() == 1);
    unique
        .filter_map(|(index, mut reports)| Some((index, reports.pop()?)))
        .collect()
}
