//! Plans move many namespaces in waves.
//!
//! A plan is one record, which operators ([`control`]) and the [`coordinator`] change by
//! compare-and-set. The record does not make a move happen exactly once; two other things do. A
//! step moves its namespace only from the failover version that the plan recorded, and each attempt
//! has an idempotency key. So a coordinator may die at any point, and two may run at once.

pub(crate) mod control;
pub(crate) mod coordinator;
mod schedule;
mod selection;
mod step;
pub(crate) mod store;
