//! Sends a call to one frontend, and classifies the result.

use std::error::Error;

use bytes::Bytes;
use cluster_rpc::{Channels, INTERNAL_MESSAGE_BYTES_MAX, Lease, Traffic, channel::Address, status};
use http::{HeaderMap, Request, Response, StatusCode, response::Parts};
use http_body_util::{BodyExt, Full};
use proto_messages::temporal::api::errordetails::v1::{
    NamespaceNotActiveFailure, NamespaceNotFoundFailure,
};
use tonic::{Code, Status, body::Body};
use tower::{Service, ServiceExt};

use crate::{budget::ResponseMemory, wire};

/// A response whose size is known. Dropping it cancels the rest.
pub(crate) struct Incoming {
    head: Parts,
    body: Body,
    received: Vec<u8>,
    trailers: Option<HeaderMap>,
    _lease: Lease,
}

/// The bytes of a response, which count until the last of them is sent.
struct Buffered {
    bytes: Vec<u8>,
    _memory: ResponseMemory,
}

/// An attempt without a response for the client. The status has the code UNAVAILABLE.
pub(crate) enum Failure {
    /// The call has not reached a place where it could have an effect, so any call may be sent again.
    NotSent(Status),
    /// The call may have had its effect, or may still have it.
    Unknown(Status),
}

/// Returns once the response has begun.
pub(crate) async fn send(
    channels: &Channels,
    to: &Address,
    request: impl FnOnce() -> Request<Body>,
) -> Result<Box<Incoming>, Failure> {
    let lease = channels
        .lease(to.clone(), Traffic::Forwarded)
        .map_err(Failure::NotSent)?;
    let response = {
        let mut channel = lease.channel();
        channel
            .ready()
            .await
            .map_err(|error| transport_failure(to, &error))?;
        channel.call(request())
    };
    let response = response
        .await
        .map_err(|error| transport_failure(to, &error))?;
    let (head, body) = match response.status() {
        StatusCode::OK => response.into_parts(),
        StatusCode::REQUEST_HEADER_FIELDS_TOO_LARGE => {
            let text = format!("the call's headers are too large for {to}");
            Status::invalid_argument(text).into_http().into_parts()
        }
        other => {
            let text = format!("a proxy at {to} returned {other}");
            return Err(Failure::Unknown(Status::unavailable(text)));
        }
    };
    let mut incoming = Box::new(Incoming {
        head,
        body,
        received: Vec::new(),
        trailers: None,
        _lease: lease,
    });
    while incoming.received.len() < wire::PREFIX_BYTES && incoming.read_frame(to).await? {}
    Ok(incoming)
}

impl Incoming {
    /// The size of its body.
    pub(crate) fn bytes(&self) -> usize {
        wire::body_bytes(&self.received).unwrap_or(self.received.len())
    }

    /// Reads the whole response. Once the client has a part of it, the call can no longer move.
    pub(crate) async fn finish(
        mut self: Box<Self>,
        from: &Address,
        memory: ResponseMemory,
    ) -> Result<Response<Body>, Failure> {
        if let Some(status) = Status::from_header_map(&self.head.headers) {
            check_final(status)?;
            return Ok(Response::from_parts(self.head, Body::empty()));
        }
        let rest = self.bytes().saturating_sub(self.received.len());
        self.received.reserve_exact(rest);
        while self.read_frame(from).await? {}
        let status = self.trailers.as_ref().and_then(Status::from_header_map);
        check_final(status.unwrap_or_else(|| {
            Status::unavailable(format!("the response of {from} is incomplete"))
        }))?;
        let bytes = Bytes::from_owner(Buffered {
            bytes: self.received,
            _memory: memory,
        });
        let body = Full::new(bytes).with_trailers(std::future::ready(self.trailers.map(Ok)));
        Ok(Response::from_parts(self.head, Body::new(body)))
    }

    /// Returns false at the end.
    async fn read_frame(&mut self, from: &Address) -> Result<bool, Failure> {
        let Some(frame) = self.body.frame().await else {
            return Ok(false);
        };
        // The response has begun, so no error shows that the call was not received.
        let broken = |cause: String| Failure::Unknown(failure_status(from, &cause));
        match frame
            .map_err(|error| broken(status::root_cause(&error)))?
            .into_data()
        {
            Ok(data) => self.received.extend_from_slice(&data),
            Err(frame) => self.trailers = frame.into_trailers().ok(),
        }
        if INTERNAL_MESSAGE_BYTES_MAX < self.bytes() || self.bytes() < self.received.len() {
            return Err(broken("the response is too large".to_owned()));
        }
        Ok(true)
    }
}

impl AsRef<[u8]> for Buffered {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

fn failure_status(to: &Address, cause: &str) -> Status {
    Status::unavailable(format!("the gateway's call to {to} failed: {cause}"))
}

fn transport_failure(to: &Address, error: &(dyn Error + 'static)) -> Failure {
    let status = failure_status(to, &status::root_cause(error));
    if status::was_never_received(error) {
        Failure::NotSent(status)
    } else {
        Failure::Unknown(status)
    }
}

/// Whether a cluster that knows neither the namespace nor its peers would give this response.
pub(crate) fn rejects_namespace(response: &Response<Body>) -> bool {
    Status::from_header_map(response.headers()).is_some_and(|status| {
        status.code() == Code::PermissionDenied
            || status::decode_detail::<NamespaceNotFoundFailure>(&status).is_some()
    })
}

/// Fails if another attempt could have a better result.
fn check_final(status: Status) -> Result<(), Failure> {
    match status.code() {
        Code::Unavailable if status::is_not_sent(&status) => Err(Failure::NotSent(status)),
        // A synchronous write that its standby has not confirmed is stored all the same.
        Code::Unavailable => Err(Failure::Unknown(status)),
        Code::FailedPrecondition
            if status::decode_detail::<NamespaceNotActiveFailure>(&status).is_some() =>
        {
            // This proves nothing either: an update can be accepted before its namespace moves.
            Err(Failure::Unknown(Status::unavailable(status.message())))
        }
        _ => Ok(()),
    }
}
