//! The streams to one remote cluster, summed over the shards.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use cluster_runtime::terminal::counted;
use proto_replication::meridian::replication::v1::GetReplicationStatusResponse;
use serde::Serialize;

use crate::output;

#[derive(Debug, Default, Serialize)]
pub(super) struct Remote {
    pub cluster: String,
    shards: usize,
    connected_shards: usize,
    /// The sender's shards that did not report, for example because their host has crashed.
    unreported_shards: usize,
    /// Shards whose newest task is acknowledged.
    caught_up_shards: usize,
    /// None when a reader never connected or came back empty, or not all that waits was looked at.
    pub lag_ms_max: Option<u128>,
    pending_tasks: i64,
    /// Not all that is pending was counted.
    pending_at_least: bool,
    /// Shards whose reader came back with an empty store, after rows it needs were gone.
    needs_resync_shards: usize,
    /// Shards whose reader never connected.
    never_connected_shards: usize,
    /// Tasks that could not be sent and wait among the dead letters here; none when they cannot be counted.
    pub set_aside_tasks: Option<u64>,
}

impl Remote {
    /// The row of a cluster for which none of the sender's shards reported.
    pub(super) fn unreported(cluster: &str, shard_count: i32) -> Self {
        let mut row = Self {
            cluster: cluster.to_owned(),
            ..Self::default()
        };
        row.add_unreported(0, shard_count);
        row
    }

    fn add_unreported(&mut self, reported: usize, shard_count: i32) {
        let shard_count = usize::try_from(shard_count).unwrap_or(0);
        self.unreported_shards = shard_count.saturating_sub(reported);
        if self.unreported_shards > 0 {
            // A shard has several streams if the receiver has more shards.
            let streams = self.shards.checked_div(reported).unwrap_or(0).max(1);
            self.shards += self.unreported_shards * streams;
            (self.lag_ms_max, self.pending_at_least) = (None, true);
        }
    }

    pub(super) fn unreported_line(&self) -> Option<String> {
        (self.unreported_shards > 0).then(|| {
            let shards = counted(self.unreported_shards, "shard");
            format!("{shards} of the sending cluster did not report; check its history hosts")
        })
    }

    /// The cells for streams, caught-up shards, lag and pending tasks.
    pub(super) fn cells(&self) -> [String; 4] {
        [
            format!("{}/{}", self.connected_shards, self.shards),
            format!("{}/{}", self.caught_up_shards, self.shards),
            match self.lag_ms_max {
                Some(lag) => output::span(Duration::from_millis(lag as u64)),
                None => "unknown".into(),
            },
            match self.pending_at_least {
                true => format!("at least {}", self.pending_tasks),
                false => self.pending_tasks.to_string(),
            },
        ]
    }

    /// Warnings that the numbers of streams do not show.
    pub(super) fn lines(&self) -> Vec<String> {
        let mut lines = Vec::from_iter(self.unreported_line());
        if self.needs_resync_shards > 0 {
            lines.push(format!(
                "needs a resync ({} of {} shards) because it lost its database or was \
                 disconnected for too long; the missing runs are resent automatically",
                self.needs_resync_shards, self.shards
            ));
        }
        if self.never_connected_shards > 0 {
            lines.push(format!(
                "{} of {} shards never connected; check that `meridian cluster upsert` was run \
                 on that cluster",
                self.never_connected_shards, self.shards
            ));
        }
        match self.set_aside_tasks {
            Some(0) => {}
            Some(tasks) => lines.push(format!(
                "{tasks} tasks could not be sent and are in the dead-letter queue; run `meridian dlq list`"
            )),
            None => lines.push("it is unknown how many tasks could not be sent; run `meridian dlq list`".to_owned()),
        }
        lines
    }
}

/// A cluster that came back empty is told as such until a comparison has found it complete again.
pub(super) fn summary(
    status: GetReplicationStatusResponse,
    complete: &BTreeSet<String>,
) -> Vec<Remote> {
    if status.shards.is_empty() && status.shard_count > 0 {
        let connected = status
            .releases
            .iter()
            .filter(|r| r.cluster != status.cluster);
        return connected
            .map(|r| Remote::unreported(&r.cluster, status.shard_count))
            .collect();
    }
    let mut remotes: BTreeMap<String, Remote> = BTreeMap::new();
    for shard in &status.shards {
        for remote in &shard.remotes {
            let entry = remotes
                .entry(remote.cluster.clone())
                .or_insert_with(|| Remote {
                    cluster: remote.cluster.clone(),
                    lag_ms_max: Some(0),
                    set_aside_tasks: Some(0),
                    ..Remote::default()
                });
            entry.shards += 1;
            entry.connected_shards += usize::from(remote.connected);
            let is_empty = remote.needs_resync && !complete.contains(&remote.cluster);
            entry.needs_resync_shards += usize::from(is_empty);
            // Release 0.1.0 does not set `ever_connected`.
            let has_connected = remote.ever_connected || remote.connected;
            entry.never_connected_shards += usize::from(!has_connected);
            let aside = u64::try_from(remote.set_aside_tasks).ok();
            let all_aside = entry.set_aside_tasks.zip(aside);
            entry.set_aside_tasks = all_aside.map(|(all, tasks)| all + tasks);
            let behind = if is_empty || !has_connected {
                // What is left of the queue says nothing of what went before.
                None
            } else if remote.acked_task_id >= shard.max_task_id {
                entry.caught_up_shards += 1;
                Some(Duration::ZERO)
            } else {
                output::ago(remote.acked_task_time.as_ref())
            };
            let lag = entry.lag_ms_max.zip(behind);
            entry.lag_ms_max = lag.map(|(max, lag)| max.max(lag.as_millis()));
        }
    }
    for namespace in &status.namespaces {
        if let Some(remote) = remotes.get_mut(&namespace.cluster) {
            remote.pending_tasks += namespace.pending_tasks;
            remote.pending_at_least |= namespace.at_least;
        }
    }
    for remote in remotes.values_mut() {
        remote.add_unreported(status.shards.len(), status.shard_count);
    }
    remotes.into_values().collect()
}
