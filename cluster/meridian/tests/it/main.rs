//! The real binary as real processes, driven over the public API: what an operator does to it, and what
//! a machine does to it. Nothing here reaches inside; what was acknowledged is what counts.

mod audit;
mod backup;
mod bench;
mod bind;
mod check;
mod connection;
mod crash;
mod environment;
mod failover_bench;
mod frozen;
mod ledger;
mod live_drills;
mod older;
mod postgres;
mod probe;
mod process;
mod processes;
mod readiness;
mod replaced;
mod restored;
mod returning;
mod roles;
mod samples;
mod schema_upgrade;
mod secrets;
mod stores;
mod terminal;
mod unreachable_active;
mod up;
mod usage;
mod witness;
