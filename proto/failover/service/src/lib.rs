//! The gRPC traits, servers and clients of `FailoverService`, `BackupService` and `RoutingService`.
#![allow(clippy::all, missing_docs)]

proto_services::include_services!();

/// The messages of backups, for estimating their decoded size.
pub mod stored {
    pub use proto_services::call::server::budget::MessageType;

    include!(concat!(env!("OUT_DIR"), "/stored.rs"));
}
