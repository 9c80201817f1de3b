//! Wiring: a node from a configuration, `server`, `schema`, `backup` and `up`. Knows every crate of the server.
//!
//! Another program can run a [`Node`] too; see `examples/embedded.rs`.

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

mod active_health;
mod backup;
mod commands;
mod datastore;
mod dynamic;
mod from_env;
mod gateway;
mod legacy_metrics;
mod metrics_endpoint;
mod node;
mod otlp;
mod output;
mod revocations;
mod schema_guard;
mod start_dev;
mod statsd;
mod stopped;
mod throttle;
mod tls;
mod trust_notes;
#[allow(
    clippy::disallowed_methods,
    reason = "starts real processes and waits for them"
)]
mod up;
mod witness;
mod working_directory;

pub use backup::{BackupArgs, backup, backup_with};
pub use cluster_config as config;
pub use cluster_membership::Role;
pub use cluster_runtime::Env;
pub use commands::{SchemaArgs, SchemaCommand, ServerArgs, schema, schema_with, server};
pub use dynamic::{check_settings, known_settings};
pub use gateway::{GatewayArgs, gateway};
pub use legacy_metrics::{LEGACY_METRICS, LegacyMetric};
pub use node::{Node, NodeStore, is_dead_letters};
pub use output::Output;
pub use proto_ids::Release;
pub use start_dev::{StartDevArgs, start_dev};
pub use up::{DEFAULT_NAMESPACE, UpArgs, UpOptions, up, up_with};
pub use witness::{WitnessArgs, witness};
