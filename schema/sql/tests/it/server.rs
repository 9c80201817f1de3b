//! A PostgreSQL server of its own: Debian's binaries, a data folder and a socket in a temporary folder.

use std::{
    fs::{File, Permissions},
    net::TcpListener,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    time::{Duration, Instant},
};

use schema_sql::Options;
use sqlx::{AssertSqlSafe, Connection, PgConnection, postgres::PgConnectOptions};

/// A running server; stopped when dropped.
pub(crate) struct Server {
    child: Child,
    pub(crate) port: u16,
    folder: tempfile::TempDir,
}

/// The newest installed server.
fn binaries() -> Option<PathBuf> {
    let versions = std::fs::read_dir("/usr/lib/postgresql").ok()?.flatten();
    let number = |path: &Path| path.file_name()?.to_str()?.parse::<u32>().ok();
    let newest = versions
        .map(|entry| entry.path())
        .max_by_key(|path| number(path))?;
    let bin = newest.join("bin");
    bin.join("postgres").exists().then_some(bin)
}

/// The server refuses to run as root.
pub(crate) fn command(program: &Path) -> Command {
    let id = Command::new("id").arg("-u").output().expect("id");
    if id.stdout.trim_ascii() != b"0" {
        return Command::new(program);
    }
    let mut command = Command::new("setpriv");
    command
        .args(["--reuid=postgres", "--regid=postgres", "--clear-groups"])
        .arg(program);
    command
}

impl Server {
    /// Starts one; reports a skip and returns `None` if PostgreSQL is not installed.
    pub(crate) async fn start() -> Option<Self> {
        Self::start_with(|_| Vec::new()).await
    }

    /// The same, with settings, made when its data folder is there.
    pub(crate) async fn start_with(settings: impl FnOnce(&Path) -> Vec<String>) -> Option<Self> {
        let Some(bin) = binaries() else {
            xtask_features::skip("PostgreSQL (apt-get install postgresql)");
            return None;
        };
        let folder = tempfile::tempdir().expect("folder");
        std::fs::set_permissions(folder.path(), Permissions::from_mode(0o777))
            .expect("permissions");
        let data = folder.path().join("data");
        let mut initdb = command(&bin.join("initdb"));
        initdb.args([
            "-A",
            "trust",
            "-U",
            "meridian",
            "--no-sync",
            "-E",
            "UTF8",
            "--locale=C.UTF-8",
            "-D",
        ]);
        let made = initdb.arg(&data).output().expect("initdb");
        assert!(
            made.status.success(),
            "{}",
            String::from_utf8_lossy(&made.stderr)
        );
        let port = TcpListener::bind("127.0.0.1:0")
            .expect("port")
            .local_addr()
            .expect("port")
            .port();
        let mut postgres = command(&bin.join("postgres"));
        postgres
            .arg("-D")
            .arg(&data)
            .arg("-k")
            .arg(folder.path())
            .args(["-p", &port.to_string()]);
        // What is tested does not survive the test: no need to sync.
        for setting in [
            "listen_addresses=127.0.0.1",
            "fsync=off",
            "max_connections=100",
        ] {
            postgres.args(["-c", setting]);
        }
        for setting in settings(&data) {
            postgres.args(["-c", &setting]);
        }
        // Not a pipe, which would block the server once it is full.
        let log = File::create(folder.path().join("log")).expect("log");
        postgres
            .stdout(Stdio::null())
            .stderr(log)
            .current_dir(folder.path());
        let child = postgres.spawn().expect("postgres");
        let mut server = Self {
            child,
            port,
            folder,
        };
        server.wait().await;
        Some(server)
    }

    /// Starts a replica and promotes it. This server stays writable.
    pub(crate) async fn promoted_copy(&self) -> Self {
        let backup = binaries().expect("installed").join("pg_basebackup");
        let copy = Self::start_with(|data| {
            std::fs::remove_dir_all(data).expect("remove");
            let mut backup = command(&backup);
            backup.args([
                "-R",
                "--no-sync",
                "-c",
                "fast",
                "-d",
                &self.url("postgres"),
                "-D",
            ]);
            let made = backup.arg(data).output().expect("pg_basebackup");
            assert!(made.status.success(), "{made:?}");
            Vec::new()
        });
        let copy = copy.await.expect("installed");
        copy.run("postgres", "SELECT pg_promote()").await;
        copy
    }

    async fn wait(&mut self) {
        let deadline = Instant::now() + Duration::from_secs(60);
        loop {
            match PgConnection::connect_with(&self.socket()).await {
                Ok(_) => return,
                Err(error) => assert!(Instant::now() < deadline, "{error}"),
            }
            if let Some(status) = self.child.try_wait().expect("wait") {
                let log = std::fs::read_to_string(self.folder.path().join("log")).expect("log");
                panic!("postgres ended with {status}: {log}");
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    /// The way in that asks for nothing, whatever the port asks for.
    fn socket(&self) -> PgConnectOptions {
        PgConnectOptions::new()
            .socket(self.folder.path())
            .port(self.port)
            .username("meridian")
            .database("postgres")
    }

    /// A connection to look at the server from the side.
    pub(crate) async fn watch(&self) -> PgConnection {
        let connected = PgConnection::connect_with(&self.socket()).await;
        connected.expect("connect")
    }

    pub(crate) fn url(&self, database: &str) -> String {
        format!("postgres://meridian@127.0.0.1:{}/{database}", self.port)
    }

    /// Over the Unix socket, as fields.
    pub(crate) fn options(&self, database: &str) -> Options {
        Options::new(schema_sql::Plugin::Postgres(schema_sql::ServerOptions {
            host: self.folder.path().display().to_string(),
            port: self.port,
            user: "meridian".to_owned(),
            database: database.to_owned(),
            ..Default::default()
        }))
    }

    pub(crate) async fn connect(&self, database: &str) -> PgConnection {
        let connected = PgConnection::connect(&self.url(database)).await;
        connected.expect("connect")
    }

    /// Returns the only value of a query.
    pub(crate) async fn value<T>(&self, database: &str, sql: &str) -> T
    where
        T: for<'r> sqlx::Decode<'r, sqlx::Postgres> + sqlx::Type<sqlx::Postgres> + Send + Unpin,
    {
        let mut conn = self.connect(database).await;
        let value = sqlx::query_scalar(AssertSqlSafe(sql.to_owned())).fetch_one(&mut conn);
        let value = value.await.expect(sql);
        conn.close().await.expect("close");
        value
    }

    /// Makes a user log in with SCRAM over TCP.
    pub(crate) async fn require_password(&self, user: &str) {
        let file = self.folder.path().join("data/pg_hba.conf");
        let others = std::fs::read_to_string(&file).expect("read");
        let rules = format!("host all {user} 127.0.0.1/32 scram-sha-256\n{others}");
        std::fs::write(file, rules).expect("write");
        self.run("postgres", "SELECT pg_reload_conf()").await;
    }

    /// Runs a statement in a database.
    pub(crate) async fn run(&self, database: &str, sql: &str) {
        let mut conn = PgConnection::connect(&self.url(database))
            .await
            .expect("connect");
        sqlx::raw_sql(AssertSqlSafe(sql.to_owned()))
            .execute(&mut conn)
            .await
            .expect(sql);
        conn.close().await.expect("close");
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        // SIGQUIT is the server's "stop at once"; a plain kill would leave its children.
        let stop = Command::new("kill")
            .arg("-QUIT")
            .arg(self.child.id().to_string())
            .status();
        if stop.is_ok_and(|status| status.success()) {
            let _ = self.child.wait();
        }
    }
}
