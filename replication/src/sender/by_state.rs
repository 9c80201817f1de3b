//! State-based replication: a row goes as the state that its run has by now, with the events up to there. The first task of a run on
//! a stream is a snapshot, later ones are mutations, and a row that an earlier task has covered asks the receiver to verify.
//!
//! Whatever cannot go this way goes as events, which every receiver takes at any time: a row of a branch that lost, a run with
//! buffered events or with state that is not kept here, one that another cluster changed last. So a row that is acknowledged has
//! arrived, as without this module.
//!
//! Towards a Temporal Server so does whatever came from outside, such as a signal ([`is_safe_for_temporal`]).
//!
//! No row goes as a backfill. That is the same events with the number of their transition, which a row does not know; its receiver
//! puts them on a branch that is not current and delivers them again, as it does with any events that lose.

use cluster_core::{
    MutableState, NoSnapshot, TaskKind, VersionHistory, VersionItem, request::is_reappliable,
};
use cluster_shard::{HistoryBatch, QueuedTask, Shard};
use parking_lot::Mutex;
use proto_ids::{EventId, RunId, RunKey, TaskId, maps::HashMap};
use proto_messages::{
    Wire,
    temporal::{
        api::history::v1::History,
        server::api::{
            enums::v1::ReplicationTaskType,
            history::v1::VersionHistories,
            persistence::v1::{ReplicationTaskInfo, VersionedTransition, WorkflowMutableState},
        },
    },
};
use proto_replication::{
    meridian::replication::v1::RunState,
    temporal::server::api::replication::v1::{
        NewRunInfo, ReplicationTask, SyncVersionedTransitionTaskAttributes,
        VerifyVersionedTransitionTaskAttributes, VersionedTransitionArtifact,
        replication_task::Attributes,
    },
};
use replication_ndc::branch;
use replication_peer::wire::{self, Checkpoint};

use super::{
    hydrate::{self, present},
    source::SourceError,
};

/// Batches that go with a state; the receiver fetches what follows them.
const BATCHES_MAX: usize = 100;

/// Runs of which a stream remembers what it sent. To forget costs a snapshot.
const RUNS_MAX: usize = 1_024;

/// Runs whose rows are made into messages side by side.
const LINES: usize = 8;

/// What a stream has sent.
#[derive(Default)]
pub(super) struct Progress {
    /// The last transition of each run, and the next event then.
    runs: Mutex<HashMap<RunKey, (VersionedTransition, EventId)>>,
    /// Runs whose last events went as such since they came from outside, with the last of those and its row.
    outside: Mutex<HashMap<RunKey, (VersionItem, TaskId)>>,
    /// The rows of a run take turns, or an earlier one could ask to verify a state that only a later one brings.
    lines: [tokio::sync::Mutex<()>; LINES],
}

/// A run at one moment.
pub(crate) struct Snapshot {
    key: RunKey,
    at: VersionedTransition,
    state: WorkflowMutableState,
    pub(crate) history: VersionHistory,
    successor: RunId,
    run_state: Option<RunState>,
}

impl Progress {
    /// The run goes as events, after which its receiver has no transition to build on.
    pub(super) fn forget(&self, run: &RunKey) {
        self.runs.lock().remove(run);
    }
}

/// Returns what was noted of the run before.
fn note<T>(runs: &Mutex<HashMap<RunKey, T>>, run: &RunKey, sent: T) -> Option<T> {
    let mut runs = runs.lock();
    if runs.len() >= RUNS_MAX {
        runs.clear();
    }
    runs.insert(run.clone(), sent)
}

impl Snapshot {
    pub(crate) fn of(run: &MutableState) -> Result<Box<Self>, NoSnapshot> {
        let (at, state) = run.to_snapshot()?;
        Ok(Box::new(Self {
            key: run.key.clone(),
            at,
            state,
            history: run.versions.current().clone(),
            successor: run.execution_info.new_run_id.clone(),
            run_state: Checkpoint::attach(
                Checkpoint::at_end(run.versions.current()),
                wire::non_history_to_wire(run),
            ),
        }))
    }

