//! The rules for a cluster that was neither side of a move without loss. It receives both sides'
//! writes in any order, and does not know which were confirmed.

use cluster_core::{MutableState, VersionItem};
use cluster_shard::ReadError;
use namespaces::Namespace;
use proto_ids::{EventId, FailoverVersion, RunKey};
use proto_messages::temporal::api::history::v1::HistoryEvent;
use proto_replication::temporal::server::api::adminservice::v1::{
    GetNamespaceRequest, get_namespace_request::Attributes,
};
use replication_ndc::branch;
use replication_peer::{
    remotes::request,
    wire::{self, IncomingTask, Kind},
};
use tonic::Status;

use super::{
    context::{Applier, ApplyTarget, LocalCluster},
    status,
};

impl Applier {
    /// Whether a deposed cluster's task would bring this standby events that its sender discards.
    /// Fails while that is not known, so that the task is retried.
    ///
    /// A switchover compares the runs once. Such events could otherwise arrive after that comparison,
    /// and take effect here.
    pub(super) async fn is_unconfirmed_for_standby(
        &self,
        at: &ApplyTarget,
        task: &IncomingTask,
    ) -> Result<bool, Status> {
        let (namespace, clusters) = (&at.namespace, &self.deps().clusters);
        let active = &namespace.active_cluster;
        if *active == at.source || namespace.is_active_in(&clusters.current_name()) {
            return Ok(false);
        }
        let fenced = namespace.last_fence_of(&at.source, |version| clusters.cluster_of(version));
        let end =
            fenced.and_then(|fenced| last_event(&task.kind).filter(|it| it.version == fenced));
        let Some(end) = end else {
            return Ok(false);
        };
        let has_end = |run: &MutableState| {
            let mut branches = run.versions.histories.iter();
            branches.any(|history| branch::contains(&history.items, end))
        };
        match at.shard.unconfirmed().read(&task.key, has_end).await {
            Ok(true) => return Ok(false),
            Ok(false) | Err(ReadError::NotFound) => {}
            Err(error) => return Err(status::read(error)),
        }
        self.ask_both_sides(at, &task.key, end)
            .await
            .map_err(|error| {
                Status::unavailable(format!(
                    "cannot tell whether a write to {} was confirmed before the takeover: {}",
                    task.key,
                    error.message()
                ))
            })
    }

    async fn ask_both_sides(
        &self,
        at: &ApplyTarget,
        key: &RunKey,
        end: VersionItem,
    ) -> Result<bool, Status> {
        let active = &at.namespace.active_cluster;
        let described = self.describe_run(at, active, key).await?;
        let state = described.and_then(|it| it.database_mutable_state);
        let versions = state.and_then(|state| state.execution_info?.version_histories);
        let mut branches = versions.iter().flat_map(|it| &it.histories);
        if branches.any(|it| branch::contains(&wire::items_from_wire(&it.items), end))
            || !self.has_accepted_fence(at, end.version).await?
        {
            return Ok(false);
        }
        // The task's earlier events may have been confirmed.
        self.request_resend(at, active, key).await?;
        Ok(true)
    }

    /// A sender that rejects the fence of its version keeps its writes, and every cluster needs them.
    /// Fails until the sender has learned of the takeover, and so has decided.
    async fn has_accepted_fence(
        &self,
        at: &ApplyTarget,
        version: FailoverVersion,
    ) -> Result<bool, Status> {
        let attributes = Some(Attributes::Id(at.namespace.id.to_string()));
        let wanted = request(GetNamespaceRequest { attributes });
        let mut sender = self.deps().remotes.admin(&at.source)?;
        let theirs = sender.get_namespace(wanted).await?.into_inner();
        if theirs.failover_version <= version.get() {
            let text = format!("cluster {} has not learned of it", at.source);
            return Err(Status::unavailable(text));
        }
        Ok(theirs.fenced_versions.contains(&version.get()))
    }
}

/// Returns the last event that a task brings, or makes this cluster fetch.
fn last_event(task: &Kind) -> Option<VersionItem> {
    match task {
        Kind::History(history) => history.batches.last().map(|batch| VersionItem {
            event_id: EventId::new(batch.next_event_id().get() - 1),
            version: batch.version(),
        }),
        Kind::State(state) => state.items.last().copied(),
        Kind::Activity(activity) => {
            wire::items_from_wire(&activity.version_history.as_ref()?.items).pop()
        }
        Kind::Delete | Kind::Standalone(_) | Kind::Nothing | Kind::Unknown(_) => None,
    }
}

/// Whether a losing event was never acknowledged.
///
/// Of a fenced version, only an unconfirmed event can lose. Only the cluster that took over can have
/// learned that it was acknowledged all the same.
pub(super) fn is_unconfirmed(
    event: &HistoryEvent,
    namespace: &Namespace,
    here: &LocalCluster,
) -> bool {
    let version = event.version.into();
    namespace.is_fenced(version) && passed_to_another(version, namespace, here)
}

/// Whether a run became a zombie here only because a later run overtook it on another stream.
///
/// The next active cluster had the whole run, since the move lost nothing, so the run has lost to no
/// other. That cluster itself has no such zombies: a run that it receives late is a late write.
pub(super) fn has_only_arrived_late(
    run: &MutableState,
    namespace: &Namespace,
    here: &LocalCluster,
) -> bool {
    !run.is_running()
        && !run.execution_info.ended_by_conflict
        && namespace.is_lossless_since(run.last_version())
        && passed_to_another(run.last_version(), namespace, here)
}

/// Whether the version after `version` belongs to another cluster than this one.
fn passed_to_another(version: FailoverVersion, namespace: &Namespace, here: &LocalCluster) -> bool {
    let versions = namespace.failover_history.iter().map(|(_, it)| *it);
    let next = versions.filter(|it| version < *it).min();
    next.is_some_and(|next| !here.wrote(next))
}
