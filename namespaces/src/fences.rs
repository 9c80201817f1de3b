//! The failover versions whose missing writes were never acknowledged.
//!
//! A standby that takes over while it is in sync has every write that a caller has seen. It *fences*
//! the version that it took over from: a write of that version that it does not have never happened.
//!
//! The fences belong to the failover version, so the list of the higher version wins a merge. A move
//! without loss keeps them, because the next active cluster has the same writes. Any other move
//! clears them.

use proto_ids::{ClusterName, FailoverVersion, FormatLevel};

use crate::{Namespace, SyncPhase, rules::Topology};

/// A cluster cannot take part in another takeover until it has discarded its unconfirmed writes.
/// So only a cluster that stays away while two others fail over this often loses its fence.
const FENCES_MAX: usize = 32;

/// The fenced versions of a namespace, oldest first.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Fences(Vec<FailoverVersion>);

impl Fences {
    /// Returns the versions, oldest first.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = FailoverVersion> {
        self.0.iter().copied()
    }

    /// Returns the versions as they are stored and sent.
    pub fn to_wire(&self) -> Vec<i64> {
        self.iter().map(FailoverVersion::get).collect()
    }

    /// Returns the fences after a move that has lost nothing. `taken_over` is the version that it
    /// ended, unless it was a switchover, which leaves no unconfirmed write.
    pub(crate) fn after_lossless_move(
        &self,
        topology: &Topology,
        taken_over: Option<FailoverVersion>,
    ) -> Self {
        let earlier = self.iter().filter(|_| can_keep_fences(topology));
        let all = earlier.chain(taken_over).map(FailoverVersion::get);
        all.collect()
    }

    /// Returns the fences of `merged`, which has just received a later failover version with the
    /// fences `sent`. `known` is the row before.
    ///
    /// Only a version's writer knows that it never stopped waiting for its standby, since an
    /// operator may have turned synchronous replication off during a partition. So a cluster
    /// decides on its own version when it leaves that version, and keeps its decision.
    pub(crate) fn merged(
        topology: &Topology,
        known: &Namespace,
        merged: &Namespace,
        sent: &[i64],
    ) -> Self {
        let is_accepted = |version: &i64| {
            let version = FailoverVersion::new(*version);
            let is_own = topology.cluster_of(version) == topology.current;
            can_keep_fences(topology)
                && version < merged.failover_version
                && (!is_own
                    || known.is_fenced(version)
                    || was_confirmed_until_takeover(topology, known, merged, version))
        };
        sent.iter().copied().filter(is_accepted).collect()
    }
}

impl FromIterator<i64> for Fences {
    fn from_iter<I: IntoIterator<Item = i64>>(versions: I) -> Self {
        let mut versions = Vec::from_iter(versions.into_iter().map(FailoverVersion::new));
        versions.sort_unstable();
        versions.dedup();
        versions.drain(..versions.len().saturating_sub(FENCES_MAX));
        Self(versions)
    }
}

impl Namespace {
    /// Whether a write of `version` that the active cluster does not have was never acknowledged.
    pub fn is_fenced(&self, version: FailoverVersion) -> bool {
        self.fences.0.contains(&version)
    }

    /// Whether the active cluster has every write that was acknowledged under `version`. Any other
    /// move raises the rewind version, and clears the fences.
    pub fn is_lossless_since(&self, version: FailoverVersion) -> bool {
        self.rewind_version <= version || self.is_fenced(version)
    }

    /// Returns the last version of `cluster`, if it is fenced. That cluster may still have
    /// unconfirmed writes, and would act on them if it became active.
    pub fn last_fence_of(
        &self,
        cluster: &ClusterName,
        cluster_of: impl Fn(FailoverVersion) -> ClusterName,
    ) -> Option<FailoverVersion> {
        let history = self.failover_history.iter().map(|(_, version)| *version);
        let versions = history.chain(self.fences.iter());
        let last = versions.filter(|version| cluster_of(*version) == *cluster);
        last.max().filter(|version| self.is_fenced(*version))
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
