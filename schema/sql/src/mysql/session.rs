//! One connection: checks its server, applies the required settings, and survives cancellation.

use std::{
    collections::BTreeMap,
    hash::{DefaultHasher, Hash, Hasher},
    io,
};

use futures::{TryStreamExt, future::BoxFuture};
use sqlx::{
    AssertSqlSafe, Connection as _, Either, Execute, Executor, MySql, MySqlConnection, Row,
    mysql::{MySqlQueryResult, MySqlRow},
};

use crate::{
    pool::{Backend, Purpose, QUERY_WITHIN},
    text::Text,
};

/// Strict mode rejects long values instead of truncating them. READ COMMITTED takes no gap locks,
/// on which shards would deadlock. The timeouts end statements whose client has vanished.
const REQUIRED: &str = "SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED;
    SET sql_mode = 'STRICT_ALL_TABLES,NO_ENGINE_SUBSTITUTION,ANSI_QUOTES',
        default_storage_engine = InnoDB, autocommit = 1, completion_type = 'NO_CHAIN',
        sql_safe_updates = 0, sql_select_limit = 18446744073709551615, sql_big_selects = 1,
        max_sort_length = 8192, sort_buffer_size = 2097152,
        innodb_lock_wait_timeout = 10, lock_wait_timeout = 10, net_read_timeout = 10;";

const VARIABLES: &str = "SHOW VARIABLES WHERE Variable_name IN ('version', 'server_uuid',
    'server_id', 'read_only', 'innodb_read_only', 'innodb_flush_log_at_trx_commit', 'log_bin',
    'sync_binlog', 'binlog_format', 'max_allowed_packet', 'innodb_page_size', 'hostname', 'port')";

/// The results and rows of all statements of one round trip.
pub(super) type Response = Vec<Either<MySqlQueryResult, MySqlRow>>;

/// A connection that is ready for use.
pub(crate) struct Session {
    /// `None` while `running` owns it.
    conn: Option<MySqlConnection>,
    /// The driver loses its place in the protocol if its future is dropped, so the session keeps it.
    running: Option<BoxFuture<'static, (MySqlConnection, sqlx::Result<Response>)>>,
    /// Distinguishes the server from its replicas.
    pub(super) server: String,
    /// Has the server's id of this connection.
    pub(super) backend: Backend,
    /// The server's `max_allowed_packet`.
    pub(super) packet_bytes_max: usize,
}

/// Why a connection cannot be used.
pub(super) enum Unusable {
    Driver(sqlx::Error),
    ReadOnly,
    /// The problem and its remedy, to follow the server's name.
    Unsupported(String),
}

/// The server's variables by name.
struct Variables(BTreeMap<String, String>);

impl Session {
    /// Checks and configures a new connection. `configured` holds the user's variables and their SQL
    /// expressions; the required settings override them.
    pub(super) async fn prepare(
        mut conn: MySqlConnection,
        purpose: Purpose,
        configured: &[(String, String)],
    ) -> Result<Self, Unusable> {
        for (name, value) in configured {
            let set = conn.execute(AssertSqlSafe(format!("SET SESSION {name} = {value}")));
            set.await.map_err(|error| match error {
                sqlx::Error::Database(error) => Unusable::Unsupported(format!(
                    "rejected connectAttributes.{name} ({error}): correct or remove the key"
                )),
                other => other.into(),
            })?;
        }
        let variables = Variables::read(&mut conn).await?;
        check_version(variables.text("version"))?;
        if purpose != Purpose::Inspection {
            variables.check_for_writes()?;
        }
        let is_mariadb = variables.text("version").contains("MariaDB");
        let limit = match (purpose, is_mariadb) {
            (Purpose::VisibilityQueries, true) => {
                format!("SET max_statement_time = {};", QUERY_WITHIN.as_secs())
            }
            (Purpose::VisibilityQueries, false) => {
                format!("SET max_execution_time = {};", QUERY_WITHIN.as_millis())
            }
            _ => String::new(),
        };
        let setup = format!("{REQUIRED} {limit} SELECT CAST(connection_id() AS SIGNED)");
        let rows = conn.fetch_all(AssertSqlSafe(setup)).await?;
        let identity = if is_mariadb {
            "server_id"
        } else {
            "server_uuid"
        };
        // The nodes of a Galera cluster can have the same `server_id`.
        let mut instance = DefaultHasher::new();
        for name in [identity, "hostname", "port"] {
            variables.text(name).hash(&mut instance);
        }
        Ok(Self {
            conn: Some(conn),
            running: None,
            server: variables.text(identity).to_owned(),
            backend: Backend {
                server: instance.finish().cast_signed(),
                id: rows.first().ok_or(sqlx::Error::RowNotFound)?.try_get(0)?,
            },
            packet_bytes_max: variables.number("max_allowed_packet"),
        })
    }

