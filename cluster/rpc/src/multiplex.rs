//! Carries many unary calls and streams within one gRPC stream, called a link.
//!
//! Frames that are ready together travel in one message, so they share its HTTP/2 frame, its
//! compression and its system call. Each stream has its own credit, so one that is not read delays
//! no other. When a link breaks, all its calls fail. See docs/internals/multiplexing.md.

mod client;
mod headers;
mod link;
mod server;
mod service;

pub use client::{ClientCall, Multiplexer};
pub use link::Call;
pub(crate) use server::{Opening, Reply, serve};
pub(crate) use service::call_service;

/// The path of a link between the hosts of a cluster.
pub(crate) const PATH: &str = "/meridian.rpc.v1.Multiplexer/Link";

/// The request header that makes a replication stream a link.
pub const HEADER: &str = "meridian-multiplexed";

#[cfg(test)]
mod tests;
