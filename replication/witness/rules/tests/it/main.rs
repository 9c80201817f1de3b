//! Tests of the rules of automatic failover.

mod model;
mod restrictions;
