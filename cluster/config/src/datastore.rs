//! Which database, from the keys of Temporal's datastores.

use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use schema_sql::{Pem, ServerOptions, ServerTls, TlsMode};

use crate::{
    ConfigError,
    file::{self, DatabaseTls, Scalar},
    parse_duration,
    password::password,
    pem,
};

mod cassandra;
mod mysql;

pub use cassandra::{CassandraConfig, CassandraTls};

/// Connection parameters of libpq and Go's drivers that only tune the client. Meridian has its own
/// deadlines and statement cache.
const CLIENT_TUNING: [&str; 13] = [
    "binary_parameters",
    "connect_timeout",
    "default_query_exec_mode",
    "description_cache_capacity",
    "fallback_application_name",
    "keepalives",
    "keepalives_count",
    "keepalives_idle",
    "keepalives_interval",
    "load_balance_hosts",
    "sslcompression",
    "statement-cache-capacity",
    "statement_cache_capacity",
];

/// The database.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DatastoreConfig {
    /// Nothing is kept.
    Memory,
    /// One file, owned by one process.
    Sqlite {
        /// The file.
        path: PathBuf,
    },
    /// A PostgreSQL server.
    Postgres(Box<ServerOptions>),
    /// A MySQL or MariaDB server.
    MySql(Box<ServerOptions>),
    /// A Cassandra keyspace.
    Cassandra(Box<CassandraConfig>),
}

impl DatastoreConfig {
    /// Whether no other process can be part of the cluster, since none could share the database.
    pub fn is_of_one_process(&self) -> bool {
        matches!(self, Self::Memory | Self::Sqlite { .. })
    }

    /// The options of the SQL server; `None` for any other database.
    pub fn server(&self) -> Option<&ServerOptions> {
        match self {
            Self::Memory | Self::Sqlite { .. } | Self::Cassandra(_) => None,
            Self::Postgres(server) | Self::MySql(server) => Some(server),
        }
    }
}

/// The datastore that the key names.
pub(super) fn datastore(
    persistence: &file::Persistence,
    key: &str,
    name: &str,
) -> Result<DatastoreConfig, ConfigError> {
    let store = persistence.datastores.get(name).ok_or_else(|| {
        let known: Vec<_> = persistence.datastores.keys().map(String::as_str).collect();
        let known = known.join(", ");
        ConfigError::value(
            key,
            format!("`{name}` is not defined in persistence.datastores ({known})"),
        )
    })?;
    if let Some(section) = &store.cassandra {
        let key = format!("persistence.datastores.{name}.cassandra");
        let config = cassandra::cassandra(&key, section)?;
        return Ok(DatastoreConfig::Cassandra(Box::new(config)));
    }
    let key = format!("persistence.datastores.{name}.sql");
    let sql = store.sql.as_ref().ok_or_else(|| {
        ConfigError::value(&key, "is missing; a datastore needs `sql` or `cassandra`")
    })?;
    match sql.plugin_name.as_str() {
        "sqlite" => sqlite(&key, sql),
        "postgres12" | "postgres12_pgx" => Ok(DatastoreConfig::Postgres(Box::new(server(
            &key, sql, attributes,
        )?))),
        "mysql8" => Ok(DatastoreConfig::MySql(Box::new(mysql::options(&key, sql)?))),
        "" => Err(ConfigError::value(
            format!("{key}.pluginName"),
            "is missing; use sqlite, mysql8, postgres12 or postgres12_pgx",
        )),
        other => Err(ConfigError::value(
            format!("{key}.pluginName"),
            format!("`{other}` is not supported; use sqlite, mysql8, postgres12 or postgres12_pgx"),
        )),
    }
}

