//! The binary under test: its commands, and processes whose command line the test chooses.
//!
//! A test that only needs a cluster passes [`meridian`] to `scenarios_launcher::Cluster`.

use std::{
    path::Path,
    process::{ExitStatus, Stdio},
    time::{Duration, Instant},
};

use proto_messages::temporal::api::workflowservice::v1::DescribeNamespaceRequest;
use scenarios_launcher::Program;
use scenarios_load::connect::{Connections, Target, timed};
use tokio::{io::AsyncReadExt, process::Command, task::JoinHandle};

/// The namespace of all tests.
pub(crate) const NAMESPACE: &str = "default";

/// How long a process may take to start or stop, on a busy machine.
pub(crate) const READY: Duration = Duration::from_secs(30);

/// A running process; dropping it kills it.
pub(crate) struct Process {
    child: scenarios_launcher::Process,
    /// Everything it said on its standard error.
    errors: JoinHandle<String>,
}

impl Process {
    /// Starts the binary.
    pub(crate) fn start(arguments: &[&str]) -> Self {
        Self::start_in(Path::new("."), &[], arguments)
    }

    /// Starts the binary in a folder, with variables of its own.
    pub(crate) fn start_in(dir: &Path, environment: &[(&str, String)], arguments: &[&str]) -> Self {
        let mut command = meridian_in(dir, environment).command();
        command
            .args(arguments)
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        let mut child = scenarios_launcher::Process::spawn(&mut command).expect("start the binary");
        let mut stderr = child.take_stderr().expect("a pipe");
        let errors = tokio::spawn(async move {
            let mut text = Vec::new();
            // After an error, the text has everything that was read before it.
            let _ = stderr.read_to_end(&mut text).await;
            String::from_utf8_lossy(&text).into_owned()
        });
        Self { child, errors }
    }

    /// Starts `meridian up` on a data folder.
    pub(crate) fn begin_up(data: &Path, port: u16) -> Self {
        let port = port.to_string();
        let data = data.to_string_lossy();
        let arguments = ["up", "--clusters", "1", "--port-base", &port];
        Self::start(&[&arguments[..], &["--data", &data]].concat())
    }

    /// Starts the binary with these arguments, and waits until it says that it serves; with what it printed.
    pub(crate) async fn up_with(arguments: &[&str]) -> (Self, String) {
        Self::start(arguments).wait_until_up().await
    }

    /// Like [`Self::begin_up`], but waits until the cluster serves. Also returns the printed table.
    pub(crate) async fn up(data: &Path, port: u16) -> (Self, String) {
        Self::begin_up(data, port).wait_until_up().await
    }

    async fn wait_until_up(mut self) -> (Self, String) {
        match self.child.wait_until_up(READY).await {
            Ok(table) => (self, table),
            Err(error) => panic!("`up` does not serve: {error}: {}", self.kill().await),
        }
    }

    /// kill -9; what it had said on its standard error.
    pub(crate) async fn kill(mut self) -> String {
        self.child.kill().await;
        self.errors.await.expect("read errors")
    }

    /// Ctrl-C, and how it ended.
    pub(crate) async fn interrupt(mut self) -> (ExitStatus, String) {
        self.child.signal("INT").expect("send the signal");
        let status = self.child.wait(READY).await.expect("ends in time");
        (status, self.errors.await.expect("read errors"))
    }

    /// Sends SIGSTOP. The process keeps its sockets, but no longer responds.
    pub(crate) async fn freeze(&self) {
        self.child.freeze().await.expect("freeze");
    }

    /// Whether it still runs.
    pub(crate) fn running(&mut self) -> bool {
        self.child.is_running()
    }
}

/// Returns the binary, without the user's `temporal` profiles, variables and log filter.
pub(crate) fn meridian() -> Program {
    meridian_in(Path::new("."), &[])
}

/// Like [`meridian`], with a working directory and further variables.
pub(crate) fn meridian_in(dir: &Path, environment: &[(&str, String)]) -> Program {
    let dir = dir.to_owned();
    let environment: Vec<_> = environment
        .iter()
        .map(|(name, value)| (name.to_string(), value.clone()))
        .collect();
    Program::new(move || {
        let mut command = isolated(env!("CARGO_BIN_EXE_meridian")).into_std();
        command.current_dir(&dir).env_remove("RUST_LOG");
        command.envs(environment.clone());
        command
    })
}

/// Returns a command that does not see the user's `temporal` profiles and variables.
pub(crate) fn isolated(program: &str) -> Command {
    let mut command = Command::new(program);
    cluster_cli_connection::isolate(command.as_std_mut());
    command
}

/// Runs the binary to its end: whether it succeeded, its output and its errors.
pub(crate) async fn run(arguments: &[&str]) -> (bool, String, String) {
    run_in(Path::new("."), arguments).await
}

/// The same in a folder.
pub(crate) async fn run_in(dir: &Path, arguments: &[&str]) -> (bool, String, String) {
    run_with(dir, &[], arguments).await
}

/// The same in a folder, with variables of its own.
pub(crate) async fn run_with(
    dir: &Path,
    environment: &[(&str, String)],
    arguments: &[&str],
) -> (bool, String, String) {
    let (code, output, errors) = code_of(dir, environment, arguments).await;
    (code == Some(0), output, errors)
}

/// The same with its exit code, if it had one.
pub(crate) async fn code_of(
    dir: &Path,
    environment: &[(&str, String)],
    arguments: &[&str],
) -> (Option<i32>, String, String) {
    let program = meridian_in(dir, environment);
    let output = tokio::time::timeout(READY, program.run(arguments)).await;
    let output = output.expect("ends in time").expect("run the binary");
    (output.code, output.stdout, output.stderr)
}

/// Returns a free port.
pub(crate) fn port() -> u16 {
    scenarios_launcher::free_port().expect("a port")
}

/// Connections to frontends, whether or not they are up now.
pub(crate) fn connections(ports: &[u16]) -> Connections {
    Connections::open(Target {
        addresses: ports.iter().map(|p| format!("127.0.0.1:{p}")).collect(),
        tls: None,
        connections: 2 * ports.len(),
        network: None,
    })
    .expect("open connections")
}

/// Waits until each frontend answers for the namespace.
pub(crate) async fn wait_for_namespace(ports: &[u16]) {
    for port in ports {
        let one = connections(&[*port]);
        let begun = Instant::now();
        loop {
            let request = DescribeNamespaceRequest {
                namespace: NAMESPACE.to_owned(),
                ..Default::default()
            };
            let request = timed(request, Duration::from_secs(2));
            match one.api().describe_namespace(request).await {
                Ok(_) => break,
                Err(status) => assert!(begun.elapsed() < READY, "port {port}: {status}"),
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }
}
