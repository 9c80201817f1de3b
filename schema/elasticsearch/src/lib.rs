//! Visibility on Elasticsearch 7.10 to 8, and on OpenSearch 2 and 3.
//!
//! Each run is one document, whose external version makes writes idempotent and orders them. A
//! deleted run leaves a tombstone document. Filters have the same meaning as on the SQL stores.

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

mod backoff;
mod connection;
mod document;
mod filter;
mod index;
mod options;
mod search;
mod store;
mod write;

pub use index::MAPPING_VERSION;
pub use options::{Authentication, Options};
pub use store::Elasticsearch;
