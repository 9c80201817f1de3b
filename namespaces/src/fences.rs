//! The failover versions whose missing writes were never acknowledged.
//!
//! A standby that takes over while it is in sync has every write that a caller has seen. It *fences*
//! the version that it took over from: a write of that version that it does not have never happened.
//!
//! The fences belong to the failover version, so the list of the higher version wins a merge. A move
//! without loss keeps them, because the next active cluster has the same writes. Any other move
//! clears them.

use proto_ids::{ClusterName, FailoverVersion, FormatLevel};
use proto_replication::temporal::server::api::replication::v1::NamespaceTaskAttributes;

use crate::{Namespace, SyncPhase, rules::Topology};

/// A cluster cannot take part in another takeover until it has discarded its unconfirmed writes.
/// So only a cluster that stays away while two others fail over this often loses its fence.
const FENCES_MAX: usize = 32;

/// The fenced versions of a namespace.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Fences {
    /// Oldest first.
    versions: Vec<FailoverVersion>,
    /// The rewind version before the first of these takeovers, which has raised it. No move since
    /// has lost a write. `None` if that is not known.
    lossless_since: Option<FailoverVersion>,
}

impl Fences {
    pub(crate) fn from_wire(
        versions: impl IntoIterator<Item = i64>,
        lossless_since: Option<i64>,
    ) -> Self {
        Self::new(
            versions.into_iter().map(FailoverVersion::new).collect(),
            lossless_since.map(FailoverVersion::new),
        )
    }

    fn new(mut versions: Vec<FailoverVersion>, lossless_since: Option<FailoverVersion>) -> Self {
        versions.sort_unstable();
        versions.dedup();
        versions.drain(..versions.len().saturating_sub(FENCES_MAX));
        Self {
            lossless_since: lossless_since.filter(|_| !versions.is_empty()),
            versions,
        }
    }

    /// Returns the versions, oldest first.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = FailoverVersion> {
        self.versions.iter().copied()
    }

    /// Returns the versions as they are stored and sent.
    pub fn to_wire(&self) -> Vec<i64> {
        self.iter().map(FailoverVersion::get).collect()
    }

    /// Returns the version since which no move has lost a write, as it is stored and sent.
    pub fn lossless_since_to_wire(&self) -> Option<i64> {
        self.lossless_since.map(FailoverVersion::get)
    }

    /// Returns the fences after a switchover, which leaves no unconfirmed write.
    pub(crate) fn after_switchover(&self, topology: &Topology) -> Self {
        if can_keep_fences(topology) {
            self.clone()
        } else {
            Self::default()
        }
    }

    /// Returns the fences after a takeover without loss has ended the version of `before`.
    pub(crate) fn after_takeover(topology: &Topology, before: &Namespace) -> Self {
        let mut kept = before.fences.after_switchover(topology);
        if kept.versions.is_empty() {
            kept.lossless_since = Some(before.rewind_version);
        }
        kept.versions.push(before.failover_version);
        Self::new(kept.versions, kept.lossless_since)
    }

    /// Returns the fences of `merged`, which has just received a later failover version with `sent`.
    /// `known` is the row before, unless the namespace is new here.
    ///
    /// Only a version's writer knows that it never stopped waiting for its standby, since an
    /// operator may have turned synchronous replication off during a partition. So a cluster
    /// decides on its own version when it leaves that version, and keeps its decision.
    pub(crate) fn merged(
        topology: &Topology,
        known: Option<&Namespace>,
        merged: &Namespace,
        sent: &NamespaceTaskAttributes,
    ) -> Self {
        let is_accepted = |version: &i64| {
            let version = FailoverVersion::new(*version);
            let is_own = topology.cluster_of(version) == topology.current;
            let was_confirmed = |known: &Namespace| {
                known.is_fenced(version)
                    || was_confirmed_until_takeover(topology, known, merged, version)
            };
            can_keep_fences(topology)
                && version < merged.failover_version
                && (!is_own || known.is_some_and(was_confirmed))
        };
        let versions = sent.fenced_versions.iter();
        // The takeover of a rejected fence may have lost writes.
        let are_all_accepted = versions.clone().all(is_accepted);
        Self::from_wire(
            versions.copied().filter(is_accepted),
            sent.lossless_since.filter(|_| are_all_accepted),
        )
    }
}

impl Namespace {
    /// Whether a write of `version` that the active cluster does not have was never acknowledged.
    pub fn is_fenced(&self, version: FailoverVersion) -> bool {
        self.fences.versions.contains(&version)
    }

    /// Whether the active cluster has every write that was acknowledged under `version`. Only a
    /// switchover keeps the rewind version, and a move that may lose writes clears the fences.
    pub fn is_lossless_since(&self, version: FailoverVersion) -> bool {
        self.rewind_version <= version
            || self.is_fenced(version)
            || (self.fences.lossless_since).is_some_and(|since| since <= version)
    }

    /// Returns the last version of `cluster`, if it is fenced. That cluster may still have
    /// unconfirmed writes, and would act on them if it became active.
    pub fn last_fence_of(
        &self,
        cluster: &ClusterName,
        cluster_of: impl Fn(FailoverVersion) -> ClusterName,
    ) -> Option<FailoverVersion> {
        let last = self.last_version_of(cluster, cluster_of);
        last.filter(|version| self.is_fenced(*version))
    }

    /// Whether a version after the last of `cluster` is fenced. That cluster may have received
    /// unconfirmed writes before it learned of the takeover.
    pub fn has_fence_since_active(
        &self,
        cluster: &ClusterName,
        cluster_of: impl Fn(FailoverVersion) -> ClusterName,
    ) -> bool {
        self.last_version_of(cluster, cluster_of) < self.fences.iter().next_back()
    }

    fn last_version_of(
        &self,
        cluster: &ClusterName,
        cluster_of: impl Fn(FailoverVersion) -> ClusterName,
    ) -> Option<FailoverVersion> {
        let history = self.failover_history.iter().map(|(_, version)| *version);
        let versions = history.chain(self.fences.iter());
        let own = versions.filter(|version| cluster_of(*version) == *cluster);
        own.max()
    }
}

/// A level 6 host acts on a stored fence as if its cluster had just taken over.
fn can_keep_fences(topology: &Topology) -> bool {
    Some(FormatLevel::V7) <= topology.format_level(&topology.current)
}

/// Whether this cluster, which was active under `version`, has acknowledged only what its
/// successor confirmed.
fn was_confirmed_until_takeover(
    topology: &Topology,
    known: &Namespace,
    merged: &Namespace,
    version: FailoverVersion,
) -> bool {
    let later = merged.failover_history.iter().map(|(_, later)| *later);
    let successor = later.filter(|later| version < *later).min();
    let successor = successor.map(|successor| topology.cluster_of(successor));
    known.failover_version == version
        && known.synchronous().is_some_and(|sync| {
            sync.phase == SyncPhase::Guaranteed && sync.standby == successor.as_ref()
        })
}
