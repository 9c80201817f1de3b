//! Calls to web servers and gRPC servers, directly and through proxies on loopback.

use std::net::SocketAddr;

use bytes::Bytes;
use certs::{Leaf, Protocols, Source, Store, issue::issue};
use cluster_rpc::{
    ChannelOptions, Channels, Listener, Security, ServeOptions,
    web::{Proxies, WebClient},
};
use cluster_runtime::{Tasks, network::SystemNetwork};
use http::Request;
use proto_messages::meridian::history::v1::ResetStickyTaskQueueRequest;
use proto_services::meridian::history::v1::history_service_client::HistoryServiceClient;
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt},
    net::{TcpListener, TcpStream},
    task::JoinHandle,
};
use tokio_rustls::TlsAcceptor;
use tonic::{Code, service::Routes};

/// `ann:p@ss` in Base64.
const ANN: &str = "Basic YW5uOnBAc3M=";

/// Serves one connection on loopback.
async fn serve<F: Future<Output = String> + Send>(
    handle: impl FnOnce(TcpStream) -> F + Send + 'static,
) -> (SocketAddr, JoinHandle<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let at = listener.local_addr().unwrap();
    (
        at,
        tokio::spawn(async move { handle(listener.accept().await.unwrap().0).await }),
    )
}

/// Reads a request's head, writes the response, and returns the head.
async fn respond(socket: &mut (impl AsyncRead + AsyncWrite + Unpin), status: &str) -> String {
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") {
        head.push(socket.read_u8().await.unwrap());
    }
    socket
        .write_all(format!("HTTP/1.1 {status}\r\n\r\n").as_bytes())
        .await
        .unwrap();
    socket.flush().await.unwrap();
    String::from_utf8(head).unwrap()
}

async fn no_content(mut socket: impl AsyncRead + AsyncWrite + Unpin) -> String {
    respond(&mut socket, "204 No Content").await
}

fn client(variable: &str, proxy: String) -> WebClient {
    let proxies = Proxies::from_variables(|name| (name == variable).then(|| proxy.clone()));
    WebClient::new(SystemNetwork::shared()).with_proxies(proxies)
}

fn get(url: &str) -> Request<Bytes> {
    Request::get(url).body(Bytes::new()).unwrap()
}

#[tokio::test]
async fn url_credentials_are_sent_as_basic_authorization_unless_the_header_is_set() {
    for (credentials, header, expected) in [
        ("ann:p%40ss", None, ANN),
        ("ann", None, "Basic YW5uOg=="),
        ("ann:p%40ss", Some("Bearer own"), "Bearer own"),
    ] {
        let (at, head) = serve(no_content).await;
        let mut request = get(&format!("http://{credentials}@{at}?a=1"));
        if let Some(header) = header {
            request
                .headers_mut()
                .insert("authorization", header.parse().unwrap());
        }
        // The request line shows that loopback bypasses the proxy.
        client("HTTP_PROXY", at.to_string())
            .call(request)
            .await
            .unwrap();
        let head = head.await.unwrap();
        assert!(head.starts_with("GET /?a=1 HTTP/1.1\r\n"), "{head}");
        assert!(head.contains(&format!("\r\nhost: {at}\r\n")), "{head}");
        assert!(
            head.contains(&format!("\r\nauthorization: {expected}\r\n")),
            "{head}"
        );
    }
}

#[tokio::test]
async fn a_plaintext_request_is_forwarded_by_the_proxy() {
    let (at, head) = serve(no_content).await;
    let web = client("HTTP_PROXY", format!("http://ann:p%40ss@{at}"));
    assert_eq!(
        web.call(get("http://bob:x@shop.test/a?b"))
            .await
            .unwrap()
            .status(),
        204
    );
    let head = head.await.unwrap();
    assert!(
        head.starts_with("GET http://shop.test/a?b HTTP/1.1\r\n"),
        "{head}"
    );
    assert!(
        head.contains(&format!("\r\nproxy-authorization: {ANN}\r\n")),
        "{head}"
    );
    assert!(
        head.contains("\r\nauthorization: Basic Ym9iOng=\r\n"),
        "{head}"
    );
}

