//! The client's end of a link.

use std::{
    ops::Deref,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicU64, Ordering},
    },
};

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, future::BoxFuture, stream::BoxStream};
use http::HeaderMap;
use proto_replication::meridian::replication::v1::{Frame, FrameBatch, frame::Kind};
use proto_services::{Caller, UnaryTransport};
use tonic::{Code, Extensions, Request, Response, Status, TimeoutExpired, metadata::MetadataMap};

use super::{
    headers,
    link::{self, Call, Link},
};
use crate::{channel::INTERNAL_MESSAGE_BYTES_MAX, deadline};

/// A larger request has its own HTTP/2 stream, on which it delays no other call.
const REQUEST_BYTES_MAX: usize = 64 << 10;

type Batches = BoxStream<'static, Result<FrameBatch, Status>>;

/// Makes calls over one link. Once this is dropped, the link closes with its last call.
pub struct Multiplexer {
    link: Arc<Link>,
    last_call: AtomicU64,
    /// The status code with which the server accepted or refused the link.
    opened: Arc<OnceLock<Code>>,
}

/// A call that is cancelled at the server when it is dropped.
pub struct ClientCall(Call);

impl Multiplexer {
    /// Opens a link in the background. Calls may begin immediately, and fail if the link does.
    pub fn connect(caller: Caller, path: &'static str, metadata: MetadataMap) -> Self {
        let mut caller = caller.max_decoding_message_size(INTERNAL_MESSAGE_BYTES_MAX);
        Self::over(move |batches| {
            Box::pin(async move {
                let request = Request::from_parts(metadata, Extensions::default(), batches);
                let response = caller.streaming::<_, FrameBatch>(path, request).await?;
                Ok(response.into_inner().boxed())
            })
        })
    }

    /// `open` takes the client's batches and returns the server's.
    pub(super) fn over(
        open: impl FnOnce(BoxStream<'static, FrameBatch>) -> BoxFuture<'static, Result<Batches, Status>>,
    ) -> Self {
        let multiplexer = Self {
            link: Arc::new(Link::client()),
            last_call: AtomicU64::new(0),
            opened: Arc::default(),
        };
        let (link, opened) = (multiplexer.link.clone(), multiplexer.opened.clone());
        let opening = open(link.clone().batches(()).boxed());
        link::spawn(async move {
            let batches = opening.await;
            opened.get_or_init(|| batches.as_ref().map_or_else(Status::code, |_| Code::Ok));
            let read = async { read(&link, batches?).await };
            link.close(read.await.err().unwrap_or_else(link::closed));
        });
        multiplexer
    }

    /// How the server responded to the link, once it has.
    pub fn opened(&self) -> Option<Code> {
        self.opened.get().copied()
    }

    /// False once the link has failed or its server is stopping.
    pub fn accepts_calls(&self) -> bool {
        self.link.accepts_calls()
    }

    /// Opens a stream, and returns it with the response headers. The server may send `window`
    /// bytes that have not been read.
    pub async fn open(
        &self,
        path: &'static str,
        headers: &HeaderMap,
        window: u32,
    ) -> Result<(HeaderMap, ClientCall), Status> {
        let call = self.begin()?;
        call.open(path, headers, window);
        Ok((call.accepted().await?, call))
    }

    fn begin(&self) -> Result<ClientCall, Status> {
        let id = self.last_call.fetch_add(1, Ordering::Relaxed) + 1;
        self.link.begin(id, 0, None).map(ClientCall)
    }

    async fn unary(
        &self,
        path: &'static str,
        request: Request<Bytes>,
    ) -> Result<Response<Bytes>, Status> {
        let call = self.begin().map_err(disconnected)?;
        let (metadata, _, message) = request.into_parts();
        let timeout = deadline::timeout_of(&metadata);
        self.link.push(&Frame {
            path: Bytes::from_static(path.as_bytes()),
            headers: headers::encode(&metadata.into_headers()),
            message,
            ..call.frame(Kind::Call)
        });
        let end = match timeout {
            None => call.end().await,
            // The same status as from a channel.
            Some(timeout) => (tokio::time::timeout(timeout, call.end()).await)
                .map_err(|_| Status::from_error(Box::new(TimeoutExpired(()))))?,
        };
        let end = end.map_err(disconnected)?;
        let metadata = MetadataMap::from_headers(headers::decode_result(&end.headers)?);
        Ok(Response::from_parts(
            metadata,
            end.message,
            Extensions::default(),
        ))
    }
}

impl UnaryTransport for Multiplexer {
    fn accepts(&self, request_bytes: usize) -> bool {
        request_bytes <= REQUEST_BYTES_MAX
    }

    fn call(
        &self,
        path: &'static str,
        request: Request<Bytes>,
    ) -> BoxFuture<'_, Result<Response<Bytes>, Status>> {
        Box::pin(self.unary(path, request))
    }
}

impl Drop for Multiplexer {
    fn drop(&mut self) {
        self.link.drain();
    }
}

impl ClientCall {
    /// Ends the stream of requests. The server's messages can still be read.
    pub fn finish(&self) {
        self.link.push(&self.frame(Kind::End));
    }
}

impl Deref for ClientCall {
    type Target = Call;

    fn deref(&self) -> &Call {
        &self.0
    }
}

impl Drop for ClientCall {
    fn drop(&mut self) {
        if !self.remove() {
            self.link.push(&self.frame(Kind::Cancel));
        }
    }
}

async fn read(link: &Link, mut batches: Batches) -> Result<(), Status> {
    while let Some(FrameBatch { mut frames }) = batches.try_next().await? {
        while let Some(frame) = link::next_frame(&mut frames)? {
            link.deliver(&frame)?;
        }
    }
    Ok(())
}

/// A failure of the link is not the call's result. Callers retry UNAVAILABLE.
fn disconnected(cause: Status) -> Status {
    let mut status = Status::unavailable(cause.message());
    status.set_source(Arc::new(cause));
    status
}
