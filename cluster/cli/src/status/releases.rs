//! The releases of clusters and hosts, as `meridian replication status` shows them.

use proto_ids::FormatLevel;
use proto_replication::meridian::replication::v1::{self as api, GetReplicationStatusResponse};
use serde::Serialize;

use crate::output;

/// Both lists are empty if the server is older than 0.3.0.
#[derive(Debug, Default, Serialize)]
pub(super) struct Releases {
    /// The addressed cluster, then the clusters that it is connected to.
    clusters: Vec<Cluster>,
    /// The hosts of the addressed cluster.
    hosts: Vec<Host>,
}

#[derive(Debug, Serialize)]
struct Cluster {
    cluster: String,
    #[serde(flatten)]
    release: Release,
}

#[derive(Debug, Serialize)]
struct Host {
    address: String,
    services: Vec<String>,
    #[serde(flatten)]
    release: Release,
}

/// A field is `None` if it is unknown.
#[derive(Debug, Default, Serialize)]
struct Release {
    version: Option<String>,
    commit: Option<String>,
    format_level: Option<u32>,
}

impl Releases {
    pub(super) fn of(status: &GetReplicationStatusResponse) -> Self {
        let clusters = status.releases.iter().map(|entry| Cluster {
            cluster: entry.cluster.clone(),
            release: Release::of(entry.release.as_ref()),
        });
        let hosts = status.hosts.iter().map(|entry| Host {
            address: entry.address.clone(),
            services: entry.services.clone(),
            release: Release::of(entry.release.as_ref()),
        });
        Self {
            clusters: clusters.collect(),
            hosts: hosts.collect(),
        }
    }

    /// The format level of the addressed cluster, if it is known.
    pub(super) fn own_level(&self) -> Option<FormatLevel> {
        FormatLevel::new(self.clusters.first()?.release.format_level?)
    }

    /// Returns the tables, each after a blank line. The only host of a cluster gets no table.
    pub(super) fn text(&self) -> Vec<String> {
        let mut text = Vec::new();
        if !self.clusters.is_empty() {
            let header = ["cluster", "version", "commit", "format level"];
            let row = |c: &Cluster| c.release.after(vec![c.cluster.clone()]);
            text.push(String::new());
            text.extend(output::table(&header, self.clusters.iter().map(row)));
        }
        if self.hosts.len() > 1 {
            let header = ["host", "services", "version", "commit", "supported level"];
            let row = |h: &Host| {
                h.release
                    .after(vec![h.address.clone(), h.services.join(",")])
            };
            text.push(String::new());
            text.extend(output::table(&header, self.hosts.iter().map(row)));
        }
        text
    }
}

impl Release {
    fn of(release: Option<&api::Release>) -> Self {
        release.map_or_else(Self::default, |release| Self {
            version: Some(release.version.clone()),
            commit: Some(release.commit.clone()).filter(|commit| !commit.is_empty()),
            format_level: Some(release.format_level),
        })
    }

    /// Appends this release's cells to a table row.
    fn after(&self, mut row: Vec<String>) -> Vec<String> {
        let level = self.format_level.map(|level| level.to_string());
        let cells = [self.version.clone(), self.commit.clone(), level];
        row.extend(cells.map(|cell| cell.unwrap_or_else(|| "-".to_owned())));
        row
    }
}
