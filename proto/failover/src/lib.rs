//! The messages of preflight checks, failover operations, plans and the ledger.
#![allow(clippy::all, missing_docs)]

mod decoded;

pub use decoded::Guarantee;

include!(concat!(env!("OUT_DIR"), "/api.rs"));

/// The encoded file descriptor set of all layers, for reflection and JSON.
pub const DESCRIPTORS: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/descriptors.bin"));