    pub(crate) fn next_event_id(&self) -> EventId {
        EventId::new(self.state.next_event_id)
    }

    /// What a cluster lacks that has the transition `since` and the events before `from`; `None` when the run is gone.
    pub(crate) async fn artifact(
        mut self: Box<Self>,
        shard: &Shard,
        since: Option<VersionedTransition>,
        from: EventId,
    ) -> Result<Option<VersionedTransitionArtifact>, SourceError> {
        let (key, branch, next) = (&self.key, Some(&self.history.branch), self.next_event_id());
        let last = shard
            .history(key, branch, EventId::new(next.get() - 1), next, 1)
            .await;
        let last = present(last)?.and_then(|mut page| page.batches.pop());
        let events = present(shard.history(key, branch, from, next, BATCHES_MAX).await)?;
        let Some((last, events)) = last.zip(events) else {
            return Ok(None);
        };
        let successor = match self.successor.is_empty() || events.next.is_some() {
            true => None,
            false => hydrate::first_batch(shard, key, &self.successor).await?,
        };
        let info = self.state.execution_info.get_or_insert_default();
        info.last_first_event_id = last.first.get();
        info.version_histories = Some(VersionHistories {
            current_version_history_index: 0,
            histories: vec![wire::history_to_wire(&self.history)],
        });
        Ok(Some(VersionedTransitionArtifact {
            state_attributes: Some(wire::state::since(self.state, since)),
            is_first_sync: from == EventId::new(1),
            event_batches: events
                .batches
                .into_iter()
                .map(|batch| wire::blob(batch.data))
                .collect(),
            new_run_info: successor.map(|(batch, _)| NewRunInfo {
                run_id: self.successor.to_string(),
                event_batch: Some(wire::blob(batch.data)),
            }),
            run_state: self.run_state,
            ..Default::default()
        }))
    }

    /// Whether the row is about a pending activity that has not changed since a transition.
    fn has_unchanged(&self, row: &QueuedTask, since: VersionedTransition) -> bool {
        let TaskKind::SyncActivity { scheduled_event_id } = row.task.kind else {
            return false;
        };
        let activity = self.state.activity_infos.get(&scheduled_event_id.get());
        let changed = activity.and_then(|activity| activity.last_update_versioned_transition);
        changed.is_some_and(|at| at.transition_count <= since.transition_count)
    }

    fn verification(&self) -> Attributes {
        Attributes::VerifyVersionedTransitionTaskAttributes(
            VerifyVersionedTransitionTaskAttributes {
                namespace_id: self.key.namespace_id.to_string(),
                workflow_id: self.key.workflow_id.to_string(),
                run_id: self.key.run_id.to_string(),
                next_event_id: self.state.next_event_id,
                event_version_history: wire::items_to_wire(&self.history.items),
                ..Default::default()
            },
        )
    }
}

/// Whether the state would bring a Temporal Server no event from outside that it has not been sent as an event.
///
/// Where the run has lost to another one of its workflow id, that server (1.31, 1.32) delivers such events again only if they
/// come as events; and after a forced failover the side that lost is the last to know. So state goes with a run's newest events
/// only, unless they came from outside. What no event tells follows with the next row.
async fn is_safe_for_temporal(
    shard: &Shard,
    row: &QueuedTask,
    run: &Snapshot,
    sent_before: Option<EventId>,
    progress: &Progress,
) -> Result<bool, SourceError> {
    let next = run.next_event_id();
    let first = match row.task.kind {
        TaskKind::ReplicateHistory {
            first_event_id,
            next_event_id,
            ..
        } if next_event_id == next => first_event_id,
        // A repair of a closed run: a receiver that lacks all of it delivers again what it fetches.
        TaskKind::SyncWorkflowState => return Ok(true),
        _ => return Ok(sent_before == Some(next)),
    };
    let branch = Some(&run.history.branch);
    let read = shard.history(&row.run, branch, first, next, BATCHES_MAX);
    let Some(page) = present(read.await)? else {
        return Ok(false);
    };
    let is_from_inside = |batch: HistoryBatch| {
        History::from_wire(batch.data).is_ok_and(|batch| !batch.events.iter().any(is_reappliable))
    };
    if page.batches.into_iter().all(is_from_inside) {
        return Ok(true);
    }
    // A change without an event, such as a callback that is done, sends the last events once more.
    let last = VersionItem {
        event_id: EventId::new(next.get() - 1),
        version: row.task.version,
    };
    let before = note(&progress.outside, &row.run, (last, row.task_id));
    Ok(before.is_some_and(|(sent, by)| sent == last && by < row.task_id))
}

