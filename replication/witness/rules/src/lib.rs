//! The rules of automatic failover. Pure, and checked by the model in `tests/it`.
//!
//! A witness holds one [`Register`] for each namespace. While it says "in sync", the standby has
//! every acknowledged write. Continuing alone and taking over both replace that state by
//! compare-and-set, so only one of them can happen. Timeouts decide only when a cluster tries.
//!
//! docs/internals/automatic-failover.md has the design.

mod decide;
mod heartbeat;
mod input;
mod register;

pub use decide::{Obstacle, Step, Verdict, armed_register, decide, verdict};
pub use heartbeat::{
    Beat, Contact, Health, Heartbeat, Lineage, PeerSighting, StoredHeartbeat, beat, database_of,
};
pub use input::{Evidence, Fitness, Mode, PeerCondition, Row};
pub use register::{Register, State};
