//! How the parts of the server talk: statuses with details, listeners, channels, and one client handle
//! per internal service that hides whether the callee is in this process; and how web servers outside are called. This crate
//! moves messages; it knows no rule.

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

pub mod callback_address;
pub mod channel;
mod credentials;
pub mod deadline;
pub mod gateway;
pub mod guard;
pub mod history;
mod keepalive;
mod links;
pub mod matching;
pub mod multiplex;
pub mod nexus;
pub mod origin;
pub mod quota;
mod reflection;
pub mod replication;
mod route;
pub mod serve;
pub mod service_metrics;
pub mod status;
pub mod trace;
pub mod web;

pub use channel::{ChannelOptions, Channels, INTERNAL_MESSAGE_BYTES_MAX, Lease, Security, Traffic};
pub use credentials::ClusterToken;
pub use history::HistoryClient;
pub use matching::MatchingClient;
pub use reflection::Reflection;
pub use replication::ReplicationClient;
pub use serve::{
    Connection, Gate, Gated, Listener, PUBLIC_MESSAGE_BYTES_MAX, ServeOptions, Unread,
};
pub use service_metrics::ServiceMetrics;
