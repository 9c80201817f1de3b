//! An active cluster that returns with an outdated view: after a crash, a freeze, or the promotion
//! of a lagging PostgreSQL replica.

use std::{
    path::Path,
    time::{Duration, Instant},
};

use scenarios_load::{
    client::{Client, Whose},
    script::payloads,
};
use serde_json::{Value, json};
use sqlx::{Connection, PgConnection};

use crate::{
    postgres::Postgres,
    process::{NAMESPACE, Process, connections, port, run},
};

/// How long one condition may take, on a busy machine.
const PATIENCE: Duration = Duration::from_secs(90);

struct Cluster {
    port: u16,
    config: String,
}

impl Cluster {
    /// Writes the configuration and creates the schema, on SQLite unless `postgres` is given.
    async fn create(dir: &Path, name: &str, version: i64, postgres: Option<&Postgres>) -> Self {
        let sqlite = json!({ "pluginName": "sqlite", "databaseName": dir.join(name) });
        let frontend = port();
        let service = |grpc: u16| json!({ "rpc": { "grpcPort": grpc, "membershipPort": port(), "bindOnIP": "127.0.0.1" } });
        let config = json!({
            "persistence": {
                "numHistoryShards": 2,
                "defaultStore": "main",
                "datastores": { "main": { "sql": postgres.map_or(sqlite, Postgres::datastore) } },
            },
            "global": { "membership": { "broadcastAddress": "127.0.0.1" } },
            "services": {
                "frontend": service(frontend),
                "history": service(port()),
                "matching": service(port()),
                "worker": service(port()),
            },
            "clusterMetadata": {
                "enableGlobalNamespace": true,
                "failoverVersionIncrement": 100,
                "masterClusterName": "west",
                "currentClusterName": name,
                "clusterInformation": { name: {
                    "enabled": true,
                    "initialFailoverVersion": version,
                    "rpcAddress": format!("127.0.0.1:{frontend}"),
                }},
            },
            "dcRedirectionPolicy": { "policy": "all-apis-forwarding" },
            "dynamicConfigClient": { "filepath": dir.join("settings.yaml") },
        });
        let file = dir.join(format!("{name}.yaml")).display().to_string();
        std::fs::write(&file, config.to_string()).expect("write");
        let (is_done, _, errors) = run(&["schema", "upgrade", "--config", &file]).await;
        assert!(is_done, "{errors}");
        Self {
            port: frontend,
            config: file,
        }
    }

    fn start(&self) -> Process {
        Process::start(&["server", "--config", &self.config])
    }

    async fn cli(&self, line: &str) -> (bool, String) {
        let line = format!("{line} --address 127.0.0.1:{}", self.port);
        let (is_done, output, errors) = run(&Vec::from_iter(line.split(' '))).await;
        (is_done, output + &errors)
    }

    async fn until_done(&self, line: &str) -> String {
        until(async || match self.cli(line).await {
            (true, output) => Ok(output),
            (false, output) => Err(output),
        })
        .await
    }

    async fn start_workflow(&self, id: &str) -> Result<String, tonic::Status> {
        self.client().start(id, id, &payloads("{}".into())).await
    }

    /// Waits for this cluster's own copy of a run, and returns the version of its first event.
    async fn version_of(&self, id: &str, run: &str) -> i64 {
        until(async || self.client().history(id, run, Whose::Own).await).await[0].version
    }

    fn client(&self) -> Client {
        Client::new(connections(&[self.port]), NAMESPACE, "queue")
    }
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

/// Starts west, which is active, and east.
async fn pair(dir: &Path, postgres: Option<&Postgres>, settings: Value) -> [(Cluster, Process); 2] {
    std::fs::write(dir.join("settings.yaml"), settings.to_string()).expect("write");
    let west = Cluster::create(dir, "west", 1, postgres).await;
    let east = Cluster::create(dir, "east", 2, None).await;
    let processes = (west.start(), east.start());
    for (from, to) in [(&west, east.port), (&east, west.port)] {
        let line = format!("cluster upsert --frontend-address 127.0.0.1:{to}");
        from.until_done(&line).await;
    }
    west.until_done("namespace register -n default --clusters west,east --active-cluster west")
        .await;
    west.until_done("namespace switchover --to east --dry-run")
        .await;
    [(west, processes.0), (east, processes.1)]
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_deposed_cluster_asks_its_peer_before_it_writes() {
    let dir = tempfile::tempdir().expect("folder");
    let patient = json!({
        "history.peerCheckTimeout": [{ "value": "10m" }],
        "frontend.preflightProbeTimeout": [{ "value": "8s" }],
    });
    let [(west, west_process), (east, east_process)] = pair(dir.path(), None, patient).await;

    west_process.kill().await;
    east.until_done("namespace failover --to east").await;
    east_process.freeze().await;
    let west_process = west.start();
    west.until_done("namespace describe").await;
    west.start_workflow("restarted")
        .await
        .expect_err("east has not responded");
    east_process.thaw().await;
    let run = until(async || west.start_workflow("restarted").await).await;
    assert_eq!(east.version_of("restarted", &run).await, 2);

    // The failover waits eight seconds for east, which makes the freeze a long one.
    east_process.freeze().await;
    west.until_done("namespace failover --to west").await;
    west_process.freeze().await;
    east_process.thaw().await;
    east.start_workflow("thawed")
        .await
        .expect_err("west has not responded");
    west_process.thaw().await;
    let run = until(async || east.start_workflow("thawed").await).await;
    assert_eq!(west.version_of("thawed", &run).await, 101);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replication_resumes_after_an_operator_resumes_on_a_stale_postgres_replica() {
    let Some(mut postgres) = Postgres::start() else {
        return;
    };
    let dir = tempfile::tempdir().expect("folder");
    let [(west, _process), (east, east_process)] =
        pair(dir.path(), Some(&postgres), json!({})).await;
    postgres.create_lagging_replica();
    let lost = until(async || west.start_workflow("lost").await).await;
    assert_eq!(east.version_of("lost", &lost).await, 1);
    until_replica_is_stale(&postgres).await;
    east_process.kill().await;
    postgres.promote_replica();

    until(
        async || match west.cli("replication status --streams-only").await {
            (false, output) if output.contains("state: waiting-for-peers") => Ok(()),
            other => Err(other),
        },
    )
    .await;
    west.start_workflow("new")
        .await
        .expect_err("writes are paused");
    west.until_done("namespace failover --to west --accept-unknown")
        .await;
    let new = until(async || west.start_workflow("new").await).await;
    let (_, status) = west.cli("replication status --streams-only").await;
    assert!(!status.contains("are paused"), "{status}");

    let _process = east.start();
    assert_eq!(east.version_of("new", &new).await, 101);
    assert_eq!(west.version_of("lost", &lost).await, 1);
    west.until_done("replication status").await;
}

/// Waits for three more counts in the primary, of which east has then recorded at least two.
async fn until_replica_is_stale(postgres: &Postgres) {
    let url = format!("postgres://meridian@127.0.0.1:{}/meridian", postgres.port());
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
