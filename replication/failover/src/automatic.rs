//! Automatic failover: one frontend of each cluster writes the heartbeat, and carries out the steps
//! that [`replication_witness_rules::decide`] returns.

pub(crate) mod controller;
mod detector;
mod heartbeat;
mod member;
pub(crate) mod status;
mod steps;
