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
    time::{Instant, timeout_at},
};

/// Connections that are opened within this time share one read of the source.
const REUSE_FOR: Duration = Duration::from_secs(1);
/// How long connections wait for a read. After that they use the previous password until it ends.
const WAIT_MAX: Duration = Duration::from_secs(3);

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
    state: Mutex<State>,
}

struct State {
    password: String,
    read_at: Option<Instant>,
    /// The read in progress, and when it began.
    reading: Option<(Instant, oneshot::Receiver<Result<String, String>>)>,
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
            state: Mutex::new(State {
                password: initial,
                read_at: None,
                reading: None,
            }),
        }
    }

    /// Returns the password for a new connection. If the source fails or is slow, the last password
    /// may still be valid, so it is used.
    pub(crate) async fn current(&self) -> String {
        let mut state = self.state.lock().await;
        let is_stale = state.read_at.is_none_or(|at| at.elapsed() >= REUSE_FOR);
        if is_stale && state.reading.is_none() {
            let (source, (send, read)) = (self.source.clone(), oneshot::channel());
            // Not `spawn_blocking`: the runtime would wait for a hanging command at shutdown.
            std::thread::spawn(move || send.send(source.read()));
            state.reading = Some((Instant::now(), read));
        }
        if let Some((begun, read)) = &mut state.reading
            && let Ok(read) = timeout_at(*begun + WAIT_MAX, read).await
        {
            match read.unwrap_or_else(|error| Err(error.to_string())) {
                Ok(password) => state.password = password,
                Err(error) => tracing::warn!(
                    error,
                    "cannot refresh the database password; using the previous one"
                ),
            }
            (state.reading, state.read_at) = (None, Some(Instant::now()));
        }
        state.password.clone()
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

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_hanging_command_leaves_the_previous_password_in_use_until_it_ends() {
        let folder = tempfile::tempdir().expect("folder");
        let gate = folder.path().join("gate");
        let script = r#"until [ -e "$0" ]; do sleep 0.1; done; echo new"#;
        let source = PasswordSource::Command {
            program: "sh".into(),
            args: vec!["-c".into(), script.into(), gate.display().to_string()],
            timeout: Duration::from_secs(600),
        };
        let password = RefreshedPassword::new(source, "old".into());
        let limit = Duration::from_secs(60);
        let first = tokio::time::timeout(limit, password.current()).await;
        std::fs::write(gate, "").expect("write");
        assert_eq!(first.expect("no wait for the command"), "old");
        let refreshed = async {
            while password.current().await != "new" {
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        };
        let refreshed = tokio::time::timeout(limit, refreshed).await;
        refreshed.expect("the late password is used");
    }
}
