//! `meridian server --from-env`: configures and sets up a node from the environment variables of
//! Temporal's images, so that a container needs no shell and no writable configuration.

use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use anyhow::{Context, anyhow};
use cluster_membership::Role;
use namespaces::{Manager, Refusal, rules::Registration};
use schema_store::StoreError;
use tokio::time::{Instant, sleep, timeout};

use crate::{
    config::{self, ConfigError, ImageInputs, NodeConfig},
    datastore::{self, SchemaAction},
    schema_guard,
};

/// Replaces the file name in messages.
const SOURCE: &str = "environment";

const TEMPORAL_HOME: &str = "/etc/temporal";
const TEMPLATE: &str = include_str!("from_env.yaml");
/// Compose starts the database and the server together.
const DATABASE_WAIT: Duration = Duration::from_secs(120);
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(5);

/// The setup steps that the variables select.
pub(crate) struct AutoSetup {
    creates_databases: bool,
    upgrades_schema: bool,
    namespace: Option<Registration>,
}

fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}

fn flag(name: &str) -> anyhow::Result<bool> {
    let value = variable(name).map_or(Ok(false), |text| text.to_lowercase().parse());
    value.map_err(|_| anyhow!("{name} must be true or false"))
}

/// Returns the configuration, and the name of its source.
pub(crate) async fn load() -> anyhow::Result<(NodeConfig, PathBuf)> {
    let image = ImageInputs {
        home: Path::new(TEMPORAL_HOME),
        variable: &variable,
    };
    if let Some(path) = image.config_file()? {
        let mut config = config::load(&path)?;
        config
            .notices
            .push("using this file instead of the built-in template".to_owned());
        return Ok((config, path));
    }
    let (unused, settings_file) = (image.check_variables()?, image.settings_file());
    let has_visibility = flag("ENABLE_ES")? || variable("VISIBILITY_POSTGRES_SEEDS").is_some();
    let db = variable("DB").or(variable("CASSANDRA_SEEDS").map(|_| "cassandra".to_owned()));
    match db.map(|db| db.to_lowercase()).as_deref() {
        Some("cassandra") if !has_visibility => anyhow::bail!(
            "Cassandra does not store visibility; set ENABLE_ES=true and ES_SEEDS, or \
             VISIBILITY_POSTGRES_SEEDS"
        ),
        Some("postgres12" | "postgres12_pgx" | "mysql8" | "cassandra" | "sqlite") => {}
        None if variable("POSTGRES_SEEDS")
            .or(variable("MYSQL_SEEDS"))
            .is_none() => {}
        found => anyhow::bail!(
            "DB is {:?}; set DB to postgres12, postgres12_pgx, mysql8, cassandra or sqlite",
            found.unwrap_or_default()
        ),
    }
    let bind = variable("BIND_ON_IP").and_then(|text| config::parse_ip(&text));
    let broadcast = match variable("TEMPORAL_BROADCAST_ADDRESS") {
        None if bind.is_some_and(|ip| ip.is_unspecified()) => host_address().await,
        given => given,
    };
    let environment = |name: &str| match name {
        "TEMPORAL_BROADCAST_ADDRESS" => broadcast.clone(),
        "DYNAMIC_CONFIG_FILE_PATH" => settings_file.clone(),
        // The template appends a port.
        _ if name.ends_with("_SEEDS") => variable(name).map(config::bracket_ipv6),
        _ => variable(name),
    };
    let parsed = config::parse(TEMPLATE, Path::new(SOURCE), &environment);
    let mut config = parsed.map_err(|error| name_variables(error, &environment))?;
    config.notices.extend(unused);
    Ok((config, SOURCE.into()))
}

/// Replaces the template's line number, which the user cannot look up, by the variables of that line.
fn name_variables(
    error: ConfigError,
    environment: &dyn Fn(&str) -> Option<String>,
) -> anyhow::Error {
    let ConfigError::Parse { problem, .. } = &error else {
        return error.into();
    };
    let numbered = problem.strip_prefix("line ").and_then(|rest| {
        let (number, text) = rest.split_once(": ")?;
        let index = number.parse::<usize>().ok()?.checked_sub(1)?;
        Some((TEMPLATE.lines().nth(index)?, text))
    });
    let Some((line, text)) = numbered else {
        return error.into();
    };
    // A message that quotes a value has that value's variable in its place.
    let references = if text.contains("${") { text } else { line };
    let names = (references.split("${").skip(1)).filter_map(|rest| rest.split([':', '}']).next());
    let describe = |name: &str| {
        let value = environment(name)?;
        // Any other value may be or contain a secret.
        let is_public = ["_PORT", "_IP", "_BROADCAST_ADDRESS", "_VERIFICATION"];
        Some(if is_public.iter().any(|end| name.ends_with(end)) {
            format!("{name}={value:?}: ")
        } else {
            format!("{name}: ")
        })
    };
    let variables = String::from_iter(names.filter_map(describe));
    anyhow!("{SOURCE}: {variables}{text}")
}

