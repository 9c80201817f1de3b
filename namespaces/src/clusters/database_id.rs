//! Which database a remote cluster runs on now.
//!
//! The registered id changes only when an operator registers the cluster again, and queue positions
//! are keyed by it. Synchronous replication needs an id on which both clusters agree.

use bytes::Bytes;
use proto_ids::{ClusterName, FormatLevel};

use super::{ClusterInfo, Clusters};
use crate::error::Refusal;

/// Far above the length of a UUID.
const ID_BYTES_MAX: usize = 64;

impl ClusterInfo {
    /// Returns the id of the cluster's database, as far as this cluster knows.
    pub fn database_id(&self) -> &str {
        self.announced_id.as_deref().unwrap_or(&self.cluster_id)
    }
}

impl Clusters {
    /// Stores the id that a remote cluster announced, if it is new and well formed.
    ///
    /// A write that conflicts with another host's is dropped; the caller polls again.
    pub async fn record_database_id(&self, cluster: &ClusterName, id: &str) -> Result<(), Refusal> {
        let Some(known) = self.get(cluster).filter(|known| known.database_id() != id) else {
            return Ok(());
        };
        // The id becomes a part of the stored phase, and of a key in the witness.
        let is_well_formed = (1..=ID_BYTES_MAX).contains(&id.len())
            && id.chars().all(|c| c.is_ascii_alphanumeric() || c == '-');
        // An older host uses the registered id, and would end each guarantee that names another.
        if !is_well_formed || self.format_level() < FormatLevel::V6 {
            return Ok(());
        }
        let changed = ClusterInfo {
            announced_id: Some(id.to_owned()),
            ..ClusterInfo::clone(&known)
        };
        if self.compare_and_set(&changed, Bytes::new()).await? {
            tracing::info!(remote_cluster = %cluster, cluster_id = id,
                "remote cluster announced another database");
        }
        self.refresh().await
    }
}
