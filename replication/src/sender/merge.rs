//! Rows that go as one task: consecutive events of one run and one version. They are read at once here and committed at once
//! there, so a stream gets faster the further it is behind. Pure.
//!
//! Invariant: the task has the place of its first row, so no mark passes any of the rows before all of them are done.

use cluster_core::TaskKind;
use cluster_shard::QueuedTask;
use proto_ids::maps::HashMap;

use super::hydrate::BATCHES_MAX;

/// Rows in one task.
const ROWS_MAX: usize = 16;

/// The rows, fewer where that can be. Those of one workflow id keep their order, except that events pass the state of activities
/// and unwritten requests, which is read when it is sent.
pub(super) fn merge(rows: Vec<QueuedTask>) -> Vec<QueuedTask> {
    if rows.len() < 2 {
        return rows;
    }
    let mut merged: Vec<QueuedTask> = Vec::with_capacity(rows.len());
    // The last task of each workflow id, and for how many rows it stands.
    let mut last: HashMap<_, (usize, usize)> = HashMap::default();
    for row in rows {
        if !matches!(
            row.task.kind,
            TaskKind::SyncActivity { .. } | TaskKind::SyncUnwrittenRequests { .. }
        ) {
            let workflow = (row.run.namespace_id.clone(), row.run.workflow_id.clone());
            if let Some((at, count)) = last.get_mut(&workflow)
                && *count < ROWS_MAX
                && let Some(both) = joined(&merged[*at], &row)
            {
                merged[*at].task.kind = both;
                *count += 1;
                continue;
            }
            last.insert(workflow, (merged.len(), 1));
        }
        merged.push(row);
    }
    merged
}

fn joined(earlier: &QueuedTask, later: &QueuedTask) -> Option<TaskKind> {
    let TaskKind::ReplicateHistory {
        first_event_id: first,
        next_event_id: between,
        new_run_id: None,
        ..
    } = earlier.task.kind
    else {
        return None;
    };
    let mut both = later.task.kind.clone();
    let TaskKind::ReplicateHistory {
        first_event_id,
        next_event_id,
        ..
    } = &mut both
    else {
        return None;
    };
    let follows = std::mem::replace(first_event_id, first) == between;
    // A row that was held during a pause can already stand for many batches, each of one event or more.
    let fits = next_event_id.get() - first.get() <= BATCHES_MAX as i64;
    (follows && fits && earlier.run == later.run && earlier.task.version == later.task.version)
        .then_some(both)
}

#[cfg(test)]
mod tests {
    use cluster_core::Task;
    use proto_ids::{RunKey, Timestamp};

    use super::*;

    /// Run (whose first letter is its workflow id), version, first and next event.
    type Row = (&'static str, i64, i64, i64);

    /// Place, first and next event of each task.
    fn merged(rows: &[Row]) -> Vec<(i64, i64, i64)> {
        let rows = rows
            .iter()
            .zip(0..)
            .map(|((run, version, first, next), id)| QueuedTask {
                task_id: id.into(),
                run: RunKey::new("ns", &run[..1], *run),
                task: Task {
                    version: (*version).into(),
                    fire_at: None,
                    kind: TaskKind::ReplicateHistory {
                        first_event_id: (*first).into(),
                        next_event_id: (*next).into(),
                        new_run_id: None,
                        digest: None,
                    },
                },
                at: Timestamp::ZERO,
            });
        let told = merge(rows.collect())
            .into_iter()
            .map(|row| super::super::hydrate::raw(&row));
        told.map(|raw| (raw.task_id, raw.first_event_id, raw.next_event_id))
            .collect()
    }

    #[test]
    fn events_that_follow_one_another_go_with_the_first() {
        assert_eq!(
            merged(&[("a", 1, 1, 3), ("b", 1, 1, 3), ("a", 1, 3, 4)]),
            [(0, 1, 4), (1, 1, 3)]
        );
        let many: Vec<_> = (1..=17).map(|n| ("a", 1, n, n + 1)).collect();
        assert_eq!(merged(&many), [(0, 1, 17), (16, 17, 18)]);
    }

    #[test]
    fn a_gap_another_version_or_another_run_keeps_them_apart() {
        assert_eq!(
            merged(&[("a", 1, 1, 3), ("a", 1, 4, 5), ("a", 11, 5, 6)]).len(),
            3
        );
        assert_eq!(
            merged(&[("a1", 1, 1, 3), ("a2", 1, 3, 4), ("a1", 1, 3, 4)]).len(),
            3
        );
    }

    #[test]
    fn a_merged_task_has_no_more_events_than_one_read_returns_batches() {
        let rows = [("a", 1, 1, 61), ("a", 1, 61, 101), ("a", 1, 101, 103)];
        assert_eq!(merged(&rows), [(0, 1, 101), (2, 101, 103)]);
    }
}
