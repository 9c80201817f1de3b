//! From a transaction's write to the store: tickets to wait for, the lane that commits, and the ports through which
//! it meets the rest of the kernel.

mod advance;
mod batch;
mod change;
mod driver;
mod lane;
mod port;
mod resolve;
mod sequence;
mod ticket;
mod write;

pub(crate) use advance::Advance;
pub(crate) use change::CommittedChange;
pub(crate) use driver::Driver;
pub(crate) use lane::Lane;
pub(crate) use port::{CommittedRun, Followers, Owner, SlotCommit, Workflow};
pub(crate) use ticket::{Committed, Pending, Ticket};
pub(crate) use write::{Progress, QueueWrite, Unit, Write};
