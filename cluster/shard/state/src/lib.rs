//! The rules of the shard kernel: which tasks are done and what may be trimmed, how writes become one batch,
//! which timers are in memory, what waits for what, which events stay cached, who owns a shard, and
//! how much background work its clients can bear.
//!
//! Pure: no async, no I/O, no clock, no randomness, no locks. The kernel (`cluster/shard`) holds each of these
//! values behind a lock, tells it what happened and carries out what it answers. Tests are scripts of what
//! happened with the expected answers (`tests/scripts`).

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

mod ack_levels;
mod attempts;
mod change_log;
mod confirmations;
mod event_cache;
mod headroom;
mod merge;
mod ownership;
mod queues;
mod regenerations;
mod replication;
mod row_batch;
mod scheduler;
mod slot_index;
mod slots;
mod spill;
mod task;
mod timer_heap;
mod timer_rows;
mod wait_list;
mod write;

pub use ack_levels::AckLevels;
pub use attempts::{Attempts, FIRST_PAUSE};
pub use change_log::{
    ChangeLog, ChangeSource, ChangedRuns, LogPage, LogPosition, LogRead, RunChange, RunCount,
    StoredChange, StoredLog, backup_reader,
};
pub use confirmations::{Awaited, Confirmation, Confirmations};
pub use event_cache::{Budget, EventCache, HistoryBatch};
pub use headroom::Headroom;
pub use merge::{MergedRun, merge};
pub use ownership::{Exhausted, Ownership, Stage, Taken};
pub use queues::{Advance, QueueState, Trims};
pub use regenerations::{Regeneration, Regenerations};
pub use replication::{
    AckRefused, EndOfRun, Reader, Remote, ReplicationQueue, TailLimit, reader_name,
};
pub use row_batch::{FailedBatch, RowBatch};
pub use scheduler::{Scheduler, Share, TaskClass, fair_part};
pub use slot_index::{LogAppend, LogChange, SlotEvent, SlotIndex, StartedAttempt};
pub use slots::slots_after;
pub use spill::{
    PAGE_TASKS, Spill, SpillKey, SpillKind, SpillPage, SpilledTask, Unread, may_spill,
};
pub use task::{ExecutionMode, Outcome, Placement, QueuedTask, Rescheduled};
pub use timer_heap::{DueItem, TimerHeap};
pub use timer_rows::TimerRows;
pub use wait_list::{Observation, WaitList};
pub use write::{RunProgress, RunWrite, WorkflowKey};
