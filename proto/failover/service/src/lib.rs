//! The gRPC traits, servers and clients of `FailoverService` and `RoutingService`.
#![allow(clippy::all, missing_docs)]

proto_services::include_services!();
