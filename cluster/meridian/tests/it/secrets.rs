//! Secrets stay where they belong: a server that logs everything, and whose calls fail in many ways, tells none of them.

use std::{path::Path, time::Duration};

use serde_json::{Value, json};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
};

use crate::{
    postgres,
    process::{Process, code_of, port},
};

/// In every secret of this test.
const MARK: &str = "Qm4rkedS3cret";

/// A configuration with secrets wherever one can be.
fn configuration(dir: &Path, database: Value, frontend: u16, metrics: u16) -> Value {
    let file = |name: &str| dir.join(name).display().to_string();
    let service = |grpc: u16| json!({ "rpc": { "grpcPort": grpc, "membershipPort": port(), "bindOnIP": "127.0.0.1" } });
    json!({
        "log": { "level": "trace" },
        "persistence": { "defaultStore": "all", "datastores": { "all": { "sql": database } } },
        "global": {
            "membership": { "broadcastAddress": "127.0.0.1" },
            "metrics": { "prometheus": { "listenAddress": format!("127.0.0.1:{metrics}") } },
            "tls": { "remoteClusters": { "*": { "client": { "rootCaFiles": [file("certs/ca.pem")] } } } },
            "authorization": {
                "authorizer": "default",
                "claimMapper": "default",
                "jwtKeyProvider": { "keySourceURIs": [format!("file://{}", file("keys.json"))] },
                "remoteClusterAuth": { "tokenFile": file("token") },
            },
        },
        "services": {
            "frontend": service(frontend),
            "history": service(port()),
            "matching": service(port()),
            "worker": service(port()),
        },
    })
}

/// A connection, once somebody listens.
async fn connect(port: u16) -> TcpStream {
    let connected = async {
        loop {
            match TcpStream::connect(("127.0.0.1", port)).await {
                Ok(stream) => return stream,
                Err(_) => tokio::time::sleep(Duration::from_millis(50)).await,
            }
        }
    };
    let connected = tokio::time::timeout(Duration::from_secs(60), connected).await;
    connected.expect("the server starts")
}

#[tokio::test]
async fn no_secret_is_ever_told() {
    let folder = tempfile::tempdir().expect("folder");
    let dir = folder.path();
    let write = |name: &str, text: &str| std::fs::write(dir.join(name), text).expect("write");
    write("password", &format!("{MARK}-password"));
    write("token", &format!("{MARK}-cluster"));
    write("keys.json", r#"{ "keys": [] }"#);
    let certs = ["certs", "issue", "--dir", "certs", "--clusters", "west"];
    let (code, _, errors) = code_of(dir, &[], &certs).await;
    assert_eq!(code, Some(0), "{errors}");
    let (frontend, metrics, database) = (port(), port(), postgres::start().await);
    let mut datastore = match &database {
        Some(postgres) => postgres::datastore(postgres),
        None => json!({ "pluginName": "sqlite", "databaseName": dir.join("x.db") }),
    };
    datastore["passwordFile"] = json!(dir.join("password"));
    let good = configuration(dir, datastore, frontend, metrics);
    let but = |change: &dyn Fn(&mut Value)| {
        let mut config = good.clone();
        change(&mut config["persistence"]["datastores"]["all"]["sql"]);
        config.to_string()
    };
    write("good.yaml", &good.to_string());
    write(
        "away.yaml",
        &but(&|sql| {
            sql["pluginName"] = json!("postgres12");
            sql["connectAddr"] = json!("127.0.0.1:1");
        }),
    );
    write("both.yaml", &but(&|sql| sql["password"] = json!(MARK)));
    write("type.yaml", &but(&|sql| sql["password"] = json!([MARK])));
    let mut with_key = good.clone();
    with_key["global"]["tls"]["frontend"] =
        json!({ "server": { "certFile": "certs/ca.pem", "keyData": format!("{MARK}AAA") } });
    write("key.yaml", &with_key.to_string());

    let mut told = String::new();
    let mut tell = |(code, output, errors): (Option<i32>, String, String), is_good| {
        assert_eq!(code == Some(0), is_good, "{output}{errors}");
        told += &format!("{output}{errors}");
    };
    for (file, is_good) in [
        ("good", true),
        ("away", true),
        ("type", false),
        ("key", false),
    ] {
        let file = format!("{file}.yaml");
        let checked = code_of(dir, &[], &["server", "--config", &file, "--check"]).await;
        tell(checked, is_good);
    }
    let away = ["server", "--config", "away.yaml"];
    tell(code_of(dir, &[], &away).await, false);
    if database.is_some() {
        let both = ["server", "--config", "both.yaml"];
        tell(code_of(dir, &[], &both).await, false);
        let setup = ["schema", "setup", "--config", "good.yaml"];
        tell(code_of(dir, &[], &setup).await, true);
    }

    let server = Process::start_in(dir, &[], &["server", "--config", "good.yaml"]);
    drop(connect(frontend).await);
    let address = format!("127.0.0.1:{frontend}");
    let key = format!("{MARK}.e30.{MARK}");
    for command in [
        &["namespace", "list"][..],
        &["cluster", "upsert", "--frontend-address", "localhost:1"],
        &["dlq", "list"],
        &["audit", "list"],
    ] {
        let arguments = [command, &["--address", &address, "--api-key", &key]].concat();
        let refused = code_of(dir, &[], &arguments).await;
        assert!(refused.2.contains("Request unauthorized."), "{refused:?}");
        tell(refused, false);
    }
    let mut scraped = String::new();
    let mut stream = connect(metrics).await;
    let request = b"GET /metrics HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n";
    stream.write_all(request).await.expect("ask");
    stream.read_to_string(&mut scraped).await.expect("read");
    assert!(scraped.contains("service_errors_unauthorized"), "{scraped}");
    let (_, log) = server.interrupt().await;
    assert!(log.contains("TRACE"), "everything is logged");
    told += &scraped;
    told += &log;
    let lines: Vec<_> = told.lines().filter(|line| line.contains(MARK)).collect();
    assert!(lines.is_empty(), "{lines:#?}");
}
