//! The verdict names the process or database of either cluster that has stopped working.

use std::{
    net::SocketAddr,
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, Instant},
};

use scenarios_launcher::{Cluster, ClusterPlan, Postgres, config::SERVICES};
use serde_json::{Value, json};
use sqlx::{Connection, PgConnection};

use crate::{
    postgres,
    process::{NAMESPACE, READY, meridian, run},
};

/// The rules' own tests check the delays, in simulated time. These tests only print them.
const PATIENCE: Duration = Duration::from_secs(90);

async fn wait_for_health(cluster: &Cluster, text: &str) {
    let begun = Instant::now();
    let path = format!("/health/active?namespace={NAMESPACE}");
    while !cluster.get(0, &path).await.contains(text) {
        assert!(begun.elapsed() < PATIENCE, "{path} does not say {text:?}");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

async fn output(command: &str) -> (bool, String, String) {
    run(&Vec::from_iter(command.split(' '))).await
}

/// Starts two connected clusters. Each has its own database server, and one service on each host.
async fn pair(dir: &Path, west_hosts: &[&str]) -> Option<([Postgres; 2], [Cluster; 2])> {
    let databases = [postgres::start().await?, postgres::start().await?];
    let start = async |side: usize, name: &str, hosts: &[&str]| {
        let plan = ClusterPlan {
            shards: 32,
            store: Some(postgres::datastore(&databases[side])),
            hosts,
            overrides: json!({ "log": { "level": "warn" } }),
            ..ClusterPlan::new(name, side + 1)
        };
        let mut cluster = Cluster::create(meridian(), dir, plan).unwrap();
        cluster.run_schema("setup").await.unwrap();
        cluster.start().unwrap();
        cluster
    };
    let west = start(0, "west", west_hosts).await;
    let east = start(1, "east", &SERVICES).await;
    west.connect(&east).await.unwrap();
    let register = format!("namespace register -n {NAMESPACE} --clusters west,east");
    west.retry_cli(&register).await.unwrap();
    Some((databases, [west, east]))
}

async fn verdict(address: SocketAddr) -> Value {
    let command = format!("readiness --address {address} -n {NAMESPACE} -o json");
    let all = serde_json::from_str::<Value>(&output(&command).await.1);
    all.unwrap_or_default()[0].clone()
}

/// Waits until the verdict has one of the states, with all the words in its cause.
async fn observe(address: SocketAddr, what: &str, states: &[&str], words: &[&str]) -> Value {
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
        observe(cluster.address(), "recovery", &["ready"], &[]).await;
    }
    wait_for_health(&clusters[0], "200 OK").await;
}

/// Checks what the other cluster says about a fault, and that preflight and the health route agree.
async fn expect_fault(clusters: &[Cluster; 2], side: usize, part: &str, how: &str) {
    let name = clusters[side].name.as_str();
    let observer = clusters[1 - side].address();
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
        wait_for_health(&clusters[0], expected).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn each_stopped_or_frozen_service_and_database_is_named() {
    let dir = tempfile::tempdir().unwrap();
    let Some((mut databases, mut clusters)) = pair(dir.path(), &SERVICES).await else {
        return;
    };
    recover(&clusters).await;
    for side in 0..2 {
        for (index, service) in SERVICES.into_iter().enumerate() {
            clusters[side].hosts[index].kill().await;
            expect_fault(&clusters, side, service, "stopped").await;
            clusters[side].hosts[index].start().unwrap();
            recover(&clusters).await;

            let host = &clusters[side].hosts[index];
            host.freeze().await.unwrap();
            let first = verdict(clusters[1 - side].address()).await;
            assert_ne!(first["state"], "ready", "{service} has just frozen");
            expect_fault(&clusters, side, service, "frozen").await;
            host.thaw().unwrap();
            recover(&clusters).await;
        }
        databases[side].crash().await.unwrap();
        expect_fault(&clusters, side, "database", "stopped").await;
        databases[side].start().await.unwrap();
        recover(&clusters).await;

        databases[side].signal("STOP").unwrap();
        expect_fault(&clusters, side, "database", "frozen").await;
        let state = ["active_down", "standby_down"][side];
        observe(
            clusters[side].address(),
            "its own view",
            &[state],
            &["commit"],
        )
        .await;
        databases[side].signal("CONT").unwrap();
        recover(&clusters).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn an_idle_standby_that_cannot_write_histories_is_not_ready() {
    let dir = tempfile::tempdir().unwrap();
    let Some((databases, clusters)) = pair(dir.path(), &SERVICES).await else {
        return;
    };
    recover(&clusters).await;
    let url = databases[1].url("meridian");
    let mut session = PgConnection::connect(&url).await.unwrap();
    let lock = sqlx::raw_sql("BEGIN; LOCK TABLE history_node IN SHARE MODE");
    lock.execute(&mut session).await.unwrap();
    observe(
        clusters[0].address(),
        "a locked table",
        &["standby_down"],
        &["commit"],
    )
    .await;
    session.close().await.unwrap();
    recover(&clusters).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_rolling_restart_never_counts_as_down() {
    let dir = tempfile::tempdir().unwrap();
    let services = [&SERVICES[..], &SERVICES[1..]].concat();
    let Some((_databases, mut clusters)) = pair(dir.path(), &services).await else {
        return;
    };
    recover(&clusters).await;
    let (observer, is_done) = (clusters[1].address(), Arc::new(AtomicBool::new(false)));
    let watching = tokio::spawn({
        let is_done = is_done.clone();
        async move {
            let mut seen = Vec::new();
            while !is_done.load(Ordering::Relaxed) {
                seen.push(verdict(observer).await);
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
            seen
        }
    });
    for index in 1..services.len() {
        let west = &mut clusters[0];
        west.hosts[index].stop("INT", READY).await.unwrap();
        west.hosts[index].start().unwrap();
        let begun = Instant::now();
        while !west.get(index, "/health/ready").await.contains("200 OK") {
            assert!(begun.elapsed() < PATIENCE, "node {index} is not ready");
            assert!(west.hosts[index].is_running());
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
#[ignore = "slow"]
async fn the_status_of_both_clusters_counts_the_shards_of_a_dead_history_host() {
    let dir = tempfile::tempdir().unwrap();
    let Some((_databases, mut clusters)) = pair(dir.path(), &SERVICES).await else {
        return;
    };
    recover(&clusters).await;
    let row = async |cluster: &Cluster, pointer| {
        let address = cluster.address();
        let command = format!("replication status --streams-only --address {address} -o json");
        let status: Value = serde_json::from_str(&output(&command).await.1).unwrap();
        status.pointer(pointer).cloned().unwrap_or_default()
    };
    let shards = row(&clusters[0], "/remotes/0/shards").await;
    clusters[0].hosts[1].kill().await;
    for (cluster, pointer) in clusters.iter().zip(["/remotes/0", "/incoming/0/progress"]) {
        let row = row(cluster, pointer).await;
        assert_eq!(row["caught_up_shards"], 0, "{row:#}");
        assert_eq!([&row["shards"], &row["unreported_shards"]], [&shards; 2]);
    }
}