/// Whether an entry of `connectAttributes` is accepted but has no effect.
pub(super) fn is_ignored_attribute(sql: &file::Sql, name: &str) -> bool {
    match sql.plugin_name.as_str() {
        // These are checked, because ignoring them would change where and how safely data is kept.
        "sqlite" => !matches!(
            name.trim_start_matches('_'),
            "mode" | "cache" | "setup" | "journal_mode" | "synchronous"
        ),
        "mysql8" => mysql::is_ignored_attribute(name),
        _ => {
            let tls = sql.tls.as_ref().filter(|tls| tls.enabled);
            let value = sql.connect_attributes.get(name).map(Scalar::to_string);
            match name {
                // The `tls` section takes precedence.
                "sslrootcert" | "ssl-root-cert" | "ssl-ca" => {
                    tls.is_some_and(|tls| tls.authorities().is_some())
                }
                "sslcert" | "ssl-cert" | "sslkey" | "ssl-key" => {
                    tls.is_some_and(|tls| tls.identity().is_some())
                }
                "channel_binding" | "gssencmode" => {
                    matches!(value.as_deref(), Some("disable" | "prefer"))
                }
                _ => CLIENT_TUNING.contains(&name),
            }
        }
    }
}

/// Whether `maxConnLifetime` is set but has no effect. Earlier releases accepted any value.
pub(super) fn is_ignored_lifetime(sql: &file::Sql) -> bool {
    sql.max_conn_lifetime.is_some() && (sql.plugin_name == "sqlite" || lifetime(sql).is_none())
}

fn lifetime(sql: &file::Sql) -> Option<Duration> {
    match sql.max_conn_lifetime.as_ref()?.to_string().as_str() {
        "" | "0" => Some(Duration::ZERO),
        text => parse_duration(text),
    }
}

fn sqlite(key: &str, sql: &file::Sql) -> Result<DatastoreConfig, ConfigError> {
    let mut is_memory = sql.database_name == ":memory:";
    for (name, value) in &sql.connect_attributes {
        match (name.as_str(), value.to_string().as_str()) {
            _ if is_ignored_attribute(sql, name) => {}
            ("mode", "memory") => is_memory = true,
            ("mode", "rwc" | "rw")
            | ("cache", "private" | "shared")
            | ("setup", "true")
            | ("journal_mode" | "_journal_mode", "wal" | "WAL" | "Wal")
            | ("synchronous" | "_synchronous", "2" | "full" | "FULL") => {}
            (_, value) => {
                return Err(ConfigError::value(
                    format!("{key}.connectAttributes.{name}"),
                    format!(
                        "`{value}` is not supported: the file is always opened for writing, with a write-ahead \
                         log and one sync per commit; remove the key"
                    ),
                ));
            }
        }
    }
    if sql.tls.as_ref().is_some_and(|tls| tls.enabled) {
        return Err(ConfigError::value(
            format!("{key}.tls.enabled"),
            "does not apply to an SQLite file; remove the key",
        ));
    }
    match (is_memory, sql.database_name.is_empty()) {
        (true, _) => Ok(DatastoreConfig::Memory),
        (false, false) => Ok(DatastoreConfig::Sqlite {
            path: sql.database_name.clone().into(),
        }),
        (false, true) => Err(ConfigError::value(
            format!("{key}.databaseName"),
            "must name the database file",
        )),
    }
}

/// Reads the keys that all database servers share. `attributes` applies `connectAttributes`.
fn server(
    key: &str,
    sql: &file::Sql,
    attributes: fn(&str, &file::Sql, &mut ServerOptions) -> Result<(), ConfigError>,
) -> Result<ServerOptions, ConfigError> {
    let addresses = sql.connect_addr.split(',');
    let hosts = addresses.map(|address| place(key, sql, address.trim()));
    let mut other_hosts = hosts.collect::<Result<Vec<_>, _>>()?;
    let (host, port) = other_hosts.remove(0);
    let (password, password_source) = password(key, sql)?;
    let mut found = ServerOptions {
        host,
        port,
        other_hosts,
        user: sql.user.clone(),
        password,
        password_source,
        database: sql.database_name.clone(),
        pool_size: sql.max_conns.filter(|size| *size > 0).unwrap_or(10),
        is_pool_automatic: sql.max_conns.is_none_or(|size| size == 0),
        connection_lifetime: lifetime(sql).filter(|lifetime| !lifetime.is_zero()),
        ..Default::default()
    };
    attributes(key, sql, &mut found)?;
    if let Some(tls) = &sql.tls {
        found.tls = database_tls(&format!("{key}.tls"), tls, &found)?;
    }
    // As in libpq.
    if found.tls.mode == TlsMode::Required && found.tls.root_ca.is_some() {
        found.tls.mode = TlsMode::VerifiedCa;
    }
    Ok(found)
}

