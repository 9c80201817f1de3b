//! The files and variables that Temporal's images read, beyond those of the built-in template.
//!
//! None is ignored silently: it is applied, refused, or named in a notice.

use std::path::{Path, PathBuf};

use crate::ConfigError;

/// They select configuration files, as flags of Temporal's server do.
const FILE_SELECTORS: [&str; 5] = [
    "TEMPORAL_ROOT",
    "TEMPORAL_CONFIG_DIR",
    "TEMPORAL_ENVIRONMENT",
    "TEMPORAL_AVAILABILITY_ZONE",
    "TEMPORAL_AVAILABILTY_ZONE",
];

/// Temporal's setup script reads the first of each pair, and its server the second.
const SETUP_TLS: [(&str, &str); 5] = [
    ("POSTGRES_TLS_ENABLED", "SQL_TLS_ENABLED"),
    ("POSTGRES_TLS_CA_FILE", "SQL_CA"),
    ("POSTGRES_TLS_CERT_FILE", "SQL_CERT"),
    ("POSTGRES_TLS_KEY_FILE", "SQL_CERT_KEY"),
    ("POSTGRES_TLS_SERVER_NAME", "SQL_HOST_NAME"),
];

/// They tune parts of Temporal that Meridian does not have.
const WITHOUT_EFFECT: [&str; 24] = [
    "CASSANDRA_ALLOWED_AUTHENTICATORS",
    "CASSANDRA_MAX_CONNS",
    "ES_SCHEMA_SETUP_TIMEOUT_IN_SECONDS",
    "ES_VERSION",
    "INTERNAL_FRONTEND_GRPC_PORT",
    "INTERNAL_FRONTEND_HTTP_PORT",
    "INTERNAL_FRONTEND_MEMBERSHIP_PORT",
    "MYSQL_TX_ISOLATION_COMPAT",
    "POSTGRES_TLS_DISABLE_HOST_VERIFICATION",
    "PPROF_PORT",
    "PROMETHEUS_TIMER_TYPE",
    "PUBLIC_FRONTEND_ADDRESS",
    "SKIP_ADD_CUSTOM_SEARCH_ATTRIBUTES",
    "SQLITE_BUSY_TIMEOUT",
    "SQLITE_CACHE",
    "SQLITE_JOURNAL_MODE",
    "SQLITE_SETUP",
    "SQLITE_SYNCHRONOUS",
    "SQL_MAX_IDLE_CONNS",
    "SQL_VIS_MAX_IDLE_CONNS",
    "TEMPORAL_ALLOW_NO_AUTH",
    "TEMPORAL_TLS_FRONTEND_DISABLE_HOST_VERIFICATION",
    "TEMPORAL_TLS_FRONTEND_SERVER_NAME",
    "USE_INTERNAL_FRONTEND",
];

/// The surroundings of a container.
pub struct ImageInputs<'a> {
    /// Temporal's folder in the image.
    pub home: &'a Path,
    /// Returns a variable's value, unless that is empty.
    pub variable: &'a dyn Fn(&str) -> Option<String>,
}

impl ImageInputs<'_> {
    /// The configuration file that Temporal would read instead of its built-in template.
    ///
    /// # Errors
    ///
    /// Fails if Temporal would merge several files, or if variables select files and none exists.
    pub fn config_file(&self) -> Result<Option<PathBuf>, ConfigError> {
        if let Some(path) = (self.variable)("TEMPORAL_SERVER_CONFIG_FILE_PATH") {
            return Ok(Some(path.into()));
        }
        let [root, folder, environment, zone, misspelled_zone] = FILE_SELECTORS.map(self.variable);
        let folder = self
            .home
            .join(root.unwrap_or_default())
            .join(folder.as_deref().unwrap_or("config"));
        let environment = environment.as_deref().unwrap_or("docker");
        // The entry point renders the template over docker.yaml.
        let template = self.home.join("config/config_template.yaml");
        let main = match environment == "docker" && is_present(&template) {
            true => template,
            false => folder.join(format!("{environment}.yaml")),
        };
        let zone = zone.or(misspelled_zone);
        let of_zone = zone.map(|zone| folder.join(format!("{environment}_{zone}.yaml")));
        let layers = [folder.join("base.yaml"), main.clone()].into_iter();
        let mut found: Vec<_> = layers.chain(of_zone).filter(|p| is_present(p)).collect();
        if found.len() > 1 {
            let names: Vec<_> = found.iter().map(|p| p.display().to_string()).collect();
            return Err(ConfigError::value(
                names.join(", "),
                "Temporal merges these files, and Meridian reads only one; merge them, and name \
                 the result in TEMPORAL_SERVER_CONFIG_FILE_PATH",
            ));
        }
        match FILE_SELECTORS[..3].iter().find(|name| self.is_set(name)) {
            Some(name) if found.is_empty() => Err(ConfigError::value(
                *name,
                format!(
                    "it selects {}, which does not exist; mount the file, or unset the variable",
                    main.display()
                ),
            )),
            _ => Ok(found.pop()),
        }
    }

    /// The value of `DYNAMIC_CONFIG_FILE_PATH`, or else Temporal's default if that file is mounted.
    pub fn settings_file(&self) -> Option<String> {
        let default = self.home.join("config/dynamicconfig/docker.yaml");
        (self.variable)("DYNAMIC_CONFIG_FILE_PATH")
            .or_else(|| is_present(&default).then(|| default.display().to_string()))
    }

    /// Checks the variables that the built-in template does not read. Returns a notice that names
    /// those without effect.
    ///
    /// # Errors
    ///
    /// Fails if ignoring a variable would weaken a connection, or lead it elsewhere.
    pub fn check_variables(&self) -> Result<Option<String>, ConfigError> {
        let is_on = |name| (self.variable)(name).is_some_and(|v| !v.eq_ignore_ascii_case("false"));
        let mut missing = SETUP_TLS.iter().filter(|(a, b)| is_on(a) && !is_on(b));
        if let Some((setup, server)) = missing.next().filter(|_| is_on(SETUP_TLS[0].0)) {
            return Err(ConfigError::value(
                *setup,
                format!(
                    "Meridian also sets up the schema with the server's connection; set {server} too"
                ),
            ));
        }
        if self.is_set("CASSANDRA_ADDRESS_TRANSLATOR") && self.is_set("CASSANDRA_SEEDS") {
            return Err(ConfigError::value(
                "CASSANDRA_ADDRESS_TRANSLATOR",
                "address translation is not supported; make the nodes' own addresses reachable, \
                 and unset the variable",
            ));
        }
        let unused = WITHOUT_EFFECT.into_iter().filter(|name| self.is_set(name));
        let unused = unused.collect::<Vec<_>>().join(", ");
        Ok((!unused.is_empty()).then(|| format!("these variables have no effect: {unused}")))
    }

    fn is_set(&self, name: &str) -> bool {
        (self.variable)(name).is_some()
    }
}

