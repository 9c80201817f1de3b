//! A namespace's backup in its storage: the log of manifests, the chains of segments that they
//! name, and the rule for who may append.
//!
//! A manifest is created only if its number is free, and names only segments that are durable.
//! This crate knows no cluster. docs/reference/backup-format.md describes the format.

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

pub mod admission;
mod catalog;
pub mod chain;
mod envelope;
pub mod inspect;
mod keys;
mod lease;
pub mod names;
mod objects;
mod periods;
mod sweep;
pub mod times;

pub use catalog::Catalog;
pub use keys::KeyFile;
pub use lease::ErasureLease;
pub use objects::{Objects, Sealed};
pub use periods::{Gap, READ_AHEAD, Restorable};
pub use sweep::Sweep;

/// The result of a call to a backup's storage.
pub type Result<T> = std::result::Result<T, cluster_archive::ArchiveError>;
