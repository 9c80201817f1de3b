//! `meridian witness` accepts only the clusters that it is given, and honours revocations.

use std::path::Path;

use certs::{Leaf, Store, issue::issue, revoke};
use cluster_rpc::{ChannelOptions, Channels, Security};
use cluster_runtime::{Env, Settings};
use replication_witness::Witness;

use crate::process::{Process, port};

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
