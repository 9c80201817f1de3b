//! How clients follow a failover: forwarded calls, the health route and the webhook.

use std::{collections::BTreeMap, time::Duration};

use cluster_runtime::network::Listening;
use ring::hmac;
use scenarios_sim::test_env::{link, listen_on_free_port, simulate};
use tokio::{
    io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader},
    net::TcpStream,
};

use super::*;
use crate::{
    cluster::{BEING_SERVED, pair, restart_with_worker, start_request, stop, within},
    monitoring::get,
};

#[tokio::test]
async fn a_forwarded_call_ends_when_its_cluster_stops_being_active() {
    simulate();
    let (west, east) = pair(|_| {}).await;
    // West holds the call, and never learns of the failover.
    west.hold(true).await;
    let mut client = east.workflows();
    let call = client.start_workflow_execution(within(start_request("a"), 25_000));
    let (result, ()) = tokio::join!(call, async {
        west.wait_until_more(BEING_SERVED, 0.0).await;
        east.fail_over_to("east").await;
    });
    let error = result.unwrap_err();
    assert_eq!(error.code(), tonic::Code::Unavailable);
    assert!(error.message().contains("no longer active"), "{error}");
    stop([west, east]).await;
}

#[tokio::test]
async fn forwarding_replaces_a_connection_that_was_lost_silently() {
    simulate();
    let (west, east) = pair(|_| {}).await;
    let link = link(west.address.parse().unwrap());
    east.connect_at(link.address.to_string()).await;
    let start = async |id| {
        let request = within(start_request(id), 4_000);
        east.workflows().start_workflow_execution(request).await
    };
    start("a").await.unwrap();
    link.lose_connections();
    assert_eq!(
        start("b").await.unwrap_err().code(),
        tonic::Code::Unavailable
    );
    start("b").await.unwrap();
    stop([west, east]).await;
}

#[tokio::test]
async fn only_the_active_cluster_is_healthy_for_a_namespace() {
    let (west, east) = pair(|config| config.metrics = Some(([127, 0, 0, 1], 0).into())).await;
    let statuses = async |query: &str| {
        let mut statuses = Vec::new();
        for cluster in [&west, &east] {
            let socket = TcpStream::connect(cluster.node.metrics_address().unwrap())
                .await
                .unwrap();
            let response = get(socket, &format!("/health/active{query}")).await;
            statuses.push(response.split(' ').nth(1).unwrap().to_owned());
        }
        statuses
    };
    assert_eq!(statuses("?namespace=orders").await, ["200", "503"]);
    assert_eq!(statuses("?namespace=other").await, ["404", "404"]);
    assert_eq!(statuses("").await, ["400", "400"]);
    east.fail_over_to("east").await;
    west.pull(&east).await;
    assert_eq!(statuses("?namespace=%6Frders").await, ["503", "200"]);
    assert_eq!(
        statuses("?namespace=orders&allow=standby").await,
        ["200", "200"]
    );
    assert_eq!(
        statuses("?namespace=orders&allow=all").await,
        ["400", "400"]
    );
    stop([west, east]).await;
}

#[tokio::test]
async fn a_standby_is_healthy_while_it_reaches_the_active_cluster() {
    let (west, east) = pair(|config| config.metrics = Some(([127, 0, 0, 1], 0).into())).await;
    let address = east.node.metrics_address().unwrap();
    let wait_for = async |status: &str, body: &str| {
        crate::cluster::until(body, async || {
            let socket = TcpStream::connect(address).await.unwrap();
            let response = get(socket, "/health/active?namespace=orders&allow=standby").await;
            response.split(' ').nth(1) == Some(status) && response.trim_end().ends_with(body)
        })
        .await;
    };
    wait_for("200", "forwarding").await;
    stop([west]).await;
    wait_for("200", "standby").await;
    wait_for("503", "no working active cluster").await;
    stop([east]).await;
}

/// Accepts one request, verifies its signature, and returns its body.
pub(super) async fn receive(listener: &dyn Listening, status: u16) -> Value {
    let accepted = tokio::time::timeout(Duration::from_secs(30), listener.accept()).await;
    let mut lines = BufReader::new(accepted.unwrap().unwrap().0).lines();
    let mut headers = BTreeMap::new();
    while let Some(line) = lines
        .next_line()
        .await
        .unwrap()
        .filter(|line| !line.is_empty())
    {
        headers.extend(
            line.split_once(": ")
                .map(|(k, v)| (k.to_owned(), v.to_owned())),
        );
    }
    let (mut socket, mut body) = (
        lines.into_inner(),
        vec![0; headers["content-length"].parse().unwrap()],
    );
    socket.read_exact(&mut body).await.unwrap();
    let signed = [headers["meridian-timestamp"].as_bytes(), b".", &body].concat();
    let tag = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, b"sesame"), &signed);
    let digits: Vec<_> = tag
        .as_ref()
        .iter()
        .map(|byte| format!("{byte:02x}"))
        .collect();
    assert_eq!(
        headers["meridian-signature"],
        format!("sha256={}", digits.concat())
    );
    let response = format!("HTTP/1.1 {status} Status\r\nContent-Length: 0\r\n\r\n");
    socket.write_all(response.as_bytes()).await.unwrap();
    socket.flush().await.unwrap();
    serde_json::from_slice(&body).unwrap()
}

#[tokio::test]
async fn the_webhook_is_signed_and_retried_and_survives_a_restart() {
    simulate();
    let (folder, listener) = (tempfile::tempdir().unwrap(), listen_on_free_port().await);
    let secret = folder.path().join("secret");
    std::fs::write(&secret, "sesame\n").unwrap();
    let url = format!("'http://{}/failover'", listener.address().unwrap());
    let values = [
        ("worker.failoverWebhookUrl", url.as_str()),
        ("worker.failoverWebhookSecretFile", secret.to_str().unwrap()),
    ];
    let (west, east) = pair(|_| {}).await;
    west.fail_over_to("east").await;
    east.pull(&west).await;
    let east = restart_with_worker(east, |c| c.dynamic = settings(folder.path(), &values)).await;
    let first = receive(&*listener, 500).await;
    assert_eq!(
        [&first["namespace"], &first["active_cluster"]],
        ["orders", "east"]
    );
    assert_eq!(first["failover_version"], 2);
    assert_eq!(receive(&*listener, 200).await, first);

    east.fail_over_to("west").await;
    east.fail_over_to("east").await;
    let version = &expect(&east, 0, "namespace describe").await["failover_version"];
    assert_eq!(&receive(&*listener, 200).await["failover_version"], version);
    stop([west, east]).await;
}