/// A file that cannot be examined counts as present, so that reading it reports the cause.
fn is_present(path: &Path) -> bool {
    !path
        .symlink_metadata()
        .is_err_and(|error| error.kind() == std::io::ErrorKind::NotFound)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs `read` in a container with these files below `config`, and variables `NAME=VALUE`.
    fn within<T>(files: &str, variables: &str, read: impl Fn(&ImageInputs<'_>) -> T) -> T {
        let home = tempfile::tempdir().unwrap();
        std::fs::create_dir_all(home.path().join("config/dynamicconfig")).unwrap();
        for file in files.split_whitespace() {
            std::fs::write(home.path().join("config").join(file), "").unwrap();
        }
        let variable = |name: &str| {
            let mut all = variables.split(' ').filter_map(|pair| pair.split_once('='));
            Some(all.find(|(key, _)| *key == name)?.1.to_owned())
        };
        read(&ImageInputs {
            home: home.path(),
            variable: &variable,
        })
    }

    #[test]
    fn a_mounted_configuration_is_applied_or_refused() {
        let template = "config_template.yaml";
        for (files, variables, expected) in [
            ("other.yaml", "", Ok("")),
            (template, "", Ok(template)),
            ("config_template.yaml docker.yaml", "", Ok(template)),
            ("docker.yaml", "", Ok("docker.yaml")),
            ("prod.yaml", "TEMPORAL_ENVIRONMENT=prod", Ok("prod.yaml")),
            (
                template,
                "TEMPORAL_SERVER_CONFIG_FILE_PATH=/a.yaml",
                Ok("a.yaml"),
            ),
            ("base.yaml docker.yaml", "", Err("base.yaml")),
            (
                "docker.yaml docker_a.yaml",
                "TEMPORAL_AVAILABILITY_ZONE=a",
                Err("docker_a.yaml"),
            ),
            (
                "docker.yaml",
                "TEMPORAL_CONFIG_DIR=other",
                Err("TEMPORAL_CONFIG_DIR"),
            ),
        ] {
            match (
                within(files, variables, |image| image.config_file()),
                expected,
            ) {
                (Ok(found), Ok(name)) => {
                    assert_eq!(
                        found.unwrap_or_default().file_name().unwrap_or_default(),
                        name
                    );
                }
                (Err(error), Err(text)) => assert!(error.to_string().contains(text), "{error}"),
                (found, _) => panic!("{files} {variables}: {found:?}"),
            }
        }
    }

    #[test]
    fn settings_at_the_default_path_are_applied() {
        let (file, read) = ("dynamicconfig/docker.yaml", |i: &ImageInputs<'_>| {
            i.settings_file()
        });
        assert_eq!(within("", "", read), None);
        assert!(within(file, "", read).unwrap().ends_with(file));
        assert_eq!(
            within(file, "DYNAMIC_CONFIG_FILE_PATH=a", read).unwrap(),
            "a"
        );
    }

    #[test]
    fn a_variable_that_is_not_applied_is_named() {
        let check = |variables| {
            within("", variables, |image| image.check_variables()).map_err(|e| e.to_string())
        };
        assert_eq!(check("POSTGRES_TLS_ENABLED=false"), Ok(None));
        assert_eq!(
            check("POSTGRES_TLS_ENABLED=true SQL_TLS_ENABLED=true"),
            Ok(None)
        );
        assert!(
            check("ES_VERSION=v7")
                .unwrap()
                .unwrap()
                .ends_with(": ES_VERSION")
        );
        for variables in [
            "POSTGRES_TLS_ENABLED=true SQL_TLS_ENABLED=false",
            "POSTGRES_TLS_CA_FILE=ca POSTGRES_TLS_ENABLED=true SQL_TLS_ENABLED=true",
            "CASSANDRA_ADDRESS_TRANSLATOR=fixed CASSANDRA_SEEDS=db",
        ] {
            let name = variables.split('=').next().unwrap();
            assert!(
                check(variables).unwrap_err().starts_with(name),
                "{variables}"
            );
        }
    }
}
