//! Matching's backlog in memory.

use std::collections::BTreeSet;

use async_trait::async_trait;
use proto_ids::{NamespaceId, RangeId};

use super::{MemoryStore, State};
use crate::{
    error::StoreError,
    task_queue::{Acquired, BacklogAppend, BacklogTask, Position, TaskQueueKey, TaskQueueStore},
};

#[async_trait]
impl TaskQueueStore for MemoryStore {
    async fn task_queue_acquire(
        &self,
        keys: &BTreeSet<TaskQueueKey>,
    ) -> Result<Acquired, StoreError> {
        let mut state = self.state();
        let acquire = |key: &TaskQueueKey| {
            let range = state.task_queues.entry(key.clone()).or_default();
            *range = range.next();
            (key.clone(), *range)
        };
        Ok(keys.iter().map(acquire).collect())
    }

    async fn task_queue_append(&self, appends: Vec<BacklogAppend>) -> Result<(), StoreError> {
        let mut state = self.state();
        for append in appends {
            state.check_task_queue(&append.key, append.range)?;
            for task in append.tasks {
                state
                    .backlog
                    .insert((append.key.clone(), task.position), task.data);
            }
        }
        Ok(())
    }

    async fn task_queue_read(
        &self,
        key: &TaskQueueKey,
        from: Position,
        limit: usize,
    ) -> Result<Vec<BacklogTask>, StoreError> {
        let state = self.state();
        let rows = state.backlog.range((key.clone(), from)..);
        let rows = rows.take_while(|((of, _), _)| of == key).take(limit);
        let tasks = rows.map(|((_, position), data)| BacklogTask {
            position: *position,
            data: data.clone(),
        });
        Ok(tasks.collect())
    }

    async fn task_queue_range(&self, key: &TaskQueueKey) -> Result<Option<RangeId>, StoreError> {
        Ok(self.state().task_queues.get(key).copied())
    }

    async fn task_queue_delete(
        &self,
        key: &TaskQueueKey,
        range: RangeId,
        positions: &BTreeSet<Position>,
    ) -> Result<(), StoreError> {
        let mut state = self.state();
        state.check_task_queue(key, range)?;
        for position in positions {
            state.backlog.remove(&(key.clone(), *position));
        }
        Ok(())
    }

    async fn task_queue_delete_all(&self, namespace_id: &NamespaceId) -> Result<(), StoreError> {
        let mut state = self.state();
        state
            .task_queues
            .retain(|key, _| key.namespace_id != *namespace_id);
        state
            .backlog
            .retain(|(key, _), _| key.namespace_id != *namespace_id);
        Ok(())
    }
}

impl State {
    fn check_task_queue(&self, key: &TaskQueueKey, range: RangeId) -> Result<(), StoreError> {
        let held = self.task_queues.get(key).copied();
        if held == Some(range) {
            Ok(())
        } else {
            Err(crate::task_queue::fenced(key, range))
        }
    }
}
