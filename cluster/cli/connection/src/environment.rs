//! The environment variables of a command. They are passed as a value, so tests and simulated
//! drills do not read those of the user.

use std::{collections::BTreeMap, path::PathBuf, process::Command};

use anyhow::bail;

/// Variables with this prefix set gRPC headers.
const HEADER_PREFIX: &str = "TEMPORAL_GRPC_META_";

/// Environment variables by name. The default has none.
#[derive(Default)]
pub struct Environment(BTreeMap<String, String>);

impl Environment {
    /// Reads the variables of this process.
    pub fn of_process() -> Self {
        let variables = std::env::vars_os();
        variables
            .map(|(name, value)| (name.display().to_string(), value.display().to_string()))
            .collect()
    }

    /// Returns a variable's value. An empty variable counts as unset.
    pub(crate) fn get(&self, name: &str) -> Option<String> {
        self.0.get(name).filter(|value| !value.is_empty()).cloned()
    }

    pub(crate) fn boolean(&self, name: &str) -> anyhow::Result<Option<bool>> {
        let Some(value) = self.get(name) else {
            return Ok(None);
        };
        match value.to_ascii_lowercase().as_str() {
            "true" | "1" => Ok(Some(true)),
            "false" | "0" => Ok(Some(false)),
            _ => bail!("{name} is `{value}`: expected true, false, 1 or 0"),
        }
    }

    /// Returns the gRPC headers that variables set, including empty ones.
    pub(crate) fn headers(&self) -> BTreeMap<String, String> {
        let header = |(name, value): (&String, &String)| {
            Some((name.strip_prefix(HEADER_PREFIX)?.to_owned(), value.clone()))
        };
        self.0.iter().filter_map(header).collect()
    }

    /// Returns the `temporal` CLI's default configuration file, if there is a home directory.
    pub(crate) fn default_config_file(&self) -> Option<PathBuf> {
        let path = |name: &str| self.get(name).map(PathBuf::from);
        let directory = if cfg!(target_os = "macos") {
            path("HOME")?.join("Library/Application Support")
        } else {
            path("XDG_CONFIG_HOME").or_else(|| Some(path("HOME")?.join(".config")))?
        };
        Some(directory.join("temporalio/temporal.toml"))
    }
}

impl FromIterator<(String, String)> for Environment {
    fn from_iter<I: IntoIterator<Item = (String, String)>>(variables: I) -> Self {
        Self(variables.into_iter().collect())
    }
}

/// Hides the user's connection variables and profiles from a child process. Call this before
/// setting the child's own variables.
pub fn isolate(command: &mut Command) {
    const NAMES: [&str; 4] = [
        "TEMPORAL_ADDRESS",
        "TEMPORAL_API_KEY",
        "TEMPORAL_NAMESPACE",
        "TEMPORAL_PROFILE",
    ];
    for name in Environment::of_process().0.into_keys() {
        if NAMES.contains(&name.as_str())
            || name.starts_with("TEMPORAL_TLS")
            || name.starts_with(HEADER_PREFIX)
        {
            command.env_remove(name);
        }
    }
    command.env("TEMPORAL_CONFIG_FILE", "/dev/null");
}
