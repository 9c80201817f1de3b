//! The kernel over the memory store, with faults injected between them.

mod attribute_backfill;
mod change_log;
mod commits;
mod dlq;
mod late_rows;
mod ownership;
mod queues;
mod recovery;
mod regeneration;
mod rollback;
mod scopes;
mod spill;
mod timers;
mod world;
