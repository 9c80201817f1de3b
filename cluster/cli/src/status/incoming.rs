//! Replication from other clusters to the addressed one, and active clusters that are unreachable.

use std::collections::{BTreeMap, BTreeSet};

use proto_replication::meridian::replication::v1::{GetReplicationStatusResponse, PeerStatus};
use serde::Serialize;

use super::{Remote, comparisons::ReplicatedNamespace, summary};
use crate::{grpc_error, last_contact::LastContact, output};

/// Namespaces of an unreachable cluster that are named in text.
const NAMESPACES_SHOWN: usize = 5;

/// A remote cluster as the sender.
#[derive(Debug, Serialize)]
pub(super) struct Incoming {
    pub cluster: String,
    address: String,
    pub reachable: bool,
    /// Why the cluster is unreachable, or why `progress` is `None`.
    error: Option<String>,
    last_contact: Option<LastContact>,
    /// The remote cluster's own row for the addressed cluster.
    progress: Option<Remote>,
    /// Whether the cluster responds, but cannot read its database.
    #[serde(skip)]
    is_database_down: bool,
}

/// A cluster that is active for namespaces of the addressed cluster, and does not respond to it or
/// cannot read its database.
#[derive(Debug, Serialize)]
pub(super) struct UnreachableActive {
    cluster: String,
    /// False if the connection is disabled or the cluster is not in the directory.
    connection_enabled: bool,
    last_contact: Option<LastContact>,
    namespaces: Vec<String>,
    #[serde(skip)]
    is_database_down: bool,
}

impl Incoming {
    pub(super) fn of(peer: PeerStatus, here: &str) -> Self {
        let last_contact = LastContact::of(&peer);
        let is_silent = peer.shards.is_empty() && peer.shard_count > 0;
        let status = GetReplicationStatusResponse {
            shards: peer.shards,
            shard_count: peer.shard_count,
            namespaces: peer.namespaces,
            ..Default::default()
        };
        let mut rows = summary(status, &BTreeSet::new()).into_iter();
        let progress = match is_silent {
            true => Some(Remote::unreported(here, peer.shard_count)),
            false => rows.find(|row| row.cluster == here),
        };
        let is_database_down = proto_replication::stated(&peer.database_error).is_some();
        let error = match (peer.error.as_str(), &progress) {
            _ if is_database_down => Some(format!(
                "its database is UNAVAILABLE: {}",
                peer.database_error
            )),
            ("", Some(_)) => None,
            ("", None) => Some(format!(
                "it reports no replication to {here}; check `meridian cluster list` on that cluster"
            )),
            (error, _) => Some(grpc_error::reword(error)),
        };
        Self {
            cluster: peer.cluster,
            address: peer.address,
            reachable: peer.is_reachable,
            error,
            last_contact,
            progress,
            is_database_down,
        }
    }

    fn row(&self) -> Vec<String> {
        let mut row = vec![self.cluster.clone()];
        match &self.progress {
            Some(progress) => row.extend(progress.cells()),
            None => row.extend(["unknown"; 4].map(String::from)),
        }
        row.push(match &self.last_contact {
            _ if self.reachable => "now".to_owned(),
            Some(contact) => format!("{} ago", output::age(contact.age_ms)),
            None => "unknown".to_owned(),
        });
        row
    }

    fn notes(&self) -> Vec<String> {
        let cluster = &self.cluster;
        let mut notes = Vec::from_iter(self.error.iter().map(|error| match self.reachable {
            true => format!("  {cluster}: {error}"),
            false => format!("  {cluster} at {} is UNREACHABLE: {error}", self.address),
        }));
        let unreported = self.progress.as_ref().and_then(Remote::unreported_line);
        notes.extend(unreported.map(|line| format!("  {cluster}: {line}")));
        let unsent = self.progress.as_ref().and_then(|row| row.set_aside_tasks);
        if let Some(tasks) = unsent.filter(|tasks| *tasks > 0) {
            notes.push(format!(
                "  {cluster}: {tasks} tasks could not be sent; run `meridian dlq list` on that cluster"
            ));
        }
        notes
    }
}

/// Returns the table after a blank line, or nothing if there is no remote cluster.
pub(super) fn text(incoming: &[Incoming]) -> Vec<String> {
    if incoming.is_empty() {
        return Vec::new();
    }
    let header = [
        "replicating from",
        "streams",
        "caught up",
        "lag",
        "pending",
        "last contact",
    ];
    let mut text = vec![String::new()];
    text.extend(output::table(&header, incoming.iter().map(Incoming::row)));
    text.extend(incoming.iter().flat_map(Incoming::notes));
    text
}

/// Finds the active clusters of `namespaces` that did not respond, cannot read their database, or
/// were not called because their connection is disabled.
pub(super) fn unreachable_active(
    incoming: &[Incoming],
    namespaces: &[ReplicatedNamespace],
    here: &str,
) -> Vec<UnreachableActive> {
    let mut by_cluster: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    for namespace in namespaces.iter().filter(|n| n.active != here) {
        let names = by_cluster.entry(&namespace.active).or_default();
        names.push(namespace.name.clone());
    }
    let unreachable = by_cluster.into_iter().filter_map(|(cluster, namespaces)| {
        let peer = incoming.iter().find(|peer| peer.cluster == cluster);
        peer.is_none_or(|peer| !peer.reachable || peer.is_database_down)
            .then(|| UnreachableActive {
                cluster: cluster.to_owned(),
                connection_enabled: peer.is_some(),
                last_contact: peer.and_then(|peer| peer.last_contact.clone()),
                namespaces,
                is_database_down: peer.is_some_and(|peer| peer.is_database_down),
            })
    });
    unreachable.collect()
}

impl UnreachableActive {
    pub(super) fn text(&self) -> Vec<String> {
        let cluster = &self.cluster;
        let shown = &self.namespaces[..self.namespaces.len().min(NAMESPACES_SHOWN)];
        let mut names = shown.join(", ");
        if self.namespaces.len() > shown.len() {
            names += &format!(" and {} more", self.namespaces.len() - shown.len());
        }
        let state = match self.is_database_down {
            true => "UNAVAILABLE",
            false => "UNREACHABLE",
        };
        let contact = match &self.last_contact {
            _ if self.is_database_down => {
                "It responds, but its database does not. Writes that it has not replicated may be missing.".to_owned()
            }
            _ if !self.connection_enabled => {
                "The connection is disabled or was removed; see `meridian cluster list`.".to_owned()
            }
            Some(contact) => format!(
                "Last contact: {contact}. Later writes, and the backlog at that time, may be missing."
            ),
            None => "The time of last contact is unknown. Any write may be missing.".to_owned(),
        };
        vec![
            String::new(),
            format!("The active cluster {cluster} is {state}. It is active for: {names}"),
            format!("  {contact}"),
            format!("  If {cluster} is down, see docs/runbooks/forced-failover.md"),
        ]
    }
}