/// The host, or the folder of the socket, and the port; 0 for the default one.
fn place(key: &str, sql: &file::Sql, address: &str) -> Result<(String, u16), ConfigError> {
    let wrong = |problem: String| ConfigError::value(format!("{key}.connectAddr"), problem);
    let is_socket = match sql.connect_protocol.as_deref() {
        None | Some("" | "tcp") => address.starts_with('/'),
        Some("unix") => true,
        Some(other) => {
            return Err(ConfigError::value(
                format!("{key}.connectProtocol"),
                format!("`{other}` is neither `tcp` nor `unix`"),
            ));
        }
    };
    if is_socket && !address.starts_with('/') {
        let expected = match sql.plugin_name.as_str() {
            "mysql8" => "path such as /run/mysqld/mysqld.sock",
            _ => "directory such as /run/postgresql",
        };
        return Err(wrong(format!(
            "`{address}` is not a unix socket {expected}"
        )));
    }
    let (host, port) = match address.rsplit_once(':') {
        // Without a port, the last colon of an IPv6 address is not the port's.
        Some((host, port)) if !host.contains(':') || host.ends_with(']') => {
            let number = port.parse();
            (
                host,
                number.map_err(|_| wrong(format!("`{port}` is not a valid port")))?,
            )
        }
        _ => (address, 0),
    };
    let host = host.trim_start_matches('[').trim_end_matches(']');
    if host.is_empty() {
        return Err(wrong("must be the host:port of the database server".into()));
    }
    Ok((host.to_owned(), port))
}

fn attributes(key: &str, sql: &file::Sql, found: &mut ServerOptions) -> Result<(), ConfigError> {
    let tls = &mut found.tls;
    let mut certificate = (None, None);
    for (name, value) in &sql.connect_attributes {
        let key = format!("{key}.connectAttributes.{name}");
        let text = value.to_string();
        match name.as_str() {
            _ if is_ignored_attribute(sql, name) => {}
            "sslmode" | "ssl-mode" => tls.mode = ssl_mode(&key, &text)?,
            "sslrootcert" | "ssl-root-cert" | "ssl-ca" => {
                tls.root_ca = Some(Pem::File(text.into()));
            }
            "sslcert" | "ssl-cert" => certificate.0 = Some(Pem::File(text.into())),
            "sslkey" | "ssl-key" => certificate.1 = Some(Pem::File(text.into())),
            "user" | "password" | "host" | "hostaddr" | "port" | "dbname" | "passfile"
            | "service" | "sslpassword" => {
                return Err(ConfigError::value(
                    key,
                    "is not allowed here; use the keys user, password, connectAddr and databaseName",
                ));
            }
            // Meridian always selects a host that accepts writes.
            "target_session_attrs" if matches!(&*text, "any" | "read-write" | "primary") => {}
            "target_session_attrs" => {
                let problem = format!("`{text}` is not supported; use read-write");
                return Err(ConfigError::value(key, problem));
            }
            "require_auth"
            | "channel_binding"
            | "gssencmode"
            | "gsslib"
            | "gssdelegation"
            | "krbsrvname"
            | "krbspn"
            | "requirepeer"
            | "requiressl"
            | "sslcertmode"
            | "sslcrl"
            | "sslcrldir"
            | "sslinline"
            | "sslnegotiation"
            | "sslsni"
            | "servicefile"
            | "ssl_min_protocol_version"
            | "ssl_max_protocol_version" => {
                return Err(ConfigError::value(
                    key,
                    "is not supported; remove the key, and use sslmode: verify-full to \
                     authenticate the server",
                ));
            }
            "options" => found.settings.extend(session_options(&key, &text)?),
            // As libpq does: what is no word of the protocol is a setting of the session.
            _ => found.settings.push((name.clone(), setting(value))),
        }
    }
    tls.certificate = match certificate {
        (Some(certificate), Some(key)) => Some((certificate, key)),
        (None, None) => None,
        _ => {
            return Err(ConfigError::value(
                format!("{key}.connectAttributes"),
                "sslcert and sslkey must be set together",
            ));
        }
    };
    Ok(())
}

