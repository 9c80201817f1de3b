//! Archived histories. A history is read and written in parts, so it is never in memory as a whole.
//!
//! Its name contains the failover version of its last event. Competing branches therefore never
//! share an object, and the highest version is the branch that conflict resolution chooses.

mod describe;
mod paging;
mod reader;
mod writer;

pub use paging::{HistoryPage, Order, is_page_token};
pub use reader::ArchivedHistory;
pub use writer::HistoryWriter;
