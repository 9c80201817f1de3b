//! Reads what the ledger's rules need about late events: their branch, their reapplication, and the
//! runs of the winning side.

use std::collections::{BTreeMap, BTreeSet};

use cluster_core::{MutableState, Task, TaskKind, VersionItem, version::BranchToken};
use cluster_shard::{ReadError, Shard, Txn};
use proto_failover::meridian::failover::v1::LedgerEntry;
use proto_ids::{EventId, FailoverVersion, RunId, RunKey, Timestamp};
use proto_messages::temporal::api::{enums::v1::EventType, history::v1::HistoryEvent};
use replication_ndc::{
    branch,
    ledger::{Delivery, LateEvent, Place, WinningRun, ended_activity},
    reapply::is_reappliable,
    target::{ReapplyTarget, Relation},
};
use tonic::Status;

use crate::apply::{
    again,
    context::{Applier, ApplyTarget, LocalCluster},
    error::ApplyError,
    finished_actions,
    reapply_task::item,
    rebuild, status,
};

/// How many runs of a chain are searched for a reapplied event, from the current run backwards.
const WINNING_RUNS_MAX: usize = 16;

/// The entries of one task.
#[derive(Default)]
pub(super) struct Found {
    pub entries: Vec<LedgerEntry>,
    /// Whether a winning run has events that have no id yet.
    pub has_buffered_events: bool,
}

pub(super) fn place_of(run: &MutableState, item: VersionItem) -> Place {
    match branch::contains(&run.versions.current().items, item) {
        false => Place::LosingBranch,
        true if run.is_displaced() => Place::DisplacedRun,
        true => Place::Surviving,
    }
}

/// Returns the entries for the events of a ledger task.
pub(super) async fn entries(
    applier: &Applier,
    at: &ApplyTarget,
    key: &RunKey,
    task: &Task,
) -> Result<Found, Status> {
    let TaskKind::Ledger {
        first_event_id,
        last_event_id,
        ends_local_activity,
    } = task.kind
    else {
        return Ok(Found::default());
    };
    let last = VersionItem {
        event_id: last_event_id,
        version: task.version,
    };
    let Some(run) = load(&at.shard, key).await? else {
        return Ok(Found::default());
    };
    let mut branches = run.versions.histories.iter();
    // A repair may have replaced the run. It keeps the replaced copy instead.
    let Some(holder) = branches.find(|history| branch::contains(&history.items, last)) else {
        return Ok(Found::default());
    };
    let events = read(
        &at.shard,
        key,
        &holder.branch,
        first_event_id,
        last_event_id.next(),
    )
    .await?;
    let mut scheduled = BTreeMap::new();
    for id in events.iter().filter_map(ended_activity) {
        let found = read(&at.shard, key, &holder.branch, id.into(), (id + 1).into()).await?;
        scheduled.extend(found.into_iter().map(|event| (id, event)));
    }
    let mut found = Found::default();
    let (mut deliveries, mut winners) = (BTreeMap::new(), Vec::new());
    if place_of(&run, last) != Place::Surviving {
        let is_lost = |e: &&HistoryEvent| place_of(&run, item(e)) != Place::Surviving;
        let requests = events.iter().filter(is_lost).filter(|e| is_reappliable(e));
        deliveries = deliver(applier, at, key, &requests.cloned().collect::<Vec<_>>()).await?;
        // Read after the marks, so that a marked event is in one of these runs.
        (winners, found.has_buffered_events) = winning_runs(&at.shard, key, task.version).await?;
    }
    for event in &events {
        let scheduled = ended_activity(event).and_then(|id| scheduled.get(&id));
        let late = LateEvent {
            event,
            run_id: &key.run_id,
            place: place_of(&run, item(event)),
            delivery: deliveries
                .get(&event.event_id)
                .copied()
                .unwrap_or(Delivery::Unneeded),
            scheduled,
            shares_scheduled: scheduled
                .is_some_and(|e| place_of(&run, item(e)) == Place::Surviving),
            ran_on_winner: ends_local_activity,
        };
        found.entries.extend(late.entry(&winners).map(|mut entry| {
            match event.event_type() {
                EventType::WorkflowExecutionStarted => {
                    entry.request_id.clone_from(&run.start.request_id)
                }
                EventType::WorkflowExecutionCancelRequested if late.place == Place::Surviving => {
                    entry.request_id = run
                        .execution_info
                        .cancel_request
                        .clone()
                        .unwrap_or_default();
                }
                _ => {}
            }
            entry
        }));
    }
    Ok(found)
}

