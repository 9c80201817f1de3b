//! The active cluster's side of a [fence](namespaces::Fences): it stores no write of a fenced
//! version.
//!
//! No caller has seen such a write succeed. Each has repeated its call, or has reported an error, so
//! the write must have no effect. This cluster has the sender discard it, and only then acknowledges
//! the task. The unacknowledged task is the record that the sender still has the write.

use cluster_core::{MutableState, NonHistoryState, VersionItem};
use cluster_shard::{ReadError, Txn};
use namespaces::Namespace;
use proto_ids::{
    EventId, FailoverVersion, FormatLevel, RunKey,
    mutant::{self, Mutant},
};
use proto_messages::temporal::api::{common::v1::WorkflowExecution, history::v1::HistoryEvent};
use proto_replication::{
    meridian::replication::v1::DiscardUnconfirmedRequest,
    temporal::server::api::replication::v1::SyncActivityTaskAttributes,
};
use replication_ndc::branch;
use replication_peer::{
    remotes::request,
    wire::{IncomingTask, Kind},
};
use tonic::{Code, Status};

use super::{
    activity_state::in_flight,
    bare_copy,
    context::{Applier, ApplyTarget},
    error::ApplyError,
    status, unwritten,
};

/// What a task would change in the active cluster, if its write is of a fenced version.
struct Unconfirmed {
    version: FailoverVersion,
    /// The task's first event. Zero if it has none.
    first_event_id: EventId,
}

/// The fences of a namespace, as they apply to one sender.
struct Fence<'a> {
    namespace: &'a Namespace,
    /// The sender's last version, if that is fenced.
    of_sender: Option<FailoverVersion>,
}

impl Applier {
    /// Returns why the task is skipped, if its write was unconfirmed and its sender has discarded it.
    pub(super) async fn refuse_unconfirmed(
        &self,
        at: &ApplyTarget,
        task: &IncomingTask,
    ) -> Result<Option<&'static str>, Status> {
        let (namespace, clusters) = (&at.namespace, &self.deps().clusters);
        // After a rollback of its database, this cluster may be missing acknowledged writes.
        if namespace.fences.iter().next().is_none()
            || !namespace.is_active_in(&clusters.current_name())
            || namespace.is_held_since_restore()
        {
            return Ok(None);
        }
        let fence = Fence {
            namespace,
            of_sender: namespace.last_fence_of(&at.source, |version| clusters.cluster_of(version)),
        };
        let find = |run: &MutableState| fence.find(Some(run), &task.kind);
        let found = match at.shard.unconfirmed().read(&task.key, find).await {
            Ok(_) if mutant::is(Mutant::UnconfirmedEventsKept) => None,
            Ok(found) => found,
            Err(ReadError::NotFound) if mutant::is(Mutant::UnconfirmedRunCreated) => None,
            Err(ReadError::NotFound) => fence.find(None, &task.kind),
            Err(error) => return Err(status::read(error)),
        };
        let Some(write) = found else {
            return Ok(None);
        };
        // The sender takes this cluster's copy, which must not be the first half of its reset.
        bare_copy::remove_if_bare(&at.shard.unconfirmed(), &task.key).await?;
        let is_discarded = Box::pin(self.have_discarded(at, &task.key, write)).await?;
        Ok(is_discarded.then_some("the write was not confirmed before the takeover"))
    }

    /// Returns false if the sender keeps the write: it may have acknowledged it, or its release
    /// cannot discard it. The write is then as late as after any forced failover.
    async fn have_discarded(
        &self,
        at: &ApplyTarget,
        key: &RunKey,
        write: Unconfirmed,
    ) -> Result<bool, Status> {
        let deps = self.deps();
        let sender = deps.clusters.get(&at.source);
        let level = sender.and_then(|sender| Some(sender.release.as_ref()?.format_level));
        if level < Some(FormatLevel::V7) {
            return Ok(false);
        }
        let shard = at.shard.unconfirmed();
        let current = shard.current(&key.namespace_id, &key.workflow_id).await;
        let current = current.map_err(status::shard)?;
        let wanted = request(DiscardUnconfirmedRequest {
            namespace_id: key.namespace_id.to_string(),
            execution: Some(WorkflowExecution {
                workflow_id: key.workflow_id.to_string(),
                run_id: key.run_id.to_string(),
            }),
            cluster_name: deps.clusters.current_name().to_string(),
            failover_version: at.namespace.failover_version.get(),
            fenced_version: write.version.get(),
            first_event_id: write.first_event_id.get(),
            current_run_id: current.map_or_else(String::new, |run| run.run_id.to_string()),
        });
        let mut sender = deps.remotes.extension(&at.source)?;
        match sender.discard_unconfirmed(wanted).await {
            Ok(response) => Ok(!response.get_ref().may_be_acknowledged),
            Err(error) if error.code() == Code::DataLoss => Err(error),
            Err(error) => Err(Status::unavailable(format!(
                "cluster {} has not discarded its unconfirmed writes to {key}: {}",
                at.source,
                error.message()
            ))),
        }
    }
}

