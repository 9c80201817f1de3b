//! The driver of background jobs.
//!
//! A [`Job`] is a reconciler: each run compares the wanted state with the actual state, acts, and
//! returns when it must run [`Next`]. The driver, [`Jobs`], elects the host, waits between runs,
//! and exports each job's last success and error. ARCHITECTURE.md lists the jobs.

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

mod driver;
mod election;
mod job;
mod status;

pub use driver::Jobs;
pub use election::Election;
pub use job::{Job, Next, Run, changed};

#[cfg(test)]
mod tests;
