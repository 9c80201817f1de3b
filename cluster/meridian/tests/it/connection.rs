//! How commands connect: TLS, API keys, profiles, and servers that do not respond.

use std::{path::Path, time::Duration};

use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpListener,
};

use crate::process::{Process, code_of, isolated, port, wait_for_namespace};

const WARNING: &str = "the API key is sent in plaintext";

/// Runs a command. Variables are `NAME=VALUE` without `TEMPORAL_`.
async fn run(dir: &Path, variables: &str, line: &str) -> (i32, String) {
    let pairs = variables
        .split_whitespace()
        .filter_map(|v| v.split_once('='));
    let pairs: Vec<_> = pairs.map(|(n, v)| (format!("TEMPORAL_{n}"), v)).collect();
    let pairs: Vec<_> = pairs.iter().map(|(n, v)| (&**n, (*v).to_owned())).collect();
    let words: Vec<_> = line.split_whitespace().collect();
    let (code, output, errors) = code_of(dir, &pairs, &words).await;
    (code.expect("an exit code"), output + &errors)
}

/// Starts a cluster whose frontend uses TLS with the CA `certs/ca.pem`, and registers `orders`.
async fn start_with_tls(dir: &Path) -> (Process, String) {
    assert_eq!(run(dir, "", "certs issue --clusters west").await.0, 0);
    let (grpc, membership) = (port(), port());
    let config = format!(
        "
persistence:
  numHistoryShards: 1
  datastores: {{ default: {{ sql: {{ pluginName: sqlite, databaseName: west.db }} }} }}
global: {{ tls: {{ frontend: {{ server: {{ certFile: certs/west.pem, keyFile: certs/west.key }} }} }} }}
services:
  frontend: {{ rpc: {{ grpcPort: {grpc}, membershipPort: {membership}, bindOnIP: 127.0.0.1 }} }}
clusterMetadata:
  currentClusterName: west
  masterClusterName: west
  clusterInformation: {{ west: {{ enabled: true, initialFailoverVersion: 1 }} }}
"
    );
    std::fs::write(dir.join("west.yaml"), config).expect("write");
    let mut server = Process::start_in(dir, &[], &["server", "--config", "west.yaml"]);
    let address = format!("127.0.0.1:{grpc}");
    let register =
        format!("namespace register -n orders --address {address} --tls-ca-path certs/ca.pem");
    loop {
        let (code, text) = run(dir, "", &register).await;
        if code == 0 {
            return (server, address);
        }
        assert!(server.running(), "{}", server.kill().await);
        assert_eq!(code, 4, "{text}");
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
}

#[tokio::test]
async fn variables_and_profiles_configure_tls() {
    let folder = tempfile::tempdir().expect("folder");
    let dir = folder.path();
    let (_server, address) = start_with_tls(dir).await;
    let list = format!("namespace list --address {address}");
    for (variables, expected_code, expected) in [
        ("TLS_CA=certs/ca.pem", 0, "orders"),
        ("TLS_CA=certs/ca.pem API_KEY=k", 0, "orders"),
        ("TLS_DISABLE_HOST_VERIFICATION=true", 0, "is not verified"),
        ("TLS=true", 4, "was not issued by a CA"),
        ("API_KEY=k", 4, "was not issued by a CA"),
        ("TLS_CA=certs/ca.pem TLS_SERVER_NAME=east", 4, "host name"),
        (
            "TLS_CA=certs/ca.pem TLS=false",
            4,
            "If the port requires TLS",
        ),
    ] {
        let (code, text) = run(dir, variables, &list).await;
        assert_eq!(code, expected_code, "{variables}: {text}");
        assert!(
            text.contains(expected) && !text.contains(WARNING),
            "{variables}: {text}"
        );
    }
    // An API key alone is enough if the system trusts the server's CA.
    let system = [
        ("SSL_CERT_FILE", "certs/ca.pem".into()),
        ("TEMPORAL_API_KEY", "k".into()),
    ];
    let (code, _, errors) = code_of(dir, &system, &Vec::from_iter(list.split(' '))).await;
    assert_eq!((code, errors.as_str()), (Some(0), ""));

    let ca = std::fs::read_to_string(dir.join("certs/ca.pem")).expect("read");
    let profile = format!(
        "[profile.west]\naddress = '{address}'\nnamespace = 'orders'\n\
         tls.server_ca_cert_data = '''{ca}'''\n"
    );
    std::fs::write(dir.join("temporal.toml"), profile).expect("write");
    let also = format!("audit list --also {address}");
    let rejoin = format!("namespace rejoin --plan --also {address}");
    for (line, expected) in [
        ("namespace describe -o json", r#""name": "orders""#),
        (
            "namespace describe -n default",
            "Namespace default is not found",
        ),
        ("namespace failover --to east", "namespace orders is local"),
        ("namespace switchover --to east", "orders"),
        ("namespace update --clusters west", "orders"),
        ("replication repair --to east", "orders in east"),
        (also.as_str(), "RegisterNamespace"),
        (rejoin.as_str(), "both frontends of cluster west"),
        ("bench -n absent", "\"absent\" does not exist"),
        ("bench -w r1", "requires --standby-address"),
    ] {
        let (_, text) = run(dir, "CONFIG_FILE=temporal.toml PROFILE=west", line).await;
        assert!(text.contains(expected), "{line}: {text}");
    }
}

#[tokio::test]
async fn an_api_key_falls_back_to_plaintext_only_without_a_choice() {
    let folder = tempfile::tempdir().expect("folder");
    let (dir, port) = (folder.path(), port());
    let _server = Process::up(&dir.join("data"), port).await;
    for (variables, line, expected_code, warns) in [
        ("", "namespace list", 0, false),
        ("API_KEY=k", "namespace list", 0, true),
        ("API_KEY=k", "bench -n absent", 1, true),
        ("API_KEY=k", "namespace list --tls=false", 0, false),
        ("API_KEY=k TLS=false", "namespace list", 0, false),
        ("API_KEY=k", "namespace list --tls", 4, false),
        ("API_KEY=k", "bench --tls", 4, false),
        ("API_KEY=k TLS=true", "namespace list", 4, false),
        ("API_KEY=k TLS_SERVER_NAME=west", "namespace list", 4, false),
    ] {
        let (code, text) = run(
            dir,
            variables,
            &format!("{line} --address 127.0.0.1:{port}"),
        )
        .await;
        assert_eq!(
            (code, text.contains(WARNING)),
            (expected_code, warns),
            "{variables} {line}: {text}"
        );
    }
}

#[tokio::test]
async fn the_api_key_is_not_sent_to_a_port_that_only_closes_handshakes() {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("bind");
    let line = format!(
        "namespace list --address {}",
        listener.local_addr().expect("address")
    );
    let record = async {
        let (mut tls, _) = listener.accept().await.expect("accept");
        assert_eq!(tls.read_u8().await.expect("read"), 0x16, "a TLS handshake");
        drop(tls);
        let (mut plain, _) = listener.accept().await.expect("accept");
        let mut received = Vec::new();
        // The client closes or resets the connection when its timeout expires.
        let _ = plain.read_to_end(&mut received).await;
        received
    };
    let variables = format!("API_KEY={}", "k".repeat(4_000));
    let ((code, text), received) = tokio::join!(run(Path::new("."), &variables, &line), record);
    assert_eq!(code, 4, "{text}");
    // Headers are compressed, so the test checks the size.
    assert!(
        received.starts_with(b"PRI") && received.len() < 1_000,
        "{}",
        received.len()
    );
}

#[tokio::test]
async fn commands_fail_against_a_frozen_server() {
    let folder = tempfile::tempdir().expect("folder");
    let (dir, port) = (folder.path(), port());
    let (server, _) = Process::up(&dir.join("data"), port).await;
    wait_for_namespace(&[port]).await;
    server.freeze().await;
    let lines = [
        "namespace list",
        "dlq list --api-key k",
        "audit list --tls",
        "bench",
    ];
    let [a, b, c, d] = lines.map(|line| format!("{line} --address 127.0.0.1:{port}"));
    let results = tokio::join!(
        run(dir, "", &a),
        run(dir, "", &b),
        run(dir, "", &c),
        run(dir, "", &d)
    );
    for (code, text) in <[_; 4]>::from(results) {
        assert_eq!(code, 4, "{text}");
        assert!(
            text.contains(&format!(":{port} did not respond within")),
            "{text}"
        );
    }
}

#[tokio::test]
async fn a_command_fails_if_the_server_freezes_after_connecting() {
    let folder = tempfile::tempdir().expect("folder");
    let port = port();
    let (server, _) = Process::up(&folder.path().join("data"), port).await;
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("bind");
    let address = listener.local_addr().expect("address").to_string();
    let proxy = async {
        let (mut client, _) = listener.accept().await.expect("accept");
        let backend = tokio::net::TcpStream::connect(("127.0.0.1", port)).await;
        let mut backend = backend.expect("connect");
        let (mut requests, mut to_client) = client.split();
        let (mut responses, mut to_server) = backend.split();
        let forward = async {
            let mut buffer = vec![0; 1 << 16];
            while let Ok(length @ 1..) = requests.read(&mut buffer).await {
                // The first call that names the namespace follows the connection check.
                if buffer[..length].windows(6).any(|bytes| bytes == b"orders") {
                    server.freeze().await;
                }
                to_server.write_all(&buffer[..length]).await.expect("write");
            }
        };
        tokio::select! {
            () = forward => {}
            _ = tokio::io::copy(&mut responses, &mut to_client) => {}
        }
    };
    let mut command = isolated(env!("CARGO_BIN_EXE_meridian"));
    command.args([
        "namespace",
        "describe",
        "-n",
        "orders",
        "--address",
        &address,
    ]);
    let output = tokio::time::timeout(
        Duration::from_secs(120),
        command.kill_on_drop(true).output(),
    );
    let (output, ()) = tokio::join!(output, proxy);
    let output = output.expect("the command hangs").expect("run");
    let errors = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(4), "{errors}");
    assert!(
        errors.contains("cannot describe namespace orders"),
        "{errors}"
    );
    assert!(errors.contains("no response from the server"), "{errors}");
}