/// Parses libpq's `options`, a list of `-c NAME=VALUE` or `--NAME=VALUE`.
fn session_options(key: &str, text: &str) -> Result<Vec<(String, String)>, ConfigError> {
    let words = text.split_whitespace().filter(|word| *word != "-c");
    let pairs = words.map(|word| {
        let pair = word.strip_prefix("--").or(word.strip_prefix("-c"));
        let (name, value) = pair.unwrap_or(word).split_once('=')?;
        Some((name.replace('-', "_"), value.to_owned()))
    });
    let problem = "must be a list of `-c NAME=VALUE`; or give each setting as its own attribute";
    let pairs: Option<_> = pairs.collect();
    pairs.ok_or_else(|| ConfigError::value(key, problem))
}

fn setting(value: &Scalar) -> String {
    match value {
        Scalar::Bool(true) => "on".into(),
        Scalar::Bool(false) => "off".into(),
        other => other.to_string(),
    }
}

fn ssl_mode(key: &str, text: &str) -> Result<TlsMode, ConfigError> {
    Ok(match text.to_ascii_lowercase().as_str() {
        "disable" => TlsMode::Disabled,
        "prefer" | "allow" => TlsMode::Preferred,
        "require" => TlsMode::Required,
        "verify-ca" => TlsMode::VerifiedCa,
        "verify-full" => TlsMode::VerifiedHost,
        other => {
            return Err(ConfigError::value(
                key,
                format!(
                    "`{other}` is not supported; use disable, prefer, require, verify-ca or verify-full"
                ),
            ));
        }
    })
}

fn database_tls(
    key: &str,
    tls: &DatabaseTls,
    found: &ServerOptions,
) -> Result<ServerTls, ConfigError> {
    let value =
        |name: &str, problem: &str| Err(ConfigError::value(format!("{key}.{name}"), problem));
    let given = |path: &Path| !path.as_os_str().is_empty();
    let (ca, cert, private) = (
        given(&tls.ca_file),
        given(&tls.cert_file),
        given(&tls.key_file),
    );
    pem::check(key, "caData", &tls.ca_data, ca)?;
    pem::check(key, "certData", &tls.cert_data, cert)?;
    pem::check(key, "keyData", tls.key_data.expose(), private)?;
    let has_cert = cert || !tls.cert_data.is_empty();
    let has_key = private || !tls.key_data.expose().is_empty();
    let authorities = tls.authorities();
    if !tls.enabled {
        if authorities.is_some() || has_cert || has_key {
            return value(
                "enabled",
                "is false although certificates are configured; set it to true",
            );
        }
        return Ok(found.tls.clone());
    }
    let hosts = || std::iter::once(&found.host).chain(found.other_hosts.iter().map(|(h, _)| h));
    if hosts().any(|host| host.starts_with('/')) {
        return value(
            "enabled",
            "TLS is not supported on a unix socket; remove the key",
        );
    }
    if has_cert != has_key {
        return value("certFile", "certFile and keyFile must be set together");
    }
    if !tls.server_name.is_empty() && hosts().any(|host| *host != tls.server_name) {
        return value(
            "serverName",
            "must equal the host of connectAddr, against which the certificate is verified; use that name in \
             connectAddr, or set enableHostVerification to false",
        );
    }
    let mode = match tls.enable_host_verification {
        true => TlsMode::VerifiedHost,
        false => TlsMode::Required,
    };
    // Keep what `connectAttributes` asks for, so that enabling TLS here never weakens it.
    let attributes = found.tls.clone();
    Ok(ServerTls {
        mode: mode.max(attributes.mode),
        root_ca: authorities.or(attributes.root_ca),
        certificate: tls.identity().or(attributes.certificate),
    })
}
