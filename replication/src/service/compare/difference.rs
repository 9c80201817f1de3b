//! Compares another cluster's summaries of runs with this cluster's copies.
//!
//! The comparison is directional. It reports what this cluster is missing, and copies that
//! contradict each other. A copy that is ahead of the summary is not a difference.

use std::collections::BTreeMap;

use cluster_core::{BranchDigest, MutableState, VersionHistory, VersionItem};
use cluster_shard::{ReadError, Shard, ShardError};
use futures::{StreamExt, TryStreamExt, stream};
use proto_ids::{FailoverVersion, FormatLevel, NamespaceId, RunKey, ShardId};
use proto_messages::temporal::api::enums::v1::WorkflowExecutionStatus::{Paused, Running};
use proto_replication::meridian::replication::v1::{
    CompareRunsResponse, CompareShardRunsRequest, RunDifference, RunStanding, run_difference::Kind,
};
use replication_ndc::{
    RunFacts, branch,
    deletion::{Active, Extent, OnCopy, View, on_copy},
};
use replication_peer::wire;
use tonic::Status;

use super::{
    events,
    keys::{CONCURRENCY, PAGE_MAX},
    state,
};
use crate::{
    apply::{deletion, pointer, status},
    service::{ReplicationHost, run_key},
};

/// The comparison of one run.
struct Comparison<'a> {
    shard: &'a Shard,
    key: RunKey,
    theirs: &'a RunStanding,
    their_items: Vec<VersionItem>,
    /// The failover version that this cluster writes under, if it is active.
    own_version: Option<FailoverVersion>,
    /// That version, if this cluster has every write that it acknowledged under it.
    intact_version: Option<FailoverVersion>,
    /// The namespace, if this cluster has it.
    view: Option<View>,
    /// Whether every Meridian peer resends the activities of a closed run.
    compares_closed: bool,
}

/// What the comparison reads from this cluster's copy.
struct LocalCopy {
    /// The branch that is compared with theirs.
    history: VersionHistory,
    /// Whether that branch has lost to another one.
    has_lost: bool,
    is_zombie: bool,
    facts: RunFacts,
    state_difference: Option<(Kind, String)>,
}

/// A difference: its kind, the first event that it concerns, and a description.
type Difference = (Kind, i64, String);

impl ReplicationHost {
    /// Returns the runs of another cluster that this cluster is missing or has different copies of.
    pub(in crate::service) async fn compare_runs(
        &self,
        request: CompareShardRunsRequest,
    ) -> Result<CompareRunsResponse, Status> {
        if request.runs.len() > PAGE_MAX {
            return Err(Status::invalid_argument(format!(
                "at most {PAGE_MAX} runs can be compared in one call"
            )));
        }
        let first = self.shard(request.shard_id).await?;
        let namespace_id = &request.namespace_id;
        let mut shards = BTreeMap::from([(first.id(), first.clone())]);
        let mut runs = Vec::with_capacity(request.runs.len());
        for theirs in request.runs {
            let key = run_key(namespace_id, theirs.execution.as_ref())?;
            let shard = match request.spans_shards {
                true => self.served_shard(&key)?,
                false => first.clone(),
            };
            shards.insert(shard.id(), shard.clone());
            runs.push((shard, key, theirs));
        }
        let here = self.deps.clusters.current_name();
        let namespace = self.deps.registry.by_id(&NamespaceId::new(namespace_id));
        let view = namespace.as_ref().map(|namespace| View {
            active: match namespace.is_active_in(&here) {
                true => Active::Here,
                false => Active::Source,
            },
            ..deletion::view(&self.deps.clusters, namespace, &here)
        });
        let compares_closed = (namespace.as_ref())
            .is_some_and(|namespace| self.deps.clusters.all_reached(namespace, FormatLevel::V5));
        let active = namespace.filter(|namespace| namespace.is_active_in(&here));
        let own_version = active.as_ref().map(|namespace| namespace.failover_version);
        // A database that went back in time has also lost acknowledged state of its own version.
        let intact = active.filter(|namespace| !namespace.is_held_since_restore());
        let intact_version = intact.map(|namespace| namespace.failover_version);
        let found: Vec<Option<RunDifference>> = stream::iter(runs)
            .map(|(shard, key, theirs)| async move {
                let comparison = Comparison {
                    shard: &shard,
                    key,
                    theirs: &theirs,
                    their_items: wire::items_from_wire(&theirs.items),
                    own_version,
                    intact_version,
                    view,
                    compares_closed,
                };
                comparison.run().await
            })
            .buffered(CONCURRENCY)
            .try_collect()
            .await?;
        let instances = shards.values().map(Shard::instance);
        let (instance_ids, positions) = instances.map(|at| (at.log_id, at.position)).unzip();
        Ok(CompareRunsResponse {
            differences: found.into_iter().flatten().collect(),
            instance_ids,
            positions,
            ..Default::default()
        })
    }

