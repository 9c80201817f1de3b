//! Database passwords that can change while the process runs, such as expiring cloud tokens.

use std::{
    fmt,
    io::Read,
    path::PathBuf,
    process::{Command, Stdio},
    sync::mpsc::channel,
    time::Duration,
};

use tokio::{
    sync::{Mutex, oneshot},
    time::Instant,
};

/// Connections that are opened within this time share one read of the source.
const REUSE_FOR: Duration = Duration::from_secs(1);

/// Where the current password comes from.
#[derive(Clone, PartialEq, Eq)]
pub enum PasswordSource {
    /// A file that contains it.
    File(PathBuf),
    /// A program that prints it.
    Command {
        /// The program.
        program: String,
        /// Its arguments.
        args: Vec<String>,
        /// How long it may run.
        timeout: Duration,
    },
}

/// A source and the password that it last returned.
pub(crate) struct RefreshedPassword {
    source: PasswordSource,
    last: Mutex<(String, Option<Instant>)>,
}

impl PasswordSource {
    /// Reads the password, without its trailing line break. Blocks the thread.
    ///
    /// # Errors
    ///
    /// Describes the failure without repeating any part of the password.
    pub fn read(&self) -> Result<String, String> {
        let text = match self {
            Self::File(file) => std::fs::read_to_string(file)
                .map_err(|error| format!("cannot read {}: {error}", file.display())),
            Self::Command {
                program,
                args,
                timeout,
            } => run(program, args, *timeout)
                .map_err(|why| format!("`{program}` did not return a password: {why}")),
        };
        Ok(text?.trim_end_matches(['\r', '\n']).to_owned())
    }
}

/// Omits the arguments, which may contain a secret.
impl fmt::Debug for PasswordSource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::File(file) => write!(f, "File({})", file.display()),
            Self::Command { program, .. } => write!(f, "Command({program})"),
        }
    }
}

impl RefreshedPassword {
    pub(crate) fn new(source: PasswordSource, initial: String) -> Self {
        Self {
            source,
            last: Mutex::new((initial, None)),
        }
    }

    /// Returns the password for a new connection. If the source fails, the last password may still
    /// be valid, so it is used.
    pub(crate) async fn current(&self) -> String {
        let mut last = self.last.lock().await;
        if last.1.is_none_or(|read| read.elapsed() >= REUSE_FOR) {
            let (source, (send, read)) = (self.source.clone(), oneshot::channel());
            // Not `spawn_blocking`: the runtime would wait for a hanging command at shutdown.
            std::thread::spawn(move || send.send(source.read()));
            match read.await.unwrap_or_else(|error| Err(error.to_string())) {
                Ok(password) => last.0 = password,
                Err(error) => tracing::warn!(
                    error,
                    "cannot refresh the database password; using the previous one"
                ),
            }
            last.1 = Some(Instant::now());
        }
        last.0.clone()
    }
}

fn run(program: &str, args: &[String], timeout: Duration) -> Result<String, String> {
    let running = Command::new(program)
        .args(args)
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .spawn();
    let mut running = running.map_err(|error| error.to_string())?;
    let output = running.stdout.take();
    let (send, read) = channel();
    // A child of the program may keep the pipe open after the program has exited.
    std::thread::spawn(move || {
        let mut text = String::new();
        let all = output.map(|mut output| output.read_to_string(&mut text));
        let _ = send.send(all.is_some_and(|read| read.is_ok()).then_some(text));
    });
    let text = read.recv_timeout(timeout);
    if text.is_err() {
        // Ignore the error: the program may have just exited.
        let _ = running.kill();
    }
    let status = running.wait().map_err(|error| error.to_string())?;
    match text {
        Err(_) => Err(format!("timed out after {timeout:?}")),
        Ok(_) if !status.success() => Err(status.to_string()),
        Ok(None) => Err("its output is not text".to_owned()),
        Ok(Some(text)) => Ok(text),
    }
}
