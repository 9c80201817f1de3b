//! Nexus calls on their way to the cluster where their namespace is active. A Meridian takes them like every other call; a Temporal
//! Server, which knows no such service, at its HTTP port.

mod headers;

use std::time::Duration;

use bytes::Bytes;
use cluster_nexus::{REQUEST_TIMEOUT, completion, operation, refusal, route, token};
use proto_messages::meridian::nexus::v1::{
    CompleteNexusOperationRequest, DispatchNexusTaskRequest, NexusAnswer,
};
use proto_services::{Caller, Rpc};
use tonic::{Code, Request, Status, metadata::MetadataMap};

use crate::{Channels, INTERNAL_MESSAGE_BYTES_MAX, Lease, deadline, status};

pub use headers::{ALLOWED_CREDENTIALS, BLACKLIST, HeaderFilter};

/// How long an answer over HTTP is waited for when the caller does not say.
const HTTP_TIMEOUT: Duration = Duration::from_secs(60);

/// Another cluster.
#[derive(Clone, Debug)]
pub struct Remote {
    /// A place on a connection to its frontend.
    pub lease: Lease,
    /// Where its HTTP port is; empty when it does not say.
    pub http_address: String,
    /// The ways to other clusters.
    pub channels: Channels,
}

/// A call that has a form in HTTP.
pub trait NexusCall: Rpc<Answer = NexusAnswer> {
    /// Whether a Temporal Server hands all its headers on to a worker.
    const IS_SEEN_BY_WORKERS: bool;

    /// The request to the server at this address.
    fn to_http(&self, address: &str) -> Result<http::Request<Bytes>, http::Error>;

    /// Reads the answer.
    fn answer(&self, response: http::Response<Bytes>) -> NexusAnswer;
}

impl Remote {
    /// Makes the call there, with these headers. Those of `secret` go only where no worker gets to see them.
    pub async fn call<C: NexusCall>(
        &self,
        call: C,
        headers: MetadataMap,
        secret: MetadataMap,
    ) -> Result<NexusAnswer, Status> {
        let mut all = headers.clone().into_headers();
        all.extend(secret.into_headers());
        let all = MetadataMap::from_headers(all);
        let request = Request::from_parts(all.clone(), Default::default(), call.clone());
        let mut caller =
            Caller::new(self.lease.channel()).max_decoding_message_size(INTERNAL_MESSAGE_BYTES_MAX);
        match caller.call(request).await {
            Err(refused) if refused.code() == Code::Unimplemented => {
                let headers = if C::IS_SEEN_BY_WORKERS { headers } else { all };
                self.call_by_http(&call, headers).await
            }
            answered => answered.map(tonic::Response::into_inner),
        }
    }

    async fn call_by_http(
        &self,
        call: &impl NexusCall,
        headers: MetadataMap,
    ) -> Result<NexusAnswer, Status> {
        let address = &self.http_address;
        if address.is_empty() {
            return Err(status::unavailable(
                "the active cluster accepts Nexus calls only over HTTP, but has no httpAddress in its \
                 clusterInformation; set httpAddress there, then run `meridian cluster upsert` against this \
                 cluster again",
            ));
        }
        let request = call.to_http(&format!("http://{address}"));
        let mut request = request.map_err(|error| {
            status::invalid_argument(format!("cannot convert the Nexus call to HTTP: {error}"))
        })?;
        let within = deadline::timeout_of(&headers).unwrap_or(HTTP_TIMEOUT);
        let mut headers = headers.into_headers();
        headers.remove(deadline::GRPC_TIMEOUT);
        headers.extend(
            cluster_nexus::duration(within)
                .parse()
                .ok()
                .map(|left| (http::HeaderName::from_static(REQUEST_TIMEOUT), left)),
        );
        request.headers_mut().extend(headers);
        match tokio::time::timeout(within, self.channels.exchange(address, request)).await {
            Ok(Ok(response)) => Ok(call.answer(response)),
            Ok(Err(error)) => Err(status::unavailable(format!(
                "HTTP call to the active cluster at {address} failed: {}",
                status::root_cause(&*error)
            ))),
            Err(_) => Err(Status::deadline_exceeded("upstream timeout")),
        }
    }
}

impl NexusCall for DispatchNexusTaskRequest {
    const IS_SEEN_BY_WORKERS: bool = true;

    fn to_http(&self, address: &str) -> Result<http::Request<Bytes>, http::Error> {
        let address = address.to_owned() + &route::to_task_queue(&self.namespace, &self.task_queue);
        operation::write(&address, self.request.clone().unwrap_or_default())
    }

    fn answer(&self, response: http::Response<Bytes>) -> NexusAnswer {
        operation::read_answer(
            self.request.as_ref().unwrap_or(&Default::default()),
            response,
        )
    }
}

impl NexusCall for CompleteNexusOperationRequest {
    const IS_SEEN_BY_WORKERS: bool = false;

    fn to_http(&self, address: &str) -> Result<http::Request<Bytes>, http::Error> {
        let address = address.to_owned() + &route::to_callback(&self.namespace);
        let headers = [(token::HEADER.to_owned(), self.callback_token.clone())].into();
        completion::write(
            &address,
            &headers,
            self.completion.clone().unwrap_or_default(),
        )
    }

    fn answer(&self, response: http::Response<Bytes>) -> NexusAnswer {
        let refusal = (!response.status().is_success()).then(|| refusal::read(&response));
        NexusAnswer {
            response: None,
            refusal,
        }
    }
}
