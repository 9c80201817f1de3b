//! Starts the processes that tests, drills and benchmarks need, on loopback ports.
//!
//! A [`Cluster`] writes a configuration for each of its [`Host`]s. A host runs the [`Program`] as a
//! [`Process`], and can restart it. [`Postgres`] is a database server, and [`link::Link`] is a
//! connection that can be cut.
//!
//! Every process ends when its handle is dropped. Drills ship in the binary, so functions here
//! return errors instead of panicking.

mod cluster;
pub mod config;
mod host;
pub mod link;
mod ports;
pub mod postgres;
mod process;
mod program;

pub use cluster::{Cluster, ClusterPlan, http_get};
pub use host::Host;
pub use ports::free_port;
pub use postgres::Postgres;
pub use process::Process;
pub use program::{Output, Program};
