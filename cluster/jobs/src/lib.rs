//! The driver of background jobs.
//!
//! A [`Job`] is a reconciler: each run compares the wanted state with the actual state, acts, and
//! returns when it must run [`Next`]. The driver, [`Jobs`], elects the host, waits between runs,
//! and exports each job's last success and error. A [`KeyedJob`] has one task for each of its keys.
//! ARCHITECTURE.md lists the jobs.

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

mod driver;
mod election;
mod job;
mod keyed;
mod status;

pub use driver::Jobs;
pub use election::Election;
pub use job::{Job, Next, Run, changed};
pub use keyed::{KeyTask, KeyedJob, Placement};

#[cfg(test)]
mod tests;
