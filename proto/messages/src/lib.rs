//! Message types on the wire: Temporal's public API (generated from the published descriptors) under
//! [`temporal::api`], Temporal's stored records under `temporal::server::api`, and this
//! project's own under [`meridian`]. Prost and bytes only; no rule lives here. The messages between
//! clusters are in `proto-replication` and `proto-failover`.
#![allow(clippy::all, missing_docs)]

// Generated code names this crate the same way in every layer.
extern crate self as proto_messages;

#[macro_use]
mod wire;
pub mod attributes;
pub mod batch;
mod command;
mod external;
mod names;
pub mod nexus;
pub mod schedule;
pub mod standalone;
pub mod standalone_operation;
pub mod temporal_release;
pub mod time;
mod token;

pub use external::ExternalPayloads;
pub use names::camel;
pub use prost::DecodeError;
pub use wire::{Wire, encode};

include!(concat!(env!("OUT_DIR"), "/api.rs"));

/// The encoded file descriptor set of everything above, for reflection and JSON.
pub const DESCRIPTORS: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/descriptors.bin"));
