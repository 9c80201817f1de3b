//! Whether a task is for this cluster, by its namespace, and whether its source may say it. A namespace that is
//! not known here, or known in a version below the task's, is fetched from the source first: the namespace
//! queue and the streams are separate, and either may be ahead.
//!
//! A peer's message is a claim. It may write to namespaces of which it has a copy itself, in versions that the
//! namespace has had: never to local ones, and never in a version that is still to come.

use std::sync::Arc;

use cluster_core::{EventBatch, VersionItem};
use namespaces::{Namespace, SYSTEM_NAMESPACE_ID};
use proto_ids::{ClusterName, FailoverVersion, NamespaceId};
use proto_replication::temporal::server::api::replication::v1::{
    ReplicationTask, SyncActivityTaskAttributes,
};
use replication_peer::wire::{IncomingHistory, IncomingTask, Kind};
use schema_store::StoreError;
use tonic::Status;

use super::context::Applier;
use crate::namespaces::Refreshed;

/// Event ids beyond this are invalid; below it they can be counted with.
const EVENT_ID_MAX: i64 = 1 << 53;

/// The answer.
pub(super) enum Admission {
    /// Apply it.
    Admit(Arc<Namespace>),
    /// Skip it, for this reason.
    Skip(&'static str),
}

/// The versions that a task claims.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Claim {
    /// The versions it would write.
    written: Vec<FailoverVersion>,
    /// The highest it names.
    pub highest: FailoverVersion,
}

impl Claim {
    /// Of a task; fails where a number cannot be one.
    pub(super) fn of(task: &ReplicationTask, incoming: &IncomingTask) -> Result<Self, Status> {
        let mut claim = Self {
            written: Vec::new(),
            highest: FailoverVersion::default(),
        };
        match &incoming.kind {
            Kind::History(history) => claim.history(history)?,
            Kind::Activity(activity) => claim.activity(activity)?,
            Kind::State(state) => {
                claim.items(&state.items)?;
                if let Some(history) = &state.events {
                    claim.history(history)?;
                }
                for activity in &state.activities {
                    claim.activity(activity)?;
                }
            }
            Kind::Standalone(Some(told)) => {
                claim.write(told.first_version)?;
                claim.write(told.version)?;
            }
            Kind::Standalone(None) | Kind::Delete | Kind::Nothing | Kind::Unknown(_) => {}
        }
        if claim.written.is_empty() {
            let raw = task.raw_task_info.as_ref().map_or(0, |raw| raw.version);
            claim.write(raw.into())?;
        }
        Ok(claim)
    }

    fn write(&mut self, version: FailoverVersion) -> Result<(), Status> {
        if version.get() < 0 {
            return Err(Status::invalid_argument(format!(
                "{version} is not a valid failover version"
            )));
        }
        self.written.push(version);
        self.highest = self.highest.max(version);
        Ok(())
    }

    fn items(&mut self, items: &[VersionItem]) -> Result<(), Status> {
        for item in items {
            if !(1..EVENT_ID_MAX).contains(&item.event_id.get()) || item.version.get() < 0 {
                return Err(Status::invalid_argument(format!(
                    "{}@{} is not a valid event ID and version",
                    item.event_id, item.version
                )));
            }
            self.highest = self.highest.max(item.version);
        }
        Ok(())
    }

    fn batch(&mut self, batch: &EventBatch) -> Result<(), Status> {
        if batch.next_event_id().get() > EVENT_ID_MAX {
            return Err(Status::invalid_argument(format!(
                "{} is not a valid event ID",
                batch.first_event_id()
            )));
        }
        self.write(batch.version())
    }

    fn history(&mut self, history: &IncomingHistory) -> Result<(), Status> {
        self.items(&history.items)?;
        self.highest = self.highest.max(history.non_history.kept_version);
        for batch in &history.batches {
            self.batch(batch)?;
        }
        match &history.new_run {
            Some(run) => self.batch(&run.batch),
            None => Ok(()),
        }
    }

