//! One message in, one out. The buffers for reading are freed before a call waits, because tens of
//! thousands of long polls wait for a minute each.

use bytes::Bytes;
use futures_core::future::BoxFuture;
use proto_messages::Wire;
use tonic::{Request, Response, Status, body::Body, codegen::tokio_stream};

use super::{Answer, Called, Limits, budget, response};
use crate::call::{Raw, unreadable_request};

/// A handler of bytes, so that all methods share what is around it.
type RawHandler = Box<dyn FnOnce(Request<Bytes>) -> Result<Called<Bytes>, Status> + Send>;

/// Serves a call by a method of a service. The request is boxed for the way there: a future keeps room for its arguments as long
/// as it lives.
pub fn unary<Q: Wire, A: Wire, F>(
    message_type: budget::MessageType,
    limits: Limits,
    request: http::Request<Body>,
    handler: impl FnOnce(Box<Request<Q>>) -> F + Send + 'static,
) -> Answer
where
    F: Future<Output = Result<Response<A>, Status>> + Send + 'static,
{
    let handler = move |request: Request<Bytes>| -> Result<Called<Bytes>, Status> {
        let (metadata, extensions, message) = request.into_parts();
        budget::check(message_type, &message, limits.decoded)?;
        let message = Q::from_wire(message).map_err(unreadable_request)?;
        let request = Box::new(Request::from_parts(metadata, extensions, message));
        Ok(Box::pin(async move {
            Ok(handler(request).await?.map(|answer| answer.to_wire()))
        }))
    };
    raw(limits, request, Box::new(handler))
}

fn raw(limits: Limits, request: http::Request<Body>, handler: RawHandler) -> Answer {
    let use_gzip = limits.may_compress(request.headers());
    let reading: BoxFuture<_> = Box::pin(async move { handler(read(limits, request).await?) });
    Box::pin(async move {
        let called = reading.await;
        let answered = async { called?.await }.await;
        Ok(answered.map_or_else(Status::into_http, |answer| {
            let messages = answer.map(|message| tokio_stream::iter([Ok(message)]));
            response::write(messages, use_gzip)
        }))
    })
}

/// Reads a request of one message.
pub(super) async fn read(
    limits: Limits,
    request: http::Request<Body>,
) -> Result<Request<Bytes>, Status> {
    let (metadata, extensions, mut messages) = limits.open(Raw, request)?.into_parts();
    let message = messages.message().await?;
    let message = message.ok_or_else(|| Status::internal("Missing request message."))?;
    // Until the request has ended: a body that is dropped before resets its stream.
    messages.trailers().await?;
    Ok(Request::from_parts(metadata, extensions, message))
}
