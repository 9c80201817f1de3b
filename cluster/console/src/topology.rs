//! The clusters and the replication between them, derived from one status response. Pure.

use std::{collections::BTreeMap, time::Duration};

use proto_failover::meridian::failover::v1::{ClusterStatus, Readiness, ReadinessState};
use proto_messages::time;
use proto_replication::meridian::replication::v1::{
    GetReplicationStatusResponse, NamespaceStatus, PeerStatus, ShardStatus,
};

/// This cluster and its peers.
pub(crate) struct Topology {
    pub here: Cluster,
    pub peers: Vec<Peer>,
}

pub(crate) struct Cluster {
    pub name: String,
    pub version: String,
    pub health: Health,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Health {
    Up,
    /// The page did not wait for the response.
    Checking,
    Unreachable(String),
    DatabaseDown(String),
    /// It cannot run workflows, for another reason.
    ServiceDown(String),
    /// Its database went back in time.
    Restored,
}

pub(crate) struct Peer {
    pub cluster: Cluster,
    pub address: String,
    pub last_contact: Option<Duration>,
    /// Why a reachable peer did not report `incoming`.
    pub error: String,
    pub outgoing: Option<Link>,
    pub incoming: Option<Link>,
}

/// One direction of replication, as its sender reports it.
#[derive(Default)]
pub(crate) struct Link {
    pub streams: usize,
    pub connected: usize,
    /// False if a shard did not report, or a stream has never connected.
    pub is_measured: bool,
    /// The receiver lost data, so an empty backlog does not mean that it has everything.
    pub needs_resync: bool,
    /// By namespace id. A namespace without an entry has no backlog.
    backlogs: BTreeMap<String, Backlog>,
    /// The sender's writes since its shards started, by namespace id.
    pub writes: Option<BTreeMap<String, i64>>,
}

/// The changes that a receiver has not acknowledged.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Backlog {
    pub lag: Duration,
    pub changes: i64,
    /// The sender stopped counting.
    pub is_lower_bound: bool,
}

impl Topology {
    /// From a response with `include_peers`. This cluster has `shard_count` shards.
    pub fn measured(status: &GetReplicationStatusResponse, shard_count: i32) -> Self {
        let cluster = |name: &str, health| {
            let named = format!("cluster {name} ");
            let is_restored = status.old_copies.iter().any(|text| text.contains(&named));
            let release = status
                .releases
                .iter()
                .find(|release| release.cluster == name);
            let release = release.and_then(|release| release.release.as_ref());
            Cluster {
                name: name.to_owned(),
                version: release.map(|r| r.version.clone()).unwrap_or_default(),
                health: match health {
                    Health::Up if is_restored => Health::Restored,
                    other => other,
                },
            }
        };
        let peers = status.peers.iter().map(|peer| {
            let remotes = status.shards.iter().flat_map(|shard| &shard.remotes);
            let readers = remotes.filter(|remote| remote.cluster == peer.cluster);
            let peer_shards = readers.map(|remote| remote.remote_shard_id).max();
            let health = match peer.is_reachable {
                true => Health::of(&peer.database_error, peer.recovery.is_some()),
                false => Health::Unreachable(peer.error.clone()),
            };
            Peer {
                cluster: cluster(&peer.cluster, health),
                outgoing: Link::of(
                    &status.shards,
                    &status.namespaces,
                    &peer.cluster,
                    shard_count,
                ),
                incoming: peer_shards.and_then(|count| {
                    Link::of(&peer.shards, &peer.namespaces, &status.cluster, count)
                }),
                ..Peer::unchecked(peer)
            }
        });
        let health = Health::of(&status.database_error, status.recovery.is_some());
        Self {
            here: cluster(&status.cluster, health),
            peers: peers.collect(),
        }
    }

    /// From a response with `last_contact_only`.
    pub fn unchecked(contacts: &GetReplicationStatusResponse) -> Self {
        Self {
            here: Cluster {
                name: contacts.cluster.clone(),
                version: String::new(),
                health: Health::of("", contacts.recovery.is_some()),
            },
            peers: contacts.peers.iter().map(Peer::unchecked).collect(),
        }
    }

    pub fn peer(&self, name: &str) -> Option<&Peer> {
        self.peers.iter().find(|peer| peer.cluster.name == name)
    }

    /// Marks the unchecked peers that have sent no report for the status.
    pub fn apply_reports(&mut self, reports: &[ClusterStatus]) {
        for Peer { cluster, .. } in &mut self.peers {
            let report = reports.iter().find(|report| report.name == cluster.name);
            if let Some(report) = report
                && !report.error.is_empty()
                && cluster.health == Health::Checking
            {
                cluster.health = Health::Unreachable(report.error.clone());
            }
        }
    }

    /// Marks the cluster that a verdict finds down, unless its fault is known already.
    pub fn apply(&mut self, verdict: &Readiness) {
        let name = match verdict.state() {
            ReadinessState::ActiveDown => &verdict.active_cluster,
            ReadinessState::StandbyDown => &verdict.standby_cluster,
            _ => return,
        };
        let peers = self.peers.iter_mut().map(|peer| &mut peer.cluster);
        for cluster in peers.chain([&mut self.here]) {
            if cluster.name == *name && matches!(cluster.health, Health::Up | Health::Checking) {
                cluster.health = Health::ServiceDown(verdict.cause.clone());
            }
        }
    }

