//! The port of metrics and health, as monitoring sees it.

use std::{
    net::SocketAddr,
    time::{Duration, SystemTime},
};

use certs::{
    Leaf, Protocols, Source, Store,
    issue::{Issued, issue},
};
use cluster_server::{Node, NodeStore, Role, config::TlsServer};
use proto_replication::meridian::replication::v1::GetReplicationStatusRequest;
use proto_services::{
    WARNING_HEADER,
    meridian::replication::v1::replication_extension_service_client::ReplicationExtensionServiceClient,
};
use scenarios_sim::test_env::env;
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt},
    net::TcpStream,
};
use tokio_rustls::TlsConnector;

use crate::cluster::{configuration_on, start, stop};

const DAY: Duration = Duration::from_secs(86_400);

pub async fn get(mut socket: impl AsyncRead + AsyncWrite + Unpin, path: &str) -> String {
    let request = format!("GET {path} HTTP/1.1\r\nHost: monitored\r\nConnection: close\r\n\r\n");
    let mut answer = Vec::new();
    // Whoever is refused may learn it while writing or reading.
    let _ = socket.write_all(request.as_bytes()).await;
    let _ = socket.flush().await;
    let _ = socket.read_to_end(&mut answer).await;
    String::from_utf8(answer).unwrap()
}

/// Asks with this certificate.
async fn get_secured(at: SocketAddr, own: Source, path: &str) -> String {
    let own = Source {
        protocols: Protocols::Web,
        ..own
    };
    let tls = Store::open(own).await.unwrap().client().config().unwrap();
    let socket = TcpStream::connect(at).await.unwrap();
    let connected = TlsConnector::from(tls).connect("localhost".try_into().unwrap(), socket);
    match connected.await {
        Ok(socket) => get(socket, path).await,
        Err(_) => String::new(),
    }
}

fn until(dir: &std::path::Path, days: u32) -> Issued {
    let now = SystemTime::now();
    let leaf = Leaf::new("west")
        .valid(now - DAY, now + DAY * days)
        .renewed();
    issue(dir, &leaf).unwrap()
}

#[tokio::test]
async fn monitoring_needs_its_certificate_and_is_told_of_those_that_end() {
    let dir = tempfile::tempdir().unwrap();
    let issued = until(dir.path(), 3);
    let west = start("west", |config| {
        config.metrics = Some(([127, 0, 0, 1], 0).into());
        config.tls.refresh = Some(Duration::from_millis(50));
        config.tls.metrics = Some(TlsServer {
            cert_file: issued.certificate.clone(),
            key_file: issued.key.clone(),
            client_ca_files: vec![issued.ca.clone()],
            require_client_auth: true,
            ..Default::default()
        });
    })
    .await;
    let at = west.node.metrics_address().unwrap();
    let own = || issued.mutual();
    let metrics = get_secured(at, own(), "/metrics").await;
    assert!(
        metrics.contains("meridian_certificate_seconds_left{"),
        "{metrics}"
    );
    let nobody = Source {
        identity: None,
        ..own()
    };
    assert_eq!(get_secured(at, nobody, "/metrics").await, "");
    let plain = get(TcpStream::connect(at).await.unwrap(), "/metrics").await;
    assert!(!plain.contains("200 OK"), "{plain}");

    let ready = get_secured(at, own(), "/health/ready").await;
    let file = issued.certificate.display().to_string();
    assert!(
        ready.starts_with("HTTP/1.1 200") && ready.contains("ready\n"),
        "{ready}"
    );
    assert!(ready.contains(&format!("certificate {file} (")), "{ready}");
    let mut status = ReplicationExtensionServiceClient::new(west.channel.clone());
    let mut warned = async || {
        let status = status.get_replication_status(GetReplicationStatusRequest::default());
        let status = status.await.unwrap();
        let warning = status.metadata().get(WARNING_HEADER);
        warning.map(|line| line.to_str().unwrap().to_owned())
    };
    let warning = warned().await.unwrap();
    assert!(
        warning.contains(&file) && warning.contains(" expires 20"),
        "{warning}"
    );

    // It is replaced while the server runs.
    until(dir.path(), 300);
    while warned().await.is_some() {
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    let ready = get_secured(at, own(), "/health/ready").await;
    assert!(!ready.contains("certificate"), "{ready}");
    stop([west]).await;
}

#[tokio::test]
async fn the_expiry_metric_reports_the_first_certificate_of_a_chain_to_expire() {
    let dir = tempfile::tempdir().unwrap();
    let issued = until(dir.path(), 2);
    let chain = [&issued.certificate, &issued.ca].map(|file| std::fs::read(file).unwrap());
    std::fs::write(&issued.certificate, chain.concat()).unwrap();
    let west = start("west", |config| {
        config.metrics = Some(([127, 0, 0, 1], 0).into());
        // The metric does not depend on reloading.
        config.tls.refresh = Some(Duration::ZERO);
        config.tls.metrics = Some(TlsServer {
            cert_file: issued.certificate.clone(),
            key_file: issued.key.clone(),
            ..Default::default()
        });
    })
    .await;
    let metrics = get_secured(
        west.node.metrics_address().unwrap(),
        issued.mutual(),
        "/metrics",
    )
    .await;
    let line = metrics
        .lines()
        .find(|line| line.starts_with("meridian_certificate_seconds_left{"));
    let seconds: u64 = line.unwrap().rsplit(' ').next().unwrap().parse().unwrap();
    assert_eq!(seconds.div_ceil(DAY.as_secs()), 2);
    stop([west]).await;
}

#[tokio::test]
async fn a_scrape_reads_the_counters_of_the_write_ahead_log() {
    let dir = tempfile::tempdir().unwrap();
    let mut config = configuration_on("west", dir.path().join("db").to_str().unwrap());
    config.metrics = Some(([127, 0, 0, 1], 0).into());
    let node = Node::start(env(), NodeStore::Configured, config, &Role::ALL.into())
        .await
        .unwrap();
    let has_syncs = |text: String| {
        let line = text
            .lines()
            .find(|line| line.starts_with("meridian_store_fsyncs_total"));
        !line.unwrap().ends_with(" 0")
    };
    assert!(!has_syncs(node.metrics().text()));
    let socket = TcpStream::connect(node.metrics_address().unwrap()).await;
    assert!(has_syncs(get(socket.unwrap(), "/metrics").await));
    node.stop().await.unwrap();
}