    fn served_shard(&self, key: &RunKey) -> Result<Shard, Status> {
        let shards = &self.deps.shards;
        let id = ShardId::for_workflow(&key.namespace_id, &key.workflow_id, shards.count());
        let not_served = || Status::failed_precondition(format!("shard {id} is not served here"));
        shards.serving(id).ok_or_else(not_served)
    }
}

impl Comparison<'_> {
    async fn run(&self) -> Result<Option<RunDifference>, Status> {
        let difference = match self.difference().await {
            Ok(difference) => difference,
            Err(ReadError::NotFound) if self.theirs.gone && self.has_tombstone().await? => {
                Some((Kind::Missing, 1, wire::DELETED_DETAIL.to_owned()))
            }
            Err(ReadError::NotFound) => {
                let repeated = Box::pin(self.repeat_deletion()).await;
                repeated.map_err(status::shard)?;
                Some((Kind::Missing, 1, String::new()))
            }
            Err(ReadError::Shard(ShardError::Corrupt(damage))) => Some((Kind::Damaged, 1, damage)),
            Err(ReadError::Shard(error)) => return Err(status::shard(error)),
        };
        Ok(
            difference.map(|(kind, first_event_id, detail)| RunDifference {
                execution: self.theirs.execution.clone(),
                kind: kind as i32,
                first_event_id,
                next_event_id: self.theirs.next_event_id,
                detail,
            }),
        )
    }

    /// Sends the run's deletion again if this cluster is active, and would refuse the other's copy. That
    /// cluster missed the deletion, or forgot it in a restore, and only its comparison shows that:
    /// this cluster's own comparisons start from the runs that it has.
    async fn repeat_deletion(&self) -> Result<(), ShardError> {
        let view = self.view.filter(|_| self.own_version.is_some());
        let (Some(last), Some(view)) = (self.their_items.last(), view) else {
            return Ok(());
        };
        if self.shard.is_held(&self.key.namespace_id) {
            return Ok(());
        }
        let tombstone = self.shard.deleted_under(&self.key).await?;
        match on_copy(Extent::of_version(last.version), tombstone, view) {
            OnCopy::Refuse(version) => self.shard.repeat_deletion(self.key.clone(), version).await,
            OnCopy::Accept | OnCopy::AcceptAndResend => Ok(()),
        }
    }

    /// Ignores a tombstone from before the last failover, after which the run may have been resent.
    async fn has_tombstone(&self) -> Result<bool, Status> {
        let deletion = Box::pin(self.shard.deletion(&self.key)).await;
        let applied_under = (deletion.map_err(status::shard)?)
            .map(|deletion| deletion.applied_under.unwrap_or(deletion.version));
        Ok(applied_under.is_some() && applied_under == self.view.map(|view| view.version))
    }

    async fn difference(&self) -> Result<Option<Difference>, ReadError> {
        let (shard, key, next_event_id) = (self.shard, &self.key, self.theirs.next_event_id);
        if let Some(damage) = shard.known_damage(key).await? {
            return Ok(Some((Kind::Damaged, 1, damage)));
        }
        if self.theirs.scrubbed {
            shard.evict_if_unstored(key).await?;
        }
        let local = shard.glance(key, |run| self.read(run)).await??;
        if let Some(first) = branch::first_lacking(&local.history.items, &self.their_items) {
            return Ok(Some((Kind::Behind, first.get(), String::new())));
        }
        if let Some(difference) = self.event_difference(&local.history).await? {
            return Ok(Some(difference));
        }
        if local.has_lost {
            return Ok(None);
        }
        if let Some(text) = self.pointer_difference(&local).await? {
            return Ok(Some((Kind::NotCurrent, next_event_id, text)));
        }
        let difference = local.state_difference;
        Ok(difference.map(|(kind, text)| (kind, next_event_id, text)))
    }

    fn read(&self, run: &MutableState) -> Result<LocalCopy, ShardError> {
        let current = run.versions.histories.get(run.versions.current);
        let current =
            current.ok_or_else(|| ShardError::Corrupt("the run has no history".into()))?;
        let has_all = |history: &&VersionHistory| {
            branch::first_lacking(&history.items, &self.their_items).is_none()
        };
        // A standby keeps a losing branch as its current one until the winning events arrive.
        let may_have_lost = self.own_version.is_some() && !has_all(&current);
        let mut branches = run.versions.histories.iter();
        let lost = branches.find(|history| may_have_lost && has_all(history));
        Ok(LocalCopy {
            history: lost.unwrap_or(current).clone(),
            has_lost: lost.is_some(),
            is_zombie: run.execution_info.zombie && run.is_running(),
            facts: pointer::facts(run),
            state_difference: state::compare(run, self.theirs, self.intact_version).or_else(|| {
                state::compare_closed(run, self.theirs, self.intact_version)
                    .filter(|_| self.compares_closed)
            }),
        })
    }

    /// Compares the events of `history`, which has all their event ids and versions, with theirs.
    async fn event_difference(
        &self,
        history: &VersionHistory,
    ) -> Result<Option<Difference>, ReadError> {
        let Some(last) = self.their_items.last().copied() else {
            return Ok(None);
        };
        let Some(theirs) = BranchDigest::from_bytes(&self.theirs.branch_digest) else {
            return self.last_event_difference(history, last).await;
        };
        let our_last = history.last().unwrap_or_default();
        // A few more events of the same writer are routine. The comparison that those events
        // cause covers this prefix too.
        let is_routine = our_last.event_id > last.event_id
            && our_last.version == last.version
            && matches!(self.theirs.status(), Running | Paused)
            && !self.theirs.scrubbed;
        let ours = match history.digest.filter(|_| our_last == last) {
            Some(stored) => stored,
            None if is_routine => return Ok(None),
            None => {
                let (branch, last) = (&history.branch, last.event_id);
                events::digest_through(self.shard, &self.key, branch, last).await?
            }
        };
        Ok((ours != theirs).then(|| {
            let text = format!("the events up to {} differ", last.event_id);
            (Kind::Diverged, 1, text)
        }))
    }

    /// Compares only the last event, for a peer that sends no branch digest.
    async fn last_event_difference(
        &self,
        history: &VersionHistory,
        last: VersionItem,
    ) -> Result<Option<Difference>, ReadError> {
        let (theirs, id) = (&self.theirs.last_event_digest, last.event_id);
        if theirs.is_empty() {
            return Ok(None);
        }
        let text = match events::event_digest(self.shard, &self.key, &history.branch, id).await? {
            Some(ours) if ours[..] == theirs[..] => return Ok(None),
            Some(_) => format!("event {id} differs from the source's event"),
            None => format!("event {id} cannot be read"),
        };
        Ok(Some((Kind::Damaged, id.get(), text)))
    }

    /// Describes why the run is not current in this cluster, if it has to be.
    async fn pointer_difference(&self, local: &LocalCopy) -> Result<Option<String>, ReadError> {
        let (shard, key) = (self.shard, &self.key);
        if !self.theirs.is_current && !local.is_zombie {
            return Ok(None);
        }
        let current = shard.glance_current(&key.namespace_id, &key.workflow_id);
        let current = current.await?.map(|current| current.run_id);
        let other = current.as_ref().filter(|current| **current != key.run_id);
        // A later run may have replaced a closed run since it was listed. The active cluster may
        // also have replaced an open one.
        if let Some(other) = other.filter(|_| !local.facts.open || self.own_version.is_some()) {
            let other = RunKey {
                run_id: other.clone(),
                ..key.clone()
            };
            match shard.glance(&other, pointer::facts).await {
                Ok(other) if other.wins_over(&local.facts) => return Ok(None),
                Ok(_) | Err(ReadError::NotFound | ReadError::Shard(ShardError::Corrupt(_))) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(match other {
            _ if local.is_zombie => Some(
                "it is stored as a zombie: it lost to another run of the same workflow ID".into(),
            ),
            Some(other) => Some(format!("the current run of the workflow ID is {other}")),
            None if current.is_none() => {
                let repeated = Box::pin(self.repeat_displacing_deletion()).await;
                repeated.map_err(ReadError::Shard)?;
                Some("the workflow ID has no current run".into())
            }
            None => None,
        })
    }

    /// If this cluster is active, and a deletion may have left the workflow id without a current run,
    /// sends that deletion again. The standby then checks its own current run; see `apply::vacant`.
    async fn repeat_displacing_deletion(&self) -> Result<(), ShardError> {
        if self.own_version.is_none() || self.shard.is_held(&self.key.namespace_id) {
            return Ok(());
        }
        match self.shard.other_deleted_run(&self.key).await? {
            Some((deleted, version)) => self.shard.repeat_deletion(deleted, version).await,
            None => Ok(()),
        }
    }
}
