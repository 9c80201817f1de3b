//! Which database a remote cluster runs on now.
//!
//! The registered id changes only when the cluster is registered again, by an operator or for a new
//! shard count. Queue positions are keyed by it. Synchronous replication needs an id on which both
//! clusters agree.

use bytes::Bytes;
use proto_ids::{ClusterName, FormatLevel};

use super::{ClusterInfo, Clusters};
use crate::{error::Refusal, rules};

/// Far above the length of a UUID.
const ID_BYTES_MAX: usize = 64;

impl ClusterInfo {
    /// Returns the id of the cluster's database, as far as this cluster knows.
    pub fn database_id(&self) -> &str {
        self.announced_id.as_deref().unwrap_or(&self.cluster_id)
    }
}

impl Clusters {
    /// Registers a remote cluster again if it was rebuilt with another number of shards. With the old
    /// number, this cluster would not pull from all of them.
    ///
    /// A write that conflicts with another host's is dropped; the caller polls again.
    ///
    /// # Errors
    ///
    /// Fails if an operator could not register the cluster with these values either.
    pub async fn record_shard_count(
        &self,
        cluster: &ClusterName,
        id: &str,
        shard_count: i32,
    ) -> Result<(), Refusal> {
        let Some(known) = self.get(cluster) else {
            return Ok(());
        };
        // A database never changes its shard count. A Temporal cluster is left to its operator.
        let is_rebuilt = known.release.is_some() && known.cluster_id != id && is_well_formed(id);
        if !is_rebuilt || known.shard_count == shard_count {
            return Ok(());
        }
        let changed = ClusterInfo {
            cluster_id: id.to_owned(),
            announced_id: None,
            shard_count,
            ..ClusterInfo::clone(&known)
        };
        rules::check_remote(&self.topology(), &changed)?;
        if self.compare_and_set(&changed, Bytes::new()).await? {
            tracing::info!(remote_cluster = %cluster, cluster_id = id, shards = shard_count,
                "remote cluster was rebuilt with another number of shards");
        }
        self.refresh().await
    }

    /// Stores the id that a remote cluster announced, if it is new and well formed.
    ///
    /// A write that conflicts with another host's is dropped; the caller polls again.
    pub async fn record_database_id(&self, cluster: &ClusterName, id: &str) -> Result<(), Refusal> {
        let Some(known) = self.get(cluster).filter(|known| known.database_id() != id) else {
            return Ok(());
        };
        // An older host uses the registered id, and would end each guarantee that names another.
        if !is_well_formed(id) || self.format_level() < FormatLevel::V6 {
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

/// The id becomes a part of the stored phase, and of a key in the witness.
fn is_well_formed(id: &str) -> bool {
    (1..=ID_BYTES_MAX).contains(&id.len())
        && id.chars().all(|c| c.is_ascii_alphanumeric() || c == '-')
}
