//! Runs the binary: commands to completion, and servers on loopback ports.

use std::{
    fs::File,
    io::{Read, Write},
    net::{TcpListener, TcpStream, UdpSocket},
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    sync::atomic::{AtomicU16, Ordering},
    time::{Duration, Instant},
};

/// How long a server may take to reach a state on a busy machine.
pub const PATIENCE: Duration = Duration::from_secs(120);

/// The root of the source tree.
pub fn repository() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}

/// A `meridian` binary.
#[derive(Clone)]
pub struct Program(PathBuf);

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
    child: Child,
    log: PathBuf,
    pub database: PathBuf,
    pub address: String,
    pub metrics_port: u16,
    pub http_port: u16,
}

impl Program {
    pub fn current() -> Self {
        Self(env!("CARGO_BIN_EXE_meridian").into())
    }

    fn command(&self) -> Command {
        let mut command = Command::new(&self.0);
        // Variables would change defaults, and a narrow terminal would wrap the help.
        command.env_clear().env("COLUMNS", "10000");
        command.stdin(Stdio::null());
        command
    }

    /// Runs a command line whose arguments contain no spaces.
    pub fn run(&self, line: &str) -> Output {
        self.run_in(Path::new("."), line)
    }

    pub fn run_in(&self, folder: &Path, line: &str) -> Output {
        let mut command = self.command();
        let output = command.current_dir(folder).args(line.split_whitespace());
        let output = output.output().expect("run the binary");
        Output {
            code: output.status.code().expect("an exit code"),
            stdout: String::from_utf8_lossy(&output.stdout).into_owned(),
            stderr: String::from_utf8_lossy(&output.stderr).into_owned(),
        }
    }

    /// Starts the cluster `name` in `folder`, and waits until it serves.
    pub fn serve(&self, folder: &Path, name: &str, initial_version: u32) -> Server {
        let (grpc_port, metrics_port, http_port) = (free_port(), free_port(), free_port());
        let address = format!("127.0.0.1:{grpc_port}");
        let ports = |grpc| format!("grpcPort: {grpc}, membershipPort: {}", free_port());
        let mut services = String::new();
        for role in ["history", "matching", "worker"] {
            services += &format!("  {role}: {{ rpc: {{ {} }} }}\n", ports(free_port()));
        }
        let frontend = ports(grpc_port);
        let config = format!(
            "
persistence:
  numHistoryShards: 2
  datastores: {{ default: {{ sql: {{ pluginName: sqlite, databaseName: {name}.db }} }} }}
global: {{ metrics: {{ prometheus: {{ listenAddress: '127.0.0.1:{metrics_port}' }} }} }}
services:
{services}  frontend: {{ rpc: {{ {frontend}, httpPort: {http_port} }} }}
clusterMetadata:
  enableGlobalNamespace: true
  masterClusterName: west
  currentClusterName: {name}
  clusterInformation:
    {name}: {{ enabled: true, initialFailoverVersion: {initial_version} }}
"
        );
        let (file, log) = (format!("{name}.yaml"), folder.join(format!("{name}.log")));
        std::fs::write(folder.join(&file), config).expect("write the configuration");
        let mut command = self.command();
        command.current_dir(folder).args(["server", "-c", &file]);
        command.stderr(File::create(&log).expect("create the log"));
        let server = Server {
            program: self.clone(),
            child: command.spawn().expect("start the server"),
            database: folder.join(format!("{name}.db")),
            log,
            address,
            metrics_port,
            http_port,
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
                std::fs::read_to_string(&self.log).unwrap_or_default()
            );
            std::thread::sleep(Duration::from_millis(100));
        }
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        // Both fail only if the process has already exited.
        let _ = self.child.kill();
        let _ = self.child.wait();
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

/// Returns an unused port, counting up from `MERIDIAN_TEST_PORTS`. The default range is below the
/// ports of outgoing connections, which could take a port before the server binds it.
pub fn free_port() -> u16 {
    static NEXT: AtomicU16 = AtomicU16::new(0);
    let first = std::env::var("MERIDIAN_TEST_PORTS").map(|n| n.parse().expect("a port"));
    let first: u16 = first.unwrap_or(10_000 + (std::process::id() % 90) as u16 * 50);
    loop {
        let at = ("127.0.0.1", first + NEXT.fetch_add(1, Ordering::Relaxed));
        if TcpListener::bind(at).is_ok() && UdpSocket::bind(at).is_ok() {
            return at.1;
        }
    }
}
