//! Prepares a new connection: applies the settings that the statements rely on and reads them back.
//!
//! A connection is direct if a marker in its startup options reaches the server. Its settings then
//! last for the session. Otherwise a pooler is in between, and may give each transaction to another
//! server session. All statements then run in transactions that apply the settings locally.

use std::sync::Arc;

use sqlx::{AssertSqlSafe, Executor, PgConnection, Row, SqlSafeStr, SqlStr};

use super::code;
use crate::pool::{Backend, Purpose};

/// The startup options, in addition to the user's settings.
pub(super) const STARTUP: [(&str, &str); 2] =
    [("meridian.direct", "on"), ("synchronous_commit", "on")];

pub(super) const POOLER_UNSUPPORTED: &str = "the connection pooler does not keep prepared statements: \
    run PgBouncer with pool_mode = session, or use PgBouncer 1.21 or later with \
    max_prepared_statements above 0";

/// These override the user's settings.
const REQUIRED: [(&str, &str); 4] = [
    ("synchronous_commit", "on"),
    ("default_transaction_isolation", "read committed"),
    ("jit", "off"),
    // A client that vanishes in a transaction blocks the shard that it locked for this long.
    ("idle_in_transaction_session_timeout", "5000"),
];

/// Makes the server notice a client that vanished.
const KEEPALIVE: [(&str, &str); 3] = [
    ("tcp_keepalives_idle", "30"),
    ("tcp_keepalives_interval", "10"),
    ("tcp_keepalives_count", "3"),
];

/// A plan that is chosen while a table has few live rows must not scan it. The table may grow, or be
/// full of the deleted rows that a snapshot keeps.
const NO_SCANS: (&str, &str) = ("enable_seqscan", "off");
/// As for commits: one plan that looks up each key.
const BY_KEY: [(&str, &str); 3] = [
    ("enable_hashjoin", "off"),
    ("enable_mergejoin", "off"),
    ("plan_cache_mode", "force_generic_plan"),
];

/// Makes the server cancel a statement when its connection is closed. Needs PostgreSQL 14.
const CANCEL_ON_CLOSE: (&str, &str) = ("client_connection_check_interval", "500");
/// Ends abandoned visibility queries on servers without [`CANCEL_ON_CLOSE`].
const QUERY_TIMEOUT: (&str, &str) = ("statement_timeout", "60000");

/// A connection that is ready for use.
pub(crate) struct Session {
    pub(super) conn: PgConnection,
    /// Behind a pooler, the backend of the last transaction.
    pub(super) backend: Backend,
    /// `None` for a direct connection.
    pub(super) pooler: Option<Pooler>,
}

/// What a connection through a pooler needs for each transaction.
pub(super) struct Pooler {
    /// Begins the transaction, applies the settings and returns the backend's process id.
    pub(super) begin: SqlStr,
    /// The backend that holds the prepared statements, unless the pooler moves them itself.
    pub(super) required_backend: Option<i32>,
}

/// Why a connection cannot be used.
pub(super) enum Unusable {
    Driver(sqlx::Error),
    ReadOnly,
    /// The settings that were read back, if they differ from the required ones.
    Settings(String),
}

impl From<sqlx::Error> for Unusable {
    fn from(error: sqlx::Error) -> Self {
        Self::Driver(error)
    }
}

