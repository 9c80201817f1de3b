//! Loads a sample's dumps into new databases and runs its two clusters and its witness on them.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

use scenarios_load::connect::Connections;
use serde_json::{Value, json};
use sqlx::{
    AssertSqlSafe, Connection, PgConnection, SqliteConnection, sqlite::SqliteConnectOptions,
};
use tokio::sync::Mutex;
use tonic::transport::Channel;

use super::{Sample, steps, witness::Witness};
use crate::{
    postgres::Postgres,
    process::{Process, connections, port, run},
};

/// The names and initial failover versions that the samples were written with.
const CLUSTERS: [(&str, i64); 2] = [("west", 1), ("east", 2)];

/// Keeps the audit log from expiring as the samples age, shortens backoffs, and keeps a Nexus task
/// from timing out between its poll and its reply.
const SETTINGS: &str = "
system.auditLogRetention: [{ value: 876000h }]
system.namespaceCacheRefreshInterval: [{ value: 200ms }]
callback.retryPolicy.maxInterval: [{ value: 1s }]
component.nexusoperations.retryPolicy.maxInterval: [{ value: 1s }]
component.nexusoperations.request.timeout: [{ value: 10m }]
frontend.workflowRulesAPIsEnabled: [{ value: true }]
nexusoperation.enableStandalone: [{ value: true }]
";

/// The failover timeout while both clusters run, so that a busy machine causes no takeover.
const LONG_FAILOVER_TIMEOUT: &str = "10m";
/// The failover timeout once west is dead.
const SHORT_FAILOVER_TIMEOUT: &str = "500ms";

/// The clusters of one sample.
pub(super) struct Clusters {
    members: Vec<Cluster>,
    pub(super) witness: Option<Witness>,
    processes: Mutex<BTreeMap<&'static str, Process>>,
    settings: PathBuf,
    _folder: tempfile::TempDir,
    _archive: Option<Archive>,
}

/// An empty folder that replaces the one in a sample's archival URIs.
struct Archive {
    stored_path: String,
    folder: tempfile::TempDir,
}

struct Cluster {
    name: &'static str,
    port: u16,
    config: String,
    connections: Connections,
}

impl Clusters {
    /// Creates the databases. PostgreSQL databases are upgraded as an operator would do it.
    pub(super) async fn load(sample: &Sample, postgres: Option<&Postgres>) -> Self {
        let folder = tempfile::tempdir().expect("folder");
        let settings = folder.path().join("settings.yaml");
        let witness = Witness::load(sample, folder.path()).await;
        write_settings(&settings, witness.as_ref(), LONG_FAILOVER_TIMEOUT);
        let ports = CLUSTERS.map(|(name, _)| (name, port()));
        let archive = sample.manifest["archive"].as_str();
        let archive = archive.map(|path| Archive::create(path, sample.format()));
        let mut members = Vec::new();
        for ((name, version), (_, port)) in CLUSTERS.into_iter().zip(ports) {
            let files = sample.files(name).into_iter();
            let files: Vec<_> = files
                .map(|(file, text)| (file, relocate(sample, &ports, archive.as_ref(), &text)))
                .collect();
            let store = match postgres {
                Some(postgres) => load_postgres(postgres, name, &files[0].1).await,
                None => load_sqlite(folder.path(), name, files).await,
            };
            let config = folder.path().join(format!("{name}.yaml"));
            let mut document = configuration(name, version, port, &store, &settings);
            if archive.is_some() {
                let files = json!({ "state": "enabled", "enableRead": true, "provider": { "filestore": {} } });
                document["archival"] = json!({ "history": files, "visibility": files });
            }
            std::fs::write(&config, document.to_string()).expect("write the configuration");
            let config = config.to_string_lossy().into_owned();
            if postgres.is_some() {
                let (succeeded, _, errors) = run(&["schema", "upgrade", "--config", &config]).await;
                assert!(succeeded, "{errors}");
            }
            members.push(Cluster {
                name,
                port,
                config,
                connections: connections(&[port]),
            });
        }
        Self {
            members,
            witness,
            processes: Mutex::default(),
            settings,
            _folder: folder,
            _archive: archive,
        }
    }

