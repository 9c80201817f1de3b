//! The password of a database: in the configuration itself, in a file, or from a command.

use std::{
    io::Read,
    process::{Command, Stdio},
    sync::mpsc::channel,
    time::Duration,
};

use crate::{
    ConfigError,
    file::{PasswordCommand, Sql},
    node::duration,
    secret::Secret,
};

/// How long the command may take.
const COMMAND_WITHIN: Duration = Duration::from_secs(30);

/// The password that the datastore under `key` names. No error repeats any of it.
pub(super) fn password(key: &str, sql: &Sql) -> Result<Secret, ConfigError> {
    let is_given = !sql.password.expose().is_empty();
    let is_filed = !sql.password_file.as_os_str().is_empty();
    match (&sql.password_command, is_filed, is_given) {
        (Some(command), false, false) => from_command(&format!("{key}.passwordCommand"), command),
        (None, true, false) => {
            let text = std::fs::read_to_string(&sql.password_file);
            let text = text.map_err(|error| {
                let problem = format!("cannot read {}: {error}", sql.password_file.display());
                ConfigError::value(format!("{key}.passwordFile"), problem)
            })?;
            Ok(without_end(&text))
        }
        (None, false, _) => Ok(sql.password.clone()),
        _ => Err(ConfigError::value(
            format!("{key}.password"),
            "password, passwordFile and passwordCommand are mutually exclusive; keep one",
        )),
    }
}

fn from_command(key: &str, wanted: &PasswordCommand) -> Result<Secret, ConfigError> {
    let failed = |why: String| {
        let problem = format!("`{}` did not return a password: {why}", wanted.command);
        ConfigError::value(key, problem)
    };
    if wanted.command.is_empty() {
        return Err(ConfigError::value(
            format!("{key}.command"),
            "must name the program that prints the password",
        ));
    }
    let within = duration(&format!("{key}.timeout"), wanted.timeout.as_deref())?;
    let within = within.unwrap_or(COMMAND_WITHIN);
    let running = Command::new(&wanted.command)
        .args(&wanted.args)
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .spawn();
    let mut running = running.map_err(|error| failed(error.to_string()))?;
    let output = running.stdout.take();
    let (send, read) = channel();
    // A program that it started may hold the pipe for longer than it lives itself.
    std::thread::spawn(move || {
        let mut text = String::new();
        let all = output.map(|mut output| output.read_to_string(&mut text));
        let _ = send.send(all.is_some_and(|read| read.is_ok()).then_some(text));
    });
    let text = read.recv_timeout(within);
    if text.is_err() {
        // It may have ended this very moment.
        let _ = running.kill();
    }
    let ended = running.wait().map_err(|error| failed(error.to_string()))?;
    match text {
        Err(_) => Err(failed(format!("timed out after {within:?}"))),
        Ok(_) if !ended.success() => Err(failed(ended.to_string())),
        Ok(None) => Err(failed("its output is not text".to_owned())),
        Ok(Some(text)) => Ok(without_end(&text)),
    }
}

/// Editors and `echo` end lines; passwords have no end of line.
fn without_end(text: &str) -> Secret {
    text.trim_end_matches(['\r', '\n']).into()
}
