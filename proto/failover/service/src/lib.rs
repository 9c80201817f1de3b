//! The gRPC trait, server and client of `FailoverService`.
#![allow(clippy::all, missing_docs)]

proto_services::include_services!();