/// Container runtimes set `HOSTNAME`, and map it to the container's address in /etc/hosts.
async fn host_address() -> Option<String> {
    let lookup = tokio::net::lookup_host((variable("HOSTNAME")?, 0));
    let addresses = timeout(LOOKUP_TIMEOUT, lookup).await.ok()?.ok()?;
    Some(
        addresses
            .min_by_key(|address| address.is_ipv6())?
            .ip()
            .to_string(),
    )
}

/// The selected services, or none if no variable selects any.
pub(crate) fn services() -> anyhow::Result<Vec<Role>> {
    let Some(list) = variable("TEMPORAL_SERVICES").or(variable("SERVICES")) else {
        return Ok(Vec::new());
    };
    let names = list
        .split([',', ':'])
        .map(str::trim)
        .filter(|name| *name != "internal-frontend");
    let roles: Result<Vec<Role>, _> = names.map(str::parse).collect();
    roles
        .ok()
        .filter(|roles| !roles.is_empty())
        .with_context(|| {
            format!(
                "TEMPORAL_SERVICES is {list:?}; list some of frontend, history, matching and worker"
            )
        })
}

impl AutoSetup {
    pub(crate) fn read() -> anyhow::Result<Self> {
        let retention = variable("DEFAULT_NAMESPACE_RETENTION").unwrap_or("24h".into());
        let namespace = Registration {
            name: variable("DEFAULT_NAMESPACE")
                .as_deref()
                .unwrap_or("default")
                .into(),
            retention: config::parse_duration(&retention)
                .context("DEFAULT_NAMESPACE_RETENTION must be a duration like 72h")?,
            ..Default::default()
        };
        Ok(Self {
            creates_databases: !flag("SKIP_DB_CREATE")?,
            upgrades_schema: !flag("SKIP_SCHEMA_SETUP")?,
            namespace: (!flag("SKIP_DEFAULT_NAMESPACE_CREATION")?).then_some(namespace),
        })
    }

    /// Waits for the datastores, and creates or upgrades their schemas.
    pub(crate) async fn prepare_datastores(&self, config: &NodeConfig) -> anyhow::Result<()> {
        if !self.upgrades_schema {
            return Ok(());
        }
        let deadline = Instant::now() + DATABASE_WAIT;
        while let Err(error) = self.connect(config).await {
            if matches!(error, StoreError::Invalid(_)) || deadline < Instant::now() {
                return Err(error).context("cannot open the database");
            }
            tracing::warn!(%error, "waiting for the database");
            sleep(Duration::from_secs(1)).await;
        }
        schema_guard::check_running_hosts(config).await?;
        let upgraded = datastore::schema(config, SchemaAction::Upgrade, drop).await;
        upgraded.map(drop).context("cannot set up the schema")
    }

    async fn connect(&self, config: &NodeConfig) -> Result<(), StoreError> {
        if self.creates_databases {
            for database in datastore::sql_databases(config) {
                schema_sql::create_database(&database).await?;
            }
        }
        datastore::schema(config, SchemaAction::Status, drop)
            .await
            .map(drop)
    }

    /// Registers the default namespace. An existing namespace is left unchanged.
    pub(crate) async fn register_namespace(self, manager: &Manager) -> anyhow::Result<()> {
        let Some(namespace) = self.namespace else {
            return Ok(());
        };
        match manager.register(namespace).await {
            Ok(_) | Err(Refusal::NamespaceExists) => Ok(()),
            Err(error) => Err(error).context("cannot register the default namespace"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_names_its_variable_and_no_line() {
        let internode = "TEMPORAL_TLS_INTERNODE_DISABLE_HOST_VERIFICATION";
        for (name, value) in [
            ("TEMPORAL_BROADCAST_ADDRESS", "history-1"),
            ("BIND_ON_IP", "everywhere"),
            ("DB_PORT", "fifty"),
            (internode, "true"),
        ] {
            let variables = [
                (name, value),
                ("DB", "postgres12"),
                ("POSTGRES_SEEDS", "db"),
                ("POSTGRES_USER", "meridian"),
                ("TEMPORAL_TLS_SERVER_CERT", "server.pem"),
                ("TEMPORAL_TLS_SERVER_KEY", "server.key"),
                ("TEMPORAL_TLS_SERVER_CA_CERT", "ca.pem"),
            ];
            let environment = |wanted: &str| {
                let found = variables.iter().find(|(name, _)| *name == wanted);
                found.map(|(_, value)| (*value).to_owned())
            };
            let error = config::parse(TEMPLATE, Path::new(SOURCE), &environment).unwrap_err();
            let text = name_variables(error, &environment).to_string();
            assert!(text.contains(&format!("{name}={value:?}")), "{text}");
            assert!(!text.contains("line "), "{text}");
        }
    }
}
