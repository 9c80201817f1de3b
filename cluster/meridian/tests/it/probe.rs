//! The verdict names the process or database of either cluster that has stopped working.

use std::{
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, Instant},
};

use serde_json::Value;

use crate::{
    postgres::Postgres,
    process::{NAMESPACE, port, run},
    roles::Node,
};

/// The rules' own tests check the delays, in simulated time. These tests only print them.
const PATIENCE: Duration = Duration::from_secs(90);
const SERVICES: [&str; 4] = ["frontend", "history", "matching", "worker"];

/// One process for each service, and a database server.
struct Cluster {
    name: &'static str,
    address: String,
    nodes: Vec<Node>,
    postgres: Postgres,
}

impl Cluster {
    async fn start(
        name: &'static str,
        version: u32,
        dir: &Path,
        services: &[&'static str],
    ) -> Option<Self> {
        let postgres = Postgres::start()?;
        let (store, first) = (postgres.datastore(), port());
        let node = |service: &&'static str| {
            let grpc = if *service == "frontend" {
                first
            } else {
                port()
            };
            Node::new(service, dir, grpc, first, &store).in_cluster(name, version, first)
        };
        let mut nodes = Vec::from_iter(services.iter().map(node));
        succeed(&format!("schema setup --config {}", nodes[0].config)).await;
        nodes.iter_mut().for_each(Node::start);
        let address = format!("127.0.0.1:{first}");
        Some(Self {
            name,
            address,
            nodes,
            postgres,
        })
    }

