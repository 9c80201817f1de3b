//! Serving. The generated servers choose the method by its path and hand over here.

use std::future::ready;
pub use std::{
    convert::Infallible,
    sync::Arc,
    task::{Context, Poll},
};

use futures_core::future::BoxFuture;
use http::{HeaderMap, HeaderValue};
use proto_messages::Wire;
pub use tonic::{
    Request, Response, Status, Streaming, async_trait,
    body::Body,
    codec::CompressionEncoding,
    codegen::{BoxStream, Service},
    server::NamedService,
};
use tonic::{
    codec::{CompressionEncoding::Gzip, Decoder, EnabledCompressionEncodings},
    codegen::tokio_stream::StreamExt,
    metadata::MetadataValue,
};

use super::{Streamed, unreadable_request};

pub mod budget;
mod response;
mod unary;

pub use budget::MessageType;
pub use unary::unary;

const ENCODING: &str = "grpc-encoding";
const ACCEPT_ENCODING: &str = "grpc-accept-encoding";

/// The HTTP answer to come.
pub type Answer = BoxFuture<'static, Result<http::Response<Body>, Infallible>>;

type Called<A> = BoxFuture<'static, Result<Response<A>, Status>>;

/// The options of a server.
#[derive(Clone, Copy, Debug, Default)]
pub struct Limits {
    pub accept: EnabledCompressionEncodings,
    pub send: EnabledCompressionEncodings,
    pub decoded: Option<usize>,
}

impl Limits {
    /// Whether both sides allow a gzip response to the request with these headers.
    fn may_compress(self, headers: &HeaderMap) -> bool {
        let accepted = headers.get(ACCEPT_ENCODING);
        let accepted = accepted.and_then(|all| all.to_str().ok());
        self.send.is_enabled(Gzip)
            && accepted.is_some_and(|all| all.split(',').any(|one| one.trim() == "gzip"))
    }

    /// Returns the request with its body as a stream of messages.
    fn open<D: Decoder<Error = Status> + Send + 'static>(
        self,
        decoder: D,
        request: http::Request<Body>,
    ) -> Result<Request<Streaming<D::Item>>, Status> {
        let encoding = encoding_of(request.headers(), self)?;
        let open = |body| Streaming::new_request(decoder, body, encoding, self.decoded);
        Ok(Request::from_http(request.map(open)))
    }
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

/// The answer of a method that is not implemented.
pub fn unimplemented() -> Status {
    Status::unimplemented("Not yet implemented")
}

/// A path that no method has. The words are those of grpc-go.
pub fn no_such_method(path: &str) -> Answer {
    let (service, method) = path
        .trim_start_matches('/')
        .split_once('/')
        .unwrap_or_default();
    let status = Status::unimplemented(format!("unknown method {method} for service {service}"));
    Box::pin(ready(Ok(status.into_http())))
}

/// One message in, many out.
pub fn server_streaming<Q: Wire, A: Wire>(
    message_type: MessageType,
    limits: Limits,
    request: http::Request<Body>,
    handler: impl FnOnce(Request<Q>) -> Called<BoxStream<A>> + Send + 'static,
) -> Answer {
    streamed(limits.may_compress(request.headers()), async move {
        let (metadata, extensions, message) = unary::read(limits, request).await?.into_parts();
        budget::check(message_type, &message, limits.decoded)?;
        let message = Q::from_wire(message).map_err(unreadable_request)?;
        handler(Request::from_parts(metadata, extensions, message)).await
    })
}

/// Many in, many out.
pub fn streaming<Q: Wire, A: Wire>(
    limits: Limits,
    request: http::Request<Body>,
    handler: impl FnOnce(Request<Streaming<Q>>) -> Called<BoxStream<A>> + Send + 'static,
) -> Answer {
    streamed(limits.may_compress(request.headers()), async move {
        handler(limits.open(Streamed::<A, Q>::requests(), request)?).await
    })
}

