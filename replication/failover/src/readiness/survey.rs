//! This cluster's evidence about many namespaces. It calls no other cluster.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use cluster_membership::{Membership, Role};
use namespaces::Namespace;
use proto_failover::meridian::failover::v1::{
    ClusterSurvey, HostStatus, NamespaceSurvey, StandbyProgress,
};
use proto_ids::ClusterName;
use proto_messages::time;
use proto_replication::meridian::replication::v1::{
    GetShardReplicationStatusRequest, NamespaceStatus, ShardStatus, Verification,
};
use replication_verify::results::Results;
use schema_store::StoreError;

use crate::{
    context::FailoverDeps,
    local::LocalCluster,
    preflight::facts::{self, patiently},
};

/// Surveys are frequent, so they reuse the results of costly checks.
const CHECK_AGE_MAX: Duration = Duration::from_secs(60);

/// The streams that start in this cluster.
#[derive(Default)]
pub(crate) struct Progress {
    connected_shards: BTreeMap<String, i32>,
    /// By namespace id and standby. Without an entry there is no lag.
    lags: BTreeMap<(String, String), Duration>,
}

/// Covers the namespaces that this cluster shares with `caller`, or only the one with this id.
pub(crate) async fn take(
    deps: &FailoverDeps,
    caller: &ClusterName,
    namespace_id: &str,
) -> ClusterSurvey {
    let here = deps.cluster.clusters.current_name();
    let mut namespaces = deps.registry.all();
    namespaces.retain(|n| {
        let is_shared = n.is_replicated() && n.lives_in(&here) && n.lives_in(caller);
        is_shared && !n.is_deleted() && ["", n.id.as_str()].contains(&namespace_id)
    });
    let subjects = Vec::from_iter(
        namespaces
            .iter()
            .map(|n| (n.clone(), !n.is_active_in(&here))),
    );
    let (facts, progress, results) = tokio::join!(
        facts::collect(deps, &subjects, CHECK_AGE_MAX),
        patiently(&deps.probe, progress(deps, &namespaces)),
        patiently(&deps.probe, verification_results(deps)),
    );
    let (progress, results) = (progress.ok(), results.unwrap_or_default());
    let surveys = namespaces.iter().zip(facts).map(|(namespace, facts)| {
        let others = || {
            namespace
                .clusters
                .iter()
                .filter(|cluster| **cluster != here)
        };
        let progress = progress.as_ref().filter(|_| namespace.is_active_in(&here));
        let verifications = others().filter_map(|cluster| {
            Some(Verification {
                findings: Vec::new(),
                ..results.get(cluster)?.of(namespace, deps.now())
            })
        });
        NamespaceSurvey {
            namespace_id: namespace.id.to_string(),
            facts: Some(facts),
            is_partial: namespace.is_partial(),
            standbys: others()
                .filter_map(|standby| Some(progress?.of(namespace, standby)))
                .collect(),
            verifications: verifications.collect(),
            verdict: None,
        }
    });
    ClusterSurvey {
        namespaces: surveys.collect(),
        hosts: if namespaces.is_empty() {
            Vec::new()
        } else {
            hosts(&deps.membership)
        },
    }
}

/// Lists the hosts in this cluster's rings.
pub(crate) fn hosts(membership: &Membership) -> Vec<HostStatus> {
    let mut services = BTreeMap::<_, Vec<_>>::new();
    for role in Role::ALL {
        for member in membership.ring(role).members() {
            services
                .entry(member.gossip)
                .or_default()
                .push(role.to_string());
        }
    }
    let hosts = services.into_iter().map(|(address, services)| HostStatus {
        address: address.to_string(),
        services,
    });
    hosts.collect()
}

async fn progress(
    deps: &FailoverDeps,
    namespaces: &[Arc<Namespace>],
) -> Result<Progress, StoreError> {
    if !namespaces.iter().any(|n| deps.is_here(&n.active_cluster)) {
        return Ok(Progress::default());
    }
    let request = GetShardReplicationStatusRequest::default();
    let status = deps.cluster.settled_streams(request).await;
    Ok(Progress::new(status.shards, status.namespaces))
}

impl Progress {
    pub fn new(shards: Vec<ShardStatus>, backlogs: Vec<NamespaceStatus>) -> Self {
        let mut lags = BTreeMap::<_, Duration>::new();
        for backlog in backlogs {
            let lag = time::duration_from_proto(backlog.lag.as_ref());
            let longest = lags.entry((backlog.namespace_id, backlog.cluster));
            let longest = longest.or_default();
            *longest = lag.max(*longest);
        }
        Self {
            connected_shards: facts::connected_shards(shards),
            lags,
        }
    }

    /// Reads this cluster's streams to one standby, and waits for no other.
    pub async fn to(
        cluster: &LocalCluster,
        namespace: &Namespace,
        standby: &ClusterName,
    ) -> StandbyProgress {
        let request = GetShardReplicationStatusRequest {
            remote_clusters: vec![standby.to_string()],
            ..Default::default()
        };
        let status = cluster.settled_streams(request).await;
        Self::new(status.shards, status.namespaces).of(namespace, standby)
    }

    pub fn of(&self, namespace: &Namespace, standby: &ClusterName) -> StandbyProgress {
        let lag = self
            .lags
            .get(&(namespace.id.to_string(), standby.to_string()));
        StandbyProgress {
            cluster: standby.to_string(),
            connected_shards: self
                .connected_shards
                .get(standby.as_str())
                .copied()
                .unwrap_or(0),
            lag: lag.copied().map(time::duration_to_proto),
        }
    }
}

async fn verification_results(
    deps: &FailoverDeps,
) -> Result<BTreeMap<ClusterName, Results>, StoreError> {
    let (own, mut all) = (&deps.cluster, BTreeMap::new());
    for remote in own.clusters.remotes() {
        let results = own.verifications.load(&own.clusters, &remote.name).await?;
        all.insert(remote.name.clone(), results);
    }
    Ok(all)
}