    async fn wait_for_health(&self, text: &str) {
        let (begun, path) = (
            Instant::now(),
            format!("/health/active?namespace={NAMESPACE}"),
        );
        while !self.nodes[0].get(&path).await.contains(text) {
            assert!(begun.elapsed() < PATIENCE, "{path} does not say {text:?}");
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    }
}

async fn output(command: &str) -> (bool, String, String) {
    run(&Vec::from_iter(command.split(' '))).await
}

async fn succeed(command: &str) {
    let begun = Instant::now();
    while let (false, _, errors) = output(command).await {
        assert!(begun.elapsed() < PATIENCE, "{command}: {errors}");
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
}

async fn pair(dir: &Path, west: &[&'static str]) -> Option<[Cluster; 2]> {
    let west = Cluster::start("west", 1, dir, west).await?;
    let east = Cluster::start("east", 2, dir, &SERVICES).await?;
    for (here, there) in [(&west, &east), (&east, &west)] {
        let (here, there) = (&here.address, &there.address);
        succeed(&format!(
            "cluster upsert --address {here} --frontend-address {there}"
        ))
        .await;
    }
    let address = &west.address;
    succeed(&format!(
        "namespace register --address {address} -n {NAMESPACE} --clusters west,east"
    ))
    .await;
    Some([west, east])
}

async fn verdict(address: &str) -> Value {
    let command = format!("readiness --address {address} -n {NAMESPACE} -o json");
    let all = serde_json::from_str::<Value>(&output(&command).await.1);
    all.unwrap_or_default()[0].clone()
}

/// Waits until the verdict has one of the states, with all the words in its cause.
async fn observe(address: &str, what: &str, states: &[&str], words: &[&str]) -> Value {
    let begun = Instant::now();
    loop {
        let found = verdict(address).await;
        let cause = found["cause"].as_str().unwrap_or_default();
        if states.iter().any(|state| found["state"] == *state)
            && words.iter().all(|w| cause.contains(w))
        {
            eprintln!(
                "{:>5} ms  {what}: {} {cause}",
                begun.elapsed().as_millis(),
                found["state"]
            );
            return found;
        }
        assert!(
            begun.elapsed() < PATIENCE,
            "{what}: expected {states:?} with {words:?}, found {found:#}"
        );
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

async fn recover(clusters: &[Cluster; 2]) {
    for cluster in clusters {
        observe(&cluster.address, "recovery", &["ready"], &[]).await;
    }
    clusters[0].wait_for_health("200 OK").await;
}

/// Checks what the other cluster says about a fault, and that preflight and the health route agree.
async fn expect_fault(clusters: &[Cluster; 2], side: usize, part: &str, how: &str) {
    let (name, observer) = (clusters[side].name, &clusters[1 - side].address);
    let (state, cause) = match (side, part) {
        (0, "worker") => ("degraded", "worker host"),
        (_, "worker") => ("disconnected", "worker host"),
        (_, part) => (
            ["active_down", "standby_down"][side],
            match part {
                "frontend" => "",
                "database" => "commit",
                service => service,
            },
        ),
    };
    let found = observe(
        observer,
        &format!("{name} {part} {how}"),
        &[state],
        &[name, cause],
    )
    .await;
    // A switchover needs neither service of the active cluster.
    let is_ready = side == 0 && ["matching", "worker"].contains(&part);
    assert_eq!(found["is_ready"], is_ready, "{found:#}");

    let begun = Instant::now();
    let command = format!("preflight --address {observer} -n {NAMESPACE} --to east -o json");
    let report: Value = serde_json::from_str(&output(&command).await.1).unwrap();
    eprintln!("{:>5} ms  preflight", begun.elapsed().as_millis());
    assert_eq!(report["readiness"]["state"], state, "{report:#}");
    assert_eq!(report["verdict"], found["verdict"], "{report:#}");
    if (side, part) != (0, "frontend") {
        let expected = if state == "active_down" {
            "down: "
        } else {
            "200 OK"
        };
        clusters[0].wait_for_health(expected).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_stopped_or_frozen_service_and_database_is_named() {
    let dir = tempfile::tempdir().unwrap();
    let Some(mut clusters) = pair(dir.path(), &SERVICES).await else {
        return;
    };
    recover(&clusters).await;
    for side in 0..2 {
        for (index, service) in SERVICES.into_iter().enumerate() {
            clusters[side].nodes[index]
                .process
                .take()
                .unwrap()
                .kill()
                .await;
            expect_fault(&clusters, side, service, "stopped").await;
            clusters[side].nodes[index].start();
            recover(&clusters).await;

            let process = clusters[side].nodes[index].process.as_ref().unwrap();
            process.freeze().await;
            let first = verdict(&clusters[1 - side].address).await;
            assert_ne!(first["state"], "ready", "{service} has just frozen");
            expect_fault(&clusters, side, service, "frozen").await;
            process.thaw().await;
            recover(&clusters).await;
        }
        clusters[side].postgres.crash();
        expect_fault(&clusters, side, "database", "stopped").await;
        clusters[side].postgres.restart();
        recover(&clusters).await;

        clusters[side].postgres.signal("STOP");
        expect_fault(&clusters, side, "database", "frozen").await;
        let state = ["active_down", "standby_down"][side];
        observe(
            &clusters[side].address,
            "its own view",
            &[state],
            &["commit"],
        )
        .await;
        clusters[side].postgres.signal("CONT");
        recover(&clusters).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_idle_standby_that_cannot_write_histories_is_not_ready() {
    let dir = tempfile::tempdir().unwrap();
    let Some(clusters) = pair(dir.path(), &SERVICES).await else {
        return;
    };
    recover(&clusters).await;
    let mut session = clusters[1]
        .postgres
        .hold("LOCK TABLE history_node IN SHARE MODE");
    observe(
        &clusters[0].address,
        "a locked table",
        &["standby_down"],
        &["commit"],
    )
    .await;
    session.kill().unwrap();
    session.wait().unwrap();
    recover(&clusters).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rolling_restart_never_counts_as_down() {
    let dir = tempfile::tempdir().unwrap();
    let services = [&SERVICES[..], &SERVICES[1..]].concat();
    let Some(mut clusters) = pair(dir.path(), &services).await else {
        return;
    };
    recover(&clusters).await;
    let (observer, is_done) = (
        clusters[1].address.clone(),
        Arc::new(AtomicBool::new(false)),
    );
    let watching = tokio::spawn({
        let is_done = is_done.clone();
        async move {
            let mut seen = Vec::new();
            while !is_done.load(Ordering::Relaxed) {
                seen.push(verdict(&observer).await);
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
            seen
        }
    });
    for index in 1..services.len() {
        let node = &mut clusters[0].nodes[index];
        node.process.take().unwrap().interrupt().await;
        node.start();
        let begun = Instant::now();
        while !node.get("/health/ready").await.contains("200 OK") {
            assert!(begun.elapsed() < PATIENCE, "node {index} is not ready");
            assert!(node.process.as_mut().unwrap().running());
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        recover(&clusters).await;
    }
    is_done.store(true, Ordering::Relaxed);
    let seen = watching.await.unwrap();
    assert!(seen.iter().any(|found| found["state"] == "ready"));
    assert_eq!(
        seen.iter().find(|found| found["state"] == "active_down"),
        None
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_status_of_both_clusters_counts_the_shards_of_a_dead_history_host() {
    let dir = tempfile::tempdir().unwrap();
    let Some(mut clusters) = pair(dir.path(), &SERVICES).await else {
        return;
    };
    recover(&clusters).await;
    let row = async |cluster: &Cluster, pointer| {
        let address = &cluster.address;
        let command = format!("replication status --streams-only --address {address} -o json");
        let status: Value = serde_json::from_str(&output(&command).await.1).unwrap();
        status.pointer(pointer).cloned().unwrap_or_default()
    };
    let shards = row(&clusters[0], "/remotes/0/shards").await;
    clusters[0].nodes[1].process.take().unwrap().kill().await;
    for (cluster, pointer) in clusters.iter().zip(["/remotes/0", "/incoming/0/progress"]) {
        let row = row(cluster, pointer).await;
        assert_eq!(row["caught_up_shards"], 0, "{row:#}");
        assert_eq!([&row["shards"], &row["unreported_shards"]], [&shards; 2]);
    }
}
