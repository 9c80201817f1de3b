//! How far other clusters have got with what a shard wrote. A cluster stands right before the first task it
//! has not acknowledged; ids that belong to no replication task it needs do not count, so a cluster that
//! lacks nothing stands at the end. Only what was looked at counts: when the rest is too long to look through,
//! the cluster stands where the look ended.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use cluster_core::{Task, TaskKind};
use cluster_shard::{Shard, ShardError};
use namespaces::ClusterInfo;
use proto_ids::{ClusterName, NamespaceId, TaskId, Timestamp};
use proto_messages::time;
use proto_replication::meridian::replication::v1::{
    FrozenNamespace, NamespaceStatus, NamespaceWrites, RemoteStatus, ShardStatus,
};

use super::ReplicationHost;
use crate::metrics::Sent;

/// Tasks read at once.
const PAGE: usize = 1_000;
/// Pages looked through per reader and request.
pub(super) const PAGES_ASKED: usize = 100;
/// The same for what is counted at intervals.
const PAGES_COUNTED: usize = 2;

/// The shard's standing towards these clusters (all when empty), and by namespace.
pub(super) async fn of(
    host: &ReplicationHost,
    shard: &Shard,
    clusters: &[String],
    pages: usize,
) -> Result<(ShardStatus, Vec<NamespaceStatus>), ShardError> {
    let (now, end) = (host.now(), *shard.replication_watermark().borrow());
    let mut remotes = Vec::new();
    let mut namespaces = Vec::new();
    for remote in selected(host, clusters) {
        let cluster = &remote.name;
        let connected: BTreeSet<_> = host
            .senders
            .connected(shard.id(), cluster)
            .into_iter()
            .collect();
        for (remote_shard, reader) in shard.replication_readers_of(cluster, remote.shard_count) {
            let acked = reader.acked;
            let aside = host.aside.count(cluster, shard.id(), remote_shard).await;
            let pending = pending(host, shard, cluster, (acked, end), pages).await?;
            let at = pending.since(end, now);
            let below = pending.first.map_or(pending.looked, |(task, _)| task);
            remotes.push(RemoteStatus {
                cluster: cluster.to_string(),
                remote_shard_id: remote_shard.get(),
                // A reader that never connected has nothing, even where nothing waits for it.
                acked_task_id: match reader.connected {
                    true => below.get() - 1,
                    false => 0,
                },
                acked_task_time: at.map(time::to_proto),
                connected: connected.contains(&remote_shard),
                incarnation: reader.incarnation,
                ever_connected: reader.connected,
                complete_since_task_id: reader.complete_since.get(),
                needs_resync: reader.needs_resync,
                set_aside_tasks: aside.unwrap_or(-1),
            });
            if pending.looked < end {
                merge(&mut namespaces, uncounted(host, cluster));
            }
            merge(&mut namespaces, by_namespace(cluster, pending, now));
        }
    }
    let status = ShardStatus {
        shard_id: shard.id().get(),
        max_task_id: end.get() - 1,
        max_task_time: Some(time::to_proto(now)),
        shard_time: Some(time::to_proto(now)),
        remotes,
        frozen: frozen(host, end),
        ..Default::default()
    };
    Ok((status, namespaces))
}

/// Like [`of`], without the readers' progress. With thousands of shards, building and sending that
/// would be the longest part of a switchover's write pause.
pub(super) async fn pending_only(
    host: &ReplicationHost,
    shard: &Shard,
    clusters: &[String],
) -> Result<(ShardStatus, Vec<NamespaceStatus>), ShardError> {
    let end = *shard.replication_watermark().borrow();
    let mut remotes = Vec::with_capacity(1);
    let mut namespaces = Vec::new();
    for remote in selected(host, clusters) {
        let cluster = &remote.name;
        for (_, reader) in shard.replication_readers_of(cluster, remote.shard_count) {
            remotes.push(RemoteStatus {
                cluster: cluster.to_string(),
                ever_connected: reader.connected,
                ..RemoteStatus::default()
            });
            let pending = pending(host, shard, cluster, (reader.acked, end), PAGES_ASKED).await?;
            if pending.looked < end {
                merge(&mut namespaces, uncounted(host, cluster));
            }
            if pending.first.is_some() {
                merge(&mut namespaces, by_namespace(cluster, pending, host.now()));
            }
        }
    }
    let status = ShardStatus {
        shard_id: shard.id().get(),
        remotes,
        ..ShardStatus::default()
    };
    Ok((status, namespaces))
}

