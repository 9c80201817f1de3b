//! The rules of automatic failover. Pure, and checked by the model in `tests/it`.
//!
//! A witness holds one [`Register`] for each namespace. While it says "in sync", the standby has
//! every acknowledged write. Continuing alone and taking over both replace that state by
//! compare-and-set, so only one of them can happen. Timeouts decide only when a cluster tries.
//!
//! docs/internals/automatic-failover.md has the design.

mod decide;
mod heartbeat;
mod register;

pub use decide::{Evidence, Obstacle, Row, Step, decide, is_armed};
pub use heartbeat::{Beat, Health, Heartbeat, Lineage, beat};
pub use register::{Register, State};
