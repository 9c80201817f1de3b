//! Connections, transactions, schema.

use std::sync::Arc;

use schema_store::StoreError;
use sqlx::Executor as _;

use super::{
    Connection, fail, fail_write, message,
    server::{Connector, Server},
    session::{POOLER_UNSUPPORTED, Session},
};
use crate::{
    migrate::{self, Migration, SchemaStatus, Wish},
    pool::{CHECK_AFTER, Connector as _, Pool, Purpose},
    stats::Stats,
};

/// The oldest server version that has everything the statements use.
const SERVER_VERSION_MIN: i64 = 130_000;

/// The lock of migrations: any number that no other program uses on this database.
const MIGRATION_LOCK: i64 = 0x6d65_7269_6469_616e;

/// A server's database, through one pool. Clones share the pool.
#[derive(Clone)]
pub(super) struct Database {
    name: String,
    pool: Arc<Pool<Connector>>,
    stats: Arc<Stats>,
}

/// A transaction. Dropping it undoes it.
pub(super) struct Tx<'a> {
    conn: Connection,
    stats: &'a Stats,
}

impl Database {
    /// Connects when first used.
    pub(super) fn new(
        server: &Arc<Server>,
        purpose: Purpose,
        size: u32,
        stats: &Arc<Stats>,
    ) -> Self {
        let connector = Connector {
            server: server.clone(),
            purpose,
        };
        Self {
            name: server.name.clone(),
            pool: server.primary.pool(connector, purpose, size),
            stats: stats.clone(),
        }
    }

    /// Returns a database with one connection, after checking that the server can be used. Unlike
    /// later connections, this reports a wrong configuration as `Invalid`.
    pub(super) async fn connect(
        server: &Arc<Server>,
        purpose: Purpose,
        stats: &Arc<Stats>,
    ) -> Result<Self, StoreError> {
        let database = Self::new(server, purpose, 1, stats);
        let connector = database.pool.connector();
        let backend = |session: &Session| session.pooler.as_ref()?.required_backend;
        let first = connector.connect().await?;
        if backend(&first).is_some() {
            // A pooler in transaction mode gives the idle backend to the next client.
            let second = connector.connect().await?;
            if backend(&second) == backend(&first) {
                let text = format!("cannot use {}: {POOLER_UNSUPPORTED}", database.name);
                return Err(StoreError::Invalid(text));
            }
            Connector::close(second).await;
        }
        Connector::close(first).await;
        Ok(database)
    }

    /// Replaces a connection that the server or a proxy closed while it was idle. A connection in
    /// regular use is not checked, which saves the round trip.
    async fn take_checked(&self) -> Result<Connection, StoreError> {
        let mut conn = self.pool.take().await?;
        if conn.unused_for < CHECK_AFTER || conn.execute("SELECT 1").await.is_ok() {
            return Ok(conn);
        }
        // The failure has retired the other idle connections too.
        drop(conn);
        self.pool.take().await
    }

    /// Returns a connection for reads, or for one [`Connection::write`].
    pub(super) async fn take(&self) -> Result<Connection, StoreError> {
        let mut conn = self.take_checked().await?;
        if conn.is_behind_pooler() {
            conn.begin().await.map_err(unavailable)?;
        }
        Ok(conn)
    }

    /// Like [`Self::take`], behind a pointer, as the statements shared with SQLite expect.
    pub(super) async fn read(&self) -> Result<Box<Connection>, StoreError> {
        self.take().await.map(Box::new)
    }