    /// Starts all processes and waits until both clusters serve.
    pub(super) async fn start(&mut self) {
        if let Some(witness) = &self.witness {
            self.processes.get_mut().insert("witness", witness.start());
        }
        for cluster in &mut self.members {
            let process = Process::start(&["server", "--config", &cluster.config]);
            self.processes.get_mut().insert(cluster.name, process);
            cluster.connections = connections(&[cluster.port]);
        }
        let ready =
            CLUSTERS.map(|(on, _)| json!({ "on": on, "read": "GetClusterInfo", "request": {} }));
        steps::run(self, &ready).await;
    }

    /// Kills west, and shortens the time that east waits before it takes over.
    pub(super) async fn fail_west(&self) {
        let west = self.processes.lock().await.remove("west");
        let log = west.expect("west is running").kill().await;
        assert!(!log.contains("ERROR"), "{log}");
        write_settings(
            &self.settings,
            self.witness.as_ref(),
            SHORT_FAILOVER_TIMEOUT,
        );
    }

    /// Kills all processes, and checks that none logged an error.
    pub(super) async fn kill(&self) {
        let logs = self.logs().await;
        assert!(!logs.contains("ERROR"), "{logs}");
    }

    /// Kills all processes and returns their logs.
    pub(super) async fn logs(&self) -> String {
        let mut logs = String::new();
        let processes = std::mem::take(&mut *self.processes.lock().await);
        for (name, process) in processes {
            logs += &format!("log of {name}:\n{}", process.kill().await);
        }
        logs
    }

    pub(super) fn address(&self, name: &str) -> String {
        format!("127.0.0.1:{}", self.member(name).port)
    }

    pub(super) fn channel(&self, name: &str) -> Channel {
        self.member(name).connections.channel()
    }

    fn member(&self, name: &str) -> &Cluster {
        let found = self.members.iter().find(|cluster| cluster.name == name);
        found.expect("a cluster of the sample")
    }
}

impl Archive {
    fn create(stored_path: &str, format: u64) -> Self {
        let mut builder = tempfile::Builder::new();
        let folder = builder.prefix("archive-").rand_bytes(8).tempdir_in("/tmp");
        let folder = folder.expect("create the archive");
        // The release wrote this file when it enabled archival. Without it, this is a bare mount point.
        let marker = if format < 5 {
            ".meridian-probe"
        } else {
            ".meridian-archive"
        };
        std::fs::write(folder.path().join(marker), "").expect("write the marker");
        Self {
            stored_path: stored_path.to_owned(),
            folder,
        }
    }
}

/// Replaces the file atomically, because running clusters poll it.
fn write_settings(file: &Path, witness: Option<&Witness>, failover_timeout: &str) {
    let mut text = SETTINGS.to_owned();
    if let Some(Witness { address, .. }) = witness {
        text += &format!("system.witnessAddress: [{{ value: '{address}' }}]\n");
        text += &format!("frontend.automaticFailoverTimeout: [{{ value: {failover_timeout} }}]\n");
    }
    let partial = file.with_extension("partial");
    std::fs::write(&partial, text).expect("write the settings");
    std::fs::rename(partial, file).expect("replace the settings");
}

/// Replaces the stored frontend addresses and archive, so that the clusters use each other and the
/// test's folder and nothing else.
fn relocate(
    sample: &Sample,
    ports: &[(&str, u16)],
    archive: Option<&Archive>,
    dump: &str,
) -> String {
    let mut dump = dump.to_owned();
    for (name, port) in ports {
        let old = sample.manifest["addresses"][name].as_str();
        let old = old.expect("the address of a cluster");
        dump = replace_in_rows(&dump, "cluster", old, &format!("127.0.0.1:{port}"));
    }
    if let Some(archive) = archive {
        let new = archive.folder.path().to_string_lossy();
        dump = replace_in_rows(&dump, "namespace", &archive.stored_path, &new);
    }
    dump
}

