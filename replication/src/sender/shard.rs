//! A shard of this process as the source of streams.

use std::sync::Arc;

use cluster_core::TaskKind;
use cluster_runtime::Settings;
use cluster_shard::{AckRefused, Confirmation, QueuedTask, Reader, Shard, ShardError};
use namespaces::{Clusters, MoveStage, Namespace, Registry};
use proto_async_impl::async_impl;
use proto_ids::{
    ClusterName, FailoverVersion, FormatLevel, ShardId, TaskId,
    mutant::{self, Mutant},
};
use proto_messages::temporal::server::api::enums::v1::ReplicationTaskType;
use proto_replication::temporal::server::api::replication::v1::ReplicationTask;
use replication_peer::{replaced::ReplacedCopies, wire::ErasedEvents};
use tokio::sync::watch;

use super::{
    aside::UnsentRows,
    by_state::{self, Progress},
    held::HeldTasks,
    hydrate, latest,
    peer::Peer,
    settings::BY_STATE,
    source::{ReaderId, SourceError, TaskSource},
    standalone, unwritten,
};
use crate::confirmed_list::{ConfirmedLists, Versions};

/// A shard's replication queue, with what is needed to make messages of its rows.
pub struct ShardSource {
    shard: Shard,
    registry: Registry,
    clusters: Clusters,
    aside: UnsentRows,
    held: HeldTasks,
    replaced: ReplacedCopies,
    settings: Settings,
    progress: Progress,
    is_for_temporal: bool,
    lists: ConfirmedLists,
}

impl ShardSource {
    /// Over a shard that this process owns, for one stream.
    pub fn new(
        shard: Shard,
        registry: Registry,
        clusters: Clusters,
        aside: UnsentRows,
        held: HeldTasks,
        replaced: ReplacedCopies,
        settings: Settings,
    ) -> Self {
        Self {
            shard,
            clusters,
            lists: ConfirmedLists::new(registry.clone()),
            registry,
            aside,
            held,
            replaced,
            settings,
            progress: Progress::default(),
            is_for_temporal: false,
        }
    }

    /// For the stream to this peer. `lists` are those of the host.
    pub(crate) fn towards(self, peer: &Peer, lists: &ConfirmedLists) -> Self {
        Self {
            lists: lists.clone(),
            is_for_temporal: peer.is_temporal,
            ..self
        }
    }
}

/// Whether a move has left this copy behind. The other clusters had all its writes by then, and would
/// make a dead letter of a later task, such as the repeat of a deletion.
fn is_left_over(namespace: &Namespace, here: &ClusterName) -> bool {
    let is_verified = || {
        matches!(namespace.unfinished_move().map(|it| it.stage),
            Some(MoveStage::Freeing(verified)) if verified.iter().any(|it| it == here.as_str()))
    };
    !namespace.lives_in(here) && (namespace.is_deleted() || is_verified())
}

impl ShardSource {
    /// Whether a row's message can be made by now, or none is needed.
    pub(crate) async fn can_send(&self, row: &QueuedTask, cluster: &str) -> bool {
        self.hydrate(row, cluster).await.is_ok()
    }

    /// Whether a standby would relay a write of a fenced version to another standby. If the write is
    /// unconfirmed, the two would keep giving it back to each other after each has discarded it.
    fn would_spread_unconfirmed(
        &self,
        namespace: &Namespace,
        version: FailoverVersion,
        cluster: &str,
    ) -> bool {
        namespace.is_fenced(version) && namespace.active_cluster.as_str() != cluster && {
            let here = self.clusters.current_name();
            !namespace.is_active_in(&here) && self.clusters.cluster_of(version) != here
        }
    }

