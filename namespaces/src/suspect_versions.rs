//! The failover versions under which a cluster may have written two different histories.
//!
//! A cluster whose database went back in time can write before it notices. The record of that is
//! replicated with the namespace and outlives the recovery, because a run that has diverged may be
//! found much later. Values only rise, so merges converge in any order.

use std::collections::BTreeMap;

use proto_ids::{ClusterName, FailoverVersion};

/// For each cluster whose database went back in time, the highest version that is affected.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SuspectVersions(BTreeMap<ClusterName, FailoverVersion>);

impl SuspectVersions {
    /// Whether no cluster has a suspect version.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Records that the events of `cluster` up to `version` are suspect.
    pub fn raise(&mut self, cluster: &ClusterName, version: FailoverVersion) {
        let highest = self.0.entry(cluster.clone()).or_insert(version);
        *highest = version.max(*highest);
    }

    /// Whether the database of `cluster` has ever gone back in time.
    pub fn includes(&self, cluster: &ClusterName) -> bool {
        self.0.contains_key(cluster)
    }

    pub(crate) fn covers(&self, cluster: &ClusterName, version: FailoverVersion) -> bool {
        self.0.get(cluster).is_some_and(|last| version <= *last)
    }

    pub(crate) fn ends_before(&self, cluster: &ClusterName, version: FailoverVersion) -> bool {
        self.0.get(cluster).is_some_and(|last| *last < version)
    }

    /// Returns the entries as they are stored and sent.
    pub fn to_wire<Map: FromIterator<(String, i64)>>(&self) -> Map {
        let entries = self.0.iter();
        entries.map(|(c, v)| (c.to_string(), v.get())).collect()
    }
}

impl FromIterator<(String, i64)> for SuspectVersions {
    fn from_iter<I: IntoIterator<Item = (String, i64)>>(entries: I) -> Self {
        let typed = |(c, v): (String, i64)| (ClusterName::from(c), FailoverVersion::new(v));
        Self(entries.into_iter().map(typed).collect())
    }
}
