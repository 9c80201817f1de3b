//! Compares a namespace's settings with those that a remote cluster describes.

use std::{collections::BTreeMap, fmt::Debug, time::Duration};

use namespaces::Namespace;
use proto_messages::{temporal::api::workflowservice::v1::DescribeNamespaceResponse, time};
use tokio::time::Instant;

/// How long both values must stay unchanged before a difference is reported.
const PERSISTS_FOR: Duration = Duration::from_secs(30);

/// The local and the remote value of each differing setting, by name.
pub(crate) type Mismatches = BTreeMap<&'static str, (String, String)>;

/// Remembers since when each setting has differed.
#[derive(Debug, Default)]
pub(crate) struct SettingsDiff(BTreeMap<&'static str, ((String, String), Instant)>);

impl SettingsDiff {
    /// Records a comparison, and returns the settings whose difference has persisted. A setting in
    /// `reported` is returned for as long as it differs at all.
    pub fn observe(&mut self, found: Mismatches, reported: &[String], now: Instant) -> Vec<String> {
        let before = std::mem::take(&mut self.0);
        let mut persistent = Vec::new();
        for (name, values) in found {
            let unchanged = before.get(name).filter(|(old, _)| *old == values);
            let since = unchanged.map_or(now, |(_, since)| *since);
            if now >= since + PERSISTS_FOR || reported.iter().any(|r| r == name) {
                persistent.push(name.to_owned());
            }
            self.0.insert(name, (values, since));
        }
        persistent
    }
}

/// Returns the settings that differ.
pub(crate) fn mismatches(local: &Namespace, remote: DescribeNamespaceResponse) -> Mismatches {
    let local = values(DescribeNamespaceResponse {
        namespace_info: Some(local.info()),
        config: Some(local.config()),
        replication_config: Some(local.replication_config()),
        ..Default::default()
    });
    let pairs = local.into_iter().zip(values(remote));
    pairs
        .filter(|((_, local), (_, remote))| local != remote)
        .map(|((name, local), (_, remote))| (name, (local, remote)))
        .collect()
}

fn values(namespace: DescribeNamespaceResponse) -> [(&'static str, String); 8] {
    let mut info = namespace.namespace_info.unwrap_or_default();
    // A description has the effective phase instead of the stored one.
    info.data.remove(namespaces::SYNC_PHASE_KEY);
    let config = namespace.config.unwrap_or_default();
    let replication = namespace.replication_config.unwrap_or_default();
    let retention = time::duration_from_proto(config.workflow_execution_retention_ttl.as_ref());
    let bad_binaries = config.bad_binaries.unwrap_or_default().binaries;
    let clusters = replication.clusters.into_iter().map(|c| c.cluster_name);
    [
        ("active_cluster", replication.active_cluster_name),
        ("bad_binaries", sorted(bad_binaries.into_keys())),
        ("clusters", sorted(clusters)),
        ("data", sorted(info.data)),
        ("description", info.description),
        ("owner_email", info.owner_email),
        ("retention", format!("{retention:?}")),
        (
            "search_attributes",
            sorted(config.custom_search_attribute_aliases.into_values()),
        ),
    ]
}

fn sorted<T: Ord + Debug>(items: impl IntoIterator<Item = T>) -> String {
    let mut items: Vec<T> = items.into_iter().collect();
    items.sort();
    format!("{items:?}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_difference_that_persists_unchanged_is_reported() {
        let with_days = |days: u64| Namespace {
            retention: Duration::from_secs(days * 86_400),
            ..Default::default()
        };
        let (start, mut diff) = (Instant::now(), SettingsDiff::default());
        let mut observe = |seconds, local_days, remote_days| {
            let remote = with_days(remote_days);
            let described = DescribeNamespaceResponse {
                namespace_info: Some(remote.info()),
                config: Some(remote.config()),
                ..Default::default()
            };
            let found = mismatches(&with_days(local_days), described);
            diff.observe(found, &[], start + Duration::from_secs(seconds))
        };
        assert_eq!(observe(0, 2, 1), [""; 0]);
        assert_eq!(observe(40, 3, 2), [""; 0]);
        assert_eq!(observe(69, 3, 2), [""; 0]);
        assert_eq!(observe(70, 3, 2), ["retention"]);
        assert_eq!(observe(71, 3, 3), [""; 0]);
    }
}