impl Session {
    /// Checks and configures a new connection. `configured` holds the user's settings.
    pub(super) async fn prepare(
        mut conn: PgConnection,
        purpose: Purpose,
        configured: &[(String, String)],
    ) -> Result<Self, Unusable> {
        let facts = "SELECT current_setting('meridian.direct', true) IS NOT DISTINCT FROM 'on',
            current_setting('transaction_read_only') = 'on', pg_backend_pid(),
            (extract(epoch FROM pg_postmaster_start_time()) * 1000000)::BIGINT";
        let facts = conn.fetch_one(facts).await?;
        let backend = Backend {
            id: facts.try_get::<i32, _>(2)?.into(),
            server: facts.try_get(3)?,
        };
        let (is_direct, is_read_only): (bool, bool) = (facts.try_get(0)?, facts.try_get(1)?);
        if is_read_only && purpose != Purpose::Inspection {
            return Err(Unusable::ReadOnly);
        }
        let mut settings = Vec::new();
        if can_cancel_on_close(&mut conn).await? {
            settings.push(CANCEL_ON_CLOSE);
        } else if purpose == Purpose::VisibilityQueries {
            settings.push(QUERY_TIMEOUT);
        }
        settings.retain(|(name, _)| configured.iter().all(|(other, _)| other != name));
        if is_direct {
            settings.extend(KEEPALIVE);
        } else {
            settings.extend(configured.iter().map(|(n, v)| (n.as_str(), v.as_str())));
        }
        settings.extend(REQUIRED);
        if matches!(purpose, Purpose::General | Purpose::Lookups) {
            settings.push(NO_SCANS);
        }
        if purpose == Purpose::Lookups {
            settings.extend(BY_KEY);
        }
        if is_direct {
            conn.execute(AssertSqlSafe(select_setting(&settings, "false")))
                .await?;
            read_back(&mut conn).await?;
            return Ok(Self {
                conn,
                backend,
                pooler: None,
            });
        }
        let pooler = Some(examine_pooler(&mut conn, &settings).await?);
        Ok(Self {
            conn,
            backend,
            pooler,
        })
    }
}

/// Whether a prepared statement is missing, or exists before it was prepared.
pub(super) fn is_pooler_error(error: &sqlx::Error) -> bool {
    matches!(code(error).as_deref(), Some("26000" | "42P05"))
}

/// Old servers do not know the setting, and those on Windows reject it.
async fn can_cancel_on_close(conn: &mut PgConnection) -> sqlx::Result<bool> {
    if conn.server_version_num().is_some_and(|v| v < 140_000) {
        return Ok(false);
    }
    let tried = conn.execute(AssertSqlSafe(select_setting(&[CANCEL_ON_CLOSE], "true")));
    match tried.await {
        Ok(_) => Ok(true),
        Err(error) if matches!(code(&error).as_deref(), Some("42704" | "22023")) => Ok(false),
        Err(error) => Err(error),
    }
}

async fn examine_pooler(
    conn: &mut PgConnection,
    settings: &[(&str, &str)],
) -> Result<Pooler, Unusable> {
    let select = select_setting(settings, "true");
    let begin: Arc<str> = format!("BEGIN ISOLATION LEVEL READ COMMITTED; {select}").into();
    let begin = AssertSqlSafe(begin).into_sql_str();
    let backend: i32 = conn.fetch_one(begin.clone()).await?.try_get(0)?;
    read_back(conn).await?;
    // A pooler that tracks prepared statements gives them names of its own.
    let (keeps_our_name,): (bool,) = sqlx::query_as(
        "SELECT EXISTS (SELECT FROM pg_prepared_statements
            WHERE statement = current_query() AND starts_with(name, 'sqlx_'))",
    )
    .fetch_one(&mut *conn)
    .await?;
    conn.execute("ROLLBACK").await?;
    Ok(Pooler {
        begin,
        required_backend: keeps_our_name.then_some(backend),
    })
}

async fn read_back(conn: &mut PgConnection) -> Result<(), Unusable> {
    let sql =
        "SELECT current_setting('synchronous_commit'), current_setting('transaction_isolation')";
    let row = conn.fetch_one(sql).await?;
    match (row.try_get::<&str, _>(0)?, row.try_get::<&str, _>(1)?) {
        ("on", "read committed") => Ok(()),
        (commit, isolation) => Err(Unusable::Settings(format!(
            "synchronous_commit = {commit} and transaction_isolation = {isolation}"
        ))),
    }
}

/// A query that returns the backend's process id and applies the settings in order. It has no
/// parameters, so that it can share a round trip with `BEGIN`.
fn select_setting(settings: &[(&str, &str)], is_local: &str) -> String {
    let literal = |text: &str| format!("E'{}'", text.replace('\\', "\\\\").replace('\'', "''"));
    let calls = settings.iter().map(|(name, value)| {
        let (name, value) = (literal(name), literal(value));
        format!(", set_config({name}, {value}, {is_local})")
    });
    format!("SELECT pg_backend_pid(){}", calls.collect::<String>())
}
