//! The witness of automatic failover: its client, and a small server.
//!
//! Both speak the part of etcd's v3 API that a compare-and-set needs, so the client also works with
//! etcd. The `etcd-client` crate is not used, because building it needs `protoc`.

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

mod client;
mod error;
mod server;
mod wire;
mod witness;

pub use client::{SETTINGS, address_warning};
pub use error::WitnessError;
pub use server::{Clients, routes};
pub use witness::{Read, Snapshot, Witness};
