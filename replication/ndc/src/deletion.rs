//! Decides whether a deleted run exists: the later failover version wins.
//!
//! A deletion has the version under which a client requested it, and keeps it in every task and
//! tombstone. A copy has the version of its last event, or the one under which an active cluster
//! kept it. A deletion covers the copies up to its version, so every cluster comes to the same
//! result in any order of messages, and no deletion removes a later write.

use proto_ids::{
    EventId, FailoverVersion,
    mutant::{self, Mutant},
};

/// What the receiver of a message knows about the namespace.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct View {
    /// The namespace's failover version.
    pub version: FailoverVersion,
    /// The active cluster.
    pub active: Active,
    /// The releases of the namespace's clusters.
    pub peers: Peers,
}

/// Which cluster is active, as the receiver of a message sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Active {
    /// The receiver.
    Here,
    /// The sender.
    Source,
    /// Another cluster.
    Third,
}

/// Whether every cluster of the namespace follows this module's rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Peers {
    /// They all do.
    Current,
    /// One runs Temporal or an older release. It does not store that a run was kept, and may apply
    /// a deletion to a later copy, so the active cluster's copy has to count whatever its version.
    Older,
}

/// The receiver's copy of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LocalCopy {
    /// See [`cluster_core::MutableState::copy_version`].
    pub version: FailoverVersion,
    /// Whether it is open, and is no zombie.
    pub is_executing: bool,
    /// Whether an interrupted removal has erased its events.
    pub is_half_removed: bool,
}

/// What a cluster does with another cluster's deletion.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OnDeletion {
    /// Nothing.
    Skip,
    /// Store a tombstone, because the run may yet arrive on another stream or in a backfill.
    Remember,
    /// Store a tombstone, and remove the copy.
    Remove {
        /// Whether the active cluster may have a copy that it will not delete.
        may_be_kept: bool,
    },
    /// Notify the run's parent and children, and then delete the run in all clusters.
    TakeOver,
    /// Keep the copy, and resend it to the clusters that have removed theirs.
    Resend,
    /// Like [`Self::Resend`], but first raise the copy's version to the namespace's.
    KeepAndResend,
}

/// Decides on a deletion with the version `deletion`.
pub fn on_deletion(deletion: FailoverVersion, copy: Option<LocalCopy>, view: View) -> OnDeletion {
    let Some(copy) = copy else {
        return OnDeletion::Remember;
    };
    if copy.is_half_removed {
        return OnDeletion::Remove { may_be_kept: true };
    }
    if deletion < copy.version {
        return OnDeletion::Resend;
    }
    match view.active {
        // The deleted run had ended, but this cluster's has not. Workers may be running it.
        Active::Here if copy.is_executing => match view.peers {
            _ if mutant::is(Mutant::KeptRunNotResent) => OnDeletion::Skip,
            Peers::Current => OnDeletion::KeepAndResend,
            Peers::Older => OnDeletion::Resend,
        },
        // The deletion is this cluster's own. Either it is still pending here, or an operator has
        // imported the run since.
        Active::Here if view.version <= copy.version => OnDeletion::Resend,
        Active::Here => OnDeletion::TakeOver,
        Active::Source => OnDeletion::Remove {
            may_be_kept: view.peers == Peers::Older && deletion < view.version,
        },
        Active::Third => OnDeletion::Remove { may_be_kept: true },
    }
}

/// What a cluster that is missing a run does with another cluster's copy of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OnCopy {
    /// Store it.
    Accept,
    /// Store it and resend it, because this cluster's earlier deletion may remove any other copy.
    AcceptAndResend,
    /// Drop it, and send the deletion with this version again. The sender may have lost it.
    Refuse(FailoverVersion),
}

/// Decides on another cluster's copy. `tombstone` is the version of the run's deletion.
pub fn on_copy(copy: Extent, tombstone: Option<FailoverVersion>, view: View) -> OnCopy {
    let Some(deletion) = tombstone.filter(|_| !mutant::is(Mutant::EarlyDeletionForgotten)) else {
        return OnCopy::Accept;
    };
    // Versions do not order a deletion and a copy within one version, so the active cluster does:
    // in the current version, and for a run that was imported under the deletion's.
    let is_unordered = view.version <= deletion || copy.kept == deletion;
    let source_decides =
        view.active == Active::Source && (is_unordered || view.peers == Peers::Older);
    if copy.version() <= deletion && !source_decides {
        OnCopy::Refuse(deletion)
    } else if view.active == Active::Here && view.peers == Peers::Older {
        OnCopy::AcceptAndResend
    } else {
        OnCopy::Accept
    }
}

/// How far a copy of a run is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Extent {
    /// The version and id of its last event.
    pub last: (FailoverVersion, EventId),
    /// The version under which an active cluster kept it.
    pub kept: FailoverVersion,
}

impl Extent {
    /// A copy of which only the version is known.
    pub fn of_version(version: FailoverVersion) -> Self {
        Self {
            last: (version, EventId::default()),
            ..Self::default()
        }
    }

    /// See [`cluster_core::MutableState::copy_version`].
    pub fn version(self) -> FailoverVersion {
        self.last.0.max(self.kept)
    }
}

/// Whether a cluster resends a run that the copy `sent` has changed from `before` to `after`.
///
/// A cluster can keep a run without having all of its earlier events. Those that had deleted the run
/// refuse such events, so whichever cluster first has both the events and the kept version resends it.
pub fn resends_after_merge(before: Extent, after: Extent, sent: Extent) -> bool {
    let is_only_kept = after.last.0 < after.kept;
    let is_ahead_of_sender = sent.kept < after.kept || sent.last < after.last;
    before != after && is_only_kept && is_ahead_of_sender
}

/// Whether [`on_copy`] accepts the copy with any tombstone, which then need not be read.
pub fn is_always_accepted(copy: FailoverVersion, view: View) -> bool {
    view.active == Active::Source && (view.version <= copy || view.peers == Peers::Older)
}
