//! What a server process takes from its environment: proxies, a memory budget, and the
//! variables and health checks of a container.

use std::{path::Path, sync::Arc, time::Duration};

use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpStream},
};
use tonic::transport::{Server, server::TcpIncoming};

use crate::process::{Process, code_of, isolated, port};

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

/// Runs the binary under the name that starts the line. Returns its exit code and all its output.
async fn health_check(line: &str, address: &str) -> (i32, String) {
    let (program, arguments) = line.split_once(' ').unwrap();
    let variable = match program {
        "tctl" => "TEMPORAL_CLI_ADDRESS",
        _ => "TEMPORAL_ADDRESS",
    };
    let mut command = isolated(env!("CARGO_BIN_EXE_meridian"));
    command.arg0(program).args(arguments.split(' '));
    let output = command.env(variable, address).output().await.unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat());
    (output.status.code().unwrap(), text.unwrap())
}

#[tokio::test]
async fn the_health_checks_of_compose_files_work_over_ipv6() {
    if TcpListener::bind("[::1]:0").await.is_err() {
        return xtask_features::skip("IPv6 on loopback");
    }
    let (folder, port) = (tempfile::tempdir().unwrap(), port());
    let variables = [
        ("DBNAME", "x.db".to_owned()),
        ("BIND_ON_IP", "[::1]".to_owned()),
        ("PROMETHEUS_ENDPOINT", "::1:0".to_owned()),
        ("FRONTEND_GRPC_PORT", port.to_string()),
        ("FRONTEND_HTTP_PORT", "0".to_owned()),
    ];
    let mut process = Process::start_in(folder.path(), &variables, &["server", "--from-env"]);
    let address = format!("[::1]:{port}");
    let deadline = tokio::time::Instant::now() + Duration::from_secs(60);
    while let (1.., text) = health_check("tctl workflow list", &address).await {
        assert!(process.running(), "{}", process.kill().await);
        assert!(tokio::time::Instant::now() < deadline, "{text}");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    let checks = [
        ("/usr/bin/temporal operator cluster health", 0, "SERVING"),
        (&format!("tctl --ad {address} cl h"), 0, "SERVING"),
        (&format!("nc -zv -w 9 ::1 {port}"), 0, "is open"),
        ("temporal operator cluster system", 0, "OK"),
        ("temporal operator cluster describe", 0, "OK"),
        ("temporal operator namespace list", 0, "OK"),
        ("temporal operator search-attribute list", 0, "OK"),
        ("temporal workflow list -n default --limit 1", 0, "OK"),
        ("tctl --ns default namespace describe", 0, "OK"),
        ("temporal operator namespace describe absent", 1, "absent"),
        ("tctl --ns absent workflow list", 1, "absent"),
        ("temporal operator namespace create a", 1, "admin-tools"),
        ("temporal workflow start --type a", 64, "admin-tools"),
        (&format!("nc ::1 {port}"), 64, "-z"),
    ];
    for (line, expected, part) in checks {
        let (code, text) = health_check(line, &address).await;
        assert!(
            code == expected && text.contains(part),
            "{line}: {code} {text}"
        );
    }
    process.kill().await;
    for (line, ..) in &checks[..3] {
        assert_eq!(health_check(line, &address).await.0, 1, "{line}");
    }
}

#[tokio::test]
async fn a_frontend_that_is_live_but_not_ready_is_unhealthy() {
    let (reporter, service) = tonic_health::server::health_reporter();
    let name = "temporal.api.workflowservice.v1.WorkflowService";
    reporter
        .set_service_status(name, tonic_health::ServingStatus::NotServing)
        .await;
    let incoming = TcpIncoming::bind(([127, 0, 0, 1], 0).into()).unwrap();
    let address = incoming.local_addr().unwrap().to_string();
    tokio::spawn(
        Server::builder()
            .add_service(service)
            .serve_with_incoming(incoming),
    );
    let (code, text) = health_check("temporal operator cluster health", &address).await;
    assert!(code == 1 && text.contains("not ready"), "{code} {text}");
}
