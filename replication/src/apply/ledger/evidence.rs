//! Reads what the ledger's rules need about late events: their branch, their reapplication, and the
//! runs of the winning side.

use std::collections::{BTreeMap, BTreeSet};

use cluster_core::{MutableState, Task, TaskKind, VersionHistory, VersionItem};
use cluster_rpc::ReplicationClient;
use cluster_shard::{Shard, Txn};
use proto_failover::meridian::failover::v1::LedgerEntry;
use proto_ids::{EventId, RunId, RunKey};
use proto_messages::temporal::api::{
    enums::v1::EventType,
    history::v1::{HistoryEvent, history_event::Attributes},
};
use replication_ndc::{
    branch,
    ledger::{Delivery, LateEvent, Place, WinningRun, ended_activity, is_copy},
    reapply::is_reappliable,
    target::{ReapplyTarget, Relation},
};
use tonic::Status;

use super::{
    parents,
    runs::{self, RelatedRuns, load, place_of, read},
};
use crate::apply::{
    again,
    context::{Applier, ApplyTarget, LocalCluster},
    error::ApplyError,
    finished_actions::without_finished_actions,
    status,
    timers::item,
};

/// How many events after a range are searched for the completion of its last workflow task.
const LOOKAHEAD_EVENTS: i64 = 256;

/// Consecutive events of one run and one failover version.
#[derive(Clone, Copy)]
pub(super) struct EventRange {
    pub first: EventId,
    pub last: VersionItem,
    /// Whether the events end an activity that this cluster had started too, or are the
    /// scheduled event of an activity or workflow task that it repeats.
    pub ends_local_activity: bool,
}

/// The events of a range, and what became of them.
pub(super) struct Evidence {
    run: Box<MutableState>,
    range: EventRange,
    events: Vec<HistoryEvent>,
    /// The scheduled events of the activities that `events` end, by event id.
    scheduled: BTreeMap<i64, HistoryEvent>,
    /// The scheduled events of the workflow tasks that were completed under the range's version.
    completed_tasks: BTreeSet<i64>,
    /// See [`LateEvent::may_be_repeated`].
    may_be_repeated: bool,
    /// The losing events that can be reapplied.
    requests: Vec<HistoryEvent>,
    /// Whether this cluster has just tried to reapply `requests`.
    is_attempted: bool,
    /// By event id.
    deliveries: BTreeMap<i64, Delivery>,
    winners: Vec<WinningRun>,
}

impl EventRange {
    /// Returns the events of a ledger task, or `None` if the task asks for a revision.
    pub(super) fn of(task: &Task) -> Option<Self> {
        match task.kind {
            TaskKind::Ledger {
                first_event_id,
                last_event_id,
                ends_local_activity,
            } if first_event_id <= last_event_id => Some(Self {
                first: first_event_id,
                last: VersionItem {
                    event_id: last_event_id,
                    version: task.version,
                },
                ends_local_activity,
            }),
            _ => None,
        }
    }

    /// Whether the range is one event whose activity or workflow task this cluster repeats.
    pub(super) fn is_repeated_task(&self) -> bool {
        self.ends_local_activity && self.first == self.last.event_id
    }
}

impl Evidence {
    /// Reads the events. Returns `None` if the run was deleted, or a repair replaced it.
    pub(super) async fn read(
        shard: &Shard,
        key: &RunKey,
        range: EventRange,
    ) -> Result<Option<Self>, Status> {
        let Some(mut run) = load(shard, key).await? else {
            return Ok(None);
        };
        let mut may_be_repeated = false;
        if run.execution_info.zombie || runs::is_finished(&run) {
            let related = RelatedRuns::load(shard, key, run.last_version(), &[]).await?;
            if !related.follow(&run) {
                may_be_repeated = runs::is_finished(&run) && related.outrank(&run);
            } else if run.execution_info.zombie {
                // This changes only the copy.
                run.revive();
            }
        }
        let mut branches = run.versions.histories.iter();
        let Some(holder) = branches.find(|h| branch::contains(&h.items, range.last)) else {
            return Ok(None);
        };
        let until = range.last.event_id.next();
        let events = read(shard, key, &holder.branch, range.first, until).await?;
        let mut scheduled = BTreeMap::new();
        for id in events.iter().filter_map(ended_activity) {
            let found = read(shard, key, &holder.branch, id.into(), (id + 1).into()).await?;
            scheduled.extend(found.into_iter().map(|event| (id, event)));
        }
        let completed_tasks = completed_tasks(shard, key, holder, range.last, &events).await?;
        let is_lost = |e: &&HistoryEvent| place_of(&run, item(e)) != Place::Surviving;
        let requests = events.iter().filter(is_lost).filter(|e| is_reappliable(e));
        let requests: Vec<_> = requests.cloned().collect();
        Ok(Some(Self {
            requests: without_finished_actions(shard, key, &requests).await?,
            run,
            range,
            events,
            scheduled,
            completed_tasks,
            may_be_repeated,
            is_attempted: false,
            deliveries: BTreeMap::new(),
            winners: Vec::new(),
        }))
    }

