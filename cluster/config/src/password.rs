//! The password of a database: in the configuration itself, in a file, or from a command.

use std::time::Duration;

use schema_sql::PasswordSource;

use crate::{
    ConfigError,
    file::{PasswordCommand, Sql},
    node::duration,
};

/// How long the command may take.
const COMMAND_WITHIN: Duration = Duration::from_secs(30);

/// The current password of the datastore under `key`, and where to read it again. No error repeats
/// any of it.
pub(super) fn password(
    key: &str,
    sql: &Sql,
) -> Result<(String, Option<PasswordSource>), ConfigError> {
    let is_given = !sql.password.expose().is_empty();
    let is_filed = !sql.password_file.as_os_str().is_empty();
    let (key, source) = match (&sql.password_command, is_filed, is_given) {
        (Some(command), false, false) => {
            let key = format!("{key}.passwordCommand");
            let source = command_source(&key, command)?;
            (key, source)
        }
        (None, true, false) => (
            format!("{key}.passwordFile"),
            PasswordSource::File(sql.password_file.clone()),
        ),
        (None, false, _) => return Ok((sql.password.expose().to_owned(), None)),
        _ => {
            return Err(ConfigError::value(
                format!("{key}.password"),
                "password, passwordFile and passwordCommand are mutually exclusive; keep one",
            ));
        }
    };
    let password = source.read();
    let password = password.map_err(|problem| ConfigError::value(key, problem))?;
    // A pipe, such as /dev/stdin, can be read only once. A second read blocks or returns nothing.
    let is_repeatable = !is_filed || sql.password_file.is_file();
    Ok((password, is_repeatable.then_some(source)))
}

fn command_source(key: &str, wanted: &PasswordCommand) -> Result<PasswordSource, ConfigError> {
    if wanted.command.is_empty() {
        return Err(ConfigError::value(
            format!("{key}.command"),
            "must name the program that prints the password",
        ));
    }
    let timeout = duration(&format!("{key}.timeout"), wanted.timeout.as_deref())?;
    Ok(PasswordSource::Command {
        program: wanted.command.clone(),
        args: wanted.args.clone(),
        timeout: timeout.filter(|t| !t.is_zero()).unwrap_or(COMMAND_WITHIN),
    })
}
