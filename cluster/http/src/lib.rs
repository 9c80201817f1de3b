//! The HTTP API: JSON in, a call of the same RPC that a gRPC client would make, JSON out. Routes, verbs and JSON are those of
//! Temporal's gateway (`proto_rpcs::http`), so that scripts written for it work.
//!
//! Nothing here knows a single RPC. The descriptors tell what requests and answers hold, and the call goes through everything
//! that a gRPC call goes through: limits, authorization, redirection to the active cluster. So do Nexus calls, which have
//! paths and a form of their own (`cluster-nexus`).

mod api;
mod body;
mod compact;
mod hosts;
mod json;
mod openapi;
mod payload;
mod request;
mod route;
mod service;

pub use service::{BODY_BYTES_MAX, HttpApi, http_status};

/// The settings of the HTTP port.
pub static SETTINGS: &[&dyn cluster_runtime::AnyKey] =
    &[&hosts::ALLOWED, &service::CONSOLE_SAMPLING];
