//! Passes a multiplexed call to a gRPC service as an HTTP request in memory. The call thereby gets
//! the same access control, limits and metrics as one on its own HTTP/2 stream.

use std::convert::Infallible;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use futures::stream;
use http::{Method, Uri};
use http_body_util::{BodyExt, Full, StreamBody};
use hyper::body::Frame;
use tonic::{Status, body::Body};

use super::{Call, Opening, Reply};

/// gRPC's compression flag and length.
const PREFIX_BYTES: usize = 5;
/// The bytes of a stream's requests that may be unread.
const REQUEST_WINDOW: u32 = 64 << 10;

/// Serves the call to its end.
pub(crate) async fn call_service<F>(
    call: Call,
    opening: Opening,
    service: impl FnOnce(http::Request<Body>) -> F,
) -> Result<Reply, Status>
where
    F: Future<Output = Result<http::Response<Body>, Infallible>>,
{
    let is_stream = opening.message.is_none();
    let Ok(response) = service(request(&call, opening)?).await;
    let (head, mut body) = response.into_parts();
    let mut reply = Reply {
        headers: head.headers,
        ..Reply::default()
    };
    if reply.headers.contains_key(Status::GRPC_STATUS) {
        return Ok(reply);
    }
    if is_stream {
        call.accept(&std::mem::take(&mut reply.headers));
    }
    while let Some(frame) = body.frame().await {
        match frame?.into_data() {
            Ok(data) if is_stream => call.send(without_prefix(data)?).await?,
            Ok(data) => reply.message = without_prefix(data)?,
            Err(frame) => reply
                .headers
                .extend(frame.into_trailers().unwrap_or_default()),
        }
    }
    if (reply.headers.get(Status::GRPC_STATUS)).is_some_and(|code| code == "0") {
        reply.headers.remove(Status::GRPC_STATUS);
    }
    Ok(reply)
}

impl Call {
    /// Accepts a stream with these response headers.
    pub(crate) fn accept(&self, headers: &http::HeaderMap) {
        self.open("", headers, REQUEST_WINDOW);
    }
}

fn request(call: &Call, opening: Opening) -> Result<http::Request<Body>, Status> {
    let mut request = http::Request::new(match opening.message {
        Some(message) => Body::new(Full::new(with_prefix(&message))),
        None => {
            let frames = stream::try_unfold(call.clone(), |call| async move {
                let data = call.message().await?.as_deref().map(with_prefix);
                Ok::<_, Status>(data.map(|data| (Frame::data(data), call)))
            });
            Body::new(StreamBody::new(frames))
        }
    });
    *request.method_mut() = Method::POST;
    *request.uri_mut() = Uri::from_maybe_shared(opening.path)
        .map_err(|_| Status::invalid_argument("a multiplexed call has an invalid path"))?;
    *request.headers_mut() = opening.headers;
    // Only the outer stream may be compressed.
    request.headers_mut().remove("grpc-accept-encoding");
    Ok(request)
}

fn with_prefix(message: &[u8]) -> Bytes {
    let mut data = BytesMut::with_capacity(PREFIX_BYTES + message.len());
    data.put_u8(0);
    data.put_u32(message.len() as u32);
    data.put_slice(message);
    data.freeze()
}

/// The generated servers write each message as one frame of the body.
fn without_prefix(mut data: Bytes) -> Result<Bytes, Status> {
    let prefix = (data.try_get_u8(), data.try_get_u32());
    match prefix {
        (Ok(0), Ok(length)) if length as usize == data.len() => Ok(data),
        _ => Err(Status::unimplemented("this service cannot be multiplexed")),
    }
}
