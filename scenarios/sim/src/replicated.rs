//! Checks whether simulated disks hold the same writes at one moment.

use std::collections::BTreeMap;

use anyhow::Context;
use cluster_shard::stored::StoredShard;
use futures::FutureExt;
use proto_ids::{EventId, FailoverVersion, RunKey, ShardId};

use crate::Disk;

/// A run's last event, and whether it has no buffered events, which only their writer has applied.
type End = (Option<(EventId, FailoverVersion)>, bool);

/// Returns whether every run ends with the same event on all the disks.
pub fn is_replicated(disks: &[&Disk]) -> anyhow::Result<bool> {
    let mut all = Vec::new();
    for disk in disks {
        let read = ends(disk).now_or_never();
        all.push(read.context("a store snapshot must respond without waiting")??);
    }
    Ok(all.windows(2).all(|pair| pair[0] == pair[1]))
}

async fn ends(disk: &Disk) -> anyhow::Result<BTreeMap<RunKey, End>> {
    let (store, mut ends) = (disk.copy().store(), BTreeMap::new());
    for shard in (1..).map(ShardId::new) {
        if store.shard.shard_get(shard).await?.is_none() {
            break;
        }
        for run in StoredShard::read(&store, shard).await?.runs {
            let last = run.versions.current().last();
            let last = last.map(|item| (item.event_id, item.version));
            ends.insert(run.key.clone(), (last, run.buffered.is_empty()));
        }
    }
    Ok(ends)
}