#[tokio::test]
async fn https_uses_a_tunnel_and_keeps_the_proxy_password_from_the_server() {
    let folder = tempfile::tempdir().unwrap();
    let files = issue(folder.path(), &Leaf::new("shop.test")).unwrap();
    let source = Source {
        client_auth: Default::default(),
        protocols: Protocols::Web,
        ..files.mutual()
    };
    let tls = TlsAcceptor::from(
        Store::open(source)
            .await
            .unwrap()
            .server()
            .config()
            .unwrap(),
    );
    let (at, heads) = serve(|mut socket| async move {
        respond(&mut socket, "200 OK").await + &no_content(tls.accept(socket).await.unwrap()).await
    })
    .await;
    let web = client("HTTPS_PROXY", format!("ann:p%40ss@{at}")).trusting(&[files.ca]);
    assert_eq!(
        web.call(get("https://shop.test/a")).await.unwrap().status(),
        204
    );
    let expected = format!(
        "CONNECT shop.test:443 HTTP/1.1\r\nhost: shop.test:443\r\nproxy-authorization: {ANN}\r\n\r\n\
         GET /a HTTP/1.1\r\nhost: shop.test\r\n\r\n"
    );
    assert_eq!(heads.await.unwrap(), expected);
}

#[tokio::test]
async fn a_refused_tunnel_names_the_proxy_without_its_password() {
    let (at, _) =
        serve(|mut socket| async move { respond(&mut socket, "403 Forbidden").await }).await;
    let web = client("HTTPS_PROXY", format!("http://ann:secret@{at}"));
    assert_eq!(
        web.call(get("https://shop.test/"))
            .await
            .unwrap_err()
            .to_string(),
        format!(
            "cannot connect through the proxy http://{at}/: CONNECT returned HTTP status 403 Forbidden"
        )
    );
}

#[tokio::test]
async fn a_socks_proxy_resolves_the_host_name() {
    let (at, head) = serve(|mut socket| async move {
        for (request, reply) in [
            (&b"\x05\x01\x00"[..], &[5, 0][..]),
            (
                b"\x05\x01\x00\x03\x09shop.test\x00\x50",
                &[5, 0, 0, 1, 0, 0, 0, 0, 0, 0],
            ),
        ] {
            let mut received = vec![0; request.len()];
            socket.read_exact(&mut received).await.unwrap();
            assert_eq!(received, request);
            socket.write_all(reply).await.unwrap();
        }
        no_content(socket).await
    })
    .await;
    let web = client("HTTP_PROXY", format!("socks5://{at}"));
    assert_eq!(
        web.call(get("http://shop.test/a")).await.unwrap().status(),
        204
    );
    assert!(head.await.unwrap().starts_with("GET /a HTTP/1.1\r\n"));
}

#[tokio::test]
async fn grpc_uses_a_tunnel() {
    let (tasks, any) = (Tasks::new("test"), ([127, 0, 0, 1], 0).into());
    let listener = Listener::bind(&SystemNetwork::shared(), any, None, ServeOptions::public())
        .await
        .unwrap();
    let server = listener.address();
    listener.serve(&tasks, "test", Routes::default());
    let (at, _) = serve(move |mut socket| async move {
        let head = respond(&mut socket, "200 OK").await;
        assert!(head.starts_with("CONNECT east.test:7233 "), "{head}");
        let mut server = TcpStream::connect(server).await.unwrap();
        let _ = tokio::io::copy_bidirectional(&mut socket, &mut server).await;
        head
    })
    .await;
    let web = client("HTTPS_PROXY", at.to_string());
    let channels = Channels::through(web, Security::Plain, ChannelOptions::between_clusters());
    let mut history = HistoryServiceClient::new(channels.get("east.test:7233").unwrap());
    let response = history
        .reset_sticky_task_queue(ResetStickyTaskQueueRequest::default())
        .await;
    // Only the server, which has no services, returns this code.
    assert_eq!(response.unwrap_err().code(), Code::Unimplemented);
}
