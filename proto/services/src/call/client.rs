//! Calling. The generated clients are thin names over [`Caller`].

use std::sync::Arc;

use bytes::Bytes;
use futures_core::future::BoxFuture;
use http::uri::PathAndQuery;
use proto_messages::Wire;
pub use tonic::metadata::MetadataMap;
pub use tonic::{
    IntoRequest, IntoStreamingRequest, Response, Status, Streaming, codec::CompressionEncoding,
    transport::Channel,
};
use tonic::{Request, client::Grpc, metadata::KeyAndValueRef};

use super::{Raw, Streamed, unreadable};
use crate::transport;

/// A way to make unary calls that is cheaper than one HTTP/2 stream for each.
pub trait UnaryTransport: Send + Sync {
    /// Whether it carries a request of this size.
    fn accepts(&self, request_bytes: usize) -> bool;

    /// Makes the call. Dropping the future cancels it at the server.
    fn call(
        &self,
        path: &'static str,
        request: Request<Bytes>,
    ) -> BoxFuture<'_, Result<Response<Bytes>, Status>>;
}

/// Among the extensions of a unary request: the transport to use instead of the caller's channel.
#[derive(Clone)]
pub struct PreferredTransport(pub Arc<dyn UnaryTransport>);

/// Calls any method over a channel.
#[derive(Clone, Debug)]
pub struct Caller {
    grpc: Grpc<Channel>,
    /// Goes with every call.
    metadata: MetadataMap,
    /// How error messages refer to the server.
    peer: Option<Arc<str>>,
}

impl Caller {
    pub fn new(channel: Channel) -> Self {
        Self {
            grpc: Grpc::new(channel),
            metadata: MetadataMap::new(),
            peer: None,
        }
    }

    fn with(mut self, change: impl FnOnce(Grpc<Channel>) -> Grpc<Channel>) -> Self {
        self.grpc = change(self.grpc);
        self
    }

    pub fn metadata(mut self, metadata: MetadataMap) -> Self {
        self.metadata = metadata;
        self
    }

    pub fn peer(mut self, peer: &str) -> Self {
        self.peer = Some(Arc::from(peer));
        self
    }

    fn name_peer(&self, status: Status) -> Status {
        match &self.peer {
            Some(peer) => transport::name_peer(status, peer),
            None => status,
        }
    }

    fn complete<T>(&self, mut request: Request<T>) -> Request<T> {
        for entry in self.metadata.iter() {
            if let KeyAndValueRef::Ascii(key, value) = entry {
                request.metadata_mut().insert(key, value.clone());
            }
        }
        request
    }

    pub fn send_compressed(self, encoding: CompressionEncoding) -> Self {
        self.with(|grpc| grpc.send_compressed(encoding))
    }

    pub fn accept_compressed(self, encoding: CompressionEncoding) -> Self {
        self.with(|grpc| grpc.accept_compressed(encoding))
    }

    pub fn max_decoding_message_size(self, limit: usize) -> Self {
        self.with(|grpc| grpc.max_decoding_message_size(limit))
    }

    pub fn max_encoding_message_size(self, limit: usize) -> Self {
        self.with(|grpc| grpc.max_encoding_message_size(limit))
    }

    pub async fn unary<Q: Wire, A: Wire>(
        &mut self,
        path: &'static str,
        request: Request<Q>,
    ) -> Result<Response<A>, Status> {
        let request = request.map(|message| message.to_wire());
        let (metadata, answer, extensions) = self.send(path, request).await?.into_parts();
        let answer = A::from_wire(answer).map_err(unreadable)?;
        Ok(Response::from_parts(metadata, answer, extensions))
    }

    pub async fn server_streaming<Q: Wire, A: Wire>(
        &mut self,
        path: &'static str,
        request: Request<Q>,
    ) -> Result<Response<Streaming<A>>, Status> {
        self.ready().await?;
        let (path, codec) = (PathAndQuery::from_static(path), Streamed::answers());
        let request = self.complete(request);
        let result = self.grpc.server_streaming(request, path, codec).await;
        result.map_err(|status| self.name_peer(status))
    }

    pub async fn streaming<Q: Wire, A: Wire>(
        &mut self,
        path: &'static str,
        request: Request<impl futures_core::Stream<Item = Q> + Send + 'static>,
    ) -> Result<Response<Streaming<A>>, Status> {
        self.ready().await?;
        let (path, codec) = (PathAndQuery::from_static(path), Streamed::answers());
        let request = self.complete(request);
        let result = self.grpc.streaming(request, path, codec).await;
        result.map_err(|status| self.name_peer(status))
    }

    /// Boxed, so that it is compiled here and once.
    fn send(
        &mut self,
        path: &'static str,
        request: Request<Bytes>,
    ) -> BoxFuture<'_, Result<Response<Bytes>, Status>> {
        Box::pin(async move {
            let mut request = self.complete(request);
            let result = match request.extensions_mut().remove() {
                Some(PreferredTransport(transport))
                    if transport.accepts(request.get_ref().len()) =>
                {
                    transport.call(path, request).await
                }
                _ => Box::pin(self.send_over_channel(path, request)).await,
            };
            result.map_err(|status| self.name_peer(status))
        })
    }

    async fn send_over_channel(
        &mut self,
        path: &'static str,
        request: Request<Bytes>,
    ) -> Result<Response<Bytes>, Status> {
        self.ready().await?;
        let path = PathAndQuery::from_static(path);
        self.grpc.unary(request, path, Raw).await
    }

    async fn ready(&mut self) -> Result<(), Status> {
        let ready = self.grpc.ready().await;
        ready.map_err(|error| {
            let cause = transport::root_cause(&error);
            Status::unknown(format!("Service was not ready: {cause}"))
        })
    }
}
