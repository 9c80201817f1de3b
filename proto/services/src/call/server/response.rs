//! Frames and compresses responses. tonic's encoder would allocate 8 kB for each response, and
//! compress even empty messages at gzip's slow default level.

use std::{
    io::Write,
    pin::Pin,
    task::{Context, Poll, ready},
};

use bytes::Bytes;
use flate2::{Compression, write::GzEncoder};
use futures_core::Stream;
use http::{HeaderMap, HeaderValue, header::CONTENT_TYPE};
use hyper::body::Frame;
use tonic::{Code, Response, Status, body::Body, metadata::GRPC_CONTENT_TYPE};

use crate::Trailers;

/// Smaller messages save too few bytes to pay for setting up the compressor.
const COMPRESSED_BYTES_MIN: usize = 512;

/// The compression flag and the length.
const PREFIX_BYTES: usize = 5;

/// Returns the HTTP response for a stream of encoded messages.
pub(super) fn write<S>(response: Response<S>, use_gzip: bool) -> http::Response<Body>
where
    S: Stream<Item = Result<Bytes, Status>> + Unpin + Send + 'static,
{
    let (metadata, messages, mut extensions) = response.into_parts();
    let mut response = http::Response::new(Body::new(Frames {
        messages: Some(messages),
        trailers: extensions.remove::<Trailers>(),
        use_gzip,
    }));
    *response.extensions_mut() = extensions;
    let headers = response.headers_mut();
    *headers = metadata.into_headers();
    if !headers.is_empty() {
        // A forwarded response has these from the previous hop.
        for name in [
            "te",
            "grpc-status",
            "grpc-message",
            "grpc-message-type",
            super::ENCODING,
        ] {
            headers.remove(name);
        }
    }
    headers.insert(CONTENT_TYPE, GRPC_CONTENT_TYPE);
    if use_gzip {
        headers.insert(super::ENCODING, HeaderValue::from_static("gzip"));
    }
    response
}

/// A response body: one frame for each message, then the status.
struct Frames<S> {
    /// `None` once the status is sent.
    messages: Option<S>,
    /// Sent with a successful status.
    trailers: Option<Trailers>,
    use_gzip: bool,
}

impl<S: Stream<Item = Result<Bytes, Status>> + Unpin> hyper::body::Body for Frames<S> {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let Some(messages) = &mut self.messages else {
            return Poll::Ready(None);
        };
        let message = ready!(Pin::new(messages).poll_next(cx));
        let status = match message.map(|message| frame(&message?, self.use_gzip)) {
            Some(Ok(frame)) => return Poll::Ready(Some(Ok(Frame::data(frame)))),
            Some(Err(status)) => Some(status),
            None => (self.trailers.take()).map(|ok| Status::with_metadata(Code::Ok, "", ok.0)),
        };
        self.messages = None;
        Poll::Ready(Some(trailers(status).map(Frame::trailers)))
    }

    fn is_end_stream(&self) -> bool {
        self.messages.is_none()
    }
}

/// `None` stands for success without metadata.
fn trailers(status: Option<Status>) -> Result<HeaderMap, Status> {
    let mut trailers = HeaderMap::new();
    match status {
        Some(status) => status.add_header(&mut trailers)?,
        None => drop(trailers.insert(Status::GRPC_STATUS, HeaderValue::from_static("0"))),
    }
    Ok(trailers)
}

/// gRPC flags compression for each message, so a gzip response may contain uncompressed ones.
fn frame(message: &[u8], use_gzip: bool) -> Result<Bytes, Status> {
    let mut frame = Vec::with_capacity(PREFIX_BYTES + message.len());
    frame.resize(PREFIX_BYTES, 0);
    if use_gzip && message.len() >= COMPRESSED_BYTES_MIN {
        let mut encoder = GzEncoder::new(&mut frame, Compression::fast());
        encoder.write_all(message)?;
        encoder.finish()?;
        frame[0] = u8::from(frame.len() < PREFIX_BYTES + message.len());
    }
    if frame[0] == 0 {
        frame.truncate(PREFIX_BYTES);
        frame.extend_from_slice(message);
    }
    let length = u32::try_from(frame.len() - PREFIX_BYTES)
        .map_err(|_| Status::resource_exhausted("the response is larger than 4 GB"))?;
    frame[1..PREFIX_BYTES].copy_from_slice(&length.to_be_bytes());
    Ok(frame.into())
}

#[cfg(test)]
mod tests {
    use futures::{FutureExt, StreamExt, stream};
    use tonic::{Streaming, codec::CompressionEncoding};

    use super::*;
    use crate::call::Raw;

    fn noise(bytes: usize) -> Bytes {
        let states = std::iter::successors(Some(1_u64), |state| {
            Some(
                state
                    .wrapping_mul(6_364_136_223_846_793_005)
                    .wrapping_add(1),
            )
        });
        let noise = states.map(|state| state.to_be_bytes()[0]);
        noise.take(bytes).collect()
    }

    #[test]
    fn only_large_messages_that_shrink_are_compressed() {
        let is_compressed = |message: &[u8], use_gzip| frame(message, use_gzip).unwrap()[0] == 1;
        assert!(is_compressed(&[7; 512], true));
        assert!(!is_compressed(&[7; 511], true));
        assert!(!is_compressed(&[7; 512], false));
        assert!(!is_compressed(&noise(4_000), true));
    }

    #[test]
    fn tonic_reads_mixed_messages_and_the_error_after_them() {
        let sent = [Bytes::new(), vec![7; 100_000].into(), noise(4_000)];
        let failure = [Err(Status::aborted("moved")), Ok(Bytes::new())];
        let messages = stream::iter(sent.clone().map(Ok).into_iter().chain(failure));
        let (head, body) = write(Response::new(messages), true).into_parts();
        assert_eq!(head.headers["grpc-encoding"], "gzip");

        let gzip = Some(CompressionEncoding::Gzip);
        let received = Streaming::new_response(Raw, body, head.status, gzip, None);
        let mut received = received.collect::<Vec<_>>().now_or_never().unwrap();
        let error = received.pop().unwrap().unwrap_err();
        assert_eq!((error.code(), error.message()), (Code::Aborted, "moved"));
        let received: Vec<_> = received.into_iter().map(Result::unwrap).collect();
        assert_eq!(received, sent);
    }
}
