//! The Nexus protocol over HTTP, as Temporal Server speaks it: requests and answers are made of the API's messages, and read into
//! them. Nothing is sent or received here, and nothing is known of workflows.

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

mod bounded_json;
pub mod completion;
mod content;
pub mod failure;
mod header;
pub mod link;
pub mod operation;
pub mod refusal;
pub mod route;
pub mod token;

/// The address of a callback that leads to a workflow of this server, or of a cluster that it is connected with.
pub const SYSTEM_CALLBACK: &str = "temporal://system";

/// Bytes of an operation's token.
pub const OPERATION_TOKEN_MAX: usize = 4_096;

pub use content::nothing;
pub use header::{REQUEST_TIMEOUT, duration, read_duration};
