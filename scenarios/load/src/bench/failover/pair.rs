//! The two clusters of the benchmark, each in its own process, and the commands sent to them.

use std::{
    path::Path,
    process::{Command, Stdio},
    time::{Duration, Instant},
};

use anyhow::{Context, ensure};
use scenarios_launcher::{Process, Program};
use serde_json::Value;
use tempfile::TempDir;

use super::{FailoverBenchArgs, progress::Progress};

/// `meridian up` registers this namespace in both clusters, active in west.
pub(super) const NAMESPACE: &str = "default";

/// The distance between the frontend ports of `meridian up`.
const PORT_STEP: u16 = 100;
const START_TIMEOUT: Duration = Duration::from_secs(60);
const STOP_TIMEOUT: Duration = Duration::from_secs(60);

/// Dropping the pair kills both clusters, then deletes their data.
pub(super) struct Pair {
    pub west: Cluster,
    pub east: Cluster,
    data: TempDir,
}

pub(super) struct Cluster {
    pub name: &'static str,
    pub address: String,
    process: Process,
}

/// The result of one command.
pub(super) struct Outcome {
    /// `None` if a signal ended the command.
    pub exit_code: Option<i32>,
    pub elapsed: Duration,
    /// Null if standard output is not JSON.
    pub json: Value,
    /// Standard error and standard output in one line, for error messages.
    pub text: String,
}

impl Pair {
    pub(super) async fn start(args: &FailoverBenchArgs) -> anyhow::Result<Self> {
        let _progress = Progress::new("starting two clusters".to_owned());
        let parent = args.dir.clone().unwrap_or_else(std::env::temp_dir);
        let data = TempDir::with_prefix_in("meridian-bench-", &parent);
        let data = data.with_context(|| format!("cannot create a directory in {parent:?}"))?;
        connect_clusters(args, data.path()).await?;
        let west = Cluster::start(args, data.path(), "west", args.port_base)?;
        let east = Cluster::start(args, data.path(), "east", args.port_base + PORT_STEP)?;
        let mut pair = Self { west, east, data };
        pair.wait_until_serving().await?;
        Ok(pair)
    }

    /// Stops both clusters gracefully, starts them again, and returns as soon as they serve.
    pub(super) async fn restart(&mut self, args: &FailoverBenchArgs) -> anyhow::Result<()> {
        self.west.stop().await?;
        self.east.stop().await?;
        let data = self.data.path();
        self.west = Cluster::start(args, data, "west", args.port_base)?;
        self.east = Cluster::start(args, data, "east", args.port_base + PORT_STEP)?;
        self.wait_until_serving().await
    }

    /// Kills one cluster, starts it again, and returns as soon as it serves.
    pub(super) async fn crash(
        &mut self,
        args: &FailoverBenchArgs,
        name: &str,
    ) -> anyhow::Result<()> {
        let (cluster, port) = match name == self.west.name {
            true => (&mut self.west, args.port_base),
            false => (&mut self.east, args.port_base + PORT_STEP),
        };
        cluster.process.kill().await;
        *cluster = Cluster::start(args, self.data.path(), cluster.name, port)?;
        cluster.wait_until_serving().await
    }

    async fn wait_until_serving(&mut self) -> anyhow::Result<()> {
        self.west.wait_until_serving().await?;
        self.east.wait_until_serving().await
    }
}

impl Cluster {
    /// The process exits when its standard input closes, so it cannot outlive the benchmark.
    fn start(
        args: &FailoverBenchArgs,
        data: &Path,
        name: &'static str,
        port: u16,
    ) -> anyhow::Result<Self> {
        let mut command = up(args, data)?;
        command.args(["--only", name, "--until-input-ends"]);
        let process = Process::spawn(command.stdin(Stdio::piped()).stdout(Stdio::null()));
        Ok(Self {
            name,
            address: format!("127.0.0.1:{port}"),
            process: process.with_context(|| format!("cannot start cluster {name}"))?,
        })
    }

    async fn wait_until_serving(&mut self) -> anyhow::Result<()> {
        let started = Instant::now();
        loop {
            let outcome = self.run("namespace describe").await?;
            let is_running = self.process.is_running();
            ensure!(is_running, "cluster {} exited", self.name);
            if outcome.exit_code == Some(0) {
                return Ok(());
            }
            ensure!(
                started.elapsed() < START_TIMEOUT,
                "cluster {} did not start: {}",
                self.name,
                outcome.text
            );
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    }

    async fn stop(&mut self) -> anyhow::Result<()> {
        self.process.close_stdin();
        let status = self.process.wait(STOP_TIMEOUT).await;
        let status = status.with_context(|| format!("cluster {} did not stop", self.name))?;
        ensure!(
            status.success(),
            "cluster {} stopped with {status}",
            self.name
        );
        Ok(())
    }

    pub(super) fn pid(&self) -> u32 {
        self.process.id()
    }

    /// Runs `meridian LINE` against this cluster. The namespace is [`NAMESPACE`] by default.
    pub(super) async fn run(&self, line: &str) -> anyhow::Result<Outcome> {
        let program = meridian()?;
        let mut arguments = Vec::from_iter(line.split(' '));
        arguments.extend(["--address", &self.address, "--output", "json"]);
        let started = Instant::now();
        let output = program.run(&arguments).await?;
        let elapsed = started.elapsed();
        let text = [&output.stderr, &output.stdout];
        Ok(Outcome {
            exit_code: output.code,
            elapsed,
            json: serde_json::from_str(&output.stdout).unwrap_or_default(),
            text: Vec::from_iter(text.iter().flat_map(|text| text.split_whitespace())).join(" "),
        })
    }
}

/// Runs `meridian up` once, which creates and connects the clusters.
///
/// It fails if a port is in use, so the benchmark never sends a command to another server.
async fn connect_clusters(args: &FailoverBenchArgs, data: &Path) -> anyhow::Result<()> {
    let mut process = Process::spawn(up(args, data)?.stdout(Stdio::piped()))?;
    ensure!(
        process.wait_until_up(START_TIMEOUT).await.is_ok(),
        "`meridian up` did not start the clusters; if a port is in use, change --port-base"
    );
    Ok(())
}

fn up(args: &FailoverBenchArgs, data: &Path) -> anyhow::Result<Command> {
    let mut command = meridian()?.command();
    command.args(["up", "--log", "error", "--data"]).arg(data);
    command.args(["--port-base", &args.port_base.to_string()]);
    command.args(["--shards", &args.shards.to_string()]);
    Ok(command)
}

/// This binary, without the user's connection variables and profiles.
fn meridian() -> anyhow::Result<Program> {
    let program = std::env::current_exe().context("cannot find this program's file")?;
    Ok(Program::new(move || {
        let mut command = Command::new(&program);
        cluster_cli_connection::isolate(&mut command);
        command
    }))
}
