//! One address for all namespaces, which hides failovers from clients and workers.
//!
//! `discovery` starts a `watcher` for each frontend, and they keep the `routes` current. The `proxy`
//! reads a `call`, and makes an `attempt` at the cluster that is active for its namespace. It holds
//! the call while there is none, and repeats it if the table of RPCs allows that. The `budget` shares
//! the memory among connections and namespaces.
//!
//! A gateway stores nothing and decides no failover. Safety does not rest on its routes: a cluster
//! treats its calls as it treats those of a direct client.

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

mod attempt;
mod budget;
mod call;
mod discovery;
mod grpc_health;
mod health;
mod load;
mod methods;
mod metrics;
mod options;
mod probes;
mod proxy;
mod routes;
mod server;
mod tenants;
mod watcher;
mod wire;

pub use options::{Options, Port};
pub use server::{Gateway, StartError};
