//! Reads the durable events of runs, from the caches where they have them.

use cluster_core::{BranchToken, MutableState, component::activity::Pause};
use cluster_shard::{ReadError, Shard, ShardError};
use futures::future::try_join_all;
use proto_ids::{EventId, RunKey, Timestamp};
use proto_messages::time::{self, duration_to_proto};
use proto_replication::meridian::replication::v1::{
    ChangedActivity, DeletionRequest, ExportRunsRequest, ExportRunsResponse, ExportedRun,
    HistoryEnd, RecordKind, RunRecord, RunState, RunToExport,
};
use replication_peer::wire;
use tonic::Status;

use super::transaction::run_key;
use crate::apply::status;

/// Runs whose state is read concurrently.
const CONCURRENCY: usize = 16;
/// A response ends with the run that reaches this size.
const RESPONSE_BYTES: i64 = 1 << 20;
/// The cost of reading a run, relative to sending it to another cluster.
const READ_COST: f64 = 0.3;
/// Batches read at once.
const PAGE: usize = 1_000;

/// The part of a record that comes from the run's state.
struct Snapshot {
    record: RunRecord,
    branch: BranchToken,
    next_event_id: EventId,
    history_bytes: i64,
    is_open: bool,
    has_started_task: bool,
}

enum Found {
    Run(Box<Snapshot>),
    /// No copy takes it.
    Omitted,
    /// It has a record without events.
    Absent(RecordKind),
}

pub(crate) async fn export(
    shard: &Shard,
    request: ExportRunsRequest,
) -> Result<ExportRunsResponse, Status> {
    let omit_closed_by = request.omit_closed_by.as_ref().map(time::from_proto);
    let mut runs = Vec::new();
    let mut bytes = 0;
    while runs.len() < request.runs.len() && bytes < RESPONSE_BYTES {
        let left = &request.runs[runs.len()..];
        let mut count = left.len().min(CONCURRENCY);
        if request.is_background {
            count = shard.background_turn(READ_COST, count).await;
        }
        let wanted = &left[..count];
        let keys = Vec::from_iter(wanted.iter().map(key_of));
        let found = try_join_all(keys.iter().map(|key| find(shard, key, omit_closed_by))).await?;
        // A takeover discards unconfirmed writes, and its backup continues the same chain.
        shard.confirm_glances(&keys).await.map_err(status::shard)?;
        let mut reads = Vec::new();
        for (run, found) in wanted.iter().zip(found) {
            // Histories can be large, so the size is checked before they are read.
            if RESPONSE_BYTES <= bytes {
                break;
            }
            if let Found::Run(snapshot) = &found {
                bytes += snapshot.history_bytes;
            }
            reads.push(with_events(shard, run, found));
        }
        runs.extend(try_join_all(reads).await?);
    }
    Ok(ExportRunsResponse { runs })
}

fn key_of(run: &RunToExport) -> RunKey {
    run_key(run.key.clone().unwrap_or_default())
}

async fn find(
    shard: &Shard,
    key: &RunKey,
    omit_closed_by: Option<Timestamp>,
) -> Result<Found, Status> {
    let read = |state: &MutableState| snapshot(state, omit_closed_by);
    let mut found = shard.glance(key, read).await;
    // The start of a workflow task is written behind, and is lost if this host dies.
    if matches!(&found, Ok(Found::Run(snapshot)) if snapshot.has_started_task) {
        found = shard.read_stored(key, read).await;
    }
    found.or_else(|error| absence(error).map(Found::Absent))
}