    /// Only links that start or end in this cluster are known.
    pub fn link(&self, from: &str, to: &str) -> Option<&Link> {
        match (from == self.here.name, to == self.here.name) {
            (true, _) => self.peer(to)?.outgoing.as_ref(),
            (_, true) => self.peer(from)?.incoming.as_ref(),
            _ => None,
        }
    }

    /// Each known link with its sender and its receiver.
    pub fn links(&self) -> impl Iterator<Item = (&str, &str, &Link)> {
        let here = self.here.name.as_str();
        self.peers.iter().flat_map(move |peer| {
            let there = peer.cluster.name.as_str();
            let outgoing = peer.outgoing.iter().map(move |link| (here, there, link));
            outgoing.chain(peer.incoming.iter().map(move |link| (there, here, link)))
        })
    }
}

impl Health {
    fn of(database_error: &str, is_recovering: bool) -> Self {
        match database_error {
            "" if is_recovering => Self::Restored,
            "" => Self::Up,
            error => Self::DatabaseDown(error.to_owned()),
        }
    }

    pub fn is_down(&self) -> bool {
        matches!(self, Self::Unreachable(_) | Self::DatabaseDown(_))
    }
}

impl Peer {
    fn unchecked(peer: &PeerStatus) -> Self {
        Self {
            cluster: Cluster {
                name: peer.cluster.clone(),
                version: String::new(),
                health: Health::Checking,
            },
            address: peer.address.clone(),
            last_contact: peer
                .last_contact_age
                .map(|age| time::duration_from_proto(Some(&age))),
            error: peer.error.clone(),
            outgoing: None,
            incoming: None,
        }
    }
}

impl Link {
    fn of(
        shards: &[ShardStatus],
        namespaces: &[NamespaceStatus],
        receiver: &str,
        shard_count: i32,
    ) -> Option<Self> {
        let has_all_shards = shards
            .iter()
            .map(|shard| shard.shard_id)
            .eq(1..=shard_count);
        let mut link = Self {
            is_measured: has_all_shards,
            ..Self::default()
        };
        let streams = shards.iter().flat_map(|shard| &shard.remotes);
        for stream in streams.filter(|stream| stream.cluster == receiver) {
            link.streams += 1;
            link.connected += usize::from(stream.connected);
            link.is_measured &= stream.ever_connected || stream.connected;
            link.needs_resync |= stream.needs_resync;
        }
        for status in namespaces
            .iter()
            .filter(|status| status.cluster == receiver)
        {
            let backlog = Backlog {
                lag: time::duration_from_proto(status.lag.as_ref()),
                changes: status.pending_tasks,
                is_lower_bound: status.at_least,
            };
            link.backlogs.insert(status.namespace_id.clone(), backlog);
        }
        if has_all_shards && shards.iter().all(|shard| shard.buffered_events_known) {
            let totals = link.writes.insert(BTreeMap::new());
            for writes in shards.iter().flat_map(|shard| &shard.writes) {
                *totals.entry(writes.namespace_id.clone()).or_default() += writes.count;
            }
        }
        (0 < link.streams).then_some(link)
    }

    /// The backlogs that are not empty, by namespace id. `None` if they are unknown.
    pub fn backlogs(&self) -> Option<&BTreeMap<String, Backlog>> {
        self.is_measured.then_some(&self.backlogs)
    }

    pub fn backlog(&self, namespace_id: &str) -> Option<Backlog> {
        Some(
            self.backlogs()?
                .get(namespace_id)
                .copied()
                .unwrap_or_default(),
        )
    }

    pub fn total(&self) -> Option<Backlog> {
        Some(
            self.backlogs()?
                .values()
                .fold(Backlog::default(), |sum, one| Backlog {
                    lag: sum.lag.max(one.lag),
                    changes: sum.changes + one.changes,
                    is_lower_bound: sum.is_lower_bound || one.is_lower_bound,
                }),
        )
    }
}

#[cfg(test)]
mod tests {
    use proto_replication::meridian::replication::v1::RemoteStatus;

    use super::*;

    fn shard(shard_id: i32, ever_connected: bool) -> ShardStatus {
        let remote = RemoteStatus {
            cluster: "east".into(),
            ever_connected,
            ..Default::default()
        };
        ShardStatus {
            shard_id,
            remotes: vec![remote],
            ..Default::default()
        }
    }

    #[test]
    fn an_unknown_backlog_is_not_zero() {
        let backlog = |shards: &[ShardStatus]| Link::of(shards, &[], "east", 2)?.backlog("id");
        assert_eq!(
            backlog(&[shard(1, true), shard(2, true)]),
            Some(Backlog::default())
        );
        assert_eq!(backlog(&[shard(1, true)]), None, "a shard did not report");
        assert_eq!(backlog(&[shard(1, true), shard(2, false)]), None);
        assert_eq!(backlog(&[]), None);
    }
}
