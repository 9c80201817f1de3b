//! Archives of closed workflows in files, S3 and GCS, with Temporal's object names and formats.
//!
//! Every write is repeatable, so several clusters can share an archive. The history service decides
//! when a run is archived and deleted; the frontend decides when an archive is read.

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

mod admission;
mod backlog;
mod backup_store;
mod error;
mod history;
mod json;
mod location;
mod names;
mod policy;
mod storage;
mod visibility;

pub use admission::uris_overlap;
pub use backlog::{Backlog, BacklogEntry, Trigger};
pub use backup_store::{BackupStore, Created, StorageLimitation, canonical_uri};
pub use error::ArchiveError;
pub use history::{ArchivedHistory, HistoryPage, HistoryWriter, Order, is_page_token};
pub use location::{Location, Provider, Providers};
pub use policy::{Archives, Kind, LiveArchives, Policy, is_requested, until_in_use};
pub use storage::{FileModes, Gcs, Listing, ObjectStore, S3};
pub use visibility::{ArchivedRuns, VisibilityArchive};
