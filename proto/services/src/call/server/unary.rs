//! One message in, one out. tonic frames and packs them; the steps between are ours, so that what reading takes is given back
//! before a call waits. Tens of thousands of long polls wait for a minute each.

use bytes::Bytes;
use futures_core::future::BoxFuture;
use http::{HeaderMap, HeaderValue, header::CONTENT_TYPE};
use proto_messages::Wire;
use tonic::{
    Code, Request, Response, Status, Streaming,
    body::Body,
    codec::{
        CompressionEncoding::{self, Gzip},
        EncodeBody,
    },
    codegen::tokio_stream,
    metadata::{GRPC_CONTENT_TYPE, MetadataMap, MetadataValue},
};

use super::{Answer, Called, Limits, budget};
use crate::{
    Trailers,
    call::{Raw, unreadable_request},
};

const ENCODING: &str = "grpc-encoding";
const ACCEPT_ENCODING: &str = "grpc-accept-encoding";

/// A handler of bytes, so that all methods share what is around it.
type RawHandler = Box<dyn FnOnce(Request<Bytes>) -> Result<Called<Bytes>, Status> + Send>;

/// Serves a call by a method of a service. The request is boxed for the way there: a future keeps room for its arguments as long
/// as it lives.
pub(crate) fn unary<Q: Wire, A: Wire, F>(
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
    let accepted = request.headers().get(ACCEPT_ENCODING);
    let accepted = accepted
        .and_then(|all| all.to_str().ok())
        .unwrap_or_default();
    let packs = limits.send.is_enabled(Gzip) && accepted.split(',').any(|one| one.trim() == "gzip");
    let reading: BoxFuture<_> = Box::pin(async move { handler(read(limits, request).await?) });
    Box::pin(async move {
        let called = reading.await;
        let answered = async { called?.await }.await;
        Ok(answered.map_or_else(Status::into_http, |answer| {
            written(answer, packs.then_some(Gzip))
        }))
    })
}

async fn read(limits: Limits, request: http::Request<Body>) -> Result<Request<Bytes>, Status> {
    let (head, body) = request.into_parts();
    let encoding = encoding_of(&head.headers, limits)?;
    let mut messages = Streaming::new_request(Raw, body, encoding, limits.decoded);
    let message = messages.message().await?;
    let message = message.ok_or_else(|| Status::internal("Missing request message."))?;
    // Until the request has ended: a body that is dropped before resets its stream.
    messages.trailers().await?;
    let metadata = MetadataMap::from_headers(head.headers);
    Ok(Request::from_parts(metadata, head.extensions, message))
}

/// How the request is packed. Of one that is packed otherwise, gRPC wants its sender to be told what would do.
fn encoding_of(headers: &HeaderMap, limits: Limits) -> Result<Option<CompressionEncoding>, Status> {
    let unpacks = limits.accept.is_enabled(Gzip);
    match headers.get(ENCODING).map(HeaderValue::as_bytes) {
        None | Some(b"identity") => Ok(None),
        Some(b"gzip") if unpacks => Ok(Some(Gzip)),
        Some(other) => {
            let other = String::from_utf8_lossy(other);
            let mut refusal = Status::unimplemented(format!(
                "Content is compressed with `{other}` which isn't supported"
            ));
            let known =
                MetadataValue::from_static(if unpacks { "gzip,identity" } else { "identity" });
            refusal.metadata_mut().insert(ACCEPT_ENCODING, known);
            Err(refusal)
        }
    }
}

fn written(answer: Response<Bytes>, encoding: Option<CompressionEncoding>) -> http::Response<Body> {
    let (metadata, message, mut extensions) = answer.into_parts();
    // tonic writes the status that ends a stream as its trailers, a good one too.
    let end = extensions.remove::<Trailers>();
    let end = end.map(|trailers| Err(Status::with_metadata(Code::Ok, "", trailers.0)));
    let messages = tokio_stream::iter([Ok(message)].into_iter().chain(end));
    let body = EncodeBody::new_server(Raw, messages, encoding, Default::default(), None);
    let mut response = http::Response::new(Body::new(body));
    *response.extensions_mut() = extensions;
    let headers = response.headers_mut();
    *headers = metadata.into_headers();
    // An answer that is passed on from another server has that one's status among its metadata.
    for of_the_hop in [
        "te",
        "grpc-status",
        "grpc-message",
        "grpc-message-type",
        ENCODING,
    ] {
        headers.remove(of_the_hop);
    }
    headers.insert(CONTENT_TYPE, GRPC_CONTENT_TYPE);
    if encoding.is_some() {
        headers.insert(ENCODING, HeaderValue::from_static("gzip"));
    }
    response
}
