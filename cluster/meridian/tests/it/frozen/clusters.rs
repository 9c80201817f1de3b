//! Loads a sample's dumps into new databases and runs its two clusters and its witness on them.

use std::path::{Path, PathBuf};

use scenarios_launcher::{Cluster, ClusterPlan, Postgres};
use scenarios_load::connect::Connections;
use serde_json::json;
use sqlx::{
    AssertSqlSafe, Connection, PgConnection, SqliteConnection, sqlite::SqliteConnectOptions,
};
use tokio::sync::Mutex;
use tonic::transport::Channel;

use super::{Sample, steps, storage::Storage, witness::Witness};
use crate::{
    postgres,
    process::{Process, connections, meridian},
};

/// The names and initial failover versions that the samples were written with.
const CLUSTERS: [(&str, usize); 2] = [("west", 1), ("east", 2)];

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
    members: [Member; 2],
    pub(super) witness: Option<Witness>,
    witness_process: Mutex<Option<Process>>,
    settings: PathBuf,
    _folder: tempfile::TempDir,
    storage: Vec<Storage>,
}

struct Member {
    name: &'static str,
    port: u16,
    cluster: Mutex<Cluster>,
    connections: Connections,
}

impl Clusters {
    /// Creates the databases. PostgreSQL databases are upgraded as an operator would do it.
    pub(super) async fn load(sample: &Sample, postgres: Option<&Postgres>) -> Self {
        let folder = tempfile::tempdir().expect("folder");
        let settings = folder.path().join("settings.yaml");
        let witness = Witness::load(sample, folder.path()).await;
        write_settings(&settings, witness.as_ref(), LONG_FAILOVER_TIMEOUT);
        let storage = Storage::load_all(sample);
        let mut overrides = json!({
            "log": { "level": "warn" },
            "clusterMetadata": { "failoverVersionIncrement": 10 },
            // Each cluster must respond from its own database.
            "dcRedirectionPolicy": { "policy": "noop" },
            "dynamicConfigClient": { "filepath": settings, "pollInterval": "500ms" },
        });
        if !storage.is_empty() {
            let files =
                json!({ "state": "enabled", "enableRead": true, "provider": { "filestore": {} } });
            overrides["archival"] = json!({ "history": files, "visibility": files });
        }
        let mut members = CLUSTERS.map(|(name, version)| {
            let mut plan = ClusterPlan::new(name, version);
            plan.overrides = overrides.clone();
            plan.store = postgres.map(postgres::datastore);
            if let Some(store) = &mut plan.store {
                store["databaseName"] = name.into();
            }
            let cluster = Cluster::create(meridian(), folder.path(), plan).unwrap();
            let port = cluster.address().port();
            Member {
                name,
                port,
                cluster: Mutex::new(cluster),
                connections: connections(&[port]),
            }
        });
        let ports = members.each_ref().map(|member| (member.name, member.port));
        for Member { name, cluster, .. } in &mut members {
            let files = sample.files(name).into_iter();
            let files: Vec<_> = files
                .map(|(file, text)| (file, relocate(sample, &ports, &storage, &text)))
                .collect();
            if let Some(postgres) = postgres {
                load_postgres(postgres, name, &files[0].1).await;
                cluster.get_mut().run_schema("upgrade").await.unwrap();
            } else {
                load_sqlite(folder.path(), files).await;
            }
        }
        Self {
            members,
            witness,
            witness_process: Mutex::default(),
            settings,
            _folder: folder,
            storage,
        }
    }

    /// Starts all processes and waits until both clusters serve.
    pub(super) async fn start(&mut self) {
        *self.witness_process.get_mut() = self.witness.as_ref().map(Witness::start);
        for member in &mut self.members {
            member.cluster.get_mut().start().unwrap();
            member.connections = connections(&[member.port]);
        }
        let ready =
            CLUSTERS.map(|(on, _)| json!({ "on": on, "read": "GetClusterInfo", "request": {} }));
        steps::run(self, &ready).await;
    }

    /// Kills west, and shortens the time that east waits before it takes over.
    pub(super) async fn fail_west(&self) {
        let log = self.member("west").kill().await;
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
        // Until a step deletes east's namesake, each message about `clash` is a dead letter.
        // A later step checks that none is left.
        let is_expected = |line: &str| line.contains("reason=namespace clash with ID");
        let mut errors = logs.lines().filter(|line| line.contains("ERROR"));
        assert!(errors.all(is_expected), "{logs}");
    }

    /// Kills all processes and returns their logs.
    pub(super) async fn logs(&self) -> String {
        let mut logs = String::new();
        for member in self.members.iter().rev() {
            logs += &format!("log of {}:\n{}", member.name, member.kill().await);
        }
        if let Some(witness) = self.witness_process.lock().await.take() {
            logs += &format!("log of witness:\n{}", witness.kill().await);
        }
        logs
    }

    pub(super) fn address(&self, name: &str) -> String {
        format!("127.0.0.1:{}", self.member(name).port)
    }

    /// Replaces the release's storage folders in a command with those of the test.
    pub(super) fn relocate_command(&self, words: &str) -> String {
        let replace =
            |words: String, storage: &Storage| words.replace(&storage.stored_path, storage.path());
        self.storage.iter().fold(words.to_owned(), replace)
    }

    pub(super) fn channel(&self, name: &str) -> Channel {
        self.member(name).connections.channel()
    }

    fn member(&self, name: &str) -> &Member {
        let found = self.members.iter().find(|cluster| cluster.name == name);
        found.expect("a cluster of the sample")
    }
}

impl Member {
    /// Kills the cluster and returns its log.
    async fn kill(&self) -> String {
        let mut cluster = self.cluster.lock().await;
        cluster.kill().await;
        cluster.hosts[0].read_log().unwrap()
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

/// Replaces the stored frontend addresses and storage, so that the clusters use each other and the
/// test's folders and nothing else.
fn relocate(sample: &Sample, ports: &[(&str, u16)], storage: &[Storage], dump: &str) -> String {
    let mut dump = dump.to_owned();
    for (name, port) in ports {
        let old = sample.manifest["addresses"][name].as_str();
        let old = old.expect("the address of a cluster");
        dump = replace_in_rows(&dump, "cluster", old, &format!("127.0.0.1:{port}"));
    }
    for storage in storage {
        for table in ["namespace", "keyed_record"] {
            dump = replace_in_rows(&dump, table, &storage.stored_path, storage.path());
        }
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

/// Creates a database from each `.sql` file, and copies the other files.
pub(super) async fn load_sqlite(folder: &Path, files: Vec<(String, String)>) {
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
}

/// Creates a database from the dump.
async fn load_postgres(postgres: &Postgres, cluster: &str, dump: &str) {
    postgres.create_database(cluster).await.unwrap();
    // An upgrade keeps the database server. On another server, the cluster would assume a rollback
    // and fetch from its peer whatever it failed to read.
    let dump = format!(
        "{dump}
        UPDATE public.queue_ack SET queue = 'timeline/' || system_identifier || '/00000001'
        FROM pg_control_system() WHERE queue LIKE 'timeline/%'"
    );
    let url = postgres.url(cluster);
    let mut connection = PgConnection::connect(&url).await.expect("connect");
    let loaded = sqlx::raw_sql(AssertSqlSafe(dump)).execute(&mut connection);
    loaded.await.expect("load the dump");
}
