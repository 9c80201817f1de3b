//! A MySQL or MariaDB server in a temporary folder, with TLS and a binary log.

use std::{
    fs::File,
    net::TcpListener,
    path::PathBuf,
    process::{Child, Command},
    time::{Duration, Instant},
};

use certs::issue::{Issued, Leaf, issue};
use schema_sql::{Options, Plugin, ServerOptions};
use schema_store::Store;
use sqlx::{
    AssertSqlSafe, Connection, Executor, MySqlConnection, Row,
    mysql::{MySqlConnectOptions, MySqlSslMode},
};

/// A running server; killed when dropped.
pub(super) struct Mysqld {
    pub(super) port: u16,
    pub(super) certificates: Issued,
    child: Option<Child>,
    pub(super) folder: tempfile::TempDir,
}

fn program() -> PathBuf {
    let path = std::env::var_os("MYSQLD").expect("MYSQLD names the server program");
    std::fs::canonicalize(path).expect("the program in MYSQLD")
}

fn succeed(command: &mut Command) {
    let output = command.output().expect("start");
    assert!(output.status.success(), "{command:?}: {output:?}");
}

/// Polls until the condition holds.
pub(super) async fn eventually(what: &str, mut condition: impl AsyncFnMut() -> bool) {
    let deadline = Instant::now() + Duration::from_secs(120);
    while !condition().await {
        assert!(Instant::now() < deadline, "timed out: {what}");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

impl Mysqld {
    /// Starts a server with the empty database `meridian` and a user of that name.
    pub(super) async fn start() -> Self {
        let mut server = Self::new();
        let (installer, mode) = match program().ends_with("mariadbd") {
            true => (
                "mariadb-install-db".into(),
                "--auth-root-authentication-method=normal",
            ),
            false => (program(), "--initialize-insecure"),
        };
        succeed(server.command(installer).arg(mode));
        server.launch().await;
        let create = "CREATE DATABASE meridian;
            CREATE USER meridian@localhost IDENTIFIED BY 'secret';
            GRANT SELECT, INSERT, UPDATE, DELETE, CREATE, ALTER, INDEX, DROP ON meridian.* TO meridian@localhost";
        let mut root = server.root("mysql").await.expect("connect");
        root.execute(create).await.expect("create");
        server
    }

    /// Crashes and restarts this server, and starts another on a copy of its files.
    pub(super) async fn fork(&mut self) -> Self {
        self.kill();
        let mut copy = Self::new();
        succeed(
            Command::new("cp")
                .arg("-r")
                .args([self.data(), copy.data()]),
        );
        // The file holds MySQL's server UUID.
        succeed(
            Command::new("rm")
                .arg("-f")
                .arg(copy.data().join("auto.cnf")),
        );
        tokio::join!(self.launch(), copy.launch());
        copy
    }

    fn new() -> Self {
        let folder = tempfile::tempdir().expect("folder");
        let listener = TcpListener::bind("127.0.0.1:0").expect("bind");
        Self {
            port: listener.local_addr().expect("address").port(),
            certificates: issue(&folder.path().join("certs"), &Leaf::new("db")).expect("issue"),
            child: None,
            folder,
        }
    }

    fn data(&self) -> PathBuf {
        self.folder.path().join("data")
    }

    fn command(&self, program: PathBuf) -> Command {
        let mut command = Command::new(program);
        command
            .arg("--no-defaults")
            .arg(format!("--datadir={}", self.data().display()));
        command
    }

    async fn launch(&mut self) {
        let log = self.folder.path().join("log");
        let mut command = self.command(program());
        command
            .args(["--user=root", "--bind-address=127.0.0.1", "--socket=socket"])
            .args(["--loose-mysqlx=OFF", "--performance-schema=OFF"])
            .args([
                "--log-bin=binlog",
                "--sync-binlog=1",
                "--max-allowed-packet=16M",
            ])
            .args(["port", "server-id"].map(|name| format!("--{name}={}", self.port)))
            .arg(format!("--ssl-ca={}", self.certificates.ca.display()))
            .arg(format!(
                "--ssl-cert={}",
                self.certificates.certificate.display()
            ))
            .arg(format!("--ssl-key={}", self.certificates.key.display()))
            .stderr(File::create(&log).expect("log"));
        self.child = Some(command.spawn().expect("start the server"));
        eventually("the server starts", async || {
            let exit = self
                .child
                .as_mut()
                .and_then(|child| child.try_wait().expect("wait"));
            assert_eq!(exit, None, "{:?}", std::fs::read_to_string(&log));
            self.root("mysql").await.is_ok()
        })
        .await;
    }

    fn kill(&mut self) {
        if let Some(mut child) = self.child.take() {
            let _ = child.kill();
            let _ = child.wait();
        }
    }

    pub(super) async fn root(&self, database: &str) -> sqlx::Result<MySqlConnection> {
        let options = MySqlConnectOptions::new()
            .socket(self.data().join("socket"))
            .ssl_mode(MySqlSslMode::Disabled)
            .database(database);
        MySqlConnection::connect_with(&options).await
    }

    /// Runs statements as root, and returns the last column of their rows.
    pub(super) async fn run(&self, sql: &str) -> Vec<String> {
        let mut conn = self.root("meridian").await.expect("connect");
        let rows = conn.fetch_all(AssertSqlSafe(sql)).await.expect(sql);
        rows.iter()
            .map(|row| row.get_unchecked(row.len() - 1))
            .collect()
    }

    /// Waits until `count` statements of the store are running that match a `LIKE` pattern.
    pub(super) async fn wait_for_statements(&self, pattern: &str, count: usize) {
        let sql = format!(
            "SELECT id FROM information_schema.processlist
             WHERE user = 'meridian' AND info LIKE '{pattern}'"
        );
        eventually(pattern, async || self.run(&sql).await.len() == count).await;
    }

    pub(super) fn options(&self, change: impl FnOnce(&mut ServerOptions)) -> Options {
        let mut server = ServerOptions {
            host: "127.0.0.1".into(),
            port: self.port,
            user: "meridian".into(),
            password: "secret".into(),
            database: "meridian".into(),
            ..Default::default()
        };
        change(&mut server);
        Options::new(Plugin::MySql(server))
    }

    pub(super) async fn open(&self, change: impl FnOnce(&mut ServerOptions)) -> Store {
        schema_sql::open(self.options(change)).await.expect("open")
    }

    /// Deletes all data, which is much faster than creating the schema again.
    pub(super) async fn empty_store(&self) -> Store {
        let mut sql = "BEGIN; UPDATE namespace_counter SET version = 1;".to_owned();
        for table in self.run("SHOW TABLES").await {
            if !table.starts_with("schema_version") && table != "namespace_counter" {
                sql += &format!("DELETE FROM `{table}`;");
            }
        }
        self.run(&(sql + "COMMIT")).await;
        self.open(|_| {}).await
    }
}

impl Drop for Mysqld {
    fn drop(&mut self) {
        self.kill();
    }
}
