//! Moves a namespace or changes its protection, by the procedures of [`replication_failover_rules`].
//!
//! The [`executor`] asks the rules for each step. The other modules implement the actions of one
//! procedure each, and never choose the next one. Only [`row`] writes the namespace.

mod admission;
mod announce;
pub(crate) mod arming;
pub(crate) mod decision;
mod delivery;
mod executor;
pub(crate) mod guarantee;
pub(crate) mod handover;
pub(crate) mod request;
mod row;
pub(crate) mod standby;
mod unconfirmed;