    pub(super) async fn begin(&self) -> Result<Tx<'_>, StoreError> {
        let mut conn = self.take_checked().await?;
        conn.begin().await.map_err(unavailable)?;
        let stats = &self.stats;
        Ok(Tx { conn, stats })
    }

    pub(super) fn stats(&self) -> &Stats {
        &self.stats
    }

    pub(super) async fn server_version(&self) -> Result<i64, StoreError> {
        let mut conn = self.read().await?;
        let version = sqlx::query_as("SELECT current_setting('server_version_num')::BIGINT")
            .fetch_one(&mut *conn);
        let (version,): (i64,) = version.await.map_err(fail)?;
        Ok(version)
    }

    /// Returns the database's encoding unless it can store all text. SQL_ASCII stores any bytes.
    async fn unsuitable_encoding(&self) -> Result<Option<String>, StoreError> {
        let mut conn = self.take().await?;
        let read = sqlx::query_as("SELECT current_setting('server_encoding')").fetch_one(&mut conn);
        let (encoding,): (String,) = read.await.map_err(fail)?;
        Ok(Some(encoding).filter(|name| name != "UTF8" && name != "SQL_ASCII"))
    }

    /// Looks at the schema, or upgrades it. Processes that start together wait for each other.
    pub(super) async fn migrate(&self, wish: Wish) -> Result<SchemaStatus, StoreError> {
        let version = self.server_version().await?;
        if version < SERVER_VERSION_MIN {
            return Err(StoreError::Invalid(format!(
                "{} runs PostgreSQL {}; version 13 or later is required",
                self.name,
                version / 10_000
            )));
        }
        let encoding = self.unsuitable_encoding().await?;
        loop {
            let mut tx = self.begin().await?;
            if wish == Wish::Upgrade {
                sqlx::query("SELECT pg_advisory_xact_lock($1)")
                    .bind(MIGRATION_LOCK)
                    .execute(tx.conn())
                    .await
                    .map_err(fail)?;
            }
            let applied = applied(tx.conn()).await?;
            if let Some(encoding) = encoding.as_ref().filter(|_| applied.is_empty()) {
                return Err(StoreError::Invalid(format!(
                    "{} has the encoding {encoding}, which cannot store all text: create the \
                     database with `createdb --encoding UTF8 --template template0`",
                    self.name
                )));
            }
            let mut levels = Vec::new();
            if applied.len() > migrate::POSTGRES.len() {
                let read = sqlx::query_as(migrate::LEVELS).fetch_all(tx.conn());
                levels = read.await.map_err(fail)?;
            }
            let pending = migrate::pending(&self.name, migrate::POSTGRES, &applied, &levels)?;
            match pending.first() {
                Some(step) if wish == Wish::Upgrade => {
                    apply(tx.conn(), step).await?;
                    tx.commit().await?;
                    tracing::info!(
                        database = self.name,
                        version = step.version,
                        step = step.name,
                        "schema step applied"
                    );
                }
                _ => {
                    if let Some(encoding) = encoding {
                        tracing::warn!(
                            database = self.name,
                            encoding,
                            "the database's encoding cannot store all text; dump it and restore it \
                             into a UTF8 database"
                        );
                    }
                    let version = applied.last().map_or(0, |(version, _)| *version);
                    let name = self.name.clone();
                    return Ok(migrate::status(name, migrate::POSTGRES, version, &levels));
                }
            }
        }
    }
}

/// A transaction that cannot begin says nothing about the caller's request.
fn unavailable(error: sqlx::Error) -> StoreError {
    StoreError::Unavailable(message(&error))
}

async fn applied(conn: &mut Connection) -> Result<Vec<(i64, String)>, StoreError> {
    let table =
        sqlx::query_as("SELECT to_regclass('schema_version') IS NOT NULL").fetch_one(&mut *conn);
    let (is_there,): (bool,) = table.await.map_err(fail)?;
    if !is_there {
        return Ok(Vec::new());
    }
    sqlx::query_as(migrate::APPLIED)
        .fetch_all(conn)
        .await
        .map_err(fail)
}

async fn apply(conn: &mut Connection, step: &Migration) -> Result<(), StoreError> {
    sqlx::raw_sql(migrate::VERSION_TABLE)
        .execute(&mut *conn)
        .await
        .map_err(fail)?;
    sqlx::raw_sql(step.sql)
        .execute(&mut *conn)
        .await
        .map_err(fail)?;
    sqlx::query(migrate::RECORD_LEVEL)
        .bind(step.version)
        .bind(i64::from(step.min_format_level.get()))
        .execute(&mut *conn)
        .await
        .map_err(fail)?;
    sqlx::query(migrate::NOTE)
        .bind(step.version)
        .bind(step.name)
        .bind(step.checksum())
        .execute(conn)
        .await
        .map_err(fail)?;
    Ok(())
}

impl Tx<'_> {
    pub(super) fn conn(&mut self) -> &mut Connection {
        &mut self.conn
    }

    /// Commits, durably.
    pub(super) async fn commit(mut self) -> Result<(), StoreError> {
        self.conn.commit().await.map_err(fail_write)?;
        Stats::add(&self.stats.transactions, 1);
        Ok(())
    }
}
