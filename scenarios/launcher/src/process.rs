//! A child process that can be signalled and awaited, and that never outlives its handle.

use std::{
    fs::File,
    path::Path,
    process::{Child, Command, ExitStatus, Stdio},
    time::{Duration, Instant},
};

use anyhow::{Context, bail, ensure};
use tokio::{
    io::{AsyncBufReadExt, BufReader},
    process::{ChildStderr, ChildStdout},
};

const POLL_INTERVAL: Duration = Duration::from_millis(2);

/// The end of the last line that `meridian up` prints once its clusters serve.
const UP_LINE: &str = "Ctrl-C drains and stops";

/// A child process. Dropping it kills the process and waits for its exit, so that the owner can
/// then delete its files. Starting and dropping it need no async runtime.
pub struct Process {
    child: Child,
    /// Once this is set, the process id may belong to another process.
    exit_status: Option<ExitStatus>,
}

impl Process {
    /// Starts the command.
    pub fn spawn(command: &mut Command) -> anyhow::Result<Self> {
        let child = command
            .spawn()
            .with_context(|| format!("cannot start {}", command.get_program().display()))?;
        Ok(Self {
            child,
            exit_status: None,
        })
    }

    /// Starts the command, and appends all its output to the file `log`.
    pub fn spawn_with_log(command: &mut Command, log: &Path) -> anyhow::Result<Self> {
        let file = File::options().create(true).append(true).open(log);
        let file = file.with_context(|| format!("cannot open {}", log.display()))?;
        command.stdout(file.try_clone()?).stderr(file);
        Self::spawn(command.stdin(Stdio::null()))
    }

    /// Returns the process id.
    pub fn id(&self) -> u32 {
        self.child.id()
    }

    /// Returns false once the process has exited.
    pub fn is_running(&mut self) -> bool {
        matches!(self.poll_exit(), Ok(None))
    }

    /// Sends a signal, such as `INT` or `STOP`.
    pub fn signal(&self, name: &str) -> anyhow::Result<()> {
        ensure!(self.exit_status.is_none(), "the process has exited");
        send_signal(name, self.id())
    }

    /// Sends SIGSTOP, and waits until it has taken effect. The process keeps its sockets, but no
    /// longer responds. The signal `CONT` resumes it.
    pub async fn freeze(&self) -> anyhow::Result<()> {
        self.signal("STOP")?;
        // The other threads keep serving until the thread that got the signal is scheduled.
        let file = format!("/proc/{}/status", self.id());
        while let Ok(status) = std::fs::read_to_string(&file)
            && !status.contains("State:\tT")
        {
            ensure!(!status.contains("State:\tZ"), "the process has exited");
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }

    /// Sends SIGKILL, and waits for the exit without blocking the thread.
    pub async fn kill(&mut self) {
        // Both calls fail only if the process has already exited.
        let _ = self.child.kill();
        let _ = self.wait(Duration::MAX).await;
    }

    /// Closes the piped standard input.
    pub fn close_stdin(&mut self) {
        self.child.stdin = None;
    }

    /// Takes the piped standard error.
    pub fn take_stderr(&mut self) -> anyhow::Result<ChildStderr> {
        let pipe = self.child.stderr.take().context("no standard error")?;
        Ok(ChildStderr::from_std(pipe)?)
    }

    /// Reads the piped standard output of `meridian up` until its clusters serve, and returns it.
    pub async fn wait_until_up(&mut self, timeout: Duration) -> anyhow::Result<String> {
        let pipe = self.child.stdout.take().context("no standard output")?;
        let mut lines = BufReader::new(ChildStdout::from_std(pipe)?).lines();
        let deadline = tokio::time::Instant::now() + timeout;
        let mut text = String::new();
        while let Some(line) = tokio::time::timeout_at(deadline, lines.next_line()).await?? {
            text.push_str(&line);
            text.push('\n');
            if line.ends_with(UP_LINE) {
                return Ok(text);
            }
        }
        bail!("the process exited")
    }

    /// Waits for the process to exit. After a timeout, the process is still running.
    pub async fn wait(&mut self, timeout: Duration) -> anyhow::Result<ExitStatus> {
        let started = Instant::now();
        loop {
            if let Some(status) = self.poll_exit()? {
                return Ok(status);
            }
            ensure!(
                started.elapsed() < timeout,
                "the process did not exit within {timeout:?}"
            );
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    fn poll_exit(&mut self) -> std::io::Result<Option<ExitStatus>> {
        self.exit_status = self.child.try_wait()?;
        Ok(self.exit_status)
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // Both calls fail only if the process has already exited.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Uses the shell's built-in `kill`, because a small image may have no such program.
pub(crate) fn send_signal(name: &str, id: u32) -> anyhow::Result<()> {
    let script = format!("kill -{name} {id}");
    let output = Command::new("sh").args(["-c", &script]).output();
    let output = output.context("cannot run sh")?;
    ensure!(output.status.success(), "`{script}` failed");
    Ok(())
}

/// Runs a command to its end. If it fails, the error has `name` and the command's standard error.
pub(crate) async fn run_checked(name: &str, command: Command) -> anyhow::Result<()> {
    let mut command = tokio::process::Command::from(command);
    command.stdin(Stdio::null()).kill_on_drop(true);
    let output = command.output().await;
    let output = output.with_context(|| format!("cannot run {name}"))?;
    let errors = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{name} failed: {}", errors.trim());
    Ok(())
}
