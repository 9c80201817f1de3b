//! A site's database, written as a URL without a password.

use std::{collections::BTreeMap, fmt, net::Ipv4Addr};

use anyhow::{Context, bail, ensure};
use serde::Deserialize;

use super::{host_of, is_word};

const URL_FORM: &str = "expected postgres://USER@HOST[:PORT]/DATABASE, mysql://... or sqlite:FILE, \
                        of letters, digits, dots, dashes and underscores";

#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub(in crate::pair) enum Database {
    Sqlite {
        file: String,
    },
    Server {
        engine: Engine,
        /// HOST:PORT, or several of them between commas.
        address: String,
        name: String,
        user: String,
        attributes: BTreeMap<String, String>,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::pair) enum Engine {
    Postgres,
    Mysql,
}

impl Database {
    pub(in crate::pair) fn is_sqlite(&self) -> bool {
        matches!(self, Self::Sqlite { .. })
    }

    /// Where the data is. Another user or other driver options lead to the same data.
    pub(in crate::pair) fn location(&self) -> String {
        match self {
            Self::Sqlite { file } => file.clone(),
            Self::Server { address, name, .. } => {
                format!("{}/{name}", address.to_ascii_lowercase())
            }
        }
    }

    /// Whether its location means a different database on each host.
    pub(in crate::pair) fn is_local(&self) -> bool {
        let Self::Server { address, .. } = self else {
            return true;
        };
        let host = host_of(address);
        host.eq_ignore_ascii_case("localhost")
            || host.parse::<Ipv4Addr>().is_ok_and(|ip| ip.is_loopback())
    }

    /// Errors omit the URL, which may contain a password.
    pub(in crate::pair) fn parse(url: &str) -> anyhow::Result<Self> {
        if let Some(file) = url.strip_prefix("sqlite:") {
            ensure!(is_path(file), URL_FORM);
            return Ok(Self::Sqlite {
                file: file.to_owned(),
            });
        }
        let (engine, rest) = match url.split_once("://") {
            Some(("postgres" | "postgresql", rest)) => (Engine::Postgres, rest),
            Some(("mysql", rest)) => (Engine::Mysql, rest),
            _ => bail!(URL_FORM),
        };
        let (user, rest) = rest.split_once('@').context(URL_FORM)?;
        ensure!(
            !user.contains(':') && !rest.contains("password="),
            "remove the password; the server reads it from DATABASE_PASSWORD"
        );
        let (rest, query) = rest.split_once('?').unwrap_or((rest, ""));
        let (servers, name) = rest.split_once('/').context(URL_FORM)?;
        ensure!(is_word(user) && is_word(name), URL_FORM);
        let servers: Option<Vec<_>> = servers
            .split(',')
            .map(|server| engine.with_port(server))
            .collect();
        let mut attributes = BTreeMap::new();
        for option in query.split('&').filter(|option| !option.is_empty()) {
            let (key, value) = option.split_once('=').unwrap_or_default();
            ensure!(
                is_word(key) && is_path(value),
                "a driver option must be KEY=VALUE, of letters, digits and . - _ /"
            );
            attributes.insert(key.to_owned(), value.to_owned());
        }
        Ok(Self::Server {
            engine,
            address: servers.context(URL_FORM)?.join(","),
            name: name.to_owned(),
            user: user.to_owned(),
            attributes,
        })
    }
}

impl Default for Database {
    fn default() -> Self {
        Self::Sqlite {
            file: "meridian.db".to_owned(),
        }
    }
}

impl TryFrom<String> for Database {
    type Error = anyhow::Error;

    fn try_from(url: String) -> anyhow::Result<Self> {
        Self::parse(&url)
    }
}

impl fmt::Display for Database {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self::Server {
            engine,
            address,
            name,
            user,
            attributes,
        } = self
        else {
            return write!(f, "sqlite:{}", self.location());
        };
        let scheme = match engine {
            Engine::Postgres => "postgres",
            Engine::Mysql => "mysql",
        };
        write!(f, "{scheme}://{user}@{address}/{name}")?;
        for (index, (key, value)) in attributes.iter().enumerate() {
            write!(f, "{}{key}={value}", if index == 0 { '?' } else { '&' })?;
        }
        Ok(())
    }
}

impl Engine {
    pub(in crate::pair) fn plugin(self) -> &'static str {
        match self {
            Self::Postgres => "postgres12",
            Self::Mysql => "mysql8",
        }
    }

    /// Returns `None` unless `server` is HOST or HOST:PORT.
    fn with_port(self, server: &str) -> Option<String> {
        let (host, port) = match (server.split_once(':'), self) {
            (Some((host, port)), _) => (host, port.parse::<u16>().ok()?),
            (None, Self::Postgres) => (server, 5432),
            (None, Self::Mysql) => (server, 3306),
        };
        is_word(host).then(|| format!("{host}:{port}"))
    }
}

fn is_path(text: &str) -> bool {
    is_word(&text.replace('/', "-"))
}
