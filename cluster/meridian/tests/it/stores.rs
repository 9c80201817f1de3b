//! Visibility in a database of its own, beside runs on SQLite and on PostgreSQL. An empty one is filled from the runs.

use std::{
    path::Path,
    time::{Duration, Instant},
};

use proto_messages::temporal::api::workflowservice::v1::CountWorkflowExecutionsRequest;
use scenarios_load::{client::Client, connect::timed, script::payloads};
use serde_json::{Value, json};
use sqlx::{Connection, PgConnection};

use crate::{
    postgres,
    process::{NAMESPACE, Process, connections, port, run, wait_for_namespace},
    roles::register_namespace,
};

/// How long rows may take, on a busy machine.
const PATIENCE: Duration = Duration::from_secs(30);

fn configuration(frontend: u16, runs: &Value, visibility: &Value) -> Value {
    let service = |grpc: u16| json!({ "rpc": { "grpcPort": grpc, "membershipPort": port(), "bindOnIP": "127.0.0.1" } });
    json!({
        "log": { "level": "warn" },
        "persistence": {
            "numHistoryShards": 2,
            "defaultStore": "runs",
            "visibilityStore": "visibility",
            "datastores": { "runs": { "sql": runs }, "visibility": { "sql": visibility } },
        },
        "global": { "membership": { "broadcastAddress": "127.0.0.1" } },
        "services": {
            "frontend": service(frontend),
            "history": service(port()),
            "matching": service(port()),
            "worker": service(port()),
        },
        "clusterMetadata": {
            "currentClusterName": "west",
            "clusterInformation": { "west": {
                "enabled": true,
                "initialFailoverVersion": 1,
                "rpcAddress": format!("127.0.0.1:{frontend}"),
            }},
        },
    })
}

/// Starts a workflow on a server with this configuration, and waits until so many are counted.
async fn start_one(dir: &Path, frontend: u16, config: &Value, workflow: &str, counted: i64) {
    let file = dir.join("server.yaml");
    std::fs::write(&file, config.to_string()).expect("write");
    let file = file.to_string_lossy();
    let (good, _, errors) = run(&["schema", "upgrade", "--config", &file]).await;
    assert!(good, "{errors}");
    let server = Process::start(&["server", "--config", &file]);
    register_namespace(frontend).await;
    wait_for_namespace(&[frontend]).await;
    let connections = connections(&[frontend]);
    let client = Client::new(connections.clone(), NAMESPACE, "queue");
    let input = payloads("{}".into());
    let started = client.start(workflow, workflow, &input).await;
    started.expect("start");
    let begun = Instant::now();
    loop {
        let request = CountWorkflowExecutionsRequest {
            namespace: NAMESPACE.to_owned(),
            ..Default::default()
        };
        let mut api = connections.api();
        let answer = api.count_workflow_executions(timed(request, PATIENCE));
        let count = answer.await.expect("count").into_inner().count;
        if count == counted {
            break;
        }
        assert!(begun.elapsed() < PATIENCE, "{workflow}: {count} rows");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    let (status, errors) = server.interrupt().await;
    assert!(status.success(), "{status}: {errors}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn visibility_lies_where_the_configuration_says() {
    let Some(postgres) = postgres::start().await else {
        return;
    };
    let connect = async |database: &str| {
        let url = postgres.url(database);
        PgConnection::connect(&url).await.expect("connect")
    };
    let created = sqlx::query("CREATE DATABASE second");
    let created = created.execute(&mut connect("meridian").await).await;
    created.expect("create");
    let (first, mut second) = (
        postgres::datastore(&postgres),
        postgres::datastore(&postgres),
    );
    second["databaseName"] = "second".into();
    let dir = tempfile::tempdir().expect("folder");
    let file = dir.path().join("runs.db");
    let sqlite = json!({ "pluginName": "sqlite", "databaseName": file.to_string_lossy() });

    let frontend = port();
    let listed = async |database| -> String {
        let rows = "SELECT coalesce(string_agg(workflow_id, '' ORDER BY workflow_id), '')
                    FROM visibility WHERE task_queue = 'queue'";
        let mut connection = connect(database).await;
        let rows = sqlx::query_scalar(rows).fetch_one(&mut connection).await;
        rows.expect("read")
    };
    for (visibility, workflow, counted) in [(&first, "a", 1), (&second, "b", 2)] {
        let config = configuration(frontend, &sqlite, visibility);
        start_one(dir.path(), frontend, &config, workflow, counted).await;
    }

    // Another main database gets the store only after it was emptied.
    let config = configuration(frontend, &first, &second);
    let file = dir.path().join("other.yaml");
    std::fs::write(&file, config.to_string()).expect("write");
    let file = file.to_string_lossy();
    let (good, _, errors) = run(&["server", "--config", &file]).await;
    assert!(
        !good && errors.contains("belongs to another database"),
        "{errors}"
    );
    assert_eq!(listed("second").await, "ab");
    let (good, output, errors) = run(&["schema", "restored", "--config", &file]).await;
    assert!(good && output.contains("emptied"), "{output}{errors}");
    start_one(dir.path(), frontend, &config, "c", 1).await;
    for (database, wanted) in [("meridian", "a"), ("second", "c")] {
        assert_eq!(listed(database).await, wanted, "{database}");
    }
}