    /// Finds out whether the run is a child that the winning side may start again.
    pub(super) async fn check_parents(
        &mut self,
        applier: &Applier,
        shards: &ReplicationClient,
    ) -> Result<(), Status> {
        let is_kept = place_of(&self.run, self.range.last) == Place::Surviving;
        if is_kept && !self.may_be_repeated && !self.range.is_repeated_task() {
            let registry = &applier.deps().registry;
            self.may_be_repeated = parents::may_start_again(shards, registry, &self.run).await?;
        }
        Ok(())
    }

    /// Reapplies the losing requests if this cluster is active.
    pub(super) async fn reapply(
        &mut self,
        applier: &Applier,
        at: &ApplyTarget,
    ) -> Result<(), Status> {
        if !self.requests.is_empty() && at.namespace.is_active_in(&applier.here().name) {
            let (key, requests) = (&self.run.key, &self.requests);
            applier.deliver_here(&at.shard, key, requests).await?;
            self.is_attempted = true;
        }
        Ok(())
    }

    /// Finds out where the losing requests are now. It searches the run itself, the current run's
    /// chain, and the runs in `named`.
    pub(super) async fn trace(
        &mut self,
        applier: &Applier,
        shard: &Shard,
        named: &[RunId],
    ) -> Result<(), Status> {
        let (key, last) = (&self.run.key, self.range.last);
        let is_kept = place_of(&self.run, last) == Place::Surviving;
        if is_kept && !self.may_be_repeated && named.is_empty() {
            return Ok(());
        }
        let here = applier.here();
        self.deliveries = load_deliveries(shard, key, &self.requests, &here).await?;
        for delivery in self.deliveries.values_mut() {
            if self.is_attempted && *delivery == Delivery::Outstanding {
                // The run was closed, and could not be reset.
                *delivery = Delivery::RunClosed;
            }
        }
        // Read after the marks, so that a marked event is in one of these runs.
        let related = RelatedRuns::load(shard, key, last.version, named).await?;
        self.winners = related.winners(shard, &self.run, last).await?;
        let is_missing = |request: &&HistoryEvent| {
            let late = self.late(request);
            late.delivery == Delivery::Marked && late.copies(&self.winners).next().is_none()
        };
        let missing: Vec<_> = self.requests.iter().filter(is_missing).collect();
        if missing.is_empty() {
            return Ok(());
        }
        let losing = related.losing_requests(shard, last.version).await?;
        for request in missing {
            let copies = losing.iter().filter(|(_, other)| is_copy(request, other));
            let Some((key, copy)) = copies.max_by_key(|(_, copy)| copy.version) else {
                continue;
            };
            let found = load_deliveries(shard, key, std::slice::from_ref(copy), &here).await?;
            let lost_again = found.into_values().filter(|d| *d != Delivery::Unneeded);
            self.deliveries
                .extend(lost_again.map(|delivery| (request.event_id, delivery)));
        }
        Ok(())
    }

    /// Returns an entry for each event that needs one.
    pub(super) fn entries(&self) -> Vec<LedgerEntry> {
        let entry = |event| {
            let late = self.late(event);
            let mut entry = late.entry(&self.winners)?;
            match event.event_type() {
                EventType::WorkflowExecutionStarted => {
                    entry.request_id.clone_from(&self.run.start.request_id)
                }
                EventType::WorkflowExecutionCancelRequested if late.place == Place::Surviving => {
                    let request_id = self.run.execution_info.cancel_request.clone();
                    entry.request_id = request_id.unwrap_or_default();
                }
                _ => {}
            }
            Some(entry)
        };
        self.events.iter().filter_map(entry).collect()
    }

    /// Returns the next revision of an entry of this range, if the histories contradict it.
    pub(super) fn revise(&self, stored: &LedgerEntry) -> Option<LedgerEntry> {
        let index = (self.events).binary_search_by_key(&stored.event_id, |event| event.event_id);
        self.late(&self.events[index.ok()?])
            .revise(stored, &self.winners)
    }

    /// Whether a branch of the run is missing the entry's event.
    pub(super) fn follows_fork(&self, entry: &LedgerEntry) -> bool {
        let event = VersionItem {
            event_id: entry.event_id.into(),
            version: entry.version.into(),
        };
        let mut branches = self.run.versions.histories.iter();
        branches.any(|history| !branch::contains(&history.items, event))
    }

