//! Nexus over HTTP: calls to the handlers of workers, and completions of the operations of workflows.

use bytes::Bytes;
use cluster_nexus::{
    REQUEST_TIMEOUT, operation, refusal,
    route::{Call, Route},
};
use http::{HeaderMap, Request, Response, request::Parts};
use hyper::body::Body as HttpBody;
use prost::Message;
use proto_messages::meridian::nexus::v1::NexusAnswer;
use proto_rpcs::NEXUS_SERVICE;
use tonic::Status;

use super::{HttpApi, whole};

/// By these a caller, or a cluster that passes a call on, keeps it from being passed on.
const REDIRECTION: [&str; 3] = [
    "xdc-redirection",
    "xdc-redirection-api",
    "xdc-redirection-source-cell",
];

/// The most milliseconds that `grpc-timeout` has room for.
const TIMEOUT_MS_MAX: u128 = 99_999_999;

impl HttpApi {
    pub(super) async fn answer_nexus<B>(
        &self,
        route: &Route,
        request: Request<B>,
    ) -> Response<Bytes>
    where
        B: HttpBody<Data = Bytes>,
        B::Error: Into<Box<dyn std::error::Error + Send + Sync>>,
    {
        let refused = self.hosts.refusal(&request);
        let (head, body) = request.into_parts();
        let answered = async {
            refused.map_or(Ok(()), |why| Err(Status::permission_denied(why)))?;
            match route.read(&head, whole(body).await?) {
                Ok(call) => self.call_nexus(call, &head).await,
                Err(refused) => Ok(refusal::answer(*refused)),
            }
        };
        let answer = answered
            .await
            .unwrap_or_else(|status| refusal::answer(refusal::of_status(&status)));
        operation::write_answer(answer, &head.headers)
    }

    async fn call_nexus(&self, call: Call, head: &Parts) -> Result<NexusAnswer, Status> {
        let (metadata, extensions) = (self.nexus_metadata(&head.headers)?, head.extensions.clone());
        let path = |rpc| format!("/{}/{rpc}", NEXUS_SERVICE.name);
        let answer = match call {
            Call::Dispatch(call) => {
                self.exchange(&path("DispatchNexusTask"), &call, metadata, extensions)
                    .await
            }
            Call::Complete(call) => {
                self.exchange(&path("CompleteNexusOperation"), &call, metadata, extensions)
                    .await
            }
        };
        NexusAnswer::decode(answer?).map_err(|error| Status::internal(error.to_string()))
    }

    fn nexus_metadata(&self, given: &HeaderMap) -> Result<HeaderMap, Status> {
        let mut metadata = self.metadata(given);
        for name in REDIRECTION {
            metadata.extend(
                given
                    .get(name)
                    .map(|value| (http::HeaderName::from_static(name), value.clone())),
            );
        }
        let Some(told) = given.get(REQUEST_TIMEOUT) else {
            return Ok(metadata);
        };
        let timeout = told.to_str().ok().and_then(cluster_nexus::read_duration);
        let timeout =
            timeout.ok_or_else(|| Status::invalid_argument("invalid request timeout header"))?;
        // Zero is none.
        if let Some(Ok(value)) = (!timeout.is_zero())
            .then(|| format!("{}m", timeout.as_millis().min(TIMEOUT_MS_MAX)).parse())
        {
            metadata.insert("grpc-timeout", value);
        }
        Ok(metadata)
    }
}