/// The remote clusters that have these names, or all if there is no name.
fn selected(host: &ReplicationHost, names: &[String]) -> Vec<Arc<ClusterInfo>> {
    let mut remotes = host.deps.clusters.remotes();
    remotes.retain(|remote| names.is_empty() || names.iter().any(|n| n == remote.name.as_str()));
    remotes
}

/// Reports that each namespace of the cluster may have more pending tasks than were counted.
fn uncounted(host: &ReplicationHost, cluster: &ClusterName) -> Vec<NamespaceStatus> {
    let all = host.deps.registry.all().into_iter();
    let shared = all.filter(|n| n.lives_in(cluster));
    let statuses = shared.map(|n| NamespaceStatus {
        namespace_id: n.id.to_string(),
        cluster: cluster.to_string(),
        at_least: true,
        ..NamespaceStatus::default()
    });
    statuses.collect()
}

/// Returns the shard's writes by namespace, once it knows all its buffered events.
pub(super) fn writes(shard: &Shard) -> Option<Vec<NamespaceWrites>> {
    let writes = shard
        .write_stats()?
        .into_iter()
        .map(|(id, stats)| NamespaceWrites {
            namespace_id: id.to_string(),
            oldest_buffered_time: stats.oldest_buffered.map(time::to_proto),
            count: stats.count,
        });
    Some(writes.collect())
}

/// The tasks that a reader has not acknowledged and needs.
struct Pending {
    /// The first task, and when it was written.
    first: Option<(TaskId, Timestamp)>,
    namespaces: BTreeMap<NamespaceId, OfNamespace>,
    /// Everything below was looked at.
    looked: TaskId,
}

/// Those of one namespace.
struct OfNamespace {
    tasks: i64,
    deletions: i64,
    /// When the first was written.
    since: Timestamp,
}

impl Pending {
    /// When the first task was written that waits, or now when none does. None when not all was looked at and
    /// nothing was found: it is not known then.
    fn since(&self, end: TaskId, now: Timestamp) -> Option<Timestamp> {
        match self.first {
            Some((_, at)) => Some(at),
            None => (self.looked >= end).then_some(now),
        }
    }
}

/// Looks through what is pending between an acknowledgement and the end, page by page: what the cluster does
/// not need holds nothing back, and hides nothing behind it.
async fn pending(
    host: &ReplicationHost,
    shard: &Shard,
    cluster: &ClusterName,
    (acked, end): (TaskId, TaskId),
    pages: usize,
) -> Result<Pending, ShardError> {
    let mut found = Pending {
        first: None,
        namespaces: BTreeMap::new(),
        looked: acked.min(end),
    };
    let mut needed: BTreeMap<NamespaceId, bool> = BTreeMap::new();
    for _ in 0..pages {
        let page = shard.replication_read(found.looked, end, PAGE).await?;
        found.looked = match page.last() {
            Some(last) if page.len() == PAGE => last.task_id.next(),
            _ => end,
        };
        for task in page {
            let id = task.run.namespace_id;
            let is_needed = match needed.get(&id) {
                Some(known) => *known,
                None => *needed
                    .entry(id.clone())
                    .or_insert(lives_in(host, &id, cluster)),
            };
            if is_needed {
                found.first.get_or_insert((task.task_id, task.at));
                let counted = found.namespaces.entry(id).or_insert(OfNamespace {
                    tasks: 0,
                    deletions: 0,
                    since: task.at,
                });
                counted.tasks += 1;
                counted.deletions += i64::from(task.task.kind == TaskKind::ReplicateDelete);
            }
        }
        if found.looked >= end {
            break;
        }
    }
    Ok(found)
}