impl Fence<'_> {
    /// Returns the task's unconfirmed write. `run` is the active cluster's copy.
    fn find(&self, run: Option<&MutableState>, task: &Kind) -> Option<Unconfirmed> {
        match task {
            Kind::History(history) => {
                let (first, last) = (history.batches.first()?, history.batches.last()?);
                let end = VersionItem {
                    event_id: EventId::new(last.next_event_id().get() - 1),
                    version: last.version(),
                };
                self.in_history(run, first.first_event_id(), end, &history.non_history)
            }
            Kind::State(state) => {
                let end = *state.items.last()?;
                let events = state.events.as_ref().and_then(|h| h.batches.first());
                let first = events.map_or(EventId::default(), |batch| batch.first_event_id());
                let mut activities = state.activities.iter();
                self.in_history(run, first, end, &state.non_history)
                    .or_else(|| activities.find_map(|activity| self.in_activity(run?, activity)))
            }
            Kind::Activity(activity) => self.in_activity(run?, activity),
            // A deletion is carried out only after its request was confirmed. Only Temporal sends
            // the state of a standalone activity.
            Kind::Delete | Kind::Standalone(_) | Kind::Nothing | Kind::Unknown(_) => None,
        }
    }

    fn in_history(
        &self,
        run: Option<&MutableState>,
        first_event_id: EventId,
        end: VersionItem,
        state: &NonHistoryState,
    ) -> Option<Unconfirmed> {
        let has_events = |run: &&MutableState| {
            let mut branches = run.versions.histories.iter();
            branches.any(|history| branch::contains(&history.items, end))
        };
        let is_fenced = self.namespace.is_fenced(end.version);
        let version = match run.filter(has_events) {
            None if is_fenced => end.version,
            None => return None,
            // State outside the history, such as a request to delete the run, can be of a later
            // version than the run's last event.
            Some(run) => {
                let of_sender = self.of_sender.filter(|version| end.version <= *version);
                let version = of_sender.or(is_fenced.then_some(end.version))?;
                if !unwritten::has_gap(run, state) {
                    run.clone().sync_non_history(state.clone())?;
                }
                version
            }
        };
        Some(Unconfirmed {
            version,
            first_event_id,
        })
    }

    fn in_activity(
        &self,
        run: &MutableState,
        attributes: &SyncActivityTaskAttributes,
    ) -> Option<Unconfirmed> {
        let incoming = in_flight(attributes);
        let local = run.activities.get(&incoming.scheduled_event_id);
        // Only the old cluster knows that it never delivered an attempt, so that state is accepted.
        let is_refused = self.namespace.is_fenced(incoming.version)
            && !run.knows_activity(&incoming)
            && !local.is_some_and(|local| incoming.withdraws(local));
        is_refused.then_some(Unconfirmed {
            version: incoming.version,
            first_event_id: EventId::default(),
        })
    }
}

/// Fails if a takeover has come between the check of a task and its transaction. The puller then
/// retries the task.
pub(super) fn check_unchanged(txn: &Txn, at: &ApplyTarget) -> Result<(), ApplyError> {
    if txn.namespace().fences == at.namespace.fences {
        return Ok(());
    }
    let text = "the namespace has failed over while the task was applied";
    Err(ApplyError::Blocked(text.to_owned()))
}

/// Removes the events of fenced versions from those that a standby has lost.
///
/// The active cluster has every confirmed event on its current branch, so only an unconfirmed one
/// can lose. It must not be forwarded for reapplication.
pub(super) fn remove_unconfirmed(namespace: &Namespace, lost: &mut Vec<HistoryEvent>) {
    if !mutant::is(Mutant::UnconfirmedReapplied) {
        lost.retain(|event| !namespace.is_fenced(event.version.into()));
    }
}
