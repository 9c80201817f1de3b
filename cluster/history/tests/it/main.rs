//! The history service with the real kernel, the real matching and a scripted worker.

mod activities;
mod answers;
mod archival;
mod batches;
mod callbacks;
mod children;
mod crowd;
mod deadlines;
mod failover;
mod history;
mod lifecycle;
mod owners;
mod queries;
mod request_ids;
mod reset_chains;
mod resets;
mod schedules;
mod standalone;
mod stopped_workers;
mod switches;
mod update_with_start;
mod updates;
mod world;
