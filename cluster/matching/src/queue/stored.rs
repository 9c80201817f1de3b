//! Reads and deletes a queue's stored tasks.
//!
//! Both hold `Queue::store_access` until their result is in the state. Otherwise a slow read could
//! return a task that was deleted and forgotten meanwhile, and it would be dispatched again.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, atomic::Ordering},
};

use proto_ids::RangeId;
use proto_messages::{Wire, meridian::matching::v1::AddTaskRequest};
use schema_store::{
    StoreError,
    task_queue::{Position, TaskQueueStore},
};

use super::{
    Queue,
    heads::{PAGE, Page},
};
use crate::task;

/// Tasks in one deletion at most.
const DELETE_BATCH: usize = 1_000;

/// The right to read the backlog in the background; one at a time.
pub(crate) struct Reading(Arc<Queue>);

impl Drop for Reading {
    fn drop(&mut self) {
        self.0.reading.store(false, Ordering::Release);
    }
}

impl Queue {
    /// This owner's range.
    pub(crate) fn range(&self) -> RangeId {
        self.state.lock().backlog.range
    }

    /// Stores tasks in dispatch order from now on.
    pub(crate) fn order_backlog(&self) {
        let backlog = &mut self.state.lock().backlog;
        if !backlog.is_ordered {
            backlog.is_ordered = true;
            backlog.needs_reorder |= backlog.has_known_tasks();
        }
    }

    /// Returns the position of a task that is about to be appended; `None` if the range has no more ids.
    pub(crate) fn take_position(
        &self,
        task: &AddTaskRequest,
        turn: Option<i64>,
    ) -> Option<Position> {
        self.state.lock().take_position(task, turn)
    }

    /// Takes a task that became durable.
    pub(crate) fn appended(self: &Arc<Self>, position: Position, task: AddTaskRequest) {
        let now = self.now();
        let mut state = self.state.lock();
        state.traffic.added(task::priority(&task), now);
        state.admit_appended(position, task);
        self.pump(&mut state, now);
    }

    /// Claims the background reader's place, if there is something to read.
    pub(crate) fn begin_read(self: &Arc<Self>) -> Option<Reading> {
        let is_claimed = self.wants_read() && !self.reading.swap(true, Ordering::AcqRel);
        is_claimed.then(|| Reading(self.clone()))
    }

    /// Whether a head needs a refill, or tasks are uncounted.
    pub(crate) fn wants_read(&self) -> bool {
        let state = self.state.lock();
        let backlog = &state.backlog;
        !state.closed
            && (backlog.next_read().is_some()
                || backlog.next_deferred_read().is_some()
                || backlog.uncounted_from.is_some())
    }

    /// Reads until no head has both room and unread tasks, and no key needs a deferred task.
    pub(crate) async fn refill(
        self: &Arc<Self>,
        store: &dyn TaskQueueStore,
    ) -> Result<(), StoreError> {
        loop {
            let _access = self.store_access.lock().await;
            let deferred = self.state.lock().backlog.next_deferred_read();
            if let Some(read) = deferred {
                let page = self.read_rows(store, read.from, read.rows).await?;
                let mut state = self.state.lock();
                state.admit_deferred(read, page);
                self.pump(&mut state, self.now());
                continue;
            }
            let from = {
                let mut state = self.state.lock();
                let Some(from) = state.backlog.next_read() else {
                    return Ok(());
                };
                state.backlog.appended_during_read = Some(Vec::new());
                from
            };
            let page = self.read_page(store, from).await;
            let mut state = self.state.lock();
            let page = page.inspect_err(|_| state.backlog.appended_during_read = None)?;
            state.admit_page(page);
            self.pump(&mut state, self.now());
        }
    }

    /// Whether the statistics and the turns include all tasks of earlier owners.
    pub(crate) fn is_counted(&self) -> bool {
        self.state.lock().backlog.uncounted_from.is_none()
    }

    /// Counts one more page of the tasks of earlier owners. It is safe to cancel.
    pub(crate) async fn count_more(&self, store: &dyn TaskQueueStore) -> Result<(), StoreError> {
        let _access = self.store_access.lock().await;
        let from = self.state.lock().backlog.uncounted_from;
        if let Some(from) = from {
            let page = self.read_page(store, from).await?;
            self.state.lock().count_page(&page);
        }
        Ok(())
    }

    /// Returns a page of the tasks that still wait. An unloaded queue has none.
    pub(crate) async fn read_waiting(
        &self,
        store: &dyn TaskQueueStore,
        from: Position,
    ) -> Result<Page, StoreError> {
        let _access = self.store_access.lock().await;
        let mut page = self.read_page(store, from).await?;
        let state = self.state.lock();
        if state.closed {
            page.tasks.clear();
            page.next = None;
        }
        let backlog = &state.backlog;
        page.tasks.retain(|at, task| {
            backlog.is_open(*at) || backlog.is_unread(*at) || backlog.is_deferred(*at, task)
        });
        Ok(page)
    }

    /// Whether any stored task may need a new position.
    pub(crate) fn needs_reorder(&self) -> bool {
        self.state.lock().backlog.needs_reorder
    }

    /// Whether a stored task needs a new position.
    pub(crate) fn is_out_of_order(&self, position: Position) -> bool {
        self.state.lock().is_out_of_order(position)
    }

    /// Finishes a stored task that is obsolete, or whose copy is durable.
    pub(crate) fn discard(&self, position: Position, task: &AddTaskRequest) {
        self.state.lock().discard(position, task);
    }

    /// Deletes the tasks that are finished now.
    pub(crate) async fn delete_finished(
        &self,
        store: &dyn TaskQueueStore,
    ) -> Result<(), StoreError> {
        let finished = Vec::from_iter(self.state.lock().backlog.finished.iter().copied());
        for batch in finished.chunks(DELETE_BATCH) {
            let batch = BTreeSet::from_iter(batch.iter().copied());
            let _access = self.store_access.lock().await;
            store
                .task_queue_delete(&self.key, self.range(), &batch)
                .await?;
            let mut state = self.state.lock();
            for position in &batch {
                state.backlog.finished.remove(position);
            }
        }
        Ok(())
    }

    async fn read_page(
        &self,
        store: &dyn TaskQueueStore,
        from: Position,
    ) -> Result<Page, StoreError> {
        self.read_rows(store, from, PAGE).await
    }

    async fn read_rows(
        &self,
        store: &dyn TaskQueueStore,
        from: Position,
        count: usize,
    ) -> Result<Page, StoreError> {
        let rows = store.task_queue_read(&self.key, from, count).await?;
        let next = rows.get(count - 1).map(|last| last.position.next());
        let mut tasks = BTreeMap::new();
        for row in rows {
            match AddTaskRequest::from_wire(row.data) {
                Ok(task) => {
                    tasks.insert(row.position, task);
                }
                Err(error) => {
                    tracing::error!(task_id = %row.position.task_id, %error, "skipping a backlog task that cannot be decoded");
                    self.state.lock().backlog.finish(row.position);
                }
            }
        }
        Ok(Page { from, next, tasks })
    }
}
