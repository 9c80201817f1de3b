//! An active cluster that returns with an outdated view: after a crash, a freeze, or the promotion
//! of a lagging PostgreSQL replica.

use std::{
    path::Path,
    time::{Duration, Instant},
};

use scenarios_launcher::{Cluster, ClusterPlan, Postgres};
use scenarios_load::{
    client::{Client, Whose},
    script::payloads,
};
use serde_json::{Value, json};
use sqlx::{Connection, PgConnection};

use crate::{
    postgres,
    process::{NAMESPACE, connections, meridian},
};

/// How long one condition may take, on a busy machine.
const PATIENCE: Duration = Duration::from_secs(90);

fn client(cluster: &Cluster) -> Client {
    Client::new(connections(&[cluster.address().port()]), NAMESPACE, "queue")
}

async fn start_workflow(cluster: &Cluster, id: &str) -> Result<String, tonic::Status> {
    client(cluster).start(id, id, &payloads("{}".into())).await
}

/// Waits for the cluster's own copy of a run, and returns the version of its first event.
async fn version_of(cluster: &Cluster, id: &str, run: &str) -> i64 {
    until(async || client(cluster).history(id, run, Whose::Own).await).await[0].version
}

async fn until<T, E: std::fmt::Debug>(mut attempt: impl AsyncFnMut() -> Result<T, E>) -> T {
    let begun = Instant::now();
    loop {
        match attempt().await {
            Ok(value) => return value,
            Err(error) => assert!(begun.elapsed() < PATIENCE, "{error:?}"),
        }
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
}

/// Starts west, which is active, and east. Both use SQLite, unless `postgres` is given for west.
async fn pair(dir: &Path, postgres: Option<&Postgres>, settings: Value) -> [Cluster; 2] {
    std::fs::write(dir.join("settings.yaml"), settings.to_string()).expect("write");
    let start = async |name: &str, version, store| {
        let plan = ClusterPlan {
            store,
            overrides: json!({
                "clusterMetadata": { "failoverVersionIncrement": 100 },
                "dynamicConfigClient": { "filepath": dir.join("settings.yaml") },
            }),
            ..ClusterPlan::new(name, version)
        };
        let mut cluster = Cluster::create(meridian(), dir, plan).unwrap();
        cluster.run_schema("upgrade").await.unwrap();
        cluster.start().unwrap();
        cluster
    };
    let west = start("west", 1, postgres.map(postgres::datastore)).await;
    let east = start("east", 2, None).await;
    west.connect(&east).await.unwrap();
    west.retry_cli("namespace register -n default --clusters west,east --active-cluster west")
        .await
        .unwrap();
    west.retry_cli("namespace switchover --to east --dry-run")
        .await
        .unwrap();
    [west, east]
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_deposed_cluster_asks_its_peer_before_it_writes() {
    let dir = tempfile::tempdir().expect("folder");
    let patient = json!({
        "history.peerCheckTimeout": [{ "value": "10m" }],
        "frontend.preflightProbeTimeout": [{ "value": "8s" }],
    });
    let [mut west, east] = pair(dir.path(), None, patient).await;

    west.kill().await;
    east.retry_cli("namespace failover --to east")
        .await
        .unwrap();
    east.hosts[0].freeze().await.unwrap();
    west.start().unwrap();
    west.retry_cli("namespace describe").await.unwrap();
    start_workflow(&west, "restarted")
        .await
        .expect_err("east has not responded");
    east.hosts[0].thaw().unwrap();
    let run = until(async || start_workflow(&west, "restarted").await).await;
    assert_eq!(version_of(&east, "restarted", &run).await, 2);

    // The failover waits eight seconds for east, which makes the freeze a long one.
    east.hosts[0].freeze().await.unwrap();
    west.retry_cli("namespace failover --to west")
        .await
        .unwrap();
    west.hosts[0].freeze().await.unwrap();
    east.hosts[0].thaw().unwrap();
    start_workflow(&east, "thawed")
        .await
        .expect_err("west has not responded");
    west.hosts[0].thaw().unwrap();
    let run = until(async || start_workflow(&east, "thawed").await).await;
    assert_eq!(version_of(&west, "thawed", &run).await, 101);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn replication_resumes_after_an_operator_resumes_on_a_stale_postgres_replica() {
    let Some(mut postgres) = postgres::start().await else {
        return;
    };
    let dir = tempfile::tempdir().expect("folder");
    let [west, mut east] = pair(dir.path(), Some(&postgres), json!({})).await;
    let replica = postgres.create_replica().await.unwrap();
    let lost = until(async || start_workflow(&west, "lost").await).await;
    assert_eq!(version_of(&east, "lost", &lost).await, 1);
    until_replica_is_stale(&postgres).await;
    east.kill().await;
    postgres.fail_over_to(replica).await.unwrap();

    let read_status = async || west.cli("replication status --streams-only").await.unwrap();
    until(async || {
        let status = read_status().await;
        let is_waiting = !status.is_success() && status.text().contains("state: waiting-for-peers");
        if is_waiting { Ok(()) } else { Err(status) }
    })
    .await;
    start_workflow(&west, "new")
        .await
        .expect_err("writes are paused");
    west.retry_cli("namespace failover --to west --accept-unknown")
        .await
        .unwrap();
    let new = until(async || start_workflow(&west, "new").await).await;
    let status = read_status().await.text();
    assert!(!status.contains("are paused"), "{status}");

    east.start().unwrap();
    assert_eq!(version_of(&east, "new", &new).await, 101);
    assert_eq!(version_of(&west, "lost", &lost).await, 1);
    west.retry_cli("replication status").await.unwrap();
}

/// Waits for three more counts in the primary, of which east has then recorded at least two.
async fn until_replica_is_stale(postgres: &Postgres) {
    let url = postgres.url("meridian");
    let mut connection = PgConnection::connect(&url).await.expect("connect");
    let mut first = None;
    until(async || {
        let query = "SELECT coalesce(max(id), 0) FROM queue_ack WHERE queue = 'tally-counted'";
        let count = sqlx::query_scalar(query).fetch_one(&mut connection).await;
        let count: i64 = count.expect("read");
        (count >= *first.get_or_insert(count) + 3)
            .then_some(())
            .ok_or(count)
    })
    .await;
}