    async fn message(
        &self,
        row: &QueuedTask,
        cluster: &str,
    ) -> Result<Option<ReplicationTask>, SourceError> {
        // A namespace of which this host is not notified yet is not one without clusters.
        let namespace = self.registry.resolve_id(&row.run.namespace_id).await;
        let namespace = namespace.map_err(|e| SourceError::Unavailable(e.to_string()))?;
        let Some(namespace) = namespace.filter(|n| n.lives_in(&cluster.into())) else {
            return Ok(None);
        };
        if is_left_over(&namespace, &self.clusters.current_name())
            || self.would_spread_unconfirmed(&namespace, row.task.version, cluster)
        {
            return Ok(None);
        }
        if self.held.must_hold(&namespace) {
            let held = Box::pin(self.held.put(self.shard.id(), row, cluster)).await;
            held.map_err(|e| SourceError::Unavailable(format!("cannot hold the task: {e}")))?;
            return Ok(None);
        }
        let is_active = namespace.is_active_in(&self.clusters.current_name());
        let keeps_unwritten = self.keeps_unwritten_requests(cluster);
        if let TaskKind::SyncUnwrittenRequests {
            last_event_id,
            added,
        } = row.task.kind
        {
            if !keeps_unwritten {
                return Ok(None);
            }
            let message = unwritten::message(&self.shard, row, last_event_id, is_active);
            let mut message = Box::pin(message).await?;
            if let (Some(task), Some(added)) = (&mut message, added)
                && self.level_of(cluster) >= Some(FormatLevel::V7)
            {
                unwritten::keep_buffered_events(task, added);
            }
            return Ok(message);
        }
        if let Some(id) = row
            .run
            .workflow_id
            .activity_id()
            .filter(|_| self.is_for_temporal)
        {
            let aliases = &namespace.custom_search_attribute_aliases;
            return Box::pin(standalone::message(
                &self.shard,
                row,
                id,
                aliases,
                is_active,
            ))
            .await;
        }
        if self
            .settings
            .get_for_namespace(&BY_STATE, namespace.name.as_str())
            && let Some(task) = Box::pin(by_state::message(
                &self.shard,
                row,
                &self.progress,
                self.is_for_temporal,
                is_active,
            ))
            .await?
        {
            return Ok(Some(task));
        }
        self.progress.forget(&row.run);
        let mut message = hydrate::message(&self.shard, row, is_active).await;
        if matches!(message, Err(SourceError::Stuck(_))) && Box::pin(self.was_erased(row)).await? {
            message = Ok(Some(hydrate::task(row, ErasedEvents::REPORT_TYPE, None)));
        }
        if let (Ok(Some(task)), false) = (&mut message, keeps_unwritten) {
            unwritten::remove_buffered_events(task);
        }
        let is_missing = match &message {
            Ok(task) => task.as_ref().is_some_and(is_report),
            Err(error) => matches!(error, SourceError::Stuck(_)),
        };
        if is_missing && Box::pin(self.was_replaced(&namespace, row)).await? {
            return Ok(None);
        }
        if !is_active && !self.is_for_temporal && row.task.version < namespace.rewind_version {
            return Box::pin(super::late_attempt::add_version(&self.shard, row, message?)).await;
        }
        message
    }

    /// Whether callers wait until `cluster` has confirmed the row.
    fn is_confirmed_by(&self, row: &QueuedTask, cluster: &str) -> bool {
        let namespace = self.registry.synchronous_by_id(&row.run.namespace_id);
        namespace.is_some_and(|namespace| self.waits_for(&namespace, cluster))
    }

    fn waits_for(&self, namespace: &Namespace, cluster: &str) -> bool {
        let standby = namespace.confirming_standby();
        standby.is_some_and(|standby| standby.as_str() == cluster)
            && namespace.is_active_in(&self.clusters.current_name())
    }

    /// A Meridian cluster whose level is not known yet gets them: an older one would ignore them.
    fn keeps_unwritten_requests(&self, cluster: &str) -> bool {
        !self.is_for_temporal
            && !mutant::is(Mutant::BufferedNotCounted)
            && self
                .level_of(cluster)
                .is_none_or(|level| FormatLevel::V5 <= level)
    }

    fn level_of(&self, cluster: &str) -> Option<FormatLevel> {
        let peer = self.clusters.get(&cluster.into())?;
        Some(peer.release.as_ref()?.format_level)
    }

    /// Whether a deletion has erased the row's events, and another cluster has since resent the run
    /// without them. Without the tombstone, missing events in an active cluster are damage.
    async fn was_erased(&self, row: &QueuedTask) -> Result<bool, SourceError> {
        Ok(hydrate::is_on_no_branch(&self.shard, row).await?
            && self.shard.deleted_under(&row.run).await? >= Some(row.task.version))
    }

    /// Whether a repair has replaced the row's events. It reapplied them and resent the run.
    async fn was_replaced(
        &self,
        namespace: &Namespace,
        row: &QueuedTask,
    ) -> Result<bool, SourceError> {
        if !hydrate::is_on_no_branch(&self.shard, row).await? {
            return Ok(false);
        }
        let copies = self
            .replaced
            .list(namespace, row.run.run_id.as_str(), "")
            .await;
        let copies = copies.map_err(|error| SourceError::Unavailable(error.to_string()))?;
        Ok(!copies.is_empty())
    }

