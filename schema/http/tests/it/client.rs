//! Pooling and limits. The tests of `cluster-rpc` cover the kinds of proxy.

use std::{net::SocketAddr, time::Duration};

use bytes::Bytes;
use cluster_runtime::network::SystemNetwork;
use futures::future::try_join_all;
use http::Request;
use schema_http::{Proxies, RESPONSE_BYTES_MAX, Transfer, WebClient, is_too_large};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpStream},
    time::timeout,
};

use crate::mock::{Mock, client};

fn get(url: &str) -> Request<Bytes> {
    Request::get(url).body(Bytes::new()).unwrap()
}

#[tokio::test]
async fn a_pooled_client_reuses_its_connection_to_a_proxy() {
    const CALLS: usize = 20;
    let proxy = Mock::start(|_| (200, String::new())).await;
    let proxies = Proxies::from_variables(|name| (name == "HTTP_PROXY").then(|| proxy.url.clone()));
    for (web, is_pooled) in [
        (client(), true),
        (WebClient::new(SystemNetwork::shared()), false),
    ] {
        let web = web.with_proxies(proxies.clone());
        for _ in 0..CALLS {
            web.call(get("http://bucket.test/a")).await.unwrap();
        }
        let requests = proxy.take_requests();
        assert_eq!(requests[0].uri(), "http://bucket.test/a");
        let peers = requests
            .iter()
            .map(|sent| sent.extensions().get::<SocketAddr>());
        let mut peers = Vec::from_iter(peers);
        peers.dedup();
        assert_eq!(peers.len() < CALLS / 2, is_pooled, "{peers:?}");
    }
}

#[tokio::test]
async fn a_connection_is_not_reused_after_a_failed_condition() {
    let (mock, web) = (Mock::start(|_| (412, String::new())).await, client());
    for _ in 0..5 {
        web.call(get(&mock.url)).await.unwrap();
    }
    let requests = mock.take_requests();
    let mut peers = Vec::from_iter(
        requests
            .iter()
            .map(|it| it.extensions().get::<SocketAddr>()),
    );
    peers.dedup();
    assert_eq!(peers.len(), 5);
}

#[tokio::test]
async fn only_a_store_may_exceed_the_size_limit() {
    let mock = Mock::start(|request| {
        let size = request.uri().query().unwrap().parse().unwrap();
        (200, "x".repeat(size))
    })
    .await;
    let of_size = |size: usize| get(&format!("{}?{size}", mock.url));
    let web = WebClient::new(SystemNetwork::shared());
    web.call(of_size(RESPONSE_BYTES_MAX)).await.unwrap();
    let error = web.call(of_size(RESPONSE_BYTES_MAX + 1)).await.unwrap_err();
    assert!(is_too_large(&error), "{error}");
    client()
        .call(of_size(RESPONSE_BYTES_MAX + 1))
        .await
        .unwrap();
}

#[tokio::test]
async fn a_silent_connection_to_a_store_retires_the_idle_ones() {
    const CONNECTIONS: usize = 3;
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let web = client();
    let accept = async || listener.accept().await.unwrap().0;
    let respond = async |socket: &mut TcpStream| {
        assert_ne!(socket.read(&mut [0; 1024]).await.unwrap(), 0);
        let response = b"HTTP/1.1 204 No Content\r\n\r\n";
        socket.write_all(response).await.unwrap();
    };
    let fill_pool = async {
        let mut sockets = Vec::new();
        for _ in 0..CONNECTIONS {
            sockets.push(accept().await);
        }
        for socket in &mut sockets {
            respond(socket).await;
        }
        sockets
    };
    let calls = try_join_all((0..CONNECTIONS).map(|_| web.call(get(&url))));
    let (responses, _silent) = tokio::join!(calls, fill_pool);
    responses.unwrap();

    let lost = timeout(Duration::from_millis(2_500), web.call(get(&url))).await;
    lost.expect_err("the call continues, since the store may be slow");
    let serve_new_connection = async {
        respond(&mut accept().await).await;
        Ok(())
    };
    tokio::try_join!(web.call(get(&url)), serve_new_connection).unwrap();
}

#[tokio::test]
async fn a_transfer_outlasts_the_deadline_of_other_calls_by_its_size() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let client = WebClient::new(SystemNetwork::shared()).for_store(Duration::from_millis(50));
    let body = Bytes::from(vec![0; 2 << 20]);
    let transfer = Transfer {
        response_bytes_max: 0,
    };
    let large = Request::put(&url).extension(transfer).body(body.clone());
    let server = async {
        let (mut socket, _) = listener.accept().await.unwrap();
        socket.read_exact(&mut body.to_vec()).await.unwrap();
        let plain = Request::put(&url).body(body.clone()).unwrap();
        assert!(client.call(plain).await.is_err());
        socket.write_all(b"HTTP/1.1 204 \r\n\r\n").await.unwrap();
        socket
    };

    let (response, _socket) = tokio::join!(client.call(large.unwrap()), server);

    assert_eq!(response.unwrap().status(), 204);
}
