//! An HTTP server on the loopback interface. The tests of the client's users include this file too.

use std::{
    convert::Infallible,
    net::SocketAddr,
    sync::{Arc, Mutex},
    time::Duration,
};

use bytes::Bytes;
use cluster_runtime::network::SystemNetwork;
use http::{Request, Response};
use http_body_util::{BodyExt, Full};
use hyper::{body::Incoming, server::conn::http1, service::service_fn};
use hyper_util::rt::TokioIo;
use schema_http::WebClient;
use tokio::net::TcpListener;

/// Serves until the test's runtime ends.
pub struct Mock {
    pub url: String,
    requests: Arc<Mutex<Vec<Request<Bytes>>>>,
}

impl Mock {
    /// `respond` returns the status and the body. A request's extension is the client's address.
    pub async fn start(
        respond: impl FnMut(&Request<Bytes>) -> (u16, String) + Send + 'static,
    ) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let (respond, requests) = (Arc::new(Mutex::new(respond)), Arc::new(Mutex::new(vec![])));
        let received = requests.clone();
        let handle = move |peer: SocketAddr, request: Request<Incoming>| {
            let (respond, received) = (respond.clone(), received.clone());
            async move {
                let (mut head, body) = request.into_parts();
                head.extensions.insert(peer);
                let request = Request::from_parts(head, body.collect().await.unwrap().to_bytes());
                let (status, body) = respond.lock().unwrap()(&request);
                received.lock().unwrap().push(request);
                let response = Response::builder().status(status);
                Ok::<_, Infallible>(response.body(Full::new(Bytes::from(body))).unwrap())
            }
        };
        tokio::spawn(async move {
            while let Ok((socket, peer)) = listener.accept().await {
                let handle = handle.clone();
                let service = service_fn(move |request| handle(peer, request));
                tokio::spawn(http1::Builder::new().serve_connection(TokioIo::new(socket), service));
            }
        });
        Self { url, requests }
    }

    /// Returns the requests since the last call.
    pub fn take_requests(&self) -> Vec<Request<Bytes>> {
        std::mem::take(&mut self.requests.lock().unwrap())
    }
}

pub fn client() -> WebClient {
    WebClient::new(SystemNetwork::shared()).for_store(Duration::from_secs(60))
}
