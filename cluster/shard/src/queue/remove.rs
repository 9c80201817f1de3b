//! An operator takes a task away. Tasks share rows, and rows go only behind the acknowledgement levels, so a removed task is one
//! that counts as done: like that, it is gone for good when the levels have passed it, and a new owner before then finds it again.

use cluster_core::task::Category;
use proto_ids::{TaskId, Timestamp};

use crate::{error::ShardError, shard::Shard};

/// What became of the wish to remove a task.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Removal {
    /// There is no such task any more.
    Gone,
    /// It may be a timer that is in the store alone, where no single row can be taken out.
    NotNear,
}

impl Shard {
    /// Removes a task of the transfer queue. An execution that is under way goes on, and no other follows.
    pub fn remove_transfer_task(&self, id: TaskId) -> Result<Removal, ShardError> {
        self.remove(Category::Transfer, id)?;
        Ok(Removal::Gone)
    }

    /// The same for a timer that is due at this time.
    pub fn remove_timer_task(&self, id: TaskId, due: Timestamp) -> Result<Removal, ShardError> {
        let read = self.0.queues.state.lock().timer_rows.read();
        match self.remove(Category::Timer, id)? || due <= read {
            true => Ok(Removal::Gone),
            false => Ok(Removal::NotNear),
        }
    }

    fn remove(&self, category: Category, id: TaskId) -> Result<bool, ShardError> {
        self.check()?;
        let was_there = self.0.queues.state.lock().remove(category, id);
        let was_there = was_there.ok_or_else(|| {
            ShardError::Unavailable("the shard is still loading its tasks".to_owned())
        })?;
        if was_there {
            tracing::info!(shard = %self.id(), task_id = %id, ?category, "an operator removed a task");
            self.mark_dirty();
        }
        Ok(was_there)
    }
}
