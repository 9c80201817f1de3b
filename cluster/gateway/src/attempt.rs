//! Sends a call to one frontend, and classifies the result.

use std::error::Error;

use cluster_rpc::{Channels, INTERNAL_MESSAGE_BYTES_MAX, Traffic, channel::Address, status};
use http::{Request, Response, StatusCode};
use http_body_util::{BodyExt, Limited};
use prometheus::IntCounter;
use proto_messages::temporal::api::errordetails::v1::{
    NamespaceNotActiveFailure, NamespaceNotFoundFailure,
};
use tonic::{Code, Status, body::Body, transport::channel::ResponseFuture};
use tower::{Service, ServiceExt};

/// The connections to one frontend.
pub(crate) struct Upstream {
    pub address: Address,
    pub channels: Channels,
    pub attempts: IntCounter,
}

/// An attempt without a response for the client. The status has the code UNAVAILABLE.
pub(crate) enum Failure {
    /// The call has not reached a place where it could have an effect, so any call may be sent again.
    NotSent(Status),
    /// The call may have had its effect, or may still have it.
    Unknown(Status),
}

impl Upstream {
    pub(crate) async fn send(
        &self,
        request: impl FnOnce() -> Request<Body>,
    ) -> Result<Response<Body>, Failure> {
        self.attempts.inc();
        let lease = self
            .channels
            .lease(self.address.clone(), Traffic::Forwarded)
            .map_err(Failure::NotSent)?;
        let response = {
            let mut channel = lease.channel();
            channel
                .ready()
                .await
                .map_err(|error| self.transport_failure(&error))?;
            channel.call(request())
        };
        self.receive(response).await
    }

    /// Reads the whole response. Once the client has a part of it, the call can no longer move.
    async fn receive(&self, response: ResponseFuture) -> Result<Response<Body>, Failure> {
        let (head, body) = response
            .await
            .map_err(|error| self.transport_failure(&error))?
            .into_parts();
        if head.status != StatusCode::OK {
            let text = format!("a proxy at {} returned {}", self.address, head.status);
            return Err(Failure::Unknown(Status::unavailable(text)));
        }
        if let Some(status) = Status::from_header_map(&head.headers) {
            check_final(status)?;
            return Ok(Response::from_parts(head, Body::empty()));
        }
        let body = Limited::new(body, INTERNAL_MESSAGE_BYTES_MAX)
            .collect()
            .await
            .map_err(|error| self.transport_failure(&*error))?;
        let status = body.trailers().and_then(Status::from_header_map);
        check_final(status.unwrap_or_else(|| {
            Status::unavailable(format!("the response of {} is incomplete", self.address))
        }))?;
        Ok(Response::from_parts(head, Body::new(body)))
    }

    fn transport_failure(&self, error: &(dyn Error + 'static)) -> Failure {
        let status = Status::unavailable(format!(
            "the gateway's call to {} failed: {}",
            self.address,
            status::root_cause(error)
        ));
        if status::is_connect_failure(error) {
            Failure::NotSent(status)
        } else {
            Failure::Unknown(status)
        }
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
