//! A temporary PostgreSQL server on a loopback port, which can crash, freeze and have replicas.
//!
//! It is controlled only through PostgreSQL's own programs. Callers bring their own driver.

mod installation;

use std::{
    fs::Permissions,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
    process::Command,
    time::{Duration, Instant},
};

use anyhow::{Context, bail};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::{
    ports::free_port,
    process::{Process, run_checked, send_signal},
};
pub use installation::{Installation, Unavailable};

/// The superuser, who needs no password.
const USER: &str = "meridian";
const START_TIMEOUT: Duration = Duration::from_secs(60);
const STOP_TIMEOUT: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_millis(25);

/// A server, running or not. Dropping it stops the server and deletes its data.
pub struct Postgres {
    /// Settings for the next start, each as `name=value`. The last value of a name applies.
    pub settings: Vec<String>,
    /// The file that the next start logs to. By default, it is deleted with the data.
    pub log: PathBuf,
    installation: Installation,
    port: u16,
    process: Option<Process>,
    folder: TempDir,
}

impl Postgres {
    /// Creates the data folder. The caller can change files and settings before [`Self::start`].
    pub async fn create(
        installation: Installation,
        initdb_options: &[&str],
    ) -> anyhow::Result<Self> {
        let server = Self::without_data(installation)?;
        let mut initdb = server.command("initdb");
        initdb.args(["--username", USER, "--auth=trust", "--encoding=UTF8"]);
        initdb.args(initdb_options);
        run_checked("initdb", initdb).await?;
        Ok(server)
    }

    fn without_data(installation: Installation) -> anyhow::Result<Self> {
        let folder = tempfile::Builder::new()
            .prefix("meridian-postgres-")
            .permissions(Permissions::from_mode(0o700))
            .tempdir()
            .context("cannot create a directory for PostgreSQL")?;
        installation
            .take_ownership(folder.path())
            .with_context(|| format!("cannot change the owner of {}", folder.path().display()))?;
        Ok(Self {
            settings: vec![
                "listen_addresses=127.0.0.1".into(),
                "max_connections=200".into(),
            ],
            log: folder.path().join("postgres.log"),
            installation,
            port: free_port()?,
            process: None,
            folder,
        })
    }

    /// Starts the server on its data unless it is running, and waits until it accepts connections.
    pub async fn start(&mut self) -> anyhow::Result<()> {
        if self.is_running() {
            return Ok(());
        }
        let mut command = self.command("postgres");
        command.args(["-p", &self.port.to_string()]);
        command.arg("-k").arg(self.socket_folder());
        for setting in &self.settings {
            command.args(["-c", setting]);
        }
        self.process = Some(Process::spawn_with_log(&mut command, &self.log)?);
        let started = Instant::now();
        while run_checked("pg_isready", self.client("pg_isready"))
            .await
            .is_err()
        {
            if !self.is_running() || START_TIMEOUT < started.elapsed() {
                let log = std::fs::read_to_string(&self.log).unwrap_or_default();
                bail!("postgres did not start; its log:\n{log}");
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }

    /// Stops the server and its sessions without a checkpoint, so the next start has to recover.
    pub async fn crash(&mut self) -> anyhow::Result<()> {
        let process = self.process.take();
        let mut process = process.context("the database server is not running")?;
        process.signal("QUIT")?;
        process
            .wait(STOP_TIMEOUT)
            .await
            .context("cannot stop postgres")?;
        Ok(())
    }

    /// Sends a signal, such as `STOP` or `CONT`, to the server and its sessions. Needs Linux.
    pub fn signal(&self, name: &str) -> anyhow::Result<()> {
        let process = self.process.as_ref();
        let process = process.context("the database server is not running")?;
        process.signal(name)?;
        let id = process.id();
        let children = std::fs::read_to_string(format!("/proc/{id}/task/{id}/children"))?;
        for child in children.split_whitespace() {
            // The session may have ended since the list was read.
            let _ = send_signal(name, child.parse()?);
        }
        Ok(())
    }

    /// Returns a physical replica that is not started, and so misses all later writes.
    pub async fn create_replica(&self) -> anyhow::Result<Self> {
        let mut replica = Self::without_data(self.installation.clone())?;
        replica.settings.clone_from(&self.settings);
        let mut backup = self.client("pg_basebackup");
        backup.args(["--checkpoint=fast", "--no-sync", "--write-recovery-conf"]);
        backup.arg("-D").arg(replica.data_folder());
        run_checked("pg_basebackup", backup).await?;
        Ok(replica)
    }

    /// Starts this replica and makes it writable.
    pub async fn promote(&mut self) -> anyhow::Result<()> {
        self.start().await?;
        let mut promote = self.command("pg_ctl");
        promote.arg("promote");
        run_checked("pg_ctl promote", promote).await
    }

    /// Crashes this server, and replaces it with the promoted replica on the same port.
    pub async fn fail_over_to(&mut self, mut replica: Self) -> anyhow::Result<()> {
        self.crash().await?;
        replica.port = self.port;
        *self = replica;
        self.promote().await
    }

    /// Creates an empty database.
    pub async fn create_database(&self, name: &str) -> anyhow::Result<()> {
        let mut createdb = self.client("createdb");
        createdb.arg(name);
        run_checked("createdb", createdb).await
    }

    /// Returns the `sql` section of a Meridian configuration that uses the database.
    pub fn datastore(&self, database: &str) -> Value {
        json!({
            "pluginName": "postgres12",
            "databaseName": database,
            "connectAddr": format!("127.0.0.1:{}", self.port),
            "user": USER,
        })
    }

    /// Returns the URL of a database, for a driver.
    pub fn url(&self, database: &str) -> String {
        format!("postgres://{USER}@127.0.0.1:{}/{database}", self.port)
    }

    /// Returns the port on 127.0.0.1.
    pub fn port(&self) -> u16 {
        self.port
    }

    /// Returns the folder of the Unix socket. It also contains the data folder.
    pub fn socket_folder(&self) -> &Path {
        self.folder.path()
    }

    /// Returns the folder with the databases and `pg_hba.conf`.
    pub fn data_folder(&self) -> PathBuf {
        self.folder.path().join("data")
    }

    fn is_running(&mut self) -> bool {
        self.process.as_mut().is_some_and(Process::is_running)
    }

    /// Returns a command that works on the data folder.
    fn command(&self, program: &str) -> Command {
        let mut command = self.installation.command(program);
        command.arg("-D").arg(self.data_folder());
        command
    }

    /// Returns a command that connects over the Unix socket, because a test may restrict TCP.
    fn client(&self, program: &str) -> Command {
        let mut command = self.installation.command(program);
        command.arg("-h").arg(self.socket_folder());
        command.args(["-p", &self.port.to_string(), "-U", USER]);
        command.env("PGDATABASE", "postgres");
        command
    }
}

impl Drop for Postgres {
    fn drop(&mut self) {
        let Some(process) = &mut self.process else {
            return;
        };
        // SIGKILL would leave the sessions and the shared memory behind. After SIGQUIT, the server
        // ends even frozen sessions, but it must not be frozen itself.
        if process.signal("CONT").is_ok() && process.signal("QUIT").is_ok() {
            let started = Instant::now();
            while process.is_running() && started.elapsed() < STOP_TIMEOUT {
                std::thread::sleep(POLL_INTERVAL);
            }
        }
    }
}
