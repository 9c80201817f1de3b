//! The `meridian` binary, and commands that run to their end.

use std::{
    process::{Command, Stdio},
    sync::Arc,
};

use anyhow::Context;

/// The binary, with the working directory and the variables that it runs with.
#[derive(Clone)]
pub struct Program(Arc<dyn Fn() -> Command + Send + Sync>);

/// The result of a command.
#[derive(Debug)]
pub struct Output {
    /// The exit code, or `None` if a signal ended the command.
    pub code: Option<i32>,
    /// Standard output.
    pub stdout: String,
    /// Standard error.
    pub stderr: String,
}

impl Program {
    /// Takes a function that returns the binary's command, without arguments.
    pub fn new(command: impl Fn() -> Command + Send + Sync + 'static) -> Self {
        Self(Arc::new(command))
    }

    /// Returns a command without arguments or input.
    pub fn command(&self) -> Command {
        let mut command = (self.0)();
        command.stdin(Stdio::null());
        command
    }

    /// Runs a command to its end, whatever its exit code. Cancelling the call kills the command.
    pub async fn run(&self, arguments: &[&str]) -> anyhow::Result<Output> {
        let mut command = tokio::process::Command::from(self.command());
        let output = command.args(arguments).kill_on_drop(true).output().await;
        let output =
            output.with_context(|| format!("cannot run `meridian {}`", arguments.join(" ")))?;
        Ok(Output {
            code: output.status.code(),
            stdout: String::from_utf8_lossy(&output.stdout).into_owned(),
            stderr: String::from_utf8_lossy(&output.stderr).into_owned(),
        })
    }
}

impl Output {
    /// Returns whether the exit code is 0.
    pub fn is_success(&self) -> bool {
        self.code == Some(0)
    }

    /// Returns standard output, followed by standard error.
    pub fn text(&self) -> String {
        format!("{}{}", self.stdout, self.stderr)
    }
}
