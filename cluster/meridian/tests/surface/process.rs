//! Blocking calls to the binary and its servers, because the surface is collected in a `LazyLock`.

use std::{
    io::{Read, Write},
    net::TcpStream,
    path::{Path, PathBuf},
    process::Command,
    time::{Duration, Instant},
};

use scenarios_launcher::{Cluster, ClusterPlan, free_port};
use serde_json::json;

/// How long a server may take to reach a state on a busy machine.
pub const PATIENCE: Duration = Duration::from_secs(120);

/// The root of the source tree.
pub fn repository() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}

/// A `meridian` binary.
#[derive(Clone)]
pub struct Program(scenarios_launcher::Program);

/// The result of a command.
#[derive(Debug)]
pub struct Output {
    pub code: i32,
    pub stdout: String,
    pub stderr: String,
}

/// A one-process cluster on SQLite. Dropping it kills the process.
pub struct Server {
    program: Program,
    cluster: Cluster,
    pub database: PathBuf,
    pub address: String,
    pub metrics_port: u16,
    pub http_port: u16,
}

impl Program {
    pub fn current() -> Self {
        Self(scenarios_launcher::Program::new(|| {
            let mut command = Command::new(env!("CARGO_BIN_EXE_meridian"));
            // Variables would change defaults, and a narrow terminal would wrap the help.
            command.env_clear().env("COLUMNS", "10000");
            command
        }))
    }

    /// Runs a command line whose arguments contain no spaces.
    pub fn run(&self, line: &str) -> Output {
        self.run_in(Path::new("."), line)
    }

    pub fn run_in(&self, folder: &Path, line: &str) -> Output {
        let mut command = self.0.command();
        let output = command.current_dir(folder).args(line.split_whitespace());
        let output = output.output().expect("run the binary");
        Output {
            code: output.status.code().expect("an exit code"),
            stdout: String::from_utf8_lossy(&output.stdout).into_owned(),
            stderr: String::from_utf8_lossy(&output.stderr).into_owned(),
        }
    }

    /// Starts the cluster `name` in `folder`, and waits until it serves.
    pub fn serve(&self, folder: &Path, name: &str, initial_version: usize) -> Server {
        let http_port = free_port().expect("a port");
        let mut plan = ClusterPlan::new(name, initial_version);
        plan.overrides =
            json!({ "services": { "frontend": { "rpc": { "httpPort": http_port } } } });
        let mut cluster = Cluster::create(self.0.clone(), folder, plan).expect("a cluster");
        cluster.start().expect("start the server");
        let server = Server {
            program: self.clone(),
            database: folder.join(format!("{name}.db")),
            address: cluster.address().to_string(),
            metrics_port: cluster.metrics[0].port(),
            http_port,
            cluster,
        };
        server.wait_for("namespace list", |_| true);
        server
    }
}

impl Server {
    /// Runs a command against this cluster.
    pub fn run(&self, line: &str) -> Output {
        let line = format!("{line} --address {}", self.address);
        self.program.run(&line)
    }

    /// Repeats a read-only command until it succeeds and its JSON output meets the condition.
    pub fn wait_for(&self, line: &str, is_met: impl Fn(&serde_json::Value) -> bool) {
        let started = Instant::now();
        loop {
            let output = self.run(&format!("{line} -o json"));
            let json = serde_json::from_str(&output.stdout);
            if output.code == 0 && json.is_ok_and(|json| is_met(&json)) {
                return;
            }
            assert!(
                started.elapsed() < PATIENCE,
                "`{line}` timed out: {output:?}\n{}",
                self.cluster.hosts[0].read_log().unwrap_or_default()
            );
            std::thread::sleep(Duration::from_millis(100));
        }
    }
}

/// Returns the body of a successful HTTP GET on a loopback port.
pub fn http_get(port: u16, path: &str) -> Option<String> {
    let mut socket = TcpStream::connect(("127.0.0.1", port)).ok()?;
    socket.set_read_timeout(Some(PATIENCE)).ok()?;
    let request = format!("GET {path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n");
    socket.write_all(request.as_bytes()).ok()?;
    let mut response = Vec::new();
    socket.read_to_end(&mut response).ok()?;
    let response = String::from_utf8_lossy(&response);
    let (head, body) = response.split_once("\r\n\r\n")?;
    head.starts_with("HTTP/1.1 200").then(|| body.to_owned())
}
