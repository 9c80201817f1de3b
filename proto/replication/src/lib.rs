//! The messages between clusters: Temporal's admin service and replication tasks, and Meridian's
//! extensions to them. The workflow core and the stores do not depend on this crate.
#![allow(clippy::all, missing_docs)]

use proto_messages::wire;

mod decoded;

pub use decoded::stated;

/// With a longer replication lag, preflight fails and a verification result is stale.
pub const LAG_MAX: std::time::Duration = std::time::Duration::from_secs(10);

include!(concat!(env!("OUT_DIR"), "/api.rs"));

wire!(meridian::replication::v1::DeadLetter);
wire!(meridian::replication::v1::EncodedReplicationResponse);
wire!(meridian::replication::v1::EncodedReplicationTask);
wire!(meridian::replication::v1::FrameBatch);
wire!(temporal::server::api::replication::v1::ReplicationTask);
