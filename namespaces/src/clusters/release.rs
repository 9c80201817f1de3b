//! The releases of remote clusters. They are stored in the directory, so that every host knows
//! them after a restart and while the remote cluster is down.

use bytes::Bytes;
use proto_ids::{ClusterName, FormatLevel, Release};
use proto_replication::temporal::server::api::adminservice::v1::DescribeClusterResponse;

use super::{ClusterInfo, Clusters};
use crate::{error::Refusal, namespace::Namespace};

/// The longest version or commit that is kept from a peer's response.
const TEXT_CHARS_MAX: usize = 64;

/// Returns the release of the cluster that sent `response`; `None` for a Temporal cluster.
pub fn announced(response: &DescribeClusterResponse) -> Option<Release> {
    if let Some(format_level) = FormatLevel::new(response.format_level) {
        return Some(Release {
            version: printable(&response.meridian_version),
            commit: printable(&response.meridian_commit),
            format_level,
        });
    }
    // Both earlier releases put "Meridian 0.1.0" in their notes, and only 0.2.0 sets this flag.
    if response.joins_any_shard_count {
        return Some(Release::unannounced(FormatLevel::V2));
    }
    let notes = &response.version_info.as_ref()?.current.as_ref()?.notes;
    notes
        .starts_with("Meridian ")
        .then(|| Release::unannounced(FormatLevel::V1))
}

fn printable(text: &str) -> String {
    let printable = text.chars().filter(char::is_ascii_graphic);
    printable.take(TEXT_CHARS_MAX).collect()
}

impl Clusters {
    /// Returns the lowest format level among the other Meridian clusters of a namespace, or `None`
    /// if no such cluster has announced itself.
    pub fn lowest_peer_level(&self, namespace: &Namespace) -> Option<FormatLevel> {
        let topology = self.0.topology.load();
        let known = |name| topology.clusters.get(name);
        let peers = namespace.clusters.iter().filter_map(known);
        peers
            .filter_map(|peer| Some(peer.release.as_ref()?.format_level))
            .min()
    }

    /// Whether this cluster and the namespace's Meridian peers have reached `level`.
    pub fn all_reached(&self, namespace: &Namespace, level: FormatLevel) -> bool {
        let peers = self.lowest_peer_level(namespace);
        level <= self.format_level() && peers.is_none_or(|lowest| level <= lowest)
    }

    /// Like [`Self::all_reached`], but false if a peer runs Temporal or has not responded yet.
    pub fn all_meridian_at(&self, namespace: &Namespace, level: FormatLevel) -> bool {
        let is_meridian = |name: &ClusterName| {
            *name == self.current_name() || self.get(name).is_some_and(|c| c.release.is_some())
        };
        self.all_reached(namespace, level) && namespace.clusters.iter().all(is_meridian)
    }

    /// Stores the release that a remote cluster announced, if it differs from the known one.
    ///
    /// A write that conflicts with another host's is dropped; the caller polls again.
    pub async fn record_release(
        &self,
        cluster: &ClusterName,
        release: Option<Release>,
    ) -> Result<(), Refusal> {
        let Some(known) = self.get(cluster).filter(|known| known.release != release) else {
            return Ok(());
        };
        let changed = ClusterInfo {
            release,
            ..ClusterInfo::clone(&known)
        };
        if self.compare_and_set(&changed, Bytes::new()).await? {
            tracing::info!(remote_cluster = %cluster,
                release = changed.release.as_ref().map(tracing::field::display),
                "remote cluster announced another release");
        }
        self.refresh().await
    }
}

#[cfg(test)]
mod tests {
    use proto_messages::temporal::api::version::v1::{ReleaseInfo, VersionInfo};

    use super::*;

    fn with_notes(notes: &str) -> DescribeClusterResponse {
        DescribeClusterResponse {
            version_info: Some(VersionInfo {
                current: Some(ReleaseInfo {
                    notes: notes.to_owned(),
                    ..Default::default()
                }),
                ..Default::default()
            }),
            ..Default::default()
        }
    }

    #[test]
    fn releases_without_announcements_are_recognized() {
        assert_eq!(announced(&DescribeClusterResponse::default()), None);
        assert_eq!(announced(&with_notes("Security fixes")), None);
        let mut response = with_notes("Meridian 0.1.0");
        let shown = |response: &_| announced(response).unwrap().to_string();
        assert_eq!(shown(&response), "0.1.0 (commit unknown, format level 1)");
        response.joins_any_shard_count = true;
        assert_eq!(shown(&response), "0.2.0 (commit unknown, format level 2)");
    }

    #[test]
    fn announced_text_is_bounded_and_printable() {
        let release = announced(&DescribeClusterResponse {
            format_level: 9,
            meridian_version: "1.0.0\u{1b}\n".to_owned(),
            meridian_commit: "a".repeat(TEXT_CHARS_MAX + 1),
            ..Default::default()
        });
        let expected = Release {
            version: "1.0.0".to_owned(),
            commit: "a".repeat(TEXT_CHARS_MAX),
            format_level: FormatLevel::new(9).unwrap(),
        };
        assert_eq!(release, Some(expected));
    }
}