/// Replaces a text in the encoded records of a table. Equal lengths keep the records valid.
fn replace_in_rows(dump: &str, table: &str, old: &str, new: &str) -> String {
    assert_eq!(old.len(), new.len(), "{old} cannot become {new}");
    let hex = |text: &str| -> String { text.bytes().map(|byte| format!("{byte:02x}")).collect() };
    let (old, new) = (hex(old), hex(new));
    let inserts = [
        format!("INSERT INTO \"{table}\""),
        format!("INSERT INTO public.{table} "),
    ];
    let replace = |line: &str| match inserts.iter().any(|insert| line.starts_with(insert)) {
        true => line.replace(&old, &new).replace(&old.to_uppercase(), &new),
        false => line.to_owned(),
    };
    dump.split_inclusive('\n').map(replace).collect()
}

/// Creates a database from each `.sql` file, copies the other files, and returns the datastore.
pub(super) async fn load_sqlite(
    folder: &Path,
    cluster: &str,
    files: Vec<(String, String)>,
) -> Value {
    for (name, text) in files {
        let Some(name) = name.strip_suffix(".sql") else {
            std::fs::write(folder.join(name), text).expect("copy a file");
            continue;
        };
        let options = SqliteConnectOptions::new()
            .filename(folder.join(name))
            .create_if_missing(true);
        let database = SqliteConnection::connect_with(&options).await;
        let mut database = database.expect("create the database");
        let loaded = sqlx::raw_sql(AssertSqlSafe(text)).execute(&mut database);
        loaded.await.expect("load the dump");
        database.close().await.expect("close the database");
    }
    let file = folder.join(format!("{cluster}.db"));
    json!({ "pluginName": "sqlite", "databaseName": file.to_string_lossy() })
}

/// Creates a database from the dump and returns the datastore.
async fn load_postgres(postgres: &Postgres, cluster: &str, dump: &str) -> Value {
    let create = format!("CREATE DATABASE {cluster}");
    // An upgrade keeps the database server. On another server, the cluster would assume a rollback
    // and fetch from its peer whatever it failed to read.
    let dump = format!(
        "{dump}
        UPDATE public.queue_ack SET queue = 'timeline/' || system_identifier || '/00000001'
        FROM pg_control_system() WHERE queue LIKE 'timeline/%'"
    );
    for (database, sql) in [("meridian", create), (cluster, dump)] {
        let url = format!(
            "postgres://meridian@127.0.0.1:{}/{database}",
            postgres.port()
        );
        let mut connection = PgConnection::connect(&url).await.expect("connect");
        let loaded = sqlx::raw_sql(AssertSqlSafe(sql)).execute(&mut connection);
        loaded.await.expect("load the dump");
    }
    let mut store = postgres.datastore();
    store["databaseName"] = cluster.into();
    store
}

fn configuration(name: &str, version: i64, frontend: u16, store: &Value, settings: &Path) -> Value {
    let service = |grpc: u16| json!({ "rpc": { "grpcPort": grpc, "membershipPort": port(), "bindOnIP": "127.0.0.1" } });
    json!({
        "log": { "level": "warn" },
        "persistence": {
            "numHistoryShards": 2,
            "defaultStore": "default",
            "datastores": { "default": { "sql": store } },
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
            "failoverVersionIncrement": 10,
            "masterClusterName": "west",
            "currentClusterName": name,
            "clusterInformation": { name: {
                "enabled": true,
                "initialFailoverVersion": version,
                "rpcAddress": format!("127.0.0.1:{frontend}"),
            }},
        },
        // Each cluster must respond from its own database.
        "dcRedirectionPolicy": { "policy": "noop" },
        "dynamicConfigClient": { "filepath": settings.to_string_lossy(), "pollInterval": "500ms" },
    })
}
