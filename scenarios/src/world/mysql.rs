//! A MySQL or MariaDB server of the drill's own, on a private port and with durable commits.

use std::{
    fs::{DirBuilder, File},
    os::unix::fs::DirBuilderExt,
    path::{Path, PathBuf},
    process::Stdio,
    time::Duration,
};

use anyhow::Context;
use serde_json::{Value, json};
use tokio::{
    io::AsyncReadExt,
    net::TcpStream,
    process::{Child, Command},
};

use super::Skipped;

/// How long a start may take, including crash recovery.
const READY_WITHIN: Duration = Duration::from_secs(120);

/// A running server; dropping it kills it and removes its data.
pub(crate) struct Mysql {
    program: PathBuf,
    port: u16,
    dir: PathBuf,
    log: PathBuf,
    child: Option<Child>,
}

impl Mysql {
    /// Creates and starts a server with a database for each cluster. Its output goes to `log_dir`.
    pub(super) async fn start(log_dir: &Path, clusters: &[String]) -> anyhow::Result<Self> {
        let path = std::env::var_os("PATH").unwrap_or_default();
        let program = std::env::split_paths(&path)
            .chain(["/usr/sbin".into()])
            .find_map(|folder| folder.join("mysqld").canonicalize().ok())
            .ok_or_else(|| Skipped("needs MySQL or MariaDB: no mysqld on the PATH".to_owned()))?;
        let (installer, mode) = match program.ends_with("mariadbd") {
            true => (
                "mariadb-install-db".into(),
                "--auth-root-authentication-method=normal",
            ),
            false => (program.clone(), "--initialize-insecure"),
        };
        let port = scenarios_launcher::free_port()?;
        let dir =
            std::env::temp_dir().join(format!("meridian-drill-{}-{port}", std::process::id()));
        DirBuilder::new()
            .mode(0o700)
            .create(&dir)
            .with_context(|| format!("cannot create {}", dir.display()))?;
        let mut server = Self {
            program,
            port,
            dir,
            log: log_dir.join("mysql.log"),
            child: None,
        };
        let create = |name| format!("CREATE DATABASE IF NOT EXISTS `meridian_{name}`;\n");
        std::fs::write(
            server.dir.join("init.sql"),
            String::from_iter(clusters.iter().map(create)),
        )?;
        let status = server.command(&installer)?.arg(mode).status().await;
        let status = status.with_context(|| format!("cannot run {}", installer.display()))?;
        anyhow::ensure!(status.success(), "cannot initialize MySQL; see mysql.log");
        server.launch().await?;
        Ok(server)
    }

    /// Starts the server on its data, and waits until it greets clients.
    pub(super) async fn launch(&mut self) -> anyhow::Result<()> {
        anyhow::ensure!(self.child.is_none(), "the database server is running");
        let (port, mut command) = (self.port, self.command(&self.program)?);
        // `--user` has an effect only for root, who could not start the server without it.
        command
            .args(["--user=root", "--bind-address=127.0.0.1", "--socket=socket"])
            .args([
                "--loose-mysqlx=OFF",
                "--performance-schema=OFF",
                "--max-connections=300",
            ])
            .arg(format!("--port={port}"))
            .arg(format!("--init-file={}/init.sql", self.dir.display()));
        let child = self
            .child
            .insert(command.spawn().context("cannot start mysqld")?);
        let ready = async {
            while greeting(port).await.is_err() {
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
        };
        tokio::select! {
            biased;
            _ = child.wait() => anyhow::bail!("mysqld exited; see mysql.log"),
            ready = tokio::time::timeout(READY_WITHIN, ready) => {
                ready.context("mysqld did not respond; see mysql.log")
            }
        }
    }

    /// Kills the server with SIGKILL.
    pub(super) async fn kill(&mut self) -> anyhow::Result<()> {
        let mut child = self
            .child
            .take()
            .context("the database server is not running")?;
        child.kill().await.context("cannot kill mysqld")
    }

    /// The configuration keys of a cluster's database.
    pub(super) fn database(&self, cluster: &str) -> Value {
        json!({
            "pluginName": "mysql8",
            "databaseName": format!("meridian_{cluster}"),
            "connectAddr": format!("127.0.0.1:{}", self.port),
            "user": "root",
        })
    }

    fn command(&self, program: &Path) -> anyhow::Result<Command> {
        let log = File::options().create(true).append(true).open(&self.log);
        let log = log.with_context(|| format!("cannot open {}", self.log.display()))?;
        let mut command = Command::new(program);
        command
            .arg("--no-defaults")
            .arg(format!("--datadir={}/data", self.dir.display()))
            .stdin(Stdio::null())
            .stdout(log.try_clone()?)
            .stderr(log)
            .kill_on_drop(true);
        Ok(command)
    }
}

impl Drop for Mysql {
    fn drop(&mut self) {
        drop(self.child.take());
        if let Err(error) = std::fs::remove_dir_all(&self.dir) {
            tracing::debug!(%error, "cannot remove the database directory");
        }
    }
}

async fn greeting(port: u16) -> std::io::Result<u8> {
    TcpStream::connect(("127.0.0.1", port))
        .await?
        .read_u8()
        .await
}