/// Counts how far other clusters are with the shards of this host.
pub(super) async fn count(host: &ReplicationHost, meters: &Sent) {
    let (mut found, mut given_up, mut fill) = (Vec::new(), Vec::new(), 0.0);
    for shard in host.deps.shards.owned() {
        // A shard that is lost meanwhile is counted elsewhere.
        if let Ok((status, namespaces)) = of(host, &shard, &[], PAGES_COUNTED).await {
            merge(&mut found, namespaces);
            given_up.extend(status.remotes.into_iter().filter(|r| r.needs_resync));
            fill = shard.replication_fill().max(fill);
        }
    }
    meters.fill.set(fill);
    for remote in host.deps.clusters.remotes() {
        let name = remote.name.as_str();
        let behind = found.iter().filter(|status| status.cluster == name);
        let (pending, lag) = behind.fold((0, Duration::ZERO), |(pending, lag), status| {
            let more = time::duration_from_proto(status.lag.as_ref());
            (pending + status.pending_tasks, lag.max(more))
        });
        let streams = given_up.iter().map(|r| i64::from(r.cluster == name)).sum();
        meters.needs_resync.with_label_values(&[name]).set(streams);
        meters.pending.with_label_values(&[name]).set(pending);
        meters.lag.with_label_values(&[name]).set(lag.as_secs_f64());
    }
}

fn lives_in(host: &ReplicationHost, id: &NamespaceId, cluster: &ClusterName) -> bool {
    host.deps
        .registry
        .by_id(id)
        .is_some_and(|namespace| namespace.lives_in(cluster))
}

fn frozen(host: &ReplicationHost, end: TaskId) -> Vec<FrozenNamespace> {
    let held = host.deps.shards.frozen().into_iter();
    let shut = held.map(|(namespace_id, left)| FrozenNamespace {
        namespace_id: namespace_id.to_string(),
        last_task_id: end.get() - 1,
        until: Some(time::to_proto(host.now().plus(left))),
    });
    shut.collect()
}

fn by_namespace(cluster: &ClusterName, pending: Pending, now: Timestamp) -> Vec<NamespaceStatus> {
    let described = pending
        .namespaces
        .into_iter()
        .map(|(namespace_id, counted)| NamespaceStatus {
            namespace_id: namespace_id.to_string(),
            cluster: cluster.to_string(),
            pending_tasks: counted.tasks,
            pending_deletions: counted.deletions,
            lag: Some(time::duration_to_proto(now.since(counted.since))),
            at_least: false,
        });
    described.collect()
}

/// Adds standings of one shard to those of others.
pub(super) fn merge(into: &mut Vec<NamespaceStatus>, more: Vec<NamespaceStatus>) {
    for status in more {
        let same = into
            .iter_mut()
            .find(|s| s.namespace_id == status.namespace_id && s.cluster == status.cluster);
        match same {
            Some(known) => {
                let lag = |s: &NamespaceStatus| time::duration_from_proto(s.lag.as_ref());
                known.pending_tasks += status.pending_tasks;
                known.pending_deletions += status.pending_deletions;
                known.at_least |= status.at_least;
                known.lag = Some(time::duration_to_proto(lag(known).max(lag(&status))));
            }
            None => into.push(status),
        }
    }
}

/// The events a replication task stands for: the first, and the one after the last.
pub(super) fn events_of(task: &Task) -> (i64, i64) {
    match task.kind {
        TaskKind::ReplicateHistory {
            first_event_id,
            next_event_id,
            ..
        } => (first_event_id.get(), next_event_id.get()),
        _ => (0, 0),
    }
}
