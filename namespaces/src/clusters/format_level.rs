//! This cluster's active format level: the newest formats that its hosts may write.
//!
//! Invariant: no host serves with a binary below the active level. A starting host announces its
//! level and then rewrites the cluster's row. A host that raises the level reads the row, then
//! the announcements, and writes with a compare-and-set. So either the raise sees the new host,
//! or its write conflicts, or the new host sees the raised level and exits.

use bytes::Bytes;
use proto_ids::FormatLevel;

use super::{ClusterInfo, Clusters, read};
use crate::error::Refusal;

impl Clusters {
    /// Returns the active level, as of the last refresh. Write a record or send a message of a
    /// later level only once this has reached that level.
    pub fn format_level(&self) -> FormatLevel {
        active_level(&self.current())
    }

    /// Fails if a binary that supports levels up to `supported` must not run in this cluster.
    pub fn check_format_level(&self, supported: FormatLevel) -> Result<(), Refusal> {
        let active = self.format_level();
        if active <= supported {
            return Ok(());
        }
        Err(Refusal::Precondition(format!(
            "cluster {} is at format level {active}, but this binary supports levels up to \
             {supported}. Run a release that supports level {active}; see docs/guides/upgrade.md",
            self.current_name()
        )))
    }

    /// Admits a starting host. The host must have announced `supported` before this call.
    pub async fn admit_host(&self, supported: FormatLevel) -> Result<(), Refusal> {
        let (own, secret) = self.read_own().await?;
        // A conflict has the same effect as this write: it fails any raise that read the row earlier.
        self.compare_and_set(&own, secret).await?;
        self.refresh().await?;
        self.check_format_level(supported)
    }

    /// Raises the active level to the one that `supported_by_all` returns, if that is higher.
    ///
    /// `supported_by_all` must read the announcements when it is awaited, not earlier. A raise
    /// that loses against another writer changes nothing, and the caller retries later.
    pub async fn raise_format_level(
        &self,
        supported_by_all: impl Future<Output = Option<FormatLevel>>,
    ) -> Result<(), Refusal> {
        let (mut own, secret) = self.read_own().await?;
        let wanted = supported_by_all.await;
        if let Some(level) = wanted.filter(|level| active_level(&own) < *level) {
            own.format_level = Some(level);
            if self.compare_and_set(&own, secret).await? {
                tracing::info!(cluster = %own.name, format_level = level.get(),
                    "format level raised");
            }
        }
        self.refresh().await
    }

    /// Reads this cluster's row and its secret from the store.
    pub(super) async fn read_own(&self) -> Result<(ClusterInfo, Bytes), Refusal> {
        let name = self.current_name();
        let directory = read(name.clone(), self.store()?.as_ref()).await?;
        let own = ClusterInfo::clone(directory.topology.current()?);
        let secret = directory.keys_of(&name).map(|keys| keys.to_stored());
        Ok((own, secret.unwrap_or_default()))
    }
}

/// A row without a level was written by a release that predates levels. This binary opens such a
/// database only after the schema upgrade to level 2.
fn active_level(own: &ClusterInfo) -> FormatLevel {
    own.format_level.unwrap_or(FormatLevel::V2)
}
