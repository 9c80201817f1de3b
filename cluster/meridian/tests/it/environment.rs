//! What a server process takes from its environment: proxies and a memory budget.

use std::{path::Path, sync::Arc, time::Duration};

use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpStream},
};

use crate::process::{Process, code_of, port};

/// Starts a proxy that rejects everything. Returns its variables and the request lines it received.
async fn proxy() -> ([(&'static str, String); 4], Arc<Mutex<Vec<String>>>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://ann:secret@{}", listener.local_addr().unwrap());
    let requests = Arc::new(Mutex::new(Vec::new()));
    let received = requests.clone();
    tokio::spawn(async move {
        loop {
            let (mut socket, _) = listener.accept().await.unwrap();
            let mut head = String::new();
            while !head.ends_with("\r\n\r\n") {
                head.push(socket.read_u8().await.unwrap().into());
            }
            received
                .lock()
                .push(head.lines().next().unwrap().to_owned());
            socket
                .write_all(b"HTTP/1.1 403 Forbidden\r\n\r\n")
                .await
                .unwrap();
        }
    });
    let variables = [
        ("HTTP_PROXY", url.clone()),
        ("HTTPS_PROXY", url),
        ("NO_PROXY", String::new()),
        ("no_proxy", String::new()),
    ];
    (variables, requests)
}

/// Starts a server with this `global` section. Returns it and its address once it listens.
async fn server(dir: &Path, global: Value, variables: &[(&str, String)]) -> (Process, String) {
    let frontend = port();
    let config = json!({
        "log": { "format": "json" },
        "persistence": { "datastores": { "default": { "sql": { "pluginName": "sqlite", "databaseName": "x.db" } } } },
        "global": global,
        "services": { "frontend": { "rpc": { "grpcPort": frontend } } },
    });
    std::fs::write(dir.join("node.yaml"), config.to_string()).unwrap();
    let mut process = Process::start_in(dir, variables, &["server", "--config", "node.yaml"]);
    let address = format!("127.0.0.1:{frontend}");
    while TcpStream::connect(&address).await.is_err() {
        assert!(process.running(), "{}", process.kill().await);
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    (process, address)
}

#[tokio::test]
async fn key_sets_use_the_proxy_and_no_password_is_logged() {
    let (folder, (variables, requests)) = (tempfile::tempdir().unwrap(), proxy().await);
    let sources = [
        "http://bob:secret@id.test/keys",
        "https://bob:secret@id.test/keys",
    ];
    let global = json!({ "authorization": {
        "authorizer": "default",
        "claimMapper": "default",
        "jwtKeyProvider": { "keySourceURIs": sources },
    } });
    let log = server(folder.path(), global, &variables)
        .await
        .0
        .kill()
        .await;
    let expected = [
        "GET http://id.test/keys HTTP/1.1",
        "CONNECT id.test:443 HTTP/1.1",
    ];
    assert_eq!(*requests.lock(), expected);
    assert!(
        log.contains("https://id.test/keys") && !log.contains("secret"),
        "{log}"
    );
}

#[tokio::test]
async fn remote_clusters_use_the_proxy_only_if_configured() {
    for is_enabled in [true, false] {
        let (folder, (variables, requests)) = (tempfile::tempdir().unwrap(), proxy().await);
        let global = json!({ "proxyRemoteClusters": is_enabled });
        let (process, address) = server(folder.path(), global, &variables).await;
        // The unspecified address is not exempt from proxies, and a direct connection to it
        // reaches this listener on loopback, which closes it.
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let remote = format!("0.0.0.0:{}", listener.local_addr().unwrap().port());
        tokio::spawn(async move { while listener.accept().await.is_ok() {} });
        let upsert = [
            "cluster",
            "upsert",
            "--address",
            &address,
            "--frontend-address",
            &remote,
        ];
        let mut errors = String::new();
        for _ in 0..100 {
            errors = code_of(folder.path(), &[], &upsert).await.2;
            // Until the server is ready, it rejects the call without connecting.
            if errors.contains(&remote) {
                break;
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        assert!(errors.contains(&remote), "{errors}");
        let expected = is_enabled.then(|| format!("CONNECT {remote} HTTP/1.1"));
        assert_eq!(requests.lock().first().cloned(), expected, "{errors}");
        process.kill().await;
    }
}

#[tokio::test]
async fn the_configured_memory_budget_is_logged_with_its_sizes() {
    let folder = tempfile::tempdir().unwrap();
    let global = json!({ "memoryBudgetMiB": 512 });
    let log = server(folder.path(), global, &[]).await.0.kill().await;
    for field in [
        r#""budget_mib":512"#,
        r#""run_cache_mib":64"#,
        r#""held_per_port_mib":64"#,
    ] {
        assert!(log.contains(field), "{field}: {log}");
    }
}
