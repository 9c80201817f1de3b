//! The shard kernel: the only place where workflow state and the store meet.
//!
//! A [`Shard`] is the unit of ownership and fencing. A transaction on a workflow id locks it, loads it on
//! demand, lets the caller decide, hands the write to a *commit lane* and unlocks: the next transaction
//! builds on state that is not durable yet, and every answer waits for the commit that holds what it saw.
//! One lane drains the ready writes of all shards of the process; tasks go to their queues in memory right
//! after the commit that stored them, and rows of tasks exist for recovery only.
//!
//! Invariants, each tested by fault injection:
//! 1. No answer and no dispatch before the commit that contains its cause succeeded.
//! 2. Every commit names the range of every shard in it; the store checks them.
//! 3. After a commit with unknown outcome the lane takes the ranges again before it looks what happened.
//! 4. State ahead of the durable one leaves the process only where it is not acknowledged to a client ("started").
//! 5. Whatever a new owner owes can be rebuilt from rows alone.
//! 6. In a synchronous namespace, reads and transactions return only what the standby has confirmed.
//!
//! No workflow rule and no RPC type lives here, and what of the kernel is a rule lives in `cluster-shard-state`.

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

mod admission;
mod after_commit;
mod armed_timeouts;
mod background;
mod barriers;
mod branches;
mod cache;
mod change_log;
mod checksum;
mod collected;
mod commit;
mod commit_times;
mod compressed_rows;
mod confirmation;
mod controller;
mod damaged_runs;
mod dispatch_fence;
mod dispatcher;
mod dlq;
mod error;
mod event_cache;
mod flush;
mod gate;
mod handover;
mod history;
mod host;
mod large_batch;
mod late_rows;
mod limits;
mod metrics;
mod notify;
mod opaque;
mod options;
mod outage;
mod probe;
mod queue;
mod queues;
mod read;
mod record;
mod regenerate;
mod rejections;
mod rollback;
mod run_metrics;
mod scrub;
mod shard;
mod slot_commits;
mod slot_indexes;
mod slot_sessions;
mod slots;
mod small_batches;
pub mod stored;
mod stored_timers;
mod taken;
mod task_limits;
mod tombstones;
mod transact;
mod txn;
mod visibility_lag;
mod workflow_rules;
mod write_stats;

pub use change_log::RunRemoval;
pub use cluster_shard_state::{
    AckRefused, ChangedRuns, Confirmation, EndOfRun, ExecutionMode, HistoryBatch, LogPage,
    LogPosition, LogRead, Outcome, QueuedTask, Reader, RunCount, RunProgress, SlotEvent,
    StartedAttempt, backup_reader, reader_name,
};
pub use compressed_rows::read_history_rows;
pub use controller::{Acquisition, Shards};
pub use dispatch_fence::StillActive;
pub use dlq::{TaskDlq, dlq_name};
pub use error::{ReadError, ShardError, TxnError, UpdateError};
pub use history::HistoryPage;
pub use host::ShardsDeps;
pub use limits::{COMMIT_LANES, EXTERNAL_PAYLOADS, SETTINGS};
pub use options::ShardsOptions;
pub use probe::{CommitHealth, CommitProbe};
pub use queue::{Executor, Executors, Removal};
pub use record::{DlqEntry, RecordError, slot_log_namespace};
pub use schema_store::execution::CurrentRecord;
pub use scrub::{Scrub, Scrubbed};
pub use shard::{Deletion, Shard};
pub use slot_sessions::{LimitedQueue, SlotChange, SlotSnapshot, SlotTicket};
pub use slots::SlotClaim;
pub use tombstones::{TOMBSTONES, tombstones};
pub use transact::Updated;
pub use txn::{
    Announcement, CurrentChange, DedupId, OtherAttempts, OwnedDecisionContext, PossibleDuplicate,
    Sender, Txn,
};
pub use write_stats::NamespaceWriteStats;
