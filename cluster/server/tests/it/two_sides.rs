//! Workflows that are begun in one cluster and go on in the other. Both have all roles, and neither passes calls on.

mod clusters;
mod deployments;
mod endpoints;
mod large_runs;
mod late_deletion;
mod ledger;
mod losing_side;
mod namespace_queue;
mod nexus;
pub mod pair;
mod rebuilt;
mod rejoin;
mod retries;
mod runs;
mod settings;
mod standalone;
mod synchronous;
mod third;
mod time_skipping;
mod updates;
mod workers;
