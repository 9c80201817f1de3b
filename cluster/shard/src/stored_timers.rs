//! Reads a shard's timer tasks from the store.

use std::collections::BTreeSet;

use cluster_core::task::Category;
use cluster_shard_state::QueuedTask;
use proto_ids::{NamespaceId, TaskId, Timestamp};

use crate::{error::ShardError, flush::RESCHEDULED_FOR_MAX, record, shard::Shard};

const PAGE: usize = 512;

/// A cursor over the timers in the outbox, and then the timer rows up to a time. It may return a task
/// twice, or one that is done, but it misses none that stays pending and is not spilled.
pub(crate) struct StoredTimers<'a> {
    shard: &'a Shard,
    until: Timestamp,
    next: Position,
}

enum Position {
    /// The outbox comes first, because timers move from it to the timer rows.
    Outbox(TaskId),
    Rows((Timestamp, TaskId)),
    End,
}

impl<'a> StoredTimers<'a> {
    /// Covers the tasks that are due by `due`, even if they were rescheduled.
    pub(crate) fn new(shard: &'a Shard, due: Timestamp) -> Self {
        Self {
            shard,
            until: due.plus(RESCHEDULED_FOR_MAX),
            next: Position::Outbox(shard.0.queues.state.lock().timer_level()),
        }
    }

    /// Returns each task with the time of its timer row, if it has one. Skips damaged rows, which the
    /// queues and the scrub report.
    pub(crate) async fn next_page(
        &mut self,
    ) -> Result<Option<Vec<(QueuedTask, Option<Timestamp>)>>, ShardError> {
        let (store, id) = (&self.shard.0.host.deps.store.execution, self.shard.id());
        let timers = |data: &[u8], at: Option<Timestamp>| {
            let tasks = record::decode_tasks(data).unwrap_or_default().into_iter();
            let timers =
                tasks.filter(|task| at.is_some() || task.task.kind.category() == Category::Timer);
            Vec::from_iter(timers.map(|task| (task, at)))
        };
        Ok(Some(match self.next {
            Position::Outbox(after) => {
                let rows = store.outbox_read(id, after, PAGE).await?;
                self.next = match rows.get(PAGE - 1) {
                    Some(last) => Position::Outbox(last.last_task_id),
                    None => Position::Rows((Timestamp::ZERO, TaskId::default())),
                };
                rows.iter()
                    .flat_map(|row| timers(&row.data, None))
                    .collect()
            }
            Position::Rows(after) => {
                let rows = store.timer_read(id, after, self.until, PAGE).await?;
                let last = rows.get(PAGE - 1);
                self.next = last.map_or(Position::End, |last| {
                    Position::Rows((last.fire_at, last.task_id))
                });
                rows.iter()
                    .flat_map(|row| timers(&row.data, Some(row.fire_at)))
                    .collect()
            }
            Position::End => return Ok(None),
        }))
    }
}

impl Shard {
    /// Returns the selected timer tasks that are due by `due` and neither done nor
    /// spilled. While the shard is still loading its tasks, the result can include tasks that are done.
    pub async fn pending_timers(
        &self,
        due: Timestamp,
        is_selected: impl Fn(&QueuedTask) -> bool,
    ) -> Result<Vec<QueuedTask>, ShardError> {
        let (mut stored, mut pending) = (StoredTimers::new(self, due), Vec::new());
        while let Some(page) = stored.next_page().await? {
            let state = self.0.queues.state.lock();
            let open = page
                .into_iter()
                .filter(|(task, row)| is_selected(task) && state.may_be_pending(task, *row));
            pending.extend(open.map(|(task, _)| task));
        }
        Ok(pending)
    }

    /// Returns the namespaces whose spill queues hold work for the ledger. A ledger task never leaves
    /// them unfinished, so a call after [`Self::pending_timers`] completes its result.
    pub fn spilled_ledger_work(&self) -> Result<BTreeSet<NamespaceId>, ShardError> {
        let spill = &self.0.queues.state.lock().spill;
        match spill.is_loaded() {
            true => Ok(spill.namespaces_with_ledger_work()),
            false => Err(ShardError::Unavailable(
                "the shard is still loading its tasks".to_owned(),
            )),
        }
    }
}
