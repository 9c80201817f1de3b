//! Tokens, against a server that treats them as etcd does.

use std::{convert::Infallible, future::pending, sync::Arc};

use cluster_rpc::{ChannelOptions, Security};
use cluster_runtime::network::SystemNetwork;
use tonic::{
    Response,
    body::Body,
    transport::{Server, server::TcpIncoming},
};
use tower::service_fn;

use super::*;

/// A token is the Raft index of its login, and a call waits until the log has reached that index.
#[derive(Clone, Copy)]
struct Etcd {
    raft_index: u64,
    has_quorum: bool,
}

impl Etcd {
    /// Every response has the form of a login's. Other calls return the token that they carried.
    async fn respond(
        self,
        request: http::Request<Body>,
    ) -> Result<http::Response<Body>, Infallible> {
        let path = request.uri().path().to_owned();
        let path = path.as_str();
        let method = service_fn(|request: Request<()>| async move {
            if !self.has_quorum && path != wire::STATUS {
                return Err(Status::unavailable("etcdserver: no leader"));
            }
            let index = if path == wire::AUTHENTICATE {
                self.raft_index
            } else {
                let token = request.metadata().get("token").unwrap();
                token.to_str().unwrap().parse().unwrap()
            };
            if self.raft_index < index {
                pending::<()>().await;
            }
            let token = index.to_string();
            Ok(Response::new(AuthenticateResponse { token }))
        });
        let mut grpc = tonic::server::Grpc::new(ProstCodec::default());
        Ok(grpc.unary(method, request).await)
    }
}

/// Starts a server at index 100, which ends with the test's runtime.
fn start() -> (Arc<Mutex<Etcd>>, Client) {
    let etcd = Arc::new(Mutex::new(Etcd {
        raft_index: 100,
        has_quorum: true,
    }));
    let incoming = TcpIncoming::bind(([127, 0, 0, 1], 0).into()).unwrap();
    let address = incoming.local_addr().unwrap().to_string();
    let served = etcd.clone();
    let service = service_fn(move |request| served.lock().respond(request));
    tokio::spawn(Server::builder().serve_with_incoming(service, incoming));

    let settings = Settings::of([
        (USER.name(), "meridian"),
        (PASSWORD_FILE.name(), "/dev/null"),
    ]);
    let options = ChannelOptions::between_clusters();
    let channels = Channels::new(SystemNetwork::shared(), Security::Plain, options);
    (etcd, Client::new(settings, channels, address))
}

/// Returns the token of the first call that succeeds, out of a few.
async fn accepted_token(client: &Client, path: &'static str) -> Option<String> {
    for _ in 0..5 {
        if let Ok(AuthenticateResponse { token }) = client.call(path, ()).await {
            return Some(token);
        }
    }
    None
}

#[tokio::test]
async fn the_token_of_a_replaced_etcd_is_replaced() {
    let (etcd, client) = start();
    assert_eq!(accepted_token(&client, wire::RANGE).await.unwrap(), "100");
    etcd.lock().raft_index = 7;
    assert_eq!(accepted_token(&client, wire::RANGE).await.unwrap(), "7");
}

#[tokio::test]
async fn a_token_is_kept_while_an_election_prevents_a_login() {
    let (etcd, client) = start();
    assert_eq!(accepted_token(&client, wire::RANGE).await.unwrap(), "100");
    etcd.lock().has_quorum = false;
    assert_eq!(accepted_token(&client, wire::RANGE).await, None);
    assert_eq!(accepted_token(&client, wire::STATUS).await.unwrap(), "100");
}
