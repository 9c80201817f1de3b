//! The errors of applying a task.

use cluster_core::Corrupt;
use cluster_shard::ShardError;
use proto_ids::{EventId, FailoverVersion, RunId, RunKey};
use proto_messages::temporal::{
    api::history::v1::HistoryEvent, server::api::errordetails::v1::RetryReplicationFailure,
};
use replication_ndc::{Broken, Missing, Refused};

/// The reason why a transaction was given up.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ApplyError {
    /// Events are missing first.
    #[error("events are missing before {}", .0.before.event_id)]
    Gap(Missing),
    /// The events contradict the local copy, or their digest, at or before this event.
    #[error("the events differ from the stored history at or before event {0}")]
    Mismatch(EventId),
    /// The batch would drop these buffered events, which have to be reapplied first.
    #[error("{} buffered events are not in the next batch", .0.len())]
    PassedOver(Vec<HistoryEvent>),
    /// The run is deleted here, under a version that covers the batch.
    #[error("the run was deleted under failover version {0}")]
    Deleted(FailoverVersion),
    /// No history explains the batch.
    #[error(transparent)]
    Refused(#[from] Refused),
    /// The events do not fit the state they meet.
    #[error(transparent)]
    Corrupt(#[from] Corrupt),
    /// The rules refused what had to be done first.
    #[error("{0}")]
    Blocked(String),
    /// Restoring a replaced copy would conflict with this current run, or send events to it.
    #[error(
        "cannot restore the copy: its workflow id has a newer run, {0}. Delete that run first, or \
         read the copy with `meridian replaced show`"
    )]
    Superseded(RunId),
    /// The kernel.
    #[error(transparent)]
    Shard(#[from] ShardError),
}

impl From<Broken> for ApplyError {
    fn from(broken: Broken) -> Self {
        Self::Refused(Refused::Malformed(broken))
    }
}

/// A gap in the form for peers.
pub(super) fn gap_to_wire(key: &RunKey, missing: &Missing) -> RetryReplicationFailure {
    RetryReplicationFailure {
        namespace_id: key.namespace_id.to_string(),
        workflow_id: key.workflow_id.to_string(),
        run_id: key.run_id.to_string(),
        start_event_id: missing.after.map_or(0, |item| item.event_id.get()),
        start_event_version: missing.after.map_or(0, |item| item.version.get()),
        end_event_id: missing.before.event_id.get(),
        end_event_version: missing.before.version.get(),
    }
}
