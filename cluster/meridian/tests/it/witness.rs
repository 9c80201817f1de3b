//! `meridian witness` accepts only the clusters that it is given, and honours revocations.

use std::path::Path;

use certs::{Leaf, Store, issue::issue, revoke};
use cluster_rpc::{ChannelOptions, Channels, Security};
use cluster_runtime::{Env, Settings};
use replication_witness::Witness;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
};

use crate::process::{Process, port, run};

/// Reads the witness on a new connection, with the certificate of `holder`.
async fn read(dir: &Path, holder: &str, address: &str) -> Result<(), String> {
    let source = issue(dir, &Leaf::new(holder)).unwrap().mutual();
    let security = Security::Tls {
        tls: Store::open(source).await.unwrap().client(),
        server_name: None,
    };
    let options = ChannelOptions::between_clusters();
    let channels = Channels::new(Env::system().network, security, options);
    let witness = Witness::new(Settings::new(), channels, address.to_owned());
    let read = witness.snapshot().await;
    read.map(drop).map_err(|error| error.to_string())
}

async fn until(what: &str, holds: impl AsyncFn() -> bool) {
    let waiting = async {
        while !holds().await {
            tokio::time::sleep(std::time::Duration::from_millis(100)).await;
        }
    };
    let waited = tokio::time::timeout(std::time::Duration::from_secs(60), waiting);
    waited.await.expect(what);
}

#[tokio::test]
async fn a_witness_serves_only_its_clusters_until_they_are_revoked() {
    let folder = tempfile::tempdir().unwrap();
    let dir = folder.path();
    issue(dir, &Leaf::new("witness")).unwrap();
    revoke::ensure_list(dir).unwrap();
    let address = format!("127.0.0.1:{}", port());
    let line = format!(
        "witness --listen {address} --tls-cert witness.pem --tls-key witness.key \
         --tls-client-ca ca.pem --tls-crl ca.crl --allow west,east"
    );
    let witness = Process::start_in(dir, &[], &Vec::from_iter(line.split(' ')));
    let is_served = async |holder| read(dir, holder, &address).await.is_ok();
    until("west is served", async || is_served("west").await).await;

    for other in ["witness", "operator"] {
        let refusal = read(dir, other, &address).await.unwrap_err();
        assert!(refusal.contains("--allow"), "{refusal}");
    }
    revoke::revoke(dir, "west").unwrap();
    until("west is rejected", async || !is_served("west").await).await;
    assert!(is_served("east").await);
    witness.kill().await;
}

#[tokio::test]
async fn a_cluster_reports_the_certificate_of_its_witness_until_it_is_renewed() {
    let folder = tempfile::tempdir().unwrap();
    let dir = folder.path();
    let now = std::time::SystemTime::now();
    let two_days = std::time::Duration::from_secs(2 * 86_400);
    issue(dir, &Leaf::new("west")).unwrap();
    issue(
        dir,
        &Leaf::new("witness").valid(now - two_days, now + two_days),
    )
    .unwrap();
    let address = format!("127.0.0.1:{}", port());
    let line = format!(
        "witness --listen {address} --tls-cert witness.pem --tls-key witness.key --tls-client-ca ca.pem"
    );
    let witness = Process::start_in(dir, &[], &Vec::from_iter(line.split(' ')));
    let [grpc, gossip, metrics] = [port(), port(), port()];
    let configuration = format!(
        "
persistence:
  numHistoryShards: 1
  datastores: {{ default: {{ sql: {{ pluginName: sqlite, databaseName: west.db }} }} }}
global:
  metrics: {{ prometheus: {{ listenAddress: '127.0.0.1:{metrics}' }} }}
  tls:
    remoteClusters:
      127.0.0.1:
        server: {{ certFile: west.pem, keyFile: west.key }}
        client: {{ rootCaFiles: [ca.pem] }}
services:
  frontend: {{ rpc: {{ grpcPort: {grpc}, membershipPort: {gossip}, bindOnIP: 127.0.0.1 }} }}
dynamicConfigClient: {{ filepath: settings.yaml }}
clusterMetadata:
  currentClusterName: west
  clusterInformation:
    west: {{ enabled: true, initialFailoverVersion: 1, rpcAddress: '127.0.0.1:{grpc}' }}
"
    );
    std::fs::write(dir.join("west.yaml"), configuration).unwrap();
    let settings = format!("system.witnessAddress: [{{ value: '{address}' }}]");
    std::fs::write(dir.join("settings.yaml"), settings).unwrap();
    let west = Process::start_in(dir, &[], &["server", "--config", "west.yaml"]);

    let frontend = format!("127.0.0.1:{grpc}");
    let status = async || run(&["status", "--address", &frontend]).await.1;
    let warning = format!("(the witness at {address}) expires in");
    until("the status warns", async || {
        status().await.contains(&warning)
    })
    .await;
    let label = format!("member=\"{address}\"");
    until("the gauge has it", async || {
        scrape(metrics).await.contains(&label)
    })
    .await;

    issue(dir, &Leaf::new("witness").renewed()).unwrap();
    until("the warning ends", async || {
        let shown = status().await;
        shown.contains("west (here)") && !shown.contains(&warning)
    })
    .await;
    west.kill().await;
    witness.kill().await;
}

async fn scrape(port: u16) -> String {
    let mut socket = TcpStream::connect(("127.0.0.1", port)).await.unwrap();
    socket
        .write_all(b"GET /metrics HTTP/1.0\r\n\r\n")
        .await
        .unwrap();
    let mut response = String::new();
    socket.read_to_string(&mut response).await.unwrap();
    response
}