    /// Sends a query and reads its whole response. After cancelling this, call [`Self::finish`].
    pub(super) async fn send(
        &mut self,
        query: impl Execute<'static, MySql> + 'static,
    ) -> sqlx::Result<Response> {
        let busy = || io::Error::other("the connection is still running a statement");
        let mut conn = self.conn.take().ok_or_else(busy)?;
        self.running = Some(Box::pin(async move {
            let response = conn.fetch_many(query).try_collect().await;
            (conn, response)
        }));
        self.finish().await
    }

    /// Waits for the running query, if there is one. Safe to cancel.
    pub(super) async fn finish(&mut self) -> sqlx::Result<Response> {
        let Some(running) = &mut self.running else {
            return Ok(Response::new());
        };
        let (conn, response) = running.await;
        (self.conn, self.running) = (Some(conn), None);
        response
    }

    pub(super) async fn close(self) {
        if let Some(conn) = self.conn {
            // Ignore the error: the socket is closed either way.
            let _ = conn.close().await;
        }
    }
}

impl From<sqlx::Error> for Unusable {
    fn from(error: sqlx::Error) -> Self {
        Self::Driver(error)
    }
}

impl Variables {
    async fn read(conn: &mut MySqlConnection) -> sqlx::Result<Self> {
        let mut all = BTreeMap::new();
        for row in conn.fetch_all(VARIABLES).await? {
            let (Text(name), Text(value)) = (row.try_get(0)?, row.try_get(1)?);
            all.insert(name, value);
        }
        Ok(Self(all))
    }

    fn text(&self, name: &str) -> &str {
        self.0.get(name).map_or("", String::as_str)
    }

    fn number(&self, name: &str) -> usize {
        self.text(name).parse().unwrap_or(0)
    }

    fn check_for_writes(&self) -> Result<(), Unusable> {
        if self.text("read_only") != "OFF" || self.text("innodb_read_only") == "ON" {
            return Err(Unusable::ReadOnly);
        }
        let require = |name, is_good: fn(&str) -> bool, remedy| match self.text(name) {
            value if is_good(value) => Ok(()),
            value => Err(Unusable::Unsupported(format!(
                "has {name} = {value}, {remedy}"
            ))),
        };
        let lossy = "so a crash can lose acknowledged writes: set it to 1";
        // MariaDB's 3 syncs even more often than 1.
        require(
            "innodb_flush_log_at_trx_commit",
            |value| matches!(value, "1" | "3"),
            lossy,
        )?;
        if self.text("log_bin") == "ON" {
            require("sync_binlog", |value| value == "1", lossy)?;
            let remedy = "which cannot log READ COMMITTED transactions: set it to ROW";
            require("binlog_format", |value| value != "STATEMENT", remedy)?;
        }
        for (name, least) in [
            ("max_allowed_packet", 16 << 20),
            ("innodb_page_size", 16 << 10),
        ] {
            let value = self.number(name);
            if value < least {
                return Err(Unusable::Unsupported(format!(
                    "has {name} = {value}: at least {least} is required"
                )));
            }
        }
        Ok(())
    }
}

fn check_version(version: &str) -> Result<(), Unusable> {
    // They report a version of MySQL, but TiDB can ignore shared row locks, and Vitess can commit a
    // part of a transaction. Either would break the fence of a shard without an error.
    let engines = ["TiDB", "Vitess"];
    if let Some(engine) = engines.iter().find(|engine| version.contains(**engine)) {
        return Err(Unusable::Unsupported(format!(
            "runs on {engine}, so Meridian cannot rely on its transactions and row locks. Use a \
             database on a single MySQL or MariaDB primary"
        )));
    }
    let numbers = version.split(|c: char| !c.is_ascii_digit());
    let numbers = numbers.map_while(|number| number.parse::<u32>().ok());
    let oldest = if version.contains("MariaDB") {
        [10, 11, 0]
    } else {
        [8, 0, 17]
    };
    match numbers.ge(oldest) {
        true => Ok(()),
        false => Err(Unusable::Unsupported(format!(
            "has version {version}; MySQL 8.0.17, MariaDB 10.11 or a later version is required"
        ))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn other_engines_are_rejected() {
        for version in ["8.0.40-Vitess", "8.0.30-TiDB-v8.5.0"] {
            assert!(check_version(version).is_err(), "{version}");
        }
    }

    #[test]
    fn old_servers_are_rejected() {
        for version in [
            "8.0.17",
            "8.0.36-28",
            "9.1.0-log",
            "10.11.2-MariaDB-1",
            "11.4.2-MariaDB",
        ] {
            assert!(check_version(version).is_ok(), "{version}");
        }
        for version in ["5.7.44-log", "8.0.16", "10.6.18-MariaDB", ""] {
            assert!(check_version(version).is_err(), "{version}");
        }
    }
}
