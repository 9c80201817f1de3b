//! One cluster of seven processes on PostgreSQL: they find one another by gossip, and losing a history
//! process under load costs nothing that was acknowledged.

use std::{
    path::Path,
    sync::Arc,
    time::{Duration, Instant},
};

use proto_messages::temporal::api::workflowservice::v1::RegisterNamespaceRequest;
use scenarios_launcher::{Cluster, ClusterPlan, Postgres};
use scenarios_load::{
    client::Client,
    connect::timed,
    worker::{Worker, WorkerOptions},
};
use serde_json::json;

use crate::{
    ledger::{Ledger, Traffic},
    postgres,
    process::{NAMESPACE, READY, connections, meridian, wait_for_namespace},
};

/// So many that each of two processes owns some: where a shard belongs follows from its members' random ids.
const SHARDS: u32 = 32;

/// How long shards may take to move.
const MOVED: Duration = Duration::from_secs(20);

/// Creates a cluster that does not replicate, with its schema and one service on each host.
pub(crate) async fn create_cluster(dir: &Path, postgres: &Postgres, hosts: &[&str]) -> Cluster {
    let plan = ClusterPlan {
        shards: SHARDS,
        store: Some(postgres::datastore(postgres)),
        hosts,
        overrides: json!({
            "log": { "level": "warn" },
            "clusterMetadata": { "enableGlobalNamespace": false },
        }),
        ..ClusterPlan::new("west", 1)
    };
    let cluster = Cluster::create(meridian(), dir, plan).unwrap();
    cluster.run_schema("setup").await.unwrap();
    cluster
}

/// Returns the number of shards that a host owns, or 0 if it does not respond.
async fn owned_shards(cluster: &Cluster, host: usize) -> u32 {
    let text = cluster.get(host, "/metrics").await;
    let line = text.lines().find(|l| l.starts_with("numshards_gauge"));
    line.and_then(|l| l.rsplit(' ').next()?.parse().ok())
        .unwrap_or_default()
}

/// Waits until the shards of the history processes are as wanted.
async fn shards_settle(
    cluster: &Cluster,
    history: &[usize],
    wanted: impl Fn(&[u32]) -> bool,
    what: &str,
) {
    let begun = Instant::now();
    loop {
        let mut owned = Vec::new();
        for host in history {
            owned.push(owned_shards(cluster, *host).await);
        }
        if wanted(&owned) {
            return;
        }
        assert!(
            begun.elapsed() < MOVED,
            "{what}: shards are owned so: {owned:?}"
        );
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

pub(crate) async fn register_namespace(frontend: u16) {
    let request = RegisterNamespaceRequest {
        namespace: NAMESPACE.to_owned(),
        workflow_execution_retention_period: Some(prost_types::Duration {
            seconds: 86_400,
            nanos: 0,
        }),
        ..Default::default()
    };
    let one = connections(&[frontend]);
    let begun = Instant::now();
    loop {
        let request = timed(request.clone(), Duration::from_secs(5));
        match one.api().register_namespace(request).await {
            Ok(_) => return,
            Err(status) if status.code() == tonic::Code::AlreadyExists => return,
            Err(status) => assert!(begun.elapsed() < Duration::from_secs(30), "{status}"),
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

/// Waits until so many more orders were started than at the call.
async fn more_orders(traffic: &Traffic, more: u64) {
    let target = traffic.orders() + more;
    let begun = Instant::now();
    while traffic.orders() < target {
        assert!(
            begun.elapsed() < MOVED,
            "orders stand still at {}",
            traffic.orders()
        );
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_history_process_dies_and_returns_under_load() {
    let Some(postgres) = postgres::start().await else {
        return;
    };
    let dir = tempfile::tempdir().expect("folder");
    let services = [
        "history", "history", "matching", "matching", "worker", "frontend", "frontend",
    ];
    let mut cluster = create_cluster(dir.path(), &postgres, &services).await;
    cluster.start().unwrap();
    let frontends = [0, 1].map(|index| cluster.frontends[index].port());
    register_namespace(frontends[0]).await;
    wait_for_namespace(&frontends).await;
    let both = |owned: &[u32]| owned.iter().sum::<u32>() == SHARDS && !owned.contains(&0);
    shards_settle(&cluster, &[0, 1], both, "at first").await;

    let ledger = Arc::new(Ledger::default());
    let client = Client::new(connections(&frontends), NAMESPACE, "queue");
    let options = WorkerOptions::new(NAMESPACE, "queue", "worker");
    let worker = Worker::start(connections(&frontends), options, ledger.clone());
    let traffic = Traffic::new(client.clone(), ledger.clone());
    let mut clients = traffic.run(6);
    more_orders(&traffic, 40).await;

    let killed = Instant::now();
    cluster.hosts[0].kill().await;
    shards_settle(&cluster, &[1], |owned| owned == [SHARDS], "after the kill").await;
    let moved = killed.elapsed();
    more_orders(&traffic, 40).await;

    cluster.hosts[0].start().unwrap();
    shards_settle(&cluster, &[0, 1], both, "after the return").await;
    more_orders(&traffic, 40).await;
    eprintln!("shards moved within {moved:?}: {}", ledger.counts());

    traffic.stop();
    while let Some(client) = clients.join_next().await {
        client.expect("a client was refused");
    }
    ledger.judge(&client, Duration::from_secs(30)).await;
    // Callers before callees, as a careful operator stops them; with polls open, that have to be let go.
    for (host, service) in cluster.hosts.iter_mut().zip(services).rev() {
        let status = host.stop("INT", READY).await.unwrap();
        let log = host.read_log().unwrap();
        assert!(status.success(), "{service}: {status}: {log}");
    }
    worker.stop().await;
}
