//! Key sets and tokens as identity providers serve them.

use base64::{Engine, prelude::BASE64_URL_SAFE_NO_PAD as BASE64};
use cluster_authorization::Options;
use serde_json::Value;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpListener,
};
use tonic::Code;

use crate::{
    authorization::{Issuer, authorized, call, options},
    cluster::{start, stop},
};

const LIST: &str = "/temporal.api.workflowservice.v1.WorkflowService/ListNamespaces";
const READ: &str = "temporal-system:read";

/// Returns the code of a call with this token, on a cluster with this key source.
async fn code_with(source: String, token: &str) -> Code {
    let folder = tempfile::tempdir().unwrap();
    let authorization = Options {
        key_sources: vec![source.parse().unwrap()],
        ..options(&Issuer::new(), folder.path())
    };
    let west = start("west", |config| config.authorization = Some(authorization)).await;
    let code = call(&west.channel, LIST, Some(token), &[]).await.code();
    stop([west]).await;
    code
}

/// Serves the keys at `/0` to the user `ann`, and redirects `/N` to `/N-1`.
async fn provide(listener: TcpListener, keys: Value) {
    loop {
        let (mut socket, _) = listener.accept().await.unwrap();
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            head.push(socket.read_u8().await.unwrap().into());
        }
        let response = match head
            .split(['/', ' '])
            .nth(2)
            .unwrap()
            .parse::<u32>()
            .unwrap()
        {
            0 if head.contains("authorization: Basic YW5uOnNlY3JldA==") => {
                format!("200 OK\r\n\r\n{keys}")
            }
            0 => "401 Unauthorized\r\n\r\n".to_owned(),
            hops => format!("302 Found\r\nlocation: /{}\r\n\r\n", hops - 1),
        };
        socket
            .write_all(format!("HTTP/1.1 {response}").as_bytes())
            .await
            .unwrap();
    }
}

#[tokio::test]
async fn a_key_set_is_fetched_with_its_password_through_up_to_ten_redirects() {
    let (issuer, listener) = (
        Issuer::new(),
        TcpListener::bind("127.0.0.1:0").await.unwrap(),
    );
    let at = listener.local_addr().unwrap();
    tokio::spawn(provide(listener, issuer.keys()));
    for (hops, expected) in [(10, Code::Ok), (11, Code::PermissionDenied)] {
        let source = format!("http://ann:secret@{at}/{hops}");
        assert_eq!(
            code_with(source, &issuer.with(&[READ])).await,
            expected,
            "{hops}"
        );
    }
}

#[tokio::test]
async fn rsa_numbers_can_have_a_leading_zero_octet() {
    let mut signed: Value =
        serde_json::from_str(include_str!("authorization/signed_by_openssl.json")).unwrap();
    for name in ["n", "e"] {
        let number = &mut signed["keys"][0][name];
        let octets = BASE64.decode(number.as_str().unwrap()).unwrap();
        *number = BASE64.encode([vec![0], octets].concat()).into();
    }
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, signed.to_string()).unwrap();
    let token = format!("Bearer {}", signed["tokens"]["RS256"].as_str().unwrap());
    assert_eq!(
        code_with(format!("file://{}", file.path().display()), &token).await,
        Code::Ok
    );
}

#[tokio::test]
async fn a_token_of_60_kilobytes_is_accepted() {
    let (issuer, folder) = (Issuer::new(), tempfile::tempdir().unwrap());
    let west = authorized(&issuer, folder.path()).await;
    let token = issuer.with(&[READ; 2_000]);
    assert!(token.len() > 60_000);
    let response = call(&west.channel, LIST, Some(&token), &[]).await;
    assert_eq!((response.code(), response.message()), (Code::Ok, ""));
    // `call` also reports a response without a gRPC status as OK, so check a rejection too.
    let token = issuer.with(&["another-namespace:read"; 1_800]);
    let response = call(&west.channel, LIST, Some(&token), &[]).await;
    assert_eq!(response.code(), Code::PermissionDenied);
    stop([west]).await;
}
