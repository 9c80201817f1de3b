//! Dual visibility: routes reads and writes to a primary and a secondary visibility store, so that
//! a running cluster can move from one to the other.
//!
//! The main database records which shards are complete in each store. A host marks a store as
//! stale before it omits a write, and reads avoid a store until it has been filled again.

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

mod ledger;
mod orphans;
mod owner;
mod progress;
mod router;
mod settings;

pub use owner::{OwnedStore, Owner};
pub use router::{DualVisibility, NamedStore};
pub use settings::{KEYS, is_secondary_enabled};