fn snapshot(run: &MutableState, omit_closed_by: Option<Timestamp>) -> Found {
    let info = &run.execution_info;
    // The run has lost its workflow id. An earlier record may have it open, beside the winner.
    if info.ended_by_conflict || (info.zombie && run.is_running()) {
        return Found::Absent(RecordKind::Removed);
    }
    let deletion = run.awaits_removal().then(|| DeletionRequest {
        time: info.deletion_time.map(time::to_proto),
    });
    let had_closed = |time| !run.is_running() && run.wall_time(info.close_time) <= time;
    // A batch job may be the very mistake that a restore undoes.
    if run.batch.is_some() || (omit_closed_by.is_some_and(had_closed) && deletion.is_none()) {
        return Found::Omitted;
    }
    let state = wire::non_history_to_wire(run).map(|state| RunState {
        create_request_id: state.create_request_id,
        cancel_request_id: state.cancel_request_id,
        reset_run_id: state.reset_run_id,
        callbacks: state.callbacks,
        base: state.base,
        buffered: state.buffered,
        ..RunState::default()
    });
    let skipped = run.time_skipping.skipped();
    Found::Run(Box::new(Snapshot {
        record: RunRecord {
            state,
            skipped_time: (!skipped.is_zero()).then(|| duration_to_proto(skipped)),
            changed_activities: changed_activities(run),
            deletion,
            ..record(&run.key, RecordKind::Events)
        },
        branch: run.versions.current().branch.clone(),
        next_event_id: run.execution_info.next_event_id,
        history_bytes: run.execution_info.history_size,
        is_open: run.is_running(),
        has_started_task: run.has_started_workflow_task(),
    }))
}

fn changed_activities(run: &MutableState) -> Vec<ChangedActivity> {
    let changed = (run.activities.values()).filter(|it| 0 < it.changes || it.pause.is_some());
    Vec::from_iter(changed.map(|activity| ChangedActivity {
        scheduled_event_id: activity.scheduled_event_id.get(),
        pause: activity.pause.as_ref().map(Pause::to_replica),
        options: Some(activity.options()),
    }))
}

async fn with_events(
    shard: &Shard,
    run: &RunToExport,
    found: Found,
) -> Result<ExportedRun, Status> {
    let key = key_of(run);
    let kind = match found {
        Found::Omitted => return Ok(ExportedRun::default()),
        Found::Absent(kind) => kind,
        Found::Run(snapshot) => match read_events(shard, &key, run, *snapshot).await {
            Ok(exported) => return Ok(exported),
            // A deletion erases the events before the run.
            Err(ReadError::NotFound) if shard.read(&key, |_| ()).await.is_ok() => {
                RecordKind::Unreadable
            }
            Err(error) => absence(error)?,
        },
    };
    Ok(ExportedRun {
        record: Some(record(&key, kind)),
        end: None,
    })
}

async fn read_events(
    shard: &Shard,
    key: &RunKey,
    run: &RunToExport,
    snapshot: Snapshot,
) -> Result<ExportedRun, ReadError> {
    let Snapshot {
        mut record,
        branch,
        next_event_id: until,
        ..
    } = snapshot;
    record.first_event_id = match &run.known {
        Some(known)
            if known.branch_id == branch.branch_id && known.next_event_id <= until.get() =>
        {
            known.next_event_id
        }
        _ => 1,
    };
    let mut from = EventId::new(record.first_event_id);
    while from < until {
        let page = shard.history(key, Some(&branch), from, until, PAGE).await?;
        from = page.batches.last().ok_or(ReadError::NotFound)?.next;
        let batches = page.batches.into_iter();
        record.batches.extend(batches.map(|batch| batch.data));
    }
    Ok(ExportedRun {
        record: Some(record),
        end: snapshot.is_open.then(|| HistoryEnd {
            branch_id: branch.branch_id,
            next_event_id: until.get(),
        }),
    })
}

/// One damaged run must not keep the others out of a backup.
fn absence(error: ReadError) -> Result<RecordKind, Status> {
    match error {
        ReadError::NotFound => Ok(RecordKind::Removed),
        ReadError::Shard(ShardError::Corrupt(_)) => Ok(RecordKind::Unreadable),
        ReadError::Shard(error) => Err(status::shard(error)),
    }
}

fn record(key: &RunKey, kind: RecordKind) -> RunRecord {
    RunRecord {
        workflow_id: key.workflow_id.to_string(),
        run_id: key.run_id.to_string(),
        kind: kind.into(),
        ..RunRecord::default()
    }
}
