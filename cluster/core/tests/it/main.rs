//! Tests of the core through its public interface.

mod branch_digest;
mod builds;
mod callbacks;
mod copies;
mod fixtures;
mod inline_task;
mod laws;
mod limits;
mod operations;
mod operators;
mod others;
mod pauses;
mod refused;
mod schedules;
mod script;
mod sequences;
mod standalone;
mod standby;
mod time_skipping;
mod updates;
mod versioning;