fn streamed<A: Wire>(
    use_gzip: bool,
    call: impl Future<Output = Result<Response<BoxStream<A>>, Status>> + Send + 'static,
) -> Answer {
    Box::pin(async move {
        Ok(call.await.map_or_else(Status::into_http, |answer| {
            let encode = |message: Result<A, Status>| Ok(message?.to_wire());
            response::write(answer.map(|messages| messages.map(encode)), use_gzip)
        }))
    })
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use futures::FutureExt;

    use super::*;
    use crate::temporal::api::operatorservice::v1::operator_service_server::{
        OperatorService, OperatorServiceServer,
    };

    struct Idle;

    impl OperatorService for Idle {}

    /// A frame of gRPC around these bytes, as they are.
    fn frame(message: &[u8]) -> Body {
        let mut frame = vec![0];
        frame.extend((message.len() as u32).to_be_bytes());
        frame.extend(message);
        Body::new(http_body_util::Full::<Bytes>::from(frame))
    }

    #[test]
    fn a_request_that_cannot_be_read_is_its_senders_fault() {
        let path = "/temporal.api.operatorservice.v1.OperatorService/AddOrUpdateRemoteCluster";
        // Field 1 is an address.
        let not_text = [0x0a, 1, 0xff];
        let garbage = [0xff; 20];
        for (message, said) in [
            (
                &not_text[..],
                "AddOrUpdateRemoteClusterRequest.frontend_address",
            ),
            (&garbage[..], "request cannot be read"),
        ] {
            let mut request = http::Request::new(frame(message));
            *request.uri_mut() = path.parse().expect("a path");
            let answer = OperatorServiceServer::new(Idle).call(request);
            let Some(Ok(answer)) = answer.now_or_never() else {
                panic!("answers at once")
            };
            let status = Status::from_header_map(answer.headers()).expect("a status");
            assert_eq!(status.code(), tonic::Code::InvalidArgument);
            assert!(status.message().contains(said), "{status}");
        }
    }

    /// Every level of a deep message is named on the way to the fault; clients do not take a status of that size.
    #[test]
    fn a_long_path_to_a_fault_is_shortened_and_the_fault_is_still_named() {
        use crate::temporal::api::workflowservice::v1::workflow_service_server::{
            WorkflowService, WorkflowServiceServer,
        };
        struct Idle;
        impl WorkflowService for Idle {}
        let nested = |tag: u8, inner: Vec<u8>| {
            let mut out = vec![tag];
            let mut length = inner.len();
            while length > 0x7f {
                out.push((length & 0x7f) as u8 | 0x80);
                length >>= 7;
            }
            out.push(length as u8);
            out.extend(inner);
            out
        };
        // Failure.cause is field 4, RespondActivityTaskFailedRequest.failure field 2.
        let mut failure = vec![];
        for _ in 0..200 {
            failure = nested(0x22, failure);
        }
        let path = "/temporal.api.workflowservice.v1.WorkflowService/RespondActivityTaskFailed";
        let mut request = http::Request::new(frame(&nested(0x12, failure)));
        *request.uri_mut() = path.parse().expect("a path");
        let answer = WorkflowServiceServer::new(Idle).call(request);
        let Some(Ok(answer)) = answer.now_or_never() else {
            panic!("answers at once")
        };
        let status = Status::from_header_map(answer.headers()).expect("a status");
        assert_eq!(status.code(), tonic::Code::InvalidArgument);
        assert!(
            status.message().len() <= 1_024,
            "{}",
            status.message().len()
        );
        assert!(
            status.message().ends_with("recursion limit reached"),
            "{}",
            status.message()
        );
    }

    #[test]
    fn a_method_that_is_not_served_says_so() {
        let path = "/temporal.api.operatorservice.v1.OperatorService/ListUnheardOf";
        let mut request = http::Request::new(Body::empty());
        *request.uri_mut() = path.parse().expect("a path");
        let answer = OperatorServiceServer::new(Idle).call(request);
        let Some(Ok(answer)) = answer.now_or_never() else {
            panic!("answers at once")
        };
        let status = Status::from_header_map(answer.headers()).expect("a status");
        assert_eq!(status.code(), tonic::Code::Unimplemented);
        assert_eq!(
            status.message(),
            "unknown method ListUnheardOf for service temporal.api.operatorservice.v1.OperatorService"
        );
    }
}
