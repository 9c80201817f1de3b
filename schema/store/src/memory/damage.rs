//! Damage behind the back of the store's users, as a failing disk or a careless hand does it: for drills in simulated time.

use bytes::Bytes;
use proto_ids::{RunKey, ShardId, TaskId, Timestamp};

use super::{MemoryStore, State};
use crate::{error::StoreError, visibility::VisibilityWrite};

/// Names a row whose value can be overwritten.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RowKey {
    /// Tasks in the outbox, by the id of the last one.
    Outbox(ShardId, TaskId),
    /// Timer tasks.
    Timer(ShardId, Timestamp, TaskId),
    /// The execution info of a run.
    Run(ShardId, RunKey),
}

impl MemoryStore {
    /// All rows of tasks and runs with their values.
    pub fn rows(&self) -> Vec<(RowKey, Bytes)> {
        let state = self.state();
        let outbox = (state.outbox.iter())
            .map(|(&(shard, id), row)| (RowKey::Outbox(shard, id), row.data.clone()));
        let timers = (state.timers.iter())
            .map(|(&(shard, at, id), data)| (RowKey::Timer(shard, at, id), data.clone()));
        let runs = (state.runs.iter())
            .map(|((shard, key), run)| (RowKey::Run(*shard, key.clone()), run.hot.clone()));
        outbox.chain(timers).chain(runs).collect()
    }

    /// Replaces the value of a row without any check; false if there is no such row.
    pub fn overwrite(&self, key: RowKey, value: Bytes) -> bool {
        let mut state = self.state();
        let found = match key {
            RowKey::Outbox(shard, id) => state.outbox.get_mut(&(shard, id)).map(|r| &mut r.data),
            RowKey::Timer(shard, at, id) => state.timers.get_mut(&(shard, at, id)),
            RowKey::Run(shard, key) => state.runs.get_mut(&(shard, key)).map(|run| &mut run.hot),
        };
        found.map(|stored| *stored = value).is_some()
    }

    /// From now on visibility refuses every write with a row whose workflow id has this prefix; none without one.
    pub fn refuse_visibility(&self, prefix: Option<String>) {
        self.state().refused_prefix = prefix;
    }
}

impl State {
    pub(super) fn check_visibility(&self, writes: &[VisibilityWrite]) -> Result<(), StoreError> {
        let Some(prefix) = &self.refused_prefix else {
            return Ok(());
        };
        let is_refused = |write: &VisibilityWrite| matches!(write, VisibilityWrite::Put(row) if row.workflow_id.as_str().starts_with(prefix));
        match writes.iter().any(is_refused) {
            true => Err(StoreError::Invalid(format!(
                "rows of {prefix}* are refused"
            ))),
            false => Ok(()),
        }
    }
}