/// Reapplies the requests if this cluster is active, and returns how far each is, by event id.
async fn deliver(
    applier: &Applier,
    at: &ApplyTarget,
    key: &RunKey,
    requests: &[HistoryEvent],
) -> Result<BTreeMap<i64, Delivery>, Status> {
    let requests = finished_actions::without_finished_actions(&at.shard, key, requests).await?;
    if requests.is_empty() {
        return Ok(BTreeMap::new());
    }
    let here = applier.here();
    let is_active = at.namespace.is_active_in(&here.name);
    if is_active {
        applier.deliver_here(&at.shard, key, &requests).await?;
    }
    let check = async |txn: &mut Txn| deliveries(txn, key, &requests, &here).await;
    let checked = at
        .shard
        .replicate(&key.namespace_id, &key.workflow_id, check);
    let mut deliveries = checked.await.map_err(|error| status::txn(error, key))?;
    for delivery in deliveries
        .values_mut()
        .filter(|d| is_active && **d == Delivery::Outstanding)
    {
        // The run was closed, and could not be reset.
        *delivery = Delivery::RunClosed;
    }
    Ok(deliveries)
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
        } else if accepts {
            Delivery::Outstanding
        } else {
            Delivery::RunClosed
        }
    };
    Ok(requests.iter().map(|e| (e.event_id, delivery(e))).collect())
}

/// Returns the current run and its predecessors, as far as they have events above `version`, and
/// whether one has buffered events.
async fn winning_runs(
    shard: &Shard,
    key: &RunKey,
    version: FailoverVersion,
) -> Result<(Vec<WinningRun>, bool), Status> {
    let (mut winners, mut has_buffered_events) = (Vec::new(), false);
    // An empty run id names the current run.
    let mut next = RunKey {
        run_id: RunId::default(),
        ..key.clone()
    };
    while winners.len() < WINNING_RUNS_MAX {
        let Some(run) = load(shard, &next).await? else {
            break;
        };
        let history = run.versions.current();
        let shared = history
            .items
            .iter()
            .take_while(|item| item.version <= version)
            .last();
        let first = shared.map_or(EventId::new(1), |item| item.event_id.next());
        let until = run.execution_info.next_event_id;
        let running = run
            .activities
            .values()
            .filter(|a| a.started_time != Timestamp::ZERO);
        has_buffered_events |= !run.buffered.is_empty();
        winners.push(WinningRun {
            run_id: run.key.run_id.clone(),
            events: read(shard, &run.key, &history.branch, first, until).await?,
            running_activities: running.map(|a| a.scheduled_event_id.get()).collect(),
        });
        next.run_id = match &run.start.base {
            Some(base) => base.run_id.clone(),
            None => run.start.continued_run_id.clone(),
        };
        if next.run_id.is_empty() || run.last_version() <= version {
            break;
        }
    }
    Ok((winners, has_buffered_events))
}

async fn load(shard: &Shard, key: &RunKey) -> Result<Option<Box<MutableState>>, Status> {
    match shard.read(key, |run| Box::new(run.clone())).await {
        Ok(run) => Ok(Some(run)),
        Err(ReadError::NotFound) => Ok(None),
        Err(error) => Err(status::read(error)),
    }
}

async fn read(
    shard: &Shard,
    key: &RunKey,
    branch: &BranchToken,
    first: EventId,
    until: EventId,
) -> Result<Vec<HistoryEvent>, Status> {
    let batches = rebuild::read_from(shard, key, branch, first, until).await;
    let batches = batches.map_err(status::shard)?;
    Ok(batches.into_iter().flat_map(|batch| batch.events).collect())
}
