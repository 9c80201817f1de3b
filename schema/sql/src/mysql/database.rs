//! A pool of connections, and transactions on them.

use std::sync::Arc;

use schema_store::StoreError;
use sqlx::{Executor as _, Row, mysql::MySqlRow};

use super::{
    Connection,
    error::{fail, fail_write},
    script::Script,
    server::{Connector, Server},
};
use crate::{
    pool::{CHECK_AFTER, Pool, Purpose},
    stats::Stats,
};

/// A client that vanishes in a transaction holds its locks for `wait_timeout` seconds. `read_only`
/// is read because it does not stop privileged users.
const BEGIN: &str = "SET wait_timeout = 5; START TRANSACTION;
    SELECT CAST(@@read_only AS CHAR) IN ('0', 'OFF')";
/// Nothing may follow `COMMIT`: its error would make a stored transaction look failed.
const COMMIT: &str = "SET wait_timeout = DEFAULT; COMMIT";

/// Attempts of a transaction that collides with others.
pub(super) const ATTEMPTS: usize = 4;

/// A server's database, through one pool. Clones share the pool.
#[derive(Clone)]
pub(super) struct Database {
    pool: Arc<Pool<Connector>>,
    pub(super) stats: Arc<Stats>,
}

/// A transaction. Dropping it rolls it back.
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
            pool: server.primary.pool(connector, purpose, size),
            stats: stats.clone(),
        }
    }

    /// Returns a database with one connection, after checking that the server can be used. Unlike
    /// later connections, this reports a wrong configuration as `Invalid`.
    pub(super) async fn connect(
        server: &Arc<Server>,
        purpose: Purpose,
    ) -> Result<Self, StoreError> {
        server.connect(purpose).await?.close().await;
        Ok(Self::new(server, purpose, 1, &Arc::default()))
    }

    pub(super) fn name(&self) -> &str {
        &self.pool.connector().server.name
    }

    /// Returns a connection. One that the server or a proxy closed while it was idle is replaced.
    pub(super) async fn take(&self) -> Result<Connection, StoreError> {
        let mut conn = self.pool.take().await?;
        if conn.unused_for < CHECK_AFTER || conn.execute("SELECT 1").await.is_ok() {
            return Ok(conn);
        }
        drop(conn);
        self.pool.take().await
    }

    /// Like [`Self::take`], behind a pointer, as the shared statements expect.
    pub(super) async fn read(&self) -> Result<Box<Connection>, StoreError> {
        self.take().await.map(Box::new)
    }

    pub(super) async fn begin(&self) -> Result<Tx<'_>, StoreError> {
        Ok(self.begin_with("begin", |_| {}).await?.0)
    }

    /// Begins a transaction, runs statements in the same round trip, and returns their rows.
    pub(super) async fn begin_with(
        &self,
        name: &'static str,
        statements: impl FnOnce(&mut Script),
    ) -> Result<(Tx<'_>, Vec<MySqlRow>), StoreError> {
        let mut script = Script::new(name);
        script.push(BEGIN, &[]);
        statements(&mut script);
        let mut conn = self.take().await?;
        conn.in_transaction = true;
        let mut rows = conn.run_script(script).await.map_err(fail)?.into_iter();
        let is_writable = rows.next().map_or(Ok(false), |row| row.try_get(0));
        if !is_writable.map_err(fail)? {
            conn.retire("the server is read-only").await.map_err(fail)?;
        }
        let stats = &self.stats;
        Ok((Tx { conn, stats }, rows.collect()))
    }
}

impl Tx<'_> {
    pub(super) fn conn(&mut self) -> &mut Connection {
        &mut self.conn
    }

    /// Commits, durably.
    pub(super) async fn commit(self) -> Result<(), StoreError> {
        self.commit_with(Script::new("commit"))
            .await
            .map_err(fail_write)
    }

    /// Runs the script and commits in the same round trip.
    pub(super) async fn commit_with(mut self, mut script: Script) -> sqlx::Result<()> {
        script.push(COMMIT, &[]);
        self.conn.run_script(script).await?;
        self.conn.in_transaction = false;
        Stats::add(&self.stats.transactions, 1);
        Ok(())
    }
}

/// Decodes a row of a script.
pub(super) fn decode<'r, T: sqlx::FromRow<'r, MySqlRow>>(
    row: &'r MySqlRow,
) -> Result<T, StoreError> {
    T::from_row(row).map_err(fail)
}