    fn late<'a>(&'a self, event: &'a HistoryEvent) -> LateEvent<'a> {
        let scheduled = ended_activity(event).and_then(|id| self.scheduled.get(&id));
        let delivery = self.deliveries.get(&event.event_id).copied();
        LateEvent {
            event,
            run_id: &self.run.key.run_id,
            place: place_of(&self.run, item(event)),
            delivery: delivery.unwrap_or(Delivery::Unneeded),
            scheduled,
            started: scheduled.and_then(|scheduled| self.started(scheduled.event_id)),
            shares_scheduled: scheduled
                .is_some_and(|e| place_of(&self.run, item(e)) == Place::Surviving),
            ran_on_winner: self.range.is_repeated_task()
                || (self.range.ends_local_activity && scheduled.is_some()),
            may_be_repeated: self.may_be_repeated,
            is_unfinished_task: !self.completed_tasks.contains(&event.event_id),
        }
    }

    fn started(&self, scheduled_event_id: i64) -> Option<&HistoryEvent> {
        self.events.iter().find(|event| {
            matches!(&event.attributes, Some(Attributes::ActivityTaskStartedEventAttributes(a)) if a.scheduled_event_id == scheduled_event_id)
        })
    }
}

/// Returns the scheduled events of the workflow tasks that `events` complete, or that the next events
/// of the same version complete. `last` is the last of `events`.
async fn completed_tasks(
    shard: &Shard,
    key: &RunKey,
    holder: &VersionHistory,
    last: VersionItem,
    events: &[HistoryEvent],
) -> Result<BTreeSet<i64>, Status> {
    let completes = |event: &HistoryEvent| match &event.attributes {
        Some(Attributes::WorkflowTaskCompletedEventAttributes(a)) => Some(a.scheduled_event_id),
        _ => None,
    };
    let mut completed = BTreeSet::from_iter(events.iter().filter_map(completes));
    let last_task = (events.iter()).rfind(|e| e.event_type() == EventType::WorkflowTaskScheduled);
    if last_task.is_some_and(|task| !completed.contains(&task.event_id))
        && let Some(end) = holder.items.iter().find(|end| end.version == last.version)
    {
        let end = end
            .event_id
            .min((last.event_id.get() + LOOKAHEAD_EVENTS).into());
        let later = read(shard, key, &holder.branch, last.event_id.next(), end.next()).await?;
        completed.extend(later.iter().filter_map(completes));
    }
    Ok(completed)
}

/// Returns how far the reapplication of each request is, by event id.
async fn load_deliveries(
    shard: &Shard,
    key: &RunKey,
    requests: &[HistoryEvent],
    here: &LocalCluster,
) -> Result<BTreeMap<i64, Delivery>, Status> {
    if requests.is_empty() {
        return Ok(BTreeMap::new());
    }
    let check = async |txn: &mut Txn| deliveries(txn, key, requests, here).await;
    let checked = shard.replicate(&key.namespace_id, &key.workflow_id, check);
    checked.await.map_err(|error| status::txn(error, key))
}

async fn deliveries(
    txn: &mut Txn,
    key: &RunKey,
    requests: &[HistoryEvent],
    here: &LocalCluster,
) -> Result<BTreeMap<i64, Delivery>, ApplyError> {
    let (mut marks, mut source_chain) = (BTreeSet::new(), key.run_id.clone());
    if let Some(source) = txn.peek(&key.run_id).await? {
        marks.clone_from(&source.execution_info.reapplied);
        source_chain.clone_from(&source.start.first_run_id);
    }
    let (mut target, mut relation) = (ReapplyTarget::Closed, Relation::SameChain);
    let mut outstanding = requests.to_vec();
    if let Some(current) = txn.current_run().await? {
        let picked = again::pick(txn, &current, &key.run_id, requests, here).await?;
        outstanding = picked.unwrap_or_default().events;
        if let Some(run) = txn.peek(&current).await? {
            let info = &run.execution_info;
            marks.extend(info.reapplied.iter().cloned());
            target = ReapplyTarget::of(info.status, info.last_completed_started_event_id.get());
            let chain = run.start.first_run_id.as_str();
            relation = Relation::of(key.workflow_id.as_str(), source_chain.as_str(), chain);
        }
    }
    let accepts = target == ReapplyTarget::Running || target.is_reset_for(&outstanding);
    let delivery = |event: &HistoryEvent| {
        if marks.contains(&(key.run_id.clone(), event.event_id, event.version)) {
            Delivery::Marked
        } else if !relation.admits(event) {
            Delivery::OtherChain
        } else if !outstanding.iter().any(|e| e.event_id == event.event_id) {
            Delivery::Unneeded
        } else if !accepts {
            Delivery::RunClosed
        } else {
            Delivery::Outstanding
        }
    };
    Ok(requests.iter().map(|e| (e.event_id, delivery(e))).collect())
}
