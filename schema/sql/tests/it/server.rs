//! A test's own PostgreSQL server, and the connections and queries that inspect it.

use std::path::Path;

use scenarios_launcher::{Postgres, postgres::Installation};
use schema_sql::Options;
use sqlx::{AssertSqlSafe, Connection, PgConnection, postgres::PgConnectOptions};

/// A running server; stopped when dropped.
pub(crate) struct Server {
    pub(crate) port: u16,
    postgres: Postgres,
}

impl Server {
    /// Starts one; reports a skip and returns `None` if PostgreSQL is not installed.
    pub(crate) async fn start() -> Option<Self> {
        Self::start_with(|_| Vec::new()).await
    }

    /// Like [`Self::start`]. `settings` gets the new data folder, and returns further settings.
    pub(crate) async fn start_with(settings: impl FnOnce(&Path) -> Vec<String>) -> Option<Self> {
        let Ok(installation) = Installation::find() else {
            xtask_features::skip("PostgreSQL (apt-get install postgresql)");
            return None;
        };
        let created = Postgres::create(installation, &["--no-sync", "--locale=C.UTF-8"]).await;
        let mut postgres = created.expect("create the server");
        // The data is deleted after the test, so syncing it would only cost time.
        postgres.settings.push("fsync=off".into());
        postgres.settings.push("max_connections=100".into());
        postgres.settings.extend(settings(&postgres.data_folder()));
        postgres.start().await.expect("start the server");
        let port = postgres.port();
        Some(Self { port, postgres })
    }

    /// Starts a replica and promotes it. This server stays writable.
    pub(crate) async fn promoted_copy(&self) -> Self {
        let mut postgres = self.postgres.create_replica().await.expect("a replica");
        postgres.promote().await.expect("promote the replica");
        let port = postgres.port();
        Self { port, postgres }
    }

    /// The way in that asks for nothing, whatever the port asks for.
    fn socket(&self) -> PgConnectOptions {
        PgConnectOptions::new()
            .socket(self.postgres.socket_folder())
            .port(self.port)
            .username("meridian")
            .database("postgres")
    }

    /// A connection to look at the server from the side.
    pub(crate) async fn watch(&self) -> PgConnection {
        let connected = PgConnection::connect_with(&self.socket()).await;
        connected.expect("connect")
    }

    pub(crate) fn url(&self, database: &str) -> String {
        self.postgres.url(database)
    }

    /// Over the Unix socket, as fields.
    pub(crate) fn options(&self, database: &str) -> Options {
        Options::new(schema_sql::Plugin::Postgres(schema_sql::ServerOptions {
            host: self.postgres.socket_folder().display().to_string(),
            port: self.port,
            user: "meridian".to_owned(),
            database: database.to_owned(),
            ..Default::default()
        }))
    }

    pub(crate) async fn connect(&self, database: &str) -> PgConnection {
        let connected = PgConnection::connect(&self.url(database)).await;
        connected.expect("connect")
    }

    /// Returns the only value of a query.
    pub(crate) async fn value<T>(&self, database: &str, sql: &str) -> T
    where
        T: for<'r> sqlx::Decode<'r, sqlx::Postgres> + sqlx::Type<sqlx::Postgres> + Send + Unpin,
    {
        let mut conn = self.connect(database).await;
        let value = sqlx::query_scalar(AssertSqlSafe(sql.to_owned())).fetch_one(&mut conn);
        let value = value.await.expect(sql);
        conn.close().await.expect("close");
        value
    }

    /// Makes a user log in with SCRAM over TCP.
    pub(crate) async fn require_password(&self, user: &str) {
        let file = self.postgres.data_folder().join("pg_hba.conf");
        let others = std::fs::read_to_string(&file).expect("read");
        let rules = format!("host all {user} 127.0.0.1/32 scram-sha-256\n{others}");
        std::fs::write(file, rules).expect("write");
        self.run("postgres", "SELECT pg_reload_conf()").await;
    }

    /// Runs a statement in a database.
    pub(crate) async fn run(&self, database: &str, sql: &str) {
        let mut conn = PgConnection::connect(&self.url(database))
            .await
            .expect("connect");
        sqlx::raw_sql(AssertSqlSafe(sql.to_owned()))
            .execute(&mut conn)
            .await
            .expect(sql);
        conn.close().await.expect("close");
    }
}
