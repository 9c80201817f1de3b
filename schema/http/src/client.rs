//! An HTTP/1.1 client that reuses connections. Every call has a deadline and a size limit.

use std::{error::Error, time::Duration};

use async_trait::async_trait;
use bytes::Bytes;
use cluster_runtime::network::SharedNetwork;
use http::{Request, Response};
use http_body_util::{BodyExt, Full, Limited};
use hyper_util::{
    client::legacy,
    rt::{TokioExecutor, TokioTimer},
};
use object_store::client as cloud;

use crate::{connector::Connector, tls::Tls};

const RESPONSE_BYTES_MAX: usize = 256 << 20;

/// Below the idle timeout of common load balancers.
const IDLE_TIMEOUT: Duration = Duration::from_secs(15);

/// Clones share the connections.
#[derive(Clone, Debug)]
pub struct Client {
    pool: legacy::Client<Connector, Full<Bytes>>,
    timeout: Duration,
}

/// No complete response arrived. The server may have executed the request.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct HttpError(pub(crate) String);

impl Client {
    /// Creates a client whose calls take at most `timeout`.
    pub fn new(network: SharedNetwork, tls: Tls, timeout: Duration) -> Self {
        let pool = legacy::Client::builder(TokioExecutor::new())
            .pool_timer(TokioTimer::new())
            .pool_idle_timeout(IDLE_TIMEOUT)
            .build(Connector { network, tls });
        Self { pool, timeout }
    }

    /// Sends the request to its absolute URL and reads the whole response, whatever its status.
    pub async fn send(&self, request: Request<Bytes>) -> Result<Response<Bytes>, HttpError> {
        let exchange = async {
            let (head, body) = self
                .pool
                .request(request.map(Full::new))
                .await?
                .into_parts();
            let body = Limited::new(body, RESPONSE_BYTES_MAX).collect().await?;
            Ok::<_, Box<dyn Error + Send + Sync>>(Response::from_parts(head, body.to_bytes()))
        };
        match tokio::time::timeout(self.timeout, exchange).await {
            Ok(outcome) => outcome.map_err(|error| HttpError::root_cause(&*error)),
            Err(_) => Err(HttpError(format!("no response within {:?}", self.timeout))),
        }
    }
}

/// Lets the credential providers of `object_store` use this client.
impl cloud::HttpConnector for Client {
    fn connect(&self, _: &cloud::ClientOptions) -> object_store::Result<cloud::HttpClient> {
        Ok(cloud::HttpClient::new(self.clone()))
    }
}

#[async_trait]
impl cloud::HttpService for Client {
    async fn call(
        &self,
        request: cloud::HttpRequest,
    ) -> Result<cloud::HttpResponse, cloud::HttpError> {
        let (head, body) = request.into_parts();
        let request = Request::from_parts(head, body.collect().await?.to_bytes());
        match self.send(request).await {
            Ok(response) => Ok(response.map(Into::into)),
            Err(error) => Err(cloud::HttpError::new(cloud::HttpErrorKind::Unknown, error)),
        }
    }
}

impl HttpError {
    /// hyper's outer errors name only the phase, such as "client error (Connect)".
    fn root_cause(mut error: &(dyn Error + 'static)) -> Self {
        while let Some(source) = error.source() {
            error = source;
        }
        Self(error.to_string())
    }
}
