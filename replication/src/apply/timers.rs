//! Stages the timer tasks that a conflict leaves: the reapplication of losing events, and the checks
//! of a zombie.

use std::time::Duration;

use cluster_core::{Task, TaskKind, VersionItem};
use cluster_shard::Txn;
use proto_ids::{EventId, FormatLevel, RunId};
use proto_messages::temporal::api::history::v1::HistoryEvent;
use replication_ndc::branch;

use super::{context::LocalCluster, error::ApplyError};

/// By this time, the first attempt has usually marked the events as reapplied.
const DELAY: Duration = Duration::from_secs(2);

/// A [`TaskKind::Reapply`] with this first event is a check. Its last event is the last one relayed.
pub(super) const CHECK_MARKER: EventId = EventId::new(0);

/// By this time, a writer that is connected has usually terminated the run.
const FIRST_CHECK_AFTER: Duration = Duration::from_secs(5);

/// Stages one task for each branch of the run that has some of the `lost` events.
pub(super) async fn stage_reapplication(
    txn: &mut Txn,
    run_id: &RunId,
    lost: &[HistoryEvent],
    here: &LocalCluster,
) -> Result<(), ApplyError> {
    if lost.is_empty() || here.format_level < FormatLevel::V4 {
        return Ok(());
    }
    let fire_at = Some(txn.decision_context().borrowed().now.plus(DELAY));
    let Some(run) = txn.peek(run_id).await? else {
        return Ok(());
    };
    let precedes = |earlier: &HistoryEvent, later: &HistoryEvent| {
        let mut branches = run.versions.histories.iter().map(|history| &history.items);
        earlier.event_id < later.event_id
            && branches.any(|items| {
                branch::contains(items, item(earlier)) && branch::contains(items, item(later))
            })
    };
    let tasks = lost.chunk_by(precedes).filter_map(|events| {
        let (first, last) = (item(events.first()?), item(events.last()?));
        Some(Task {
            version: last.version,
            fire_at,
            kind: TaskKind::Reapply {
                first_event_id: first.event_id,
                last_event_id: last.event_id,
            },
        })
    });
    let tasks = tasks.collect();
    Ok(txn.add_tasks(run_id, tasks)?)
}

/// Stages the first check of a run that has just become a zombie.
pub(super) fn stage_first_check(
    txn: &mut Txn,
    run_id: &RunId,
    here: &LocalCluster,
) -> Result<(), ApplyError> {
    if here.format_level < FormatLevel::V5 {
        return Ok(());
    }
    stage_check(txn, run_id, VersionItem::default(), FIRST_CHECK_AFTER)
}

/// Stages a check of a zombie whose events up to `relayed` were relayed.
pub(super) fn stage_check(
    txn: &mut Txn,
    run_id: &RunId,
    relayed: VersionItem,
    delay: Duration,
) -> Result<(), ApplyError> {
    let task = Task {
        version: relayed.version,
        fire_at: Some(txn.decision_context().borrowed().now.plus(delay)),
        kind: TaskKind::Reapply {
            first_event_id: CHECK_MARKER,
            last_event_id: relayed.event_id,
        },
    };
    Ok(txn.add_tasks(run_id, vec![task])?)
}

pub(super) fn item(event: &HistoryEvent) -> VersionItem {
    VersionItem {
        event_id: event.event_id.into(),
        version: event.version.into(),
    }
}