/// The message of a row; `None` when it has to go as events.
pub(super) async fn message(
    shard: &Shard,
    row: &QueuedTask,
    progress: &Progress,
    is_for_temporal: bool,
    is_active: bool,
) -> Result<Option<ReplicationTask>, SourceError> {
    let line = row.run.run_id.as_str().bytes().last().unwrap_or_default();
    let _turn = progress.lines[usize::from(line) % LINES].lock().await;
    // A state that a crash could take back would give its transition's number to another one.
    let Some(Ok(run)) = present(shard.read_stored(&row.run, Snapshot::of).await)? else {
        return Ok(None);
    };
    let (at, next) = (run.at, run.next_event_id());
    let is_current = |next: EventId| {
        let last = VersionItem {
            event_id: EventId::new(next.get() - 1),
            version: row.task.version,
        };
        branch::contains(&run.history.items, last)
    };
    let first = match row.task.kind {
        TaskKind::ReplicateHistory {
            first_event_id,
            next_event_id,
            ..
        } if is_current(next_event_id) => first_event_id,
        TaskKind::SyncActivity { .. } | TaskKind::SyncWorkflowState => next,
        _ => return Ok(None),
    };
    let sent = progress.runs.lock().get(&row.run).copied();
    // Under another version the run may have had another branch.
    let sent =
        sent.filter(|(sent, _)| sent.namespace_failover_version == at.namespace_failover_version);
    let (since, from) = sent
        .filter(|(sent, _)| sent.transition_count <= at.transition_count)
        .unzip();
    if is_for_temporal && !is_safe_for_temporal(shard, row, &run, from, progress).await? {
        return Ok(None);
    }
    // The row may be a repair, for a receiver that has lost what it was sent. A Temporal Server sees that by its transitions and
    // asks for the state; a Meridian keeps none, and fetches events only.
    if !is_for_temporal && since.is_some_and(|since| run.has_unchanged(row, since)) {
        return hydrate::message(shard, row, is_active).await;
    }
    let mut task = if since == Some(at) {
        hydrate::task(
            row,
            ReplicationTaskType::VerifyVersionedTransitionTask,
            Some(run.verification()),
        )
    } else {
        let Some(artifact) = run.artifact(shard, since, from.unwrap_or(first)).await? else {
            return Ok(None);
        };
        note(&progress.runs, &row.run, (at, next));
        let attributes = Attributes::SyncVersionedTransitionTaskAttributes(
            SyncVersionedTransitionTaskAttributes {
                versioned_transition_artifact: Some(artifact),
                namespace_id: row.run.namespace_id.to_string(),
                workflow_id: row.run.workflow_id.to_string(),
                run_id: row.run.run_id.to_string(),
                archetype_id: cluster_core::WORKFLOW_ARCHETYPE,
            },
        );
        hydrate::task(
            row,
            ReplicationTaskType::SyncVersionedTransitionTask,
            Some(attributes),
        )
    };
    task.versioned_transition = Some(at);
    // What the receiver puts into the queue again when it asks for the state and there is none.
    task.raw_task_info = Some(ReplicationTaskInfo {
        task_equivalents: vec![hydrate::raw(row)],
        ..hydrate::raw(row)
    });
    Ok(Some(task))
}
