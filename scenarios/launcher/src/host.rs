//! One `meridian server`, which can be stopped and started again on the same configuration.

use std::{path::PathBuf, process::ExitStatus, time::Duration};

use anyhow::Context;

use crate::{
    process::{Process, run_checked},
    program::Program,
};

const NOT_RUNNING: &str = "the host is not running";

/// A host, running or not. Dropping it kills its process.
pub struct Host {
    program: Program,
    config: PathBuf,
    log: PathBuf,
    services: Vec<String>,
    process: Option<Process>,
}

impl Host {
    /// Returns a host that is not started. It runs all services if `services` is empty.
    pub fn new(program: Program, config: PathBuf, log: PathBuf, services: Vec<String>) -> Self {
        Self {
            program,
            config,
            log,
            services,
            process: None,
        }
    }

    /// Starts the process, and does not wait until it serves.
    pub fn start(&mut self) -> anyhow::Result<()> {
        let mut command = self.program.command();
        command.args(["server", "--config"]).arg(&self.config);
        if !self.services.is_empty() {
            command.arg("--services").arg(self.services.join(","));
        }
        self.process = Some(Process::spawn_with_log(&mut command, &self.log)?);
        Ok(())
    }

    /// Returns whether the host was started and has not exited.
    pub fn is_running(&mut self) -> bool {
        self.process.take_if(|process| !process.is_running());
        self.process.is_some()
    }

    /// Returns the process, unless it is known to have exited.
    pub fn process(&self) -> Option<&Process> {
        self.process.as_ref()
    }

    /// Suspends the host; see [`Process::freeze`].
    pub async fn freeze(&self) -> anyhow::Result<()> {
        self.process().context(NOT_RUNNING)?.freeze().await
    }

    /// Resumes a frozen host.
    pub fn thaw(&self) -> anyhow::Result<()> {
        self.process().context(NOT_RUNNING)?.signal("CONT")
    }

    /// Kills the host with SIGKILL, if it is running.
    pub async fn kill(&mut self) {
        if let Some(mut process) = self.process.take() {
            process.kill().await;
        }
    }

    /// Sends `INT` or `TERM`, and waits while the host drains. After the timeout, kills the host
    /// and fails.
    pub async fn stop(&mut self, signal: &str, timeout: Duration) -> anyhow::Result<ExitStatus> {
        let mut process = self.process.take().context(NOT_RUNNING)?;
        process.signal(signal)?;
        process.wait(timeout).await
    }

    /// Runs a command that reads the host's configuration, such as `schema setup`. Fails unless
    /// the command succeeds.
    pub async fn run_tool(&self, words: &[&str]) -> anyhow::Result<()> {
        let mut command = self.program.command();
        command.args(words).arg("--config").arg(&self.config);
        run_checked(&words.join(" "), command).await
    }

    /// Returns the output of all the host's starts.
    pub fn read_log(&self) -> anyhow::Result<String> {
        let log = std::fs::read(&self.log);
        let log = log.with_context(|| format!("cannot read {}", self.log.display()))?;
        Ok(String::from_utf8_lossy(&log).into_owned())
    }
}
