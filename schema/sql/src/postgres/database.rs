//! Connections and transactions.

use std::sync::Arc;

use schema_store::StoreError;
use sqlx::Executor as _;

use super::{
    Connection, fail, fail_write, message,
    server::{Connector, Server},
    session::{POOLER_UNSUPPORTED, Session},
};
use crate::{
    pool::{CHECK_AFTER, Connector as _, Pool, Purpose},
    stats::Stats,
};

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
}

/// A transaction that cannot begin says nothing about the caller's request.
fn unavailable(error: sqlx::Error) -> StoreError {
    StoreError::Unavailable(message(&error))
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
