//! What the running clusters and the witness have reported, as plain data.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use certs::Served;
use namespaces_keys::{Backup, Move, Setting};
use proto_failover::meridian::failover::v1::{GatewayStatus, HostFiles, PairRecord};
use proto_messages::temporal::server::api::persistence::v1::ClusterMetadata;

use super::description::Protection;

/// One reading of each site and each member of the witness. They are not from one instant.
#[derive(Debug, Default)]
pub(super) struct Observed {
    /// The sites that have responded.
    pub clusters: BTreeMap<String, Cluster>,
    /// The members of the witness that have responded, by address.
    pub witness: BTreeMap<String, Served>,
    /// The digest of the witness's Helm values, if it has a release and has reported one.
    pub witness_values: Option<String>,
    /// Why the others have not, by site name or member address.
    pub errors: BTreeMap<String, String>,
    /// The sites that run, but reject the certificate of the directory's operator.
    pub rejecting: BTreeSet<String>,
}

#[derive(Debug, Default)]
pub(super) struct Cluster {
    pub own: ClusterMetadata,
    /// Its records of other clusters.
    pub peers: BTreeMap<String, ClusterMetadata>,
    /// The namespaces of which it is a replica, without system and deleted ones.
    pub replicas: BTreeMap<String, Replica>,
    /// `None` before release 0.6.0.
    pub hosts: Option<Vec<HostFiles>>,
    pub gateways: Vec<GatewayStatus>,
    pub pair: Option<PairRecord>,
}

/// One cluster's record of a namespace.
#[derive(Clone, Debug, Default)]
pub(super) struct Replica {
    pub name: String,
    pub id: String,
    pub active: String,
    pub failover_version: i64,
    pub clusters: Vec<String>,
    /// The two clusters of a synchronous namespace, and otherwise empty.
    pub synchronous: Vec<String>,
    pub automatic: Setting,
    pub retention: Duration,
    pub backup: Option<Backup>,
    pub unfinished_move: Option<Move>,
}

impl Observed {
    /// Returns the newest record of a namespace. Within one failover version, that is the record of
    /// the active cluster, where changes are made.
    pub(super) fn namespace(&self, name: &str) -> Option<&Replica> {
        let records = self
            .clusters
            .iter()
            .filter_map(|(site, cluster)| Some((site, cluster.replicas.get(name)?)));
        let newest =
            records.max_by_key(|(site, record)| (record.failover_version, record.active == **site));
        newest.map(|(_, record)| record)
    }

    /// Returns the newest record of every namespace, also of those that `pair.toml` does not list.
    pub(super) fn namespaces(&self) -> Vec<&Replica> {
        let mut names = Vec::from_iter(
            self.clusters
                .values()
                .flat_map(|cluster| cluster.replicas.keys()),
        );
        names.sort();
        names.dedup();
        names
            .into_iter()
            .filter_map(|name| self.namespace(name))
            .collect()
    }

    /// A gateway appears once for each site that knows it.
    pub(super) fn gateways(&self) -> impl Iterator<Item = &GatewayStatus> {
        self.clusters.values().flat_map(|cluster| &cluster.gateways)
    }

    pub(super) fn error(&self, name: &str) -> &str {
        self.errors.get(name).map_or("", String::as_str)
    }
}

impl Cluster {
    /// Whether it has this namespace, and not another one of the same name.
    pub(super) fn has(&self, namespace: &Replica) -> bool {
        self.replicas
            .get(&namespace.name)
            .is_some_and(|own| own.id == namespace.id)
    }
}

impl Replica {
    pub(super) fn lists(&self, cluster: &str) -> bool {
        self.clusters.iter().any(|name| name == cluster)
    }

    pub(super) fn protection(&self) -> Protection {
        if matches!(self.automatic, Setting::On(policy) if !policy.observes) {
            Protection::Automatic
        } else if self.synchronous.is_empty() {
            Protection::Asynchronous
        } else {
            Protection::Synchronous
        }
    }
}
