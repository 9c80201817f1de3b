//! gRPC traits, servers and clients for the public API, the services a peer cluster calls, and this project's
//! internal history and matching services. An RPC that is not implemented answers UNIMPLEMENTED.
#![allow(clippy::all, missing_docs)]

// Generated code names this crate the same way here and in `proto-failover-service`.
extern crate self as proto_services;

#[doc(hidden)]
pub mod call;
mod rpc;
pub mod transport;

pub use call::client::{Caller, PreferredTransport, UnaryTransport};
pub use rpc::Rpc;

/// The header of an answer that tells operators what they should know beside, a line each.
pub const WARNING_HEADER: &str = "meridian-warning";

/// Among the extensions of an answer: metadata that follows its message.
#[derive(Clone, Debug)]
pub struct Trailers(pub tonic::metadata::MetadataMap);

/// Includes the output of `proto_codegen::generate_services` at the root of a crate.
#[macro_export]
macro_rules! include_services {
    () => {
        include!(concat!(env!("OUT_DIR"), "/services.rs"));

        static ALLOCATIONS: $crate::call::server::budget::Allocations = {
            use $crate::call::server::budget::*;
            include!(concat!(env!("OUT_DIR"), "/allocations.rs"))
        };
    };
}

include_services!();

/// The path of replication streams.
pub const REPLICATION_STREAM_PATH: &str =
    "/temporal.server.api.adminservice.v1.AdminService/StreamWorkflowReplicationMessages";

/// Opens a replication stream as its receiver reads it: tasks stay encoded, and each is decoded by itself.
pub async fn stream_encoded_replication_messages(
    channel: tonic::transport::Channel,
    bytes_max: usize,
    accept_gzip: bool,
    request: tonic::Request<
        impl futures_core::Stream<
            Item = proto_replication::temporal::server::api::adminservice::v1::StreamWorkflowReplicationMessagesRequest,
        > + Send
        + 'static,
    >,
) -> Result<
    tonic::Response<
        tonic::Streaming<proto_replication::meridian::replication::v1::EncodedReplicationResponse>,
    >,
    tonic::Status,
> {
    let mut caller = call::client::Caller::new(channel).max_decoding_message_size(bytes_max);
    if accept_gzip {
        caller = caller.accept_compressed(tonic::codec::CompressionEncoding::Gzip);
    }
    caller.streaming(REPLICATION_STREAM_PATH, request).await
}