    fn activity(&mut self, activity: &SyncActivityTaskAttributes) -> Result<(), Status> {
        let history = activity.version_history.as_ref();
        let items = history.map(|h| replication_peer::wire::items_from_wire(&h.items));
        self.items(&items.unwrap_or_default())?;
        self.write(activity.version.into())
    }
}

impl Applier {
    /// Looks at the namespace of a task that claims this.
    pub(super) async fn admit(
        &self,
        source: &ClusterName,
        id: &NamespaceId,
        claim: &Claim,
    ) -> Result<Admission, Status> {
        if id.as_str() == SYSTEM_NAMESPACE_ID {
            return Ok(self.refuse(source, id, "the system namespace is not replicated"));
        }
        let mut known = self.deps().registry.by_id(id);
        if known.as_ref().is_some_and(|n| !n.is_global) {
            return Ok(self.refuse(source, id, "the namespace is local in this cluster"));
        }
        let is_enough = |namespace: &Arc<Namespace>| namespace.failover_version >= claim.highest;
        if !known.as_ref().is_some_and(is_enough) {
            let (Refreshed::Known | Refreshed::NotOurs) =
                self.deps().refresher.refresh(source, id).await?;
            // Another host may have merged it before this one was notified of it.
            let registry = &self.deps().registry;
            let unavailable = |e: StoreError| Status::unavailable(e.to_string());
            registry.catch_up().await.map_err(unavailable)?;
            known = registry.resolve_id(id).await.map_err(unavailable)?;
        }
        let Some(namespace) = known else {
            return Ok(Admission::Skip(
                "the namespace does not exist in this cluster",
            ));
        };
        if !namespace.is_global {
            return Ok(self.refuse(source, id, "the namespace is local in this cluster"));
        }
        if namespace.is_deleted() {
            return Ok(Admission::Skip("the namespace is deleted"));
        }
        if !namespace.lives_in(&self.deps().clusters.current_name()) {
            return Ok(Admission::Skip(
                "the namespace is not replicated to this cluster",
            ));
        }
        self.check(source, &namespace, claim)?;
        Ok(Admission::Admit(namespace))
    }

    /// A task that no cluster sends by itself. It leaves a line, and no dead letter that would fill the store.
    fn refuse(&self, source: &ClusterName, id: &NamespaceId, why: &'static str) -> Admission {
        tracing::warn!(remote_cluster = %source, namespace_id = %id, why,
            "rejected a replication task");
        Admission::Skip(why)
    }

    /// Checks what the source may write to a namespace that lives here. A task that is refused becomes a dead
    /// letter: it can be the rest of a time when it could.
    fn check(
        &self,
        source: &ClusterName,
        namespace: &Namespace,
        claim: &Claim,
    ) -> Result<(), Status> {
        if !namespace.lives_in(source) {
            return Err(Status::permission_denied(format!(
                "cluster {source} is not in the cluster list of namespace {}",
                namespace.name
            )));
        }
        if claim.highest > namespace.failover_version {
            return Err(Status::permission_denied(format!(
                "task has failover version {}, but namespace {} is at version {}",
                claim.highest, namespace.name, namespace.failover_version
            )));
        }
        let strange = |version: &&FailoverVersion| !self.is_of(namespace, **version);
        match claim.written.iter().find(strange) {
            Some(version) => Err(Status::permission_denied(format!(
                "failover version {version} belongs to cluster {}, which is not in the cluster list of namespace {}",
                self.deps().clusters.cluster_of(*version),
                namespace.name
            ))),
            None => Ok(()),
        }
    }

    /// Whether a version is one of the namespace's clusters, or of a past of which nothing is known any more.
    fn is_of(&self, namespace: &Namespace, version: FailoverVersion) -> bool {
        let past = &namespace.failover_history;
        version.get() == 0
            || namespace.lives_in(&self.deps().clusters.cluster_of(version))
            || past.iter().any(|(_, known)| *known == version)
            || past.first().is_none_or(|(_, oldest)| version < *oldest)
    }
}