    /// The version of a deletion that is sent for this row.
    async fn deletion_version(&self, row: &QueuedTask) -> Result<FailoverVersion, SourceError> {
        // Temporal 1.33 skips a deletion unless it has the version of the run's last write. Its
        // standbys apply one without a version, as those of earlier releases do.
        if self.is_for_temporal {
            return Ok(FailoverVersion::default());
        }
        if row.task.kind == TaskKind::ReplicateDelete {
            return Ok(row.task.version);
        }
        // The row's events are erased, and the deletion that erased them may be a later one.
        let tombstone = self.shard.deleted_under(&row.run).await?;
        Ok(tombstone.unwrap_or_default().max(row.task.version))
    }
}

/// Whether the task only reports [`ErasedEvents`].
fn is_report(task: &ReplicationTask) -> bool {
    task.task_type == ErasedEvents::REPORT_TYPE as i32
}

impl From<ShardError> for SourceError {
    fn from(error: ShardError) -> Self {
        match error {
            ShardError::NotOwner { owner, .. } => Self::NotOwner {
                owner: owner.unwrap_or_default(),
            },
            ShardError::Lost(_) => Self::NotOwner {
                owner: String::new(),
            },
            ShardError::Corrupt(_) => Self::Stuck(error.to_string()),
            other => Self::Unavailable(other.to_string()),
        }
    }
}

#[async_impl]
impl TaskSource for ShardSource {
    fn end(&self) -> TaskId {
        *self.shard.replication_watermark().borrow()
    }

    async fn grown(&self, seen: TaskId) -> Result<(), SourceError> {
        let mut end = self.shard.replication_watermark();
        tokio::select! {
            biased;
            () = self.shard.lost() => Err(SourceError::NotOwner { owner: String::new() }),
            grown = end.wait_for(|end| *end > seen) => match grown {
                Ok(_) => Ok(()),
                Err(_) => Err(SourceError::NotOwner { owner: String::new() }),
            },
        }
    }

    async fn read(
        &self,
        from: TaskId,
        until: TaskId,
        limit: usize,
    ) -> Result<Vec<QueuedTask>, SourceError> {
        Ok(self.shard.replication_read(from, until, limit).await?)
    }

    async fn turn(&self, most: usize) -> usize {
        self.shard.background_turn(1.0, most).await
    }

    fn last_awaited(&self) -> watch::Receiver<TaskId> {
        self.shard.replication_awaited()
    }

    fn expected_list(&self, cluster: &ClusterName) -> Arc<Versions> {
        self.lists
            .get(&self.clusters.current_name(), cluster)
            .versions
    }

    fn is_awaited(&self, cluster: &str) -> bool {
        let all = self.registry.synchronous();
        all.values()
            .any(|namespace| self.waits_for(namespace, cluster))
    }

    async fn hydrate(
        &self,
        row: &QueuedTask,
        cluster: &str,
    ) -> Result<Option<ReplicationTask>, SourceError> {
        let mut message = self.message(row, cluster).await?;
        if latest::is_superseded(row, message.as_ref()) && self.is_confirmed_by(row, cluster) {
            message = Box::pin(latest::message(&self.shard, row)).await?;
        }
        if let Some(task) = &mut message
            && task.task_type() == ReplicationTaskType::DeleteExecutionTask
            && let Some(raw) = &mut task.raw_task_info
        {
            raw.version = Box::pin(self.deletion_version(row)).await?.get();
        }
        Ok(message.filter(|task| !is_report(task) || self.keeps_unwritten_requests(cluster)))
    }

    async fn unsent_rows(
        &self,
        row: &QueuedTask,
        cluster: &str,
        shard: ShardId,
        reason: &str,
    ) -> Result<(), SourceError> {
        let (own, cluster) = (self.shard.id(), ClusterName::new(cluster));
        let put = self.aside.put(own, row, &cluster, shard, reason);
        put.await
            .map_err(|e| SourceError::Unavailable(format!("cannot move the task to the DLQ: {e}")))
    }

    fn open(&self, reader: &ReaderId) -> Reader {
        self.shard
            .replication_open(&reader.name, &reader.incarnation)
    }

    async fn repeat_deletions(&self) -> Result<(), SourceError> {
        Ok(self.shard.repeat_deletions(None).await?)
    }

    fn ack(&self, reader: &ReaderId, below: TaskId) -> Result<(), AckRefused> {
        self.shard
            .replication_ack(&reader.name, &reader.incarnation, below)
    }

    fn confirm(&self, reader: &ReaderId, confirmation: Confirmation) {
        self.shard.replication_confirm(&reader.name, confirmation);
    }
}
