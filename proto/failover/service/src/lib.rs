//! The gRPC traits, servers and clients of `FailoverService`, `BackupService` and `RoutingService`.
#![allow(clippy::all, missing_docs)]

proto_services::include_services!();
